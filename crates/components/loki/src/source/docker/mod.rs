//! `loki.source.docker`: reads container logs from a Docker Engine.

mod assembler;
mod container_log;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, ClassifiedError, Clustering, Footprint, RelabelRules, Setup, Target};
use docker::Engine;
use model::Labels;
use net::HttpClientConfig;
use stages::Warning;
use syntax::Block;

use self::assembler::Warnings;
use self::container_log::ContainerLog;
use super::remote::{Cursor, LogTarget, Remote, RequestLimiter};
use crate::LogsReceiver;
use crate::labels::apply_relabel_rules;

/// The labels that the `discovery.docker` of Alloy 1.19 and of version 1.3.0 lacks.
const NEWER_LABELS: [&str; 2] = ["__meta_docker_container_image", "__meta_docker_container_image_id"];

/// Follows the logs of containers of a Docker Engine.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Address of the Docker Engine, such as `unix:///var/run/docker.sock` or `tcp://host:2375`.
    #[syntax(required)]
    pub host: String,
    /// Containers to read, usually exported by `discovery.docker`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Labels to add to every line.
    pub labels: BTreeMap<String, String>,
    /// Relabeling rules, such as the `rules` export of `loki.relabel`. They can use the target's labels and
    /// `__meta_docker_container_log_stream`. Labels that start with `__` are removed afterwards.
    pub relabel_rules: Option<RelabelRules>,
    /// HTTP client settings. Not used with a Unix socket.
    #[syntax(block)]
    pub http_client_config: HttpClientConfig,
    /// Has no effect. Stopped containers are checked every 5 s.
    #[syntax(default = Duration::from_secs(60), ignored)]
    pub refresh_interval: Duration,
    /// Overrides which nodes of a cluster share the logs. Not available in Alloy.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

impl Arguments {
    fn check(&self) -> Result<(), ClassifiedError> {
        Engine::new(&self.host, &self.http_client_config).map(drop)
    }

    /// Returns the labels of a container's stdout or stderr stream, or `None` if the rules drop it.
    fn stream(&self, target: &Labels, name: &str) -> Option<Labels> {
        let mut labels = target.to_builder();
        for (name, value) in &self.labels {
            labels.set(name, value);
        }
        labels.set("__meta_docker_container_log_stream", name);
        apply_relabel_rules(labels, self.relabel_rules.as_ref()).map(|labels| labels.build())
    }
}

/// Prometheus's fingerprint of a label set: FNV-1a of the names and values, each followed by 0xff. It
/// omits [`NEWER_LABELS`], so that a running container keeps its labels in a migration or an upgrade.
fn fingerprint(labels: &Labels) -> u64 {
    let texts = labels
        .iter()
        .filter(|(name, _)| !NEWER_LABELS.contains(name))
        .flat_map(|(name, value)| [name, value]);
    let bytes = texts.flat_map(|text| text.bytes().chain([0xff]));
    bytes
        .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The component's state.
pub struct Docker {
    limiter: Arc<RequestLimiter>,
    warnings: Warnings,
}

impl Remote for Docker {
    const NAME: &'static str = "loki.source.docker";
    const LINES_METRIC: &'static str = "loki_source_docker_target_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ContainerLog;

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let warning = |name, help, message| {
            let counter = setup.metrics().counter(name, help).map_err(BuildError::new);
            counter.map(|counter| Warning::new(counter, setup.id(), message))
        };
        let warnings = Warnings {
            untimed_text: warning(
                "loki_source_docker_target_parsing_errors_total",
                "Total number of parsing errors while receiving Docker messages",
                "skipped a message of the engine that has no timestamp",
            )?,
            split_lines: warning(
                "collector_source_docker_incomplete_lines_total",
                "Partial lines that were forwarded because they reached 1 MiB.",
                "split a line that reached 1 MiB",
            )?,
            damaged_logs: warning(
                "collector_source_docker_damaged_logs_total",
                "Requests for only the last lines of a log, because the engine fails to read an earlier part.",
                "skipping a part of a log that the engine fails to read",
            )?,
        };
        Ok(Self { limiter: Arc::default(), warnings })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        footprint.add_address(&syntax::redact_credentials(&arguments.host));
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        (&previous.host, &previous.http_client_config) == (&current.host, &current.http_client_config)
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        _: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ContainerLog>>, ClassifiedError> {
        let engine = Engine::new(&arguments.host, &arguments.http_client_config)?;
        // A container has one target per port. The one with the lowest fingerprint is used, as in Alloy.
        let mut containers: BTreeMap<&str, &Labels> = BTreeMap::new();
        for Target(labels) in &arguments.targets {
            if let Some(id) = labels.get("__meta_docker_container_id") {
                let selected = containers.entry(id).or_insert(labels);
                if fingerprint(labels) < fingerprint(selected) {
                    *selected = labels;
                }
            }
        }
        let to_log_target = |(id, labels): (&str, &Labels)| {
            let streams = ["stdout", "stderr"].map(|name| arguments.stream(labels, name));
            let is_dropped = streams.each_ref().map(Option::is_none);
            let log = ContainerLog::new(
                engine.clone(),
                self.limiter.clone(),
                id,
                is_dropped,
                self.warnings.clone(),
            );
            let streams = streams.into_iter().map(Option::unwrap_or_default).collect();
            LogTarget { key: id.to_owned(), streams, log }
        };
        Ok(containers.into_iter().map(to_log_target).collect())
    }

    fn import_cursor(_: &Arguments, key: &str, imported: &HashMap<String, String>) -> Option<Cursor> {
        imported.get(key)?.parse().ok().map(Cursor::at) // in seconds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_alloy_lacks_do_not_change_the_selected_target() {
        let port = ("__meta_docker_port_private", "80");
        let with_image =
            [("__meta_docker_container_image", "a"), ("__meta_docker_container_image_id", "b"), port];

        assert_eq!(
            fingerprint(&with_image.into_iter().collect()),
            fingerprint(&[port].into_iter().collect())
        );
    }
}
