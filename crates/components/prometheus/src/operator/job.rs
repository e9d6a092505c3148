//! Scrape jobs generated from monitors.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use component::RuleBlock;
use kubernetes::selector::Requirement;
use model::relabel::{Config, NameScheme, Rules};
use model::{Labels, duration};
use net::{Client, ClientOptions, TlsConfig};
use serde::de::DeserializeOwned;
use serde_json::Value;
use syntax::{FromValue as _, ToValue as _};

use super::Arguments;
use super::discovery::{DiscoveryComponents, DiscoveryConfig};
use super::file_access::FileAccess;
use super::http::{client, reject_files};
use super::rules::{ANY, copy, relabel_configs};
use super::scrape_class::{self, ScrapeClass};
use super::secrets::Secrets;
use super::spec::{CommonSpec, LabelSelector, NamespaceSelector, ScrapeSettings};
use super::target_rules::TargetRules;
use crate::scrape::{self, OperatorSettings};

/// A scrape job: its targets and settings.
pub struct Job {
    /// The arguments of `prometheus.scrape`, without targets and receivers.
    pub arguments: scrape::Arguments,
    /// Converts discovered labels to targets.
    pub(super) target_rules: Arc<TargetRules>,
    /// The source of a job's targets.
    pub source: JobSource,
}

/// The source of a job's targets.
pub enum JobSource {
    /// Kubernetes objects.
    Objects(ObjectSelection),
    /// A static list.
    Static(Vec<Labels>),
    /// The discovery mechanisms of a ScrapeConfig.
    Discovery(Vec<DiscoveryConfig>),
}

impl JobSource {
    /// Returns the object selection of a Kubernetes source.
    pub fn objects(&self) -> Option<&ObjectSelection> {
        match self {
            Self::Objects(selection) => Some(selection),
            Self::Static(_) | Self::Discovery(_) => None,
        }
    }

    /// Returns the configurations of a source that uses discovery mechanisms.
    pub fn discovery(&self) -> Option<&[DiscoveryConfig]> {
        match self {
            Self::Discovery(configs) => Some(configs),
            Self::Static(_) | Self::Objects(_) => None,
        }
    }
}

/// The resource that lists the endpoints of services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum EndpointRole {
    #[default]
    Endpoints,
    EndpointSlice,
}

/// What a selection needs to be watched. Selections with equal sets share their watches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WatchSet {
    /// Whether targets get the labels of their node.
    pub has_nodes: bool,
    /// Applies only to ServiceMonitors.
    pub role: EndpointRole,
}

/// A selection of Kubernetes objects.
#[derive(Clone, Debug, PartialEq)]
pub struct ObjectSelection {
    /// The monitor's own namespace.
    pub monitor_namespace: String,
    /// Empty for all.
    pub namespaces: Vec<String>,
    /// Matches the labels of the objects, or of their service.
    pub selector: Vec<Requirement>,
    /// The watches that provide the objects.
    pub watches: WatchSet,
}

impl ObjectSelection {
    /// Converts the selectors of a monitor in the given namespace.
    pub fn new(
        selector: &LabelSelector,
        namespaces: &NamespaceSelector,
        monitor_namespace: &str,
    ) -> Result<Self, String> {
        let namespaces = match (namespaces.any, &namespaces.match_names[..]) {
            (true, _) => Vec::new(),
            (false, []) => vec![monitor_namespace.to_owned()],
            (false, names) => names.iter().cloned().collect::<BTreeSet<_>>().into_iter().collect(),
        };
        Ok(Self {
            monitor_namespace: monitor_namespace.to_owned(),
            namespaces,
            selector: selector.requirements()?,
            watches: WatchSet::default(),
        })
    }
}

/// The context for building jobs from monitors.
pub struct JobBuilder<'a> {
    pub options: &'a Arguments,
    /// The default arguments of `prometheus.scrape`.
    pub template: &'a scrape::Arguments,
    pub secrets: &'a Secrets,
    pub discovery: DiscoveryComponents,
    pub file_access: FileAccess<'a>,
}

