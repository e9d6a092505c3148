//! Detects clustered scrapes of exporters that measure their own node. Such an exporter has the same URL on
//! every node, so the cluster treats all of them as one target and scrapes only one node.

use std::collections::BTreeSet;

use component::Setup;
use component::exporter::SelfMetrics;
use model::{Labels, ListCache};

use super::Arguments;

/// The exporters whose metrics differ from node to node.
const HOST_SPECIFIC_EXPORTERS: [&str; 6] = ["cadvisor", "process", "self", "statsd", "unix", "windows"];
/// The self-report of Grafana's k8s-monitoring chart. It serves a file that is the same on all nodes, so the
/// chart scrapes only one of them on purpose.
const CHART_SELF_REPORT: &str = "prometheus.exporter.unix.kubernetes_monitoring_telemetry";

/// The affected exporters of one component.
#[derive(Default)]
pub(super) struct LocalExporters {
    ids: BTreeSet<String>,
    /// The targets that point to host-specific exporters.
    targets: ListCache<Labels>,
}

impl LocalExporters {
    /// Checks the current targets, and logs a warning for each exporter that is new among them.
    pub(super) fn check(&mut self, arguments: &Arguments, is_shared: bool, setup: &Setup) {
        let Some(self_metrics) = setup.services().get::<SelfMetrics>() else { return };
        let included = arguments.clustering.as_ref().map_or(&[][..], |block| &block.included_labels);
        // A label in the key, such as `instance`, can make each node's exporter a separate target.
        let is_same_everywhere = |target: &&Labels| included.iter().all(|name| target.get(name).is_none());
        if is_shared {
            self.targets.update(&arguments.targets.0, |member| {
                // Only Kubernetes discovery derives its targets.
                let target = member.stored()?;
                local_exporter(target, &self_metrics.memory_addr).map(|_| target.clone())
            });
        } else {
            self.targets.clear();
        }
        let targets = self.targets.iter().filter(is_same_everywhere);
        let exporters: BTreeSet<String> = targets
            .filter_map(|target| local_exporter(target, &self_metrics.memory_addr))
            .map(str::to_owned)
            .collect();
        for exporter in exporters.difference(&self.ids) {
            tracing::warn!(
                component_id = setup.id(),
                exporter,
                "clustered scrape of a host-specific exporter collects from only one node; \
                 scrape the exporter in a prometheus.scrape without a clustering block"
            );
        }
        self.ids = exporters;
    }

    /// The problem, for the component's health message.
    pub(super) fn warning(&self) -> Option<String> {
        let exporter = self.ids.first()?;
        Some(format!(
            "{exporter} is host-specific, and only one node's exporter is scraped: \
             move it to a prometheus.scrape without a clustering block"
        ))
    }
}

/// The ID of the host-specific exporter that a target points to. The path identifies it even after
/// relabeling has dropped the `__meta_*` labels.
fn local_exporter<'a>(target: &'a Labels, own_address: &str) -> Option<&'a str> {
    let id = target.get("__metrics_path__")?.strip_prefix("/api/v0/component/")?.strip_suffix("/metrics")?;
    let kind = id.rsplit('/').next()?.strip_prefix("prometheus.exporter.")?.split('.').next()?;
    let is_host_specific = HOST_SPECIFIC_EXPORTERS.contains(&kind) && id != CHART_SELF_REPORT;

    (target.get("__address__") == Some(own_address) && is_host_specific).then_some(id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn self_report_of_the_monitoring_chart_is_not_host_specific() {
        for (id, is_reported) in [("prometheus.exporter.unix.node", true), (CHART_SELF_REPORT, false)] {
            let target = component::exporter::target(id, "prometheus.exporter.unix", "host", "own:1");

            assert_eq!(local_exporter(&target.0, "own:1").is_some(), is_reported, "{id}");
        }
    }
}
