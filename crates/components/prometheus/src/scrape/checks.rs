//! Validates the arguments of `prometheus.scrape` by Alloy's rules, and derives the effective settings.

use component::RuleBlock;
use model::relabel::{NameScheme, Rules};
use scrape::{Escaping, ScrapeProtocol};

use super::Arguments;
use super::arguments::DEFAULT_PROTOCOLS;

impl Arguments {
    /// Whether native histograms are scraped.
    pub(super) fn native_histograms(&self) -> bool {
        self.scrape_native_histograms || self.enable_protobuf_negotiation
    }

    /// Returns the protocols to negotiate, in order of preference.
    pub(super) fn protocols(&self) -> Vec<&str> {
        let proto_first = self.native_histograms() && self.scrape_protocols == DEFAULT_PROTOCOLS;
        let mut protocols: Vec<&str> = self.scrape_protocols.iter().map(String::as_str).collect();
        if proto_first {
            protocols.insert(0, "PrometheusProto");
        }
        protocols
    }

    /// Returns the escaping to request for names that are invalid in the legacy scheme.
    pub(super) fn escaping(&self) -> Escaping {
        let named = |escaping: &Escaping| escaping.as_str() == self.metric_name_escaping_scheme;
        let default = if self.metric_name_validation_scheme == "utf8" {
            Escaping::AllowUtf8
        } else {
            Escaping::Underscores
        };
        Escaping::ALL.into_iter().find(named).unwrap_or(default)
    }

    /// Returns the fallback protocol. Alloy's documentation writes its name with underscores instead of dots,
    /// so both are accepted.
    pub(super) fn fallback(&self) -> String {
        self.scrape_fallback_protocol.replace('_', ".")
    }

    /// Compiles the rules for scraped series.
    ///
    /// # Errors
    /// A rule is invalid. The message has its number.
    pub(super) fn metric_relabeling(&self) -> Result<Rules, String> {
        if self.metric_relabel_config.is_empty() {
            return Ok(self.operated.relabeling.clone());
        }

        let names =
            if self.metric_name_validation_scheme == "utf8" { NameScheme::Utf8 } else { NameScheme::Legacy };
        RuleBlock::compile_for(&self.metric_relabel_config, names)
            .map_err(|error| format!("metric_relabel_config: {error}"))
    }

    /// Validates the combination of arguments.
    ///
    /// # Errors
    /// An argument is invalid. The message names it.
    pub(crate) fn validate(&self) -> Result<(), String> {
        self.validate_durations()?;
        self.validate_protocols()?;
        self.validate_names()?;
        self.metric_relabeling()?;
        self.validate_clustering()
    }

    fn validate_durations(&self) -> Result<(), String> {
        let (timeout, interval) = (self.scrape_timeout, self.scrape_interval);
        for (name, value, default) in
            [("scrape_interval", interval, "1m"), ("scrape_timeout", timeout, "10s")]
        {
            if value.is_zero() {
                return Err(format!(
                    "{name} must be greater than 0; omit it to use the default of {default}"
                ));
            }
        }
        if timeout > interval {
            let [timeout_text, interval] = [timeout, interval].map(syntax::format_duration);
            // The value may be the default, which a user who has not set it would not recognize.
            let is_default = timeout == super::arguments::DEFAULT_TIMEOUT;
            let remedy = if is_default { "; set a shorter scrape_timeout (the default is 10s)" } else { "" };
            return Err(format!(
                "scrape_timeout ({timeout_text}) greater than scrape_interval ({interval}){remedy}"
            ));
        }
        Ok(())
    }

    fn validate_protocols(&self) -> Result<(), String> {
        if self.enable_protobuf_negotiation && self.scrape_protocols != DEFAULT_PROTOCOLS {
            return Err(
                "enable_protobuf_negotiation and scrape_protocols cannot both be set; use scrape_protocols"
                    .to_owned(),
            );
        }
        for (index, protocol) in self.scrape_protocols.iter().enumerate() {
            check_protocol(protocol, "scrape_protocols")?;
            if self.scrape_protocols[..index].contains(protocol) {
                return Err(format!("duplicate protocol {protocol:?} in scrape_protocols"));
            }
        }
        if self.native_histograms() && !self.protocols().contains(&"PrometheusProto") {
            return Err(
                "scrape_native_histograms requires \"PrometheusProto\" in scrape_protocols".to_owned()
            );
        }
        if self.scrape_fallback_protocol.is_empty() {
            Ok(())
        } else {
            check_protocol(&self.fallback(), "scrape_fallback_protocol")
        }
    }

    fn validate_names(&self) -> Result<(), String> {
        let (validation, escaping) =
            (self.metric_name_validation_scheme.as_str(), self.metric_name_escaping_scheme.as_str());
        if !["legacy", "utf8"].contains(&validation) {
            return Err(format!(
                "metric_name_validation_scheme must be \"legacy\" or \"utf8\", got {validation:?}"
            ));
        }
        if !escaping.is_empty() && !Escaping::ALL.iter().any(|supported| supported.as_str() == escaping) {
            let supported = Escaping::ALL.map(Escaping::as_str).join(", ");
            return Err(format!(
                "unknown metric_name_escaping_scheme {escaping:?}; valid values are {supported}"
            ));
        }
        if escaping == Escaping::AllowUtf8.as_str() && validation != "utf8" {
            return Err(
                "metric_name_escaping_scheme = \"allow-utf-8\" requires metric_name_validation_scheme = \
                 \"utf8\""
                    .to_owned(),
            );
        }
        Ok(())
    }

