//! Plants common mistakes and failures in the fleet and in the configurations.

use std::collections::{BTreeMap, BTreeSet};

use loadtest::pages::mix;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::config::Role;
use super::fleet::FleetOptions;
use super::item::{EXPORTED_METRIC, PodOrigin, SCRAPED_METRIC, Source};

/// The faults of single pods. Each affects this percentage of the pods that use the source.
const POD_FAULTS: [(Source, Fault, usize); 8] = [
    (Source::Scrape, Fault::WrongPort, 7),
    (Source::Scrape, Fault::Down, 7),
    (Source::Scrape, Fault::Forbidden, 7),
    (Source::Scrape, Fault::RelabelRule, 7),
    (Source::Scrape, Fault::WriteRule, 7),
    (Source::LogFile, Fault::MissingFile, 20),
    (Source::LogFile, Fault::DropStage, 20),
    (Source::OtlpMetrics, Fault::WriteRule, 10),
];
/// The percentage of services whose spans are filtered, and of those whose data points are.
const FILTERED_SERVICES_PERCENT: usize = 25;

/// Why none of the items of a pod's source arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The pod does not request scrapes. Every fleet has such pods.
    NoAnnotation,
    /// The annotation names a port that the pod does not declare.
    WrongPort,
    /// The scrape proxy cannot reach the pod, and responds with 502.
    Down,
    /// The pod responds to scrapes with 403.
    Forbidden,
    /// A rule of `prometheus.relabel` drops the pod's metric.
    RelabelRule,
    /// A `write_relabel_config` drops the pod's metric.
    WriteRule,
    /// The container has no log file.
    MissingFile,
    /// A `stage.drop` drops the pod's lines.
    DropStage,
    /// An `otelcol.processor.filter` drops the signal of the pod's service.
    Filter,
}

impl Fault {
    /// Whether the source still emits items, which a collector then drops.
    pub(super) const fn is_in_pipeline(self) -> bool {
        matches!(self, Self::RelabelRule | Self::WriteRule | Self::DropStage | Self::Filter)
    }
}

/// A pod of the fleet, with its faults.
#[derive(Clone, Debug)]
pub struct PlannedPod {
    /// Its namespace.
    pub namespace: String,
    /// Its Deployment, which is also its OTLP service.
    pub service: String,
    /// Its name.
    pub name: String,
    /// The number of its node, and of the log collector there.
    pub node: usize,
    /// Each source has at most one fault, so that a loss has one cause.
    pub faults: BTreeMap<Source, Fault>,
}

impl PlannedPod {
    /// Returns the name by which its items identify it.
    #[must_use]
    pub fn origin(&self) -> PodOrigin {
        PodOrigin::new(&self.namespace, &self.service, &self.name)
    }
}

/// The faults of an installation, which last from its start to its end. The default has none.
#[derive(Clone, Debug, Default)]
pub struct FaultPlan {
    pods: Vec<PlannedPod>,
}

impl FaultPlan {
    /// Plants every kind of fault, in the pods and services that the fleet's seed selects. The write rules
    /// need [`super::Destination::prometheus_and_loki`].
    #[must_use]
    pub fn random(fleet: &FleetOptions) -> Self {
        let pods = fleet.objects(String::new()).application_pods().into_iter().map(|pod| {
            let unscraped = (!pod.has_scrape_annotations).then_some((Source::Scrape, Fault::NoAnnotation));
            PlannedPod {
                namespace: pod.namespace,
                service: pod.service,
                name: pod.name,
                node: pod.slot % fleet.nodes,
                faults: unscraped.into_iter().collect(),
            }
        });
        let mut plan = Self { pods: pods.collect() };

        for source in [Source::OtlpMetrics, Source::OtlpTraces] {
            let services = plan.pods.iter().map(|pod| pod.service.clone()).collect::<BTreeSet<_>>();
            let count = (services.len() * FILTERED_SERVICES_PERCENT).div_ceil(100);
            let mut services = Vec::from_iter(services);
            services.sort_by_key(|service| rank(fleet.seed, source, service));

            for pod in plan.pods.iter_mut().filter(|pod| services[..count].contains(&pod.service)) {
                pod.faults.insert(source, Fault::Filter);
            }
        }

        let scraped = plan.pods.iter().filter(|pod| !pod.faults.contains_key(&Source::Scrape)).count();
        for (source, fault, percent) in POD_FAULTS {
            let users = if source == Source::Scrape { scraped } else { plan.pods.len() };
            let mut healthy =
                Vec::from_iter(plan.pods.iter_mut().filter(|pod| !pod.faults.contains_key(&source)));
            healthy.sort_by_key(|pod| rank(fleet.seed, source, &pod.name));

            for pod in healthy.into_iter().take((users * percent).div_ceil(100)) {
                pod.faults.insert(source, fault);
            }
        }
        plan
    }

