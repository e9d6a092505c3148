//! The files, containers and other logs that the nodes read. The components report them for each request.

use std::cmp::{Ordering, Reverse};
use std::time::Duration;

use cluster::PeerCall;
use component::{ErrorKind, HealthState, SourceReport};
use futures_util::future::join_all;
use runtime::ComponentInfo;
use serde::{Deserialize, Serialize};

use crate::NodeState;
use crate::peer_query::{self, MissingNode, NodeQuery};

/// The number of sources that paging can reach, which keeps a node's response at a few megabytes. Further
/// sources require a filter.
pub const MAX_LISTED: usize = 5_000;
/// How long the list of problems waits for the files of a component, which is busy under backpressure.
const NAMED_FILES_TIMEOUT: Duration = Duration::from_millis(250);
/// The components that report their logs.
const COMPONENTS: [&str; 8] = [
    "loki.source.cloudflare",
    "loki.source.docker",
    "loki.source.file",
    "loki.source.journal",
    "loki.source.kubernetes",
    "loki.source.kubernetes_events",
    "loki.source.podlogs",
    "otelcol.receiver.filelog",
];

/// The state of a log source, in the order of the list.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum LogSourceState {
    /// Reading fails.
    Failed,
    /// The file does not exist.
    Missing,
    /// The log is open.
    Reading,
    /// The log has ended or is skipped, such as a terminated container or a finished archive.
    Inactive,
}

impl LogSourceState {
    /// All states.
    pub const ALL: [Self; 4] = [Self::Failed, Self::Missing, Self::Reading, Self::Inactive];

    /// Returns the name in queries and responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Missing => "missing",
            Self::Reading => "reading",
            Self::Inactive => "inactive",
        }
    }

    /// Returns the state with this name.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }
}

/// A log that a component reads.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LogSource {
    /// The node that reads it.
    pub node: String,
    /// The ID of the component.
    pub component: String,
    /// The path of a file, or the ID of another log, such as `namespace/pod:container:uid`.
    pub name: String,
    /// The labels of its lines, such as `{job="app"}`. Empty for OpenTelemetry components.
    pub labels: String,
    /// Whether it is read.
    pub state: LogSourceState,
    /// Empty unless the state is [`LogSourceState::Failed`].
    pub error: String,
    /// The cause of `error`. It is known only on the node that reads the log.
    #[serde(skip)]
    pub error_kind: ErrorKind,
    /// What `labels` shows. It is known only on the node that reads the log.
    #[serde(skip)]
    pub label_set: Option<model::Labels>,
    /// Known only for open files that are not compressed.
    pub unread_bytes: Option<u64>,
    /// When a file was last read, or the timestamp of the newest line that was read from another log.
    pub last_read_ms: Option<i64>,
}

impl LogSource {
    fn new(node: &str, component: &str, report: SourceReport) -> Self {
        let state = match report {
            SourceReport { error: Some(_), .. } => LogSourceState::Failed,
            SourceReport { is_missing: true, .. } => LogSourceState::Missing,
            SourceReport { is_running: true, .. } => LogSourceState::Reading,
            _ => LogSourceState::Inactive,
        };
        let error = report.error.unwrap_or_default();
        let label_set = report.labels.as_ref().map(scrape::redact_labels);

        Self {
            node: node.to_owned(),
            component: component.to_owned(),
            name: scrape::redact_value(&report.name).into_owned(),
            labels: label_set.as_ref().map(ToString::to_string).unwrap_or_default(),
            label_set,
            state,
            error: syntax::redact_urls(&error.message).into_owned(),
            error_kind: error.kind,
            unread_bytes: report.unread_bytes,
            last_read_ms: Some(report.last_read_ms).filter(|time| *time > 0),
        }
    }

    /// Orders failing sources first, and then those with the most unread bytes.
    fn compare(&self, other: &Self) -> Ordering {
        let urgency = |source: &Self| (source.state, Reverse(source.unread_bytes.unwrap_or_default()));

        urgency(self).cmp(&urgency(other)).then_with(|| self.identity().cmp(&other.identity()))
    }

