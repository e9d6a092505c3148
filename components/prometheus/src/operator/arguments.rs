//! What the components of the Prometheus operator take, with Alloy's defaults.

use std::time::Duration;

use component::{MetricsReceiver, RuleBlock};
use kubernetes::{ClientArguments, Selector};
use syntax::Block;

use crate::scrape::Clustering;

/// Where to look for monitors, how to scrape what they name, and where the metrics go.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Where the scraped metrics go.
    #[syntax(required)]
    pub forward_to: Vec<MetricsReceiver>,
    /// The namespaces to look for monitors in; without it, all of them. Where their targets are, monitors
    /// say.
    pub namespaces: Vec<String>,
    /// Accepted for compatibility. The component waits for the API server for as long as it takes.
    #[syntax(default = Duration::from_secs(60))]
    pub informer_sync_timeout: Duration,
    /// What the targets of ServiceMonitors are made of: `endpoints` or `endpointslice`.
    #[syntax(default = "endpoints".to_owned())]
    pub kubernetes_role: String,
    /// Whether ServiceMonitors may name files of this machine: `bearerTokenFile`, and `caFile`, `certFile`
    /// and `keyFile` of `tlsConfig`. Who may create one can then read them.
    pub allow_arbitrary_file_access: bool,
    /// Which API server to use. A change of a referenced Secret or ConfigMap applies within about 5 s if the
    /// account may `list` and `watch` that object, and within about 35 s if it may only `get` it.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Which monitors count, by their labels.
    #[syntax(block)]
    pub selector: Selector,
    /// Sharing of the targets with the other nodes of the cluster.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
    /// A relabelling rule for all targets, before those that monitors bring.
    #[syntax(block)]
    pub rule: Vec<RuleBlock>,
    /// What counts where a monitor says nothing.
    #[syntax(block)]
    pub scrape: Defaults,
}

/// How to scrape what monitors don't say more of.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Defaults {
    /// How often to scrape.
    #[syntax(default = Duration::from_secs(60))]
    pub default_scrape_interval: Duration,
    /// How long a scrape may take; never longer than the interval.
    #[syntax(default = Duration::from_secs(10))]
    pub default_scrape_timeout: Duration,
    /// Most samples in a scrape; 0 for no limit.
    pub default_sample_limit: u64,
    /// Whether native histograms are taken.
    pub scrape_native_histograms: bool,
    /// Whether classic histograms are taken too where a target exposes native ones.
    pub scrape_classic_histograms: bool,
    /// Whether classic histograms become native ones with custom buckets.
    pub convert_classic_histograms_to_nhcb: bool,
    /// Native histograms with more buckets are made coarser. 0 for no limit.
    pub native_histogram_bucket_limit: u64,
    /// Native histograms whose buckets grow by less than this factor are made coarser. 0 for no limit.
    pub native_histogram_min_bucket_factor: f64,
    /// Experimental: whether series keep what targets say about them (type, help, unit).
    pub honor_metadata: bool,
    /// Experimental: whether series get their type and unit as labels `__type__` and `__unit__`.
    pub enable_type_and_unit_labels: bool,
    /// Experimental: whether a sample of zero is written at the time at which the counting of a series began.
    pub start_timestamp_zero_ingestion: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if !["endpoints", "endpointslice"].contains(&self.kubernetes_role.as_str()) {
            return Err(format!(
                "kubernetes_role {:?} is neither endpoints nor endpointslice",
                self.kubernetes_role
            ));
        }
        for duration in [self.scrape.default_scrape_interval, self.scrape.default_scrape_timeout] {
            if duration.is_zero() {
                return Err(
                    "default_scrape_interval and default_scrape_timeout must be greater than 0".to_owned()
                );
            }
        }
        RuleBlock::compile(&self.rule).map(drop)
    }
}