    /// Returns all pods, including those without a fault.
    #[must_use]
    pub fn pods(&self) -> &[PlannedPod] {
        &self.pods
    }

    pub(super) fn fault(&self, pod: &str, source: Source) -> Option<Fault> {
        self.pods.iter().find(|planned| planned.name == pod)?.faults.get(&source).copied()
    }

    pub(super) fn pods_with(&self, source: Source, fault: Fault) -> impl Iterator<Item = &PlannedPod> {
        self.pods.iter().filter(move |pod| pod.faults.get(&source) == Some(&fault))
    }

    /// Adds the faulty rules, stages and filters to the configuration of a collector.
    pub(super) fn edit(&self, role: Role, config: String) -> String {
        if self.pods.is_empty() {
            return config;
        }

        // Both `prometheus.relabel` and `loki.process` start with this line.
        let first_line = "forward_to = argument.forward_to.value\n";
        let prepend_step = |block: String| config.replacen(first_line, &format!("{first_line}{block}"), 1);
        let add_write_rule = |config: String, source: Source| {
            let block = "write_relabel_config";
            let rule = self.drop_rule(block, source, Fault::WriteRule);
            config.replacen(block, &format!("{rule}{block}"), 1)
        };

        match role {
            Role::Metrics => {
                let rule = self.drop_rule("rule", Source::Scrape, Fault::RelabelRule);
                add_write_rule(prepend_step(rule), Source::Scrape)
            }
            Role::Logs => {
                let pods = self.pattern(Source::LogFile, Fault::DropStage);
                prepend_step(format!("stage.drop {{\nsource = \"pod\"\nexpression = \"^({pods})$\"\n}}\n"))
            }
            Role::Receiver => add_write_rule(self.add_filter(&config), Source::OtlpMetrics),
        }
    }

    /// Returns a regular expression for the names of the pods that have a fault.
    fn pattern(&self, source: Source, fault: Fault) -> String {
        Vec::from_iter(self.pods_with(source, fault).map(|pod| pod.name.as_str())).join("|")
    }

    fn drop_rule(&self, block: &str, source: Source, fault: Fault) -> String {
        let metric = if source == Source::Scrape { SCRAPED_METRIC } else { EXPORTED_METRIC };
        let regex = format!("{metric};({})", self.pattern(source, fault));

        format!(
            "{block} {{\nsource_labels = [\"__name__\", \"pod\"]\nregex = {regex:?}\naction = \"drop\"\n}}\n"
        )
    }

    /// Inserts a filter before the receiver's batch processor.
    fn add_filter(&self, config: &str) -> String {
        let conditions = |source: Source| {
            let services = BTreeSet::from_iter(self.pods_with(source, Fault::Filter).map(|pod| &pod.service));
            let condition =
                |service: &String| format!("`resource.attributes[\"service.name\"] == {service:?}`");
            Vec::from_iter(services.into_iter().map(condition)).join(", ")
        };

        let batch = "otelcol.processor.batch \"applications\"";
        let input = "otelcol.processor.batch.applications.input";
        let filter = format!(
            "otelcol.processor.filter \"noise\" {{\ntraces {{ span = [{}] }}\nmetrics {{ datapoint = [{}] }}\n\
             output {{\nmetrics = [{input}]\nlogs = [{input}]\ntraces = [{input}]\n}}\n}}\n",
            conditions(Source::OtlpTraces),
            conditions(Source::OtlpMetrics),
        );

        let config = config.replace(input, "otelcol.processor.filter.noise.input");
        config.replacen(batch, &format!("{filter}{batch}"), 1)
    }
}

/// Orders names at random, and differently for each source.
fn rank(seed: u64, source: Source, name: &str) -> u64 {
    xxh3_64_with_seed(name.as_bytes(), mix(seed, source as u64))
}