    fn identity(&self) -> [&String; 4] {
        [&self.name, &self.component, &self.node, &self.labels]
    }
}

/// Selects log sources. It is also the peer request. Empty fields select all.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct LogSourceFilter {
    /// Words that must all occur in the name, the labels or the error, ignoring case.
    pub q: String,
    /// The ID of a component.
    pub component: String,
    /// The name of a node.
    pub node: String,
    /// The state of the sources.
    pub state: Option<LogSourceState>,
    /// The number of sources to list, up to [`MAX_LISTED`]. The totals include all matches.
    pub rows: usize,
}

impl LogSourceFilter {
    fn matches(&self, source: &LogSource) -> bool {
        let has_words = || {
            let text = format!("{} {} {}", source.name, source.labels, source.error).to_lowercase();
            self.q.to_lowercase().split_whitespace().all(|word| text.contains(word))
        };

        self.state.is_none_or(|state| state == source.state) && (self.q.is_empty() || has_words())
    }
}

/// The sources that match a filter. It is also the peer response.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LogSourceListing {
    /// The number of matches.
    pub total: usize,
    /// The number of matches that have failed.
    pub failed: usize,
    /// The number of matches whose file does not exist.
    pub missing: usize,
    /// The unread bytes of all matches.
    pub unread_bytes: u64,
    /// The first matches.
    pub sources: Vec<LogSource>,
    /// The components that did not respond, and whose sources are therefore missing.
    pub warnings: Vec<String>,
}

impl LogSourceListing {
    fn add(&mut self, source: LogSource) {
        self.total += 1;
        self.failed += usize::from(source.state == LogSourceState::Failed);
        self.missing += usize::from(source.state == LogSourceState::Missing);
        self.unread_bytes = self.unread_bytes.saturating_add(source.unread_bytes.unwrap_or_default());
        self.sources.push(source);
    }

    fn merge(&mut self, other: Self) {
        self.total += other.total;
        self.failed += other.failed;
        self.missing += other.missing;
        self.unread_bytes = self.unread_bytes.saturating_add(other.unread_bytes);
        self.sources.extend(other.sources);
        self.warnings.extend(other.warnings);
    }

    fn keep_first(&mut self, rows: usize) {
        self.sources.sort_by(LogSource::compare);
        self.sources.truncate(rows.min(MAX_LISTED));
    }
}

/// Whether the component with this name lists its log sources.
pub fn is_listed(name: &str) -> bool {
    COMPONENTS.contains(&name)
}

/// Returns this node's components that read log sources.
pub fn components(this_node: &NodeState) -> Vec<ComponentInfo> {
    let mut components = this_node.controller.components();
    components.retain(|component| is_listed(&component.name));
    components
}

/// Lists the sources of this node.
pub async fn local(this_node: &NodeState, filter: &LogSourceFilter) -> LogSourceListing {
    let mut listing = LogSourceListing::default();
    if !filter.node.is_empty() && *filter.node != *this_node.name {
        return listing;
    }

    // A busy component takes a second to time out, so the components are queried concurrently.
    let mut requests = Vec::new();
    for component in components(this_node) {
        if filter.component.is_empty() || filter.component == component.id {
            requests.push(of_component(this_node, component.id, filter));
        }
    }

    for other in join_all(requests).await {
        listing.merge(other);
    }
    listing.keep_first(filter.rows);
    listing
}

async fn of_component(this_node: &NodeState, id: String, filter: &LogSourceFilter) -> LogSourceListing {
    let reports = this_node.controller.log_sources(&id).await;

    let mut listing = LogSourceListing::default();
    if reports.is_none() {
        let node = &this_node.name;
        listing
            .warnings
            .push(format!("{id} on {node} is busy or not running, so its sources are not listed"));
    }

    let sources = reports.into_iter().flatten().map(|report| LogSource::new(&this_node.name, &id, report));
    sources.filter(|source| filter.matches(source)).for_each(|source| listing.add(source));
    listing.keep_first(filter.rows);
    listing
}