    fn validate_clustering(&self) -> Result<(), String> {
        let Some(clustering) = &self.clustering else { return Ok(()) };
        let max = u64::from(cluster::MAX_RANKS);
        if !(1..=max).contains(&clustering.replication_factor) {
            return Err(format!(
                "clustering: replication_factor must be between 1 and {max}, got {}",
                clustering.replication_factor
            ));
        }
        match clustering.included_labels.iter().find(|name| clustering.excluded_labels.contains(name)) {
            Some(both) => Err(format!(
                "clustering: {both:?} is in included_labels and in excluded_labels; remove it from one of them"
            )),
            None => Ok(()),
        }
    }

    /// Returns the experimental arguments in use.
    pub(super) fn experimental_arguments(&self) -> impl Iterator<Item = &'static str> {
        let experimental_arguments = [
            ("enable_type_and_unit_labels", self.enable_type_and_unit_labels),
            ("start_timestamp_zero_ingestion", self.start_timestamp_zero_ingestion),
        ];
        experimental_arguments.into_iter().filter_map(|(name, used)| used.then_some(name))
    }
}

fn check_protocol(protocol: &str, argument: &str) -> Result<(), String> {
    protocol.parse::<ScrapeProtocol>().map(drop).map_err(|error| format!("{argument}: {error}"))
}

#[cfg(test)]
mod tests {
    use syntax::Scope;

    use super::*;

    fn decode(extra: &str) -> Result<Arguments, String> {
        syntax::decode_str(&format!("targets = []\nforward_to = []\n{extra}"), &Scope::new())
            .map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_invalid_argument() {
        for (source, expected) in [
            (
                "scrape_interval = \"5s\"",
                "greater than scrape_interval (5s); set a shorter scrape_timeout (the default is 10s)",
            ),
            (
                "scrape_interval = \"5s\"\nscrape_timeout = \"10s\"",
                "scrape_timeout (10s) greater than scrape_interval (5s)",
            ),
            ("scrape_protocols = [\"Text\"]", "scrape_protocols: unknown scrape protocol \"Text\""),
            (
                "scrape_protocols = [\"PrometheusText0.0.4\", \"PrometheusText0.0.4\"]",
                "duplicate protocol \"PrometheusText0.0.4\" in scrape_protocols",
            ),
            ("scrape_interval = \"0s\"", "scrape_interval must be greater than 0"),
            ("scrape_timeout = \"0s\"", "scrape_timeout must be greater than 0"),
            ("scrape_fallback_protocol = \"x\"", "scrape_fallback_protocol: unknown scrape protocol"),
            (
                "scrape_native_histograms = true\nscrape_protocols = [\"PrometheusText0.0.4\"]",
                "requires \"PrometheusProto\"",
            ),
            (
                "enable_protobuf_negotiation = true\nscrape_protocols = [\"PrometheusProto\"]",
                "cannot both be set",
            ),
            ("metric_name_validation_scheme = \"x\"", "metric_name_validation_scheme"),
            (
                "metric_name_escaping_scheme = \"x\"",
                "valid values are allow-utf-8, underscores, dots, values",
            ),
            (
                "metric_name_escaping_scheme = \"allow-utf-8\"",
                "requires metric_name_validation_scheme = \"utf8\"",
            ),
            ("body_size_limit = \"10 apples\"", "is not a number of bytes"),
            ("clustering { }", "enabled"),
            (
                "clustering {\nenabled = true\nincluded_labels = [\"a\", \"b\"]\nexcluded_labels = [\"b\"]\n}",
                "\"b\" is in included_labels and",
            ),
        ] {
            let error = decode(source).unwrap_err();
            assert!(error.contains(expected), "{source}: {error}");
        }
    }

    #[test]
    fn native_histograms_prefer_protobuf_by_default() {
        let proto_first = [
            "PrometheusProto",
            "OpenMetricsText1.0.0",
            "OpenMetricsText0.0.1",
            "PrometheusText1.0.0",
            "PrometheusText0.0.4",
        ];
        for source in ["scrape_native_histograms = true", "enable_protobuf_negotiation = true"] {
            let arguments = decode(source).unwrap();
            assert_eq!(arguments.protocols(), proto_first, "{source}");
            assert!(arguments.native_histograms(), "{source}");
        }
        let explicit = "scrape_native_histograms = true\nscrape_protocols = [\"PrometheusText0.0.4\", \"PrometheusProto\"]";
        assert_eq!(decode(explicit).unwrap().protocols(), ["PrometheusText0.0.4", "PrometheusProto"]);
    }

    #[test]
    fn escaping_scheme_defaults_by_validation_scheme() {
        for (source, escaping) in [
            ("", Escaping::Underscores),
            ("metric_name_validation_scheme = \"utf8\"", Escaping::AllowUtf8),
            (
                "metric_name_validation_scheme = \"utf8\"\nmetric_name_escaping_scheme = \"dots\"",
                Escaping::Dots,
            ),
            ("metric_name_escaping_scheme = \"values\"", Escaping::Values),
        ] {
            assert_eq!(decode(source).unwrap().escaping(), escaping, "{source}");
        }
    }

    #[test]
    fn experimental_arguments_are_reported() {
        for name in ["enable_type_and_unit_labels", "start_timestamp_zero_ingestion"] {
            assert_eq!(
                decode(&format!("{name} = true")).unwrap().experimental_arguments().collect::<Vec<_>>(),
                [name]
            );
        }
        assert_eq!(decode("scrape_native_histograms = true").unwrap().experimental_arguments().count(), 0);
    }
}