impl JobBuilder<'_> {
    /// The rules that all jobs begin with.
    pub fn initial_rules(&self) -> Result<Vec<Config>, String> {
        let mut rules: Vec<Config> =
            self.options.rule.iter().map(RuleBlock::config).collect::<Result<_, _>>()?;
        rules.push(copy(&["job"], "__tmp_prometheus_job_name", ANY));
        Ok(rules)
    }

    /// The target rules of the monitor's scrape class, which precede the monitor's own.
    pub fn class_rules(&self, common: &CommonSpec) -> Result<Vec<Config>, String> {
        self.scrape_class(common)?.iter().flat_map(|class| &class.rule).map(RuleBlock::config).collect()
    }

    /// Selects the objects of a PodMonitor or ServiceMonitor in `namespace`.
    pub fn selection(&self, common: &CommonSpec, namespace: &str) -> Result<ObjectSelection, String> {
        let mut selection = ObjectSelection::new(&common.selector, &common.namespace_selector, namespace)?;
        selection.watches.has_nodes = match &common.attach_metadata {
            Some(metadata) => metadata.node,
            None => self.scrape_class(common)?.is_some_and(|class| class.attach_metadata.node),
        };
        Ok(selection)
    }

    /// Returns which label names the rules of a monitor may write.
    pub fn name_scheme(&self, common: &CommonSpec) -> NameScheme {
        if self.validation_scheme(common) == "utf8" { NameScheme::Utf8 } else { NameScheme::Legacy }
    }

    fn validation_scheme(&self, common: &CommonSpec) -> String {
        match common.name_validation_scheme.as_str() {
            "" => self.options.scrape.metric_name_validation_scheme.clone(),
            scheme => scheme.to_lowercase(),
        }
    }

    fn scrape_class(&self, common: &CommonSpec) -> Result<Option<&ScrapeClass>, String> {
        scrape_class::select(&self.options.scrape_class, &common.scrape_class)
    }

    /// Builds and validates the job `name` of a monitor, which is given by its namespace and name.
    pub fn job(
        &self,
        name: &str,
        monitor: (&str, &str),
        settings: &ScrapeSettings,
        common: &CommonSpec,
        mut rules: Vec<Config>,
        mut source: JobSource,
    ) -> Result<Job, String> {
        let (namespace, _) = monitor;
        if !self.file_access.allows(namespace) {
            reject_files(&settings.http)?;
        }
        let class = self.scrape_class(common)?;

        let mut arguments = self.arguments(settings, common)?;
        arguments.job_name = name.to_owned();
        arguments.http_client = client(&settings.http, namespace, self.secrets)?;
        if let Some(class) = class {
            class.complete(&mut arguments.http_client);
            if common.fallback_scrape_protocol.is_empty() && !class.fallback_scrape_protocol.is_empty() {
                arguments.scrape_fallback_protocol.clone_from(&class.fallback_scrape_protocol);
            }
        }

        let enforced_rule = self.options.enforce.apply(monitor, &mut arguments, &mut source);
        arguments.validate()?;
        if arguments.http_client.tls_config != TlsConfig::default() {
            // Build a client now, so that an invalid certificate is reported as the monitor's error.
            Client::new(&arguments.http_client, ClientOptions::default())
                .map_err(|error| error.to_string())?;
        }

        let names = self.name_scheme(common);
        let class_rules = class.iter().flat_map(|class| &class.metric_rule).map(RuleBlock::config);
        let mut metric_rules: Vec<Config> = class_rules.collect::<Result<_, _>>()?;
        metric_rules.extend(relabel_configs("metricRelabelings", &settings.metric_relabelings, names)?);

        metric_rules.extend(enforced_rule.clone());
        rules.extend(enforced_rule);
        let compile = |rules| Rules::with_names(rules, names).map_err(|error| error.to_string());
        arguments.operated =
            OperatorSettings { relabeling: compile(metric_rules)?, job_labels_are_final: true };
        let target_rules =
            TargetRules::new(&arguments, compile(rules)?, self.options.enforce.min_scrape_interval);
        Ok(Job { target_rules: Arc::new(target_rules), arguments, source })
    }

    fn arguments(&self, settings: &ScrapeSettings, common: &CommonSpec) -> Result<scrape::Arguments, String> {
        let defaults = &self.options.scrape;
        let interval =
            parse_duration("interval", &settings.interval)?.unwrap_or(defaults.default_scrape_interval);
        let interval = interval.max(self.options.enforce.min_scrape_interval);
        // Only an explicit timeout may exceed the interval and fail validation.
        let timeout = parse_duration("scrapeTimeout", &settings.scrape_timeout)?
            .unwrap_or(defaults.default_scrape_timeout.min(interval));
        let mut arguments = scrape::Arguments {
            honor_labels: settings.honor_labels,
            honor_timestamps: settings.honor_timestamps.unwrap_or(true),
            track_timestamps_staleness: settings.track_timestamps_staleness.unwrap_or(false),
            params: settings.params.clone(),
            scrape_native_histograms: common
                .scrape_native_histograms
                .unwrap_or(defaults.scrape_native_histograms),
            scrape_classic_histograms: common
                .scrape_classic_histograms
                .unwrap_or(defaults.scrape_classic_histograms),
            convert_classic_histograms_to_nhcb: common
                .convert_classic_histograms_to_nhcb
                .unwrap_or(defaults.convert_classic_histograms_to_nhcb),
            scrape_interval: interval,
            scrape_timeout: timeout,
            enable_compression: settings.enable_compression.unwrap_or(true),
            sample_limit: nonzero_or(common.sample_limit, defaults.default_sample_limit),
            series_limit: defaults.series_limit,
            new_series_per_hour_limit: defaults.new_series_per_hour_limit,
            target_limit: common.target_limit,
            label_limit: common.label_limit,
            label_name_length_limit: common.label_name_length_limit,
            label_value_length_limit: common.label_value_length_limit,
            native_histogram_bucket_limit: common
                .native_histogram_bucket_limit
                .unwrap_or(defaults.native_histogram_bucket_limit),
            native_histogram_min_bucket_factor: match &common.native_histogram_min_bucket_factor {
                Some(quantity) => bucket_factor(quantity)?,
                None => defaults.native_histogram_min_bucket_factor,
            },
            metric_name_validation_scheme: self.validation_scheme(common),
            metric_name_escaping_scheme: match common.name_escaping_scheme.as_str() {
                "AllowUTF8" => "allow-utf-8".to_owned(),
                scheme => scheme.to_lowercase(),
            },
            honor_metadata: defaults.honor_metadata,
            enable_type_and_unit_labels: defaults.enable_type_and_unit_labels,
            start_timestamp_zero_ingestion: defaults.start_timestamp_zero_ingestion,
            ..self.template.clone()
        };
        for (value, argument) in [
            (&settings.path, &mut arguments.metrics_path),
            (&settings.scheme.to_lowercase(), &mut arguments.scheme),
            (&common.fallback_scrape_protocol, &mut arguments.scrape_fallback_protocol),
        ] {
            if !value.is_empty() {
                argument.clone_from(value);
            }
        }
        if !common.scrape_protocols.is_empty() {
            arguments.scrape_protocols.clone_from(&common.scrape_protocols);
            // Native histograms require protobuf. A monitor that omits it is still valid.
            arguments.scrape_native_histograms &=
                common.scrape_protocols.iter().any(|protocol| protocol == "PrometheusProto");
        }
        if !common.body_size_limit.is_empty() {
            let size = syntax::ByteSize::from_value(&common.body_size_limit.to_value());
            arguments.body_size_limit = size.map_err(|error| format!("bodySizeLimit: {error}"))?;
        }
        Ok(arguments)
    }
}