/// Returns, for each healthy `loki.source.file`, the first file that its block names literally and that is
/// missing or unreadable. Discovered files do not count, because they disappear with their pods.
pub async fn unread_named_files(this_node: &NodeState) -> Vec<LogSource> {
    let components = this_node.controller.components();

    let mut requests = Vec::new();
    for component in &components {
        // A component with discovered targets may have thousands, which are expensive to list.
        if component.name == "loki.source.file"
            && component.health.state == HealthState::Healthy
            && !components.iter().any(|other| other.data_flow_edges_to.contains(&component.id))
        {
            requests.push(unread_named_file(this_node, component.id.clone()));
        }
    }

    let files = join_all(requests).await;
    files.into_iter().flatten().collect()
}

async fn unread_named_file(this_node: &NodeState, id: String) -> Option<LogSource> {
    let reports =
        tokio::time::timeout(NAMED_FILES_TIMEOUT, this_node.controller.log_sources(&id)).await.ok()??;
    let unread = reports.into_iter().filter(|report| report.error.is_some() || report.is_missing);
    let named =
        unread.filter(|report| this_node.controller.block_contains(&id, &syntax::quoted(&report.name)));
    named.map(|report| LogSource::new(&this_node.name, &id, report)).min_by(|a, b| a.name.cmp(&b.name))
}

/// Lists a node's log sources.
#[derive(Clone)]
pub(crate) struct LogSources;

impl PeerCall for LogSources {
    const KIND: &str = "log_sources";
    type Request = cluster::Json<LogSourceFilter>;
    type Response = cluster::Json<LogSourceListing>;
}

impl NodeQuery for LogSources {
    async fn respond(
        &self,
        this_node: &NodeState,
        filter: &LogSourceFilter,
    ) -> Result<LogSourceListing, String> {
        Ok(local(this_node, filter).await)
    }
}

/// Returns the sources of all nodes, and the nodes that did not respond.
pub async fn cluster_wide(
    this_node: &NodeState,
    filter: &LogSourceFilter,
) -> (LogSourceListing, Vec<MissingNode>) {
    let (responses, missing) = peer_query::ask_all(this_node, &LogSources, filter, "its log sources").await;

    let mut listing = LogSourceListing::default();
    responses.into_iter().for_each(|(_, response)| listing.merge(response));
    listing.keep_first(filter.rows);
    (listing, missing)
}

#[cfg(test)]
mod tests {

    use super::*;

    fn file(path: &str, unread_bytes: u64) -> LogSource {
        let report = SourceReport {
            name: path.to_owned(),
            is_running: true,
            unread_bytes: Some(unread_bytes),
            ..SourceReport::default()
        };
        LogSource::new("node", "loki.source.file.a", report)
    }

    fn failed_pod() -> LogSource {
        let report = SourceReport {
            name: "shop/cart:app:1".to_owned(),
            error: Some("403 Forbidden".into()),
            ..SourceReport::default()
        };
        LogSource::new("node", "loki.source.kubernetes.a", report)
    }

    #[test]
    fn failed_and_lagging_sources_come_first_and_totals_include_unlisted_ones() {
        let mut listing = LogSourceListing::default();
        for source in [file("/a", 1), file("/b", 7), failed_pod()] {
            let mut of_node = LogSourceListing::default();
            of_node.add(source);
            listing.merge(of_node);
        }
        listing.keep_first(2);

        let names: Vec<&str> = listing.sources.iter().map(|source| source.name.as_str()).collect();
        assert_eq!(names, ["shop/cart:app:1", "/b"]);
        assert_eq!((listing.total, listing.failed, listing.unread_bytes), (3, 1, 8));
    }

    #[test]
    fn filter_requires_all_words_and_the_state() {
        let matches = |q: &str, state| {
            LogSourceFilter { q: q.to_owned(), state, ..LogSourceFilter::default() }.matches(&failed_pod())
        };

        assert!(matches("", None) && matches("CART forbidden", Some(LogSourceState::Failed)));
        assert!(!matches("cart web", None) && !matches("", Some(LogSourceState::Reading)));
    }
}
