//! Random questions about the pods, services and metrics of the fleet, and about names that it lacks.

use std::fmt;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use rig::reference::{EXPORTED_METRIC, Fault, PlannedPod, Role, SCRAPED_METRIC, Source};

use super::NODES;

/// The number of questions about each topic. Live observation takes seconds, which limits its share.
const MIX: [(Topic, usize); 5] = [
    (Topic::ScrapedMetric, 380),
    (Topic::PushedMetric, 66),
    (Topic::LiveLogs, 36),
    (Topic::LiveSpans, 12),
    (Topic::LivePushes, 6),
];

/// Metrics that no pod has. The second differs from a real one by a letter.
const ABSENT_METRICS: [&str; 2] = ["http_requests_total", "reference_scraped_rounds"];

#[derive(Clone, Copy)]
enum Topic {
    ScrapedMetric,
    PushedMetric,
    LiveLogs,
    LiveSpans,
    LivePushes,
}

/// A request to `explain`, and the data that it is about.
pub struct Question<'a> {
    /// The collector that handles the source, and the number of its process.
    pub collector: (Role, usize),
    pub source: Source,
    /// The pods whose items the question is about. It is empty if the target or the metric does not exist.
    pub pods: Vec<&'a PlannedPod>,
    target: String,
    metric: &'static str,
    signal: &'static str,
}

impl Question<'_> {
    /// Whether it is about all metrics of the target.
    pub fn is_about_all_metrics(&self) -> bool {
        self.signal == "metrics" && self.metric.is_empty()
    }

    pub fn path(&self) -> String {
        let parameters = [("target", self.target.as_str()), ("metric", self.metric), ("signal", self.signal)];
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        query.extend_pairs(parameters.into_iter().filter(|(_, value)| !value.is_empty()));

        format!("/api/v1/explain?{}", query.finish())
    }
}

impl fmt::Display for Question<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { collector: (role, number), target, metric, signal, .. } = self;
        write!(f, "{}-{number}: target={target:?} metric={metric:?} signal={signal:?}", role.name())
    }
}

/// Returns the questions of all topics, in random order.
pub fn random(seed: u64, pods: &[PlannedPod]) -> Vec<Question<'_>> {
    let mut generator = Generator { random: StdRng::seed_from_u64(seed), pods };

    let topics = MIX.into_iter().flat_map(|(topic, count)| std::iter::repeat_n(topic, count));
    let mut questions = Vec::from_iter(topics.map(|topic| generator.question(topic)));
    questions.shuffle(&mut generator.random);
    questions
}

/// A target, and the pods that it names.
type Subject<'a> = (String, Vec<&'a PlannedPod>);

struct Generator<'a> {
    random: StdRng,
    pods: &'a [PlannedPod],
}

impl<'a> Generator<'a> {
    fn question(&mut self, topic: Topic) -> Question<'a> {
        let pod = self.choose_pod(topic);

        // The collectors are separate clusters, so each knows only the sources that it handles.
        let (collector, source, mut metric, signal) = match topic {
            Topic::ScrapedMetric => {
                ((Role::Metrics, self.random.random_range(0..NODES)), Source::Scrape, SCRAPED_METRIC, "")
            }
            Topic::PushedMetric => ((Role::Receiver, 0), Source::OtlpMetrics, EXPORTED_METRIC, ""),
            Topic::LiveLogs => ((Role::Logs, pod.node), Source::LogFile, "", "logs"),
            Topic::LiveSpans => ((Role::Receiver, 0), Source::OtlpTraces, "", "traces"),
            Topic::LivePushes => ((Role::Receiver, 0), Source::OtlpMetrics, "", "metrics"),
        };

        let (target, mut pods) = match topic {
            _ if self.random.random_bool(0.06) => (self.absent_name(pod, topic), Vec::new()),
            Topic::ScrapedMetric | Topic::PushedMetric => self.metric_subject(pod),
            Topic::LiveLogs => self.pod_subject(pod),
            Topic::LiveSpans | Topic::LivePushes => (pod.service.clone(), self.replicas(pod)),
        };
        if !metric.is_empty() && self.random.random_bool(0.06) {
            metric = ABSENT_METRICS.choose(&mut self.random).copied().unwrap();
            pods.clear();
        }
        Question { collector, source, pods, target, metric, signal }
    }

    fn choose_pod(&mut self, topic: Topic) -> &'a PlannedPod {
        // Most pods have no annotation, and that one cause would otherwise determine the score.
        let needs_annotation = matches!(topic, Topic::ScrapedMetric) && self.random.random_bool(0.8);
        let is_annotated = |pod: &PlannedPod| pod.faults.get(&Source::Scrape) != Some(&Fault::NoAnnotation);

        let candidates =
            Vec::from_iter(self.pods.iter().filter(|pod| !needs_annotation || is_annotated(pod)));
        candidates[self.random.random_range(0..candidates.len())]
    }

    fn absent_name(&mut self, pod: &PlannedPod, topic: Topic) -> String {
        let number: u32 = self.random.random_range(0..100);
        match topic {
            Topic::LiveSpans | Topic::LivePushes => format!("checkout-{number}"),
            _ => format!("{}/checkout-{number}", pod.namespace),
        }
    }

    fn metric_subject(&mut self, pod: &'a PlannedPod) -> Subject<'a> {
        let PlannedPod { namespace, service, .. } = pod;
        let neighbors = self.pods.iter().filter(|other| other.namespace == *namespace);

        match self.random.random_range(0..100_u32) {
            0..2 => (String::new(), self.pods.iter().collect()),
            2..4 => (format!("ns/{namespace}"), neighbors.collect()),
            4..16 => (format!("deploy/{namespace}/{service}"), self.replicas(pod)),
            _ => self.pod_subject(pod),
        }
    }

    fn pod_subject(&mut self, pod: &'a PlannedPod) -> Subject<'a> {
        let is_qualified = self.random.random_bool(0.5);
        let target = if is_qualified { format!("{}/{}", pod.namespace, pod.name) } else { pod.name.clone() };
        (target, vec![pod])
    }

    fn replicas(&self, pod: &PlannedPod) -> Vec<&'a PlannedPod> {
        self.pods.iter().filter(|other| other.service == pod.service).collect()
    }
}