/// Parses a Kubernetes quantity. Factors are close to 1, so the only suffix in use is `m` for thousandths.
fn bucket_factor(quantity: &Value) -> Result<f64, String> {
    let factor = match quantity.as_str() {
        Some(text) => match text.strip_suffix('m') {
            Some(thousandths) => thousandths.parse::<f64>().ok().map(|thousandths| thousandths / 1000.0),
            None => text.parse().ok(),
        },
        None => quantity.as_f64(),
    };

    factor.filter(|factor| factor.is_finite()).ok_or_else(|| {
        format!("nativeHistogramMinBucketFactor {quantity} is not a number; use a value such as \"1.1\"")
    })
}

fn nonzero_or(value: u64, default: u64) -> u64 {
    if value == 0 { default } else { value }
}

/// Parses a duration. Returns `None` for an empty string.
pub(super) fn parse_duration(field: &str, text: &str) -> Result<Option<Duration>, String> {
    if text.is_empty() {
        return Ok(None);
    }
    duration::parse(text)
        .map(Some)
        .ok_or_else(|| format!("{field} {text:?} is not a valid duration; use a value such as 30s or 1m30s"))
}

/// Deserializes part of a monitor. The error includes the field's location if it is known.
pub(super) fn deserialize<T: DeserializeOwned>(part: &Value) -> Result<T, String> {
    serde_json::from_value(part.clone()).map_err(|error| error.to_string())
}
