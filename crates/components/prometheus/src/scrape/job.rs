//! Converts the component's arguments to the scrape engine's configuration.

use std::path::PathBuf;
use std::sync::Arc;

use component::{BuildError, Setup};
use net::{ClientOptions, InternalAddress};
use scrape::fetch::{HttpTransport, Transport};
use scrape::series::{HistogramForms, NameValidation, Rules};
use scrape::{Config, KeyLabels, KeyScopes, Ownership, ScrapeLimits, ScrapeProtocol};

use super::Arguments;
use super::sharing::Sharing;

/// The HTTP client of the component's scrapes. A simulation replaces it with a service.
pub(super) fn transport(arguments: &Arguments, setup: &Setup) -> Result<Arc<dyn Transport>, BuildError> {
    if let Some(transport) = setup.services().get::<Arc<dyn Transport>>() {
        return Ok((*transport).clone());
    }

    let options = ClientOptions {
        internal: setup.services().get::<InternalAddress>().map(|address| (*address).clone()),
        ..ClientOptions::default()
    };
    Ok(Arc::new(HttpTransport::new(&arguments.http_client, options).map_err(net::classified)?))
}

/// Builds the engine configuration of a replica. Without `sharing`, it scrapes all targets.
pub(super) fn config(
    arguments: &Arguments,
    setup: &Setup,
    sharing: Option<Arc<Sharing>>,
    rank: u32,
) -> Result<Config, BuildError> {
    let limits = setup.services().get::<ScrapeLimits>().map(|limits| *limits).unwrap_or_default();
    config_with_limits(arguments, setup.id(), limits, sharing, rank)
}

impl Arguments {
    /// Returns the configuration from which the first replica of the component `id` builds its targets.
    ///
    /// # Errors
    /// The arguments are invalid.
    pub fn target_config(&self, id: &str) -> Result<Config, BuildError> {
        config_with_limits(self, id, ScrapeLimits::default(), None, 0)
    }
}

fn config_with_limits(
    arguments: &Arguments,
    id: &str,
    limits: ScrapeLimits,
    sharing: Option<Arc<Sharing>>,
    rank: u32,
) -> Result<Config, BuildError> {
    let protocols: Result<Vec<ScrapeProtocol>, _> =
        arguments.protocols().iter().map(|name| name.parse()).collect();
    let config = Config {
        job_name: arguments.job(id),
        job_labels_are_final: arguments.operated.job_labels_are_final || !arguments.add_job_label,
        scrape_interval: arguments.scrape_interval,
        scrape_timeout: arguments.scrape_timeout,
        metrics_path: arguments.metrics_path.clone(),
        scheme: arguments.scheme.clone(),
        params: arguments.params.clone(),
        rules: rules(arguments)?,
        target_limit: arguments.target_limit as usize,
        body_size_limit: arguments.body_size_limit.0,
        max_body_size: limits.max_body_size,
        enable_compression: arguments.enable_compression,
        scrape_protocols: protocols.map_err(BuildError::new)?,
        fallback_protocol: fallback(arguments)?,
        escaping: arguments.escaping(),
        extra_metrics: arguments.extra_metrics,
        report_failure_reason: arguments.report_failure_reason,
        failure_log: Some(&arguments.scrape_failure_log_file)
            .filter(|path| !path.is_empty())
            .map(PathBuf::from),
        ownership: if sharing.is_some() { Ownership::Assigned } else { Ownership::All },
        key_labels: key_labels(arguments),
        key_scopes: sharing.map(|sharing| sharing as Arc<dyn KeyScopes>),
        replica: replica_label(arguments, rank),
        replica_rank: rank,
    };
    config.check().map_err(BuildError::new)?;
    Ok(config)
}

fn key_labels(arguments: &Arguments) -> KeyLabels {
    let clustering = arguments.clustering.clone().unwrap_or_default();
    KeyLabels { included: clustering.included_labels, excluded: clustering.excluded_labels }
}

/// Returns the label that distinguishes replicas, if there are several.
fn replica_label(arguments: &Arguments, rank: u32) -> Option<(String, String)> {
    let clustering = arguments.clustering.as_ref()?;
    let has_label =
        clustering.enabled && clustering.replication_factor > 1 && !clustering.replica_label.is_empty();
    has_label.then(|| (clustering.replica_label.clone(), format!("r{rank}")))
}

fn rules(arguments: &Arguments) -> Result<Rules, BuildError> {
    Ok(Rules {
        honor_labels: arguments.honor_labels,
        honor_timestamps: arguments.honor_timestamps,
        track_timestamps_staleness: arguments.track_timestamps_staleness,
        sample_limit: arguments.sample_limit as usize,
        series_limit: arguments.series_limit as usize,
        new_series_per_hour_limit: arguments.new_series_per_hour_limit as usize,
        label_limit: arguments.label_limit as usize,
        label_name_length_limit: arguments.label_name_length_limit as usize,
        label_value_length_limit: arguments.label_value_length_limit as usize,
        histograms: HistogramForms {
            native: arguments.native_histograms(),
            keep_classic: arguments.scrape_classic_histograms,
            convert_classic: arguments.convert_classic_histograms_to_nhcb,
        },
        bucket_limit: arguments.native_histogram_bucket_limit as usize,
        max_schema: model::max_schema(arguments.native_histogram_min_bucket_factor),
        honor_metadata: arguments.honor_metadata,
        type_and_unit_labels: arguments.enable_type_and_unit_labels,
        ingest_start_zeros: arguments.start_timestamp_zero_ingestion,
        relabeling: arguments.metric_relabeling().map_err(BuildError::new)?,
        name_validation: if arguments.metric_name_validation_scheme == "utf8" {
            NameValidation::Utf8
        } else {
            NameValidation::Legacy
        },
    })
}

fn fallback(arguments: &Arguments) -> Result<Option<ScrapeProtocol>, BuildError> {
    match arguments.fallback().as_str() {
        "" => Ok(None),
        name => name.parse().map(Some).map_err(BuildError::new),
    }
}
