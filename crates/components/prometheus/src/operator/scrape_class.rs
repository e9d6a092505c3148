//! Scrape classes: settings that the administrator defines once, and that monitors select by name.

use std::collections::BTreeSet;

use component::RuleBlock;
use model::relabel::NameScheme;
use net::{Authorization, HttpClientConfig, TlsConfig};
use syntax::Block;

use crate::scrape;

/// Settings that monitors select with `scrapeClass`, like an entry of `scrapeClasses` in a `Prometheus` or
/// `PrometheusAgent` resource. Alloy does not have this block.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "ScrapeClass::check")]
pub struct ScrapeClass {
    /// Name by which monitors select the class. Must be unique within the component.
    #[syntax(required)]
    pub name: String,
    /// Whether the class applies to monitors that select none. At most one class can be the default.
    #[syntax(name = "default")]
    pub is_default: bool,
    /// Protocol to assume if a response has no known content type, for monitors without
    /// `fallbackScrapeProtocol`. The values are those of `scrape_fallback_protocol` in `prometheus.scrape`.
    pub fallback_scrape_protocol: String,
    /// TLS settings for monitors without `tlsConfig`. Other monitors get only the CA, certificate and key
    /// that they lack. Files are allowed regardless of `allow_arbitrary_file_access`.
    #[syntax(block)]
    pub tls_config: TlsConfig,
    /// Credentials for monitors that have none. Every target of these monitors receives them.
    #[syntax(block)]
    pub authorization: Option<Authorization>,
    /// Metadata for the targets of PodMonitors and ServiceMonitors without `attachMetadata`.
    #[syntax(block)]
    pub attach_metadata: ClassMetadata,
    /// A relabeling rule for targets, applied after the generated rules and before the monitor's own.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
    /// A relabeling rule for scraped series, applied before the monitor's `metricRelabelings`.
    #[syntax(block)]
    pub metric_rule: Vec<RuleBlock>,
}

/// Metadata for the targets of PodMonitors and ServiceMonitors without `attachMetadata`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ClassMetadata {
    /// Whether to add the name, labels and annotations of the target's node.
    pub node: bool,
}

impl ScrapeClass {
    fn check(&self) -> Result<(), String> {
        if self.name.is_empty() {
            return Err("name must not be empty".to_owned());
        }

        if !self.fallback_scrape_protocol.is_empty() {
            let protocol = syntax::quoted(&self.fallback_scrape_protocol);
            let body = format!("targets = []\nforward_to = []\nscrape_fallback_protocol = {protocol}");
            if syntax::decode_str::<scrape::Arguments>(&body, &syntax::Scope::new()).is_err() {
                return Err(format!(
                    "fallback_scrape_protocol {protocol} is not a scrape protocol; use a value such as \
                     \"PrometheusText0.0.4\""
                ));
            }
        }

        // These rules are compiled together with those of monitors, which allow only legacy names.
        RuleBlock::compile_for(&self.rule, NameScheme::Legacy)?;
        RuleBlock::compile_for(&self.metric_rule, NameScheme::Legacy).map(drop)
    }

    /// Adds the TLS settings and credentials that a monitor's client lacks.
    pub(super) fn complete(&self, client: &mut HttpClientConfig) {
        complete_tls(&mut client.tls_config, &self.tls_config);

        let Some(authorization) = &self.authorization else { return };
        if !client.authenticates() {
            client.authorization = Some(authorization.clone());
        } else if let Some(own) = client.authorization.as_mut().filter(|own| own.credentials.is_empty()) {
            *own = Authorization { scheme: own.scheme.clone(), ..authorization.clone() };
        }
    }
}

fn complete_tls(own: &mut TlsConfig, class: &TlsConfig) {
    if *own == TlsConfig::default() {
        return own.clone_from(class);
    }

    if own.ca_pem.is_empty() && own.ca_file.is_empty() {
        own.ca_pem.clone_from(&class.ca_pem);
        own.ca_file.clone_from(&class.ca_file);
    }
    if own.cert_pem.is_empty() && own.cert_file.is_empty() {
        own.cert_pem.clone_from(&class.cert_pem);
        own.cert_file.clone_from(&class.cert_file);
    }
    if own.key_pem.is_empty() && own.key_file.is_empty() {
        own.key_pem.clone_from(&class.key_pem);
        own.key_file.clone_from(&class.key_file);
    }
}

/// Checks that every monitor selects at most one of the classes.
pub(super) fn check_classes(classes: &[ScrapeClass]) -> Result<(), String> {
    let mut names = BTreeSet::new();
    if let Some(repeated) = classes.iter().find(|class| !names.insert(&class.name)) {
        return Err(format!("two scrape_class blocks have the name {:?}; rename one", repeated.name));
    }

    if classes.iter().filter(|class| class.is_default).count() > 1 {
        return Err("several scrape_class blocks set default = true; keep it in one".to_owned());
    }
    Ok(())
}

/// Returns the class of a monitor whose `scrapeClass` is `name`.
///
/// Like the Operator, this rejects an unknown name. A component without classes has always scraped such
/// monitors, so it continues to, and reports the field as [unread](super::unread).
pub(super) fn select<'a>(classes: &'a [ScrapeClass], name: &str) -> Result<Option<&'a ScrapeClass>, String> {
    if name.is_empty() || classes.is_empty() {
        return Ok(classes.iter().find(|class| class.is_default));
    }

    match classes.iter().find(|class| class.name == name) {
        Some(class) => Ok(Some(class)),
        None => Err(format!("scrapeClass {name:?} is not defined; add a scrape_class block with this name")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode<T: Block>(text: &str) -> T {
        syntax::decode_str(text, &syntax::Scope::new()).unwrap()
    }

    fn completed(client: &str) -> HttpClientConfig {
        let class: ScrapeClass = decode(
            "name = \"mesh\"
            tls_config {
                ca_file = \"/ca\"
                cert_file = \"/cert\"
                key_file = \"/key\"
                insecure_skip_verify = true
            }
            authorization { credentials_file = \"/token\" }",
        );

        let mut client = decode(client);
        class.complete(&mut client);
        client
    }

    #[test]
    fn a_monitor_with_tls_settings_gets_only_missing_certificates() {
        assert!(completed("").tls_config.insecure_skip_verify);

        let tls = completed("tls_config { ca_file = \"/own\" }").tls_config;
        assert_eq!([tls.ca_file, tls.cert_file, tls.key_file], ["/own", "/cert", "/key"]);
        assert!(!tls.insecure_skip_verify);
    }

    #[test]
    fn credentials_of_the_monitor_take_precedence() {
        let authorization = |client| {
            let authorization = completed(client).authorization?;
            Some(format!("{} {}", authorization.scheme, authorization.credentials_file))
        };

        assert_eq!(authorization("").as_deref(), Some("Bearer /token"));
        assert_eq!(authorization("authorization { type = \"Key\" }").as_deref(), Some("Key /token"));
        assert_eq!(authorization("authorization { credentials = \"own\" }").as_deref(), Some("Bearer "));
        assert_eq!(authorization("basic_auth { username = \"own\" }"), None);
    }
}
