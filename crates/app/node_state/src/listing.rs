//! Searches targets for the UI. Each node filters its own targets and returns counts and the first rows, so a
//! page stays cheap with any number of targets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cluster::{PeerCall, domain_without_rank};
use component::is_same_or_subcomponent;
use model::Labels;
use scrape::{Health, Target, TargetRegistry, TargetStatus, redact_labels};
use serde::{Deserialize, Serialize};

use crate::failure_causes::FailureCause;
use crate::peer_query::{self, MissingNode, NodeQuery};
use crate::{NodeState, advice, target_json};

/// The maximum number of failure causes per job and node.
const MAX_CAUSES: usize = 100;
/// The maximum size of the labels in a row. The target's page shows all of them.
const MAX_LABEL_BYTES: usize = 400;
/// The maximum number of rows from one node.
const MAX_ROWS: usize = 100_000;

/// A target filter. Empty fields match everything.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct TargetFilter {
    /// Lowercase text to find in the URL, labels or error.
    pub q: String,
    /// The `job` label.
    pub job: String,
    /// The name of the owner.
    pub node: String,
    /// A pool, or the ID of a component.
    pub pool: String,
    /// `up`, `down` or `unknown`.
    pub health: String,
    /// The key, in hexadecimal.
    pub key: String,
    /// The exact URL.
    pub url: String,
    /// The [`target_id`], which distinguishes the targets of a key.
    pub id: String,
    /// The [IDs](FailureCause::id) of reasons for which targets are down.
    pub causes: BTreeSet<String>,
    /// The number of rows to return.
    pub rows: usize,
    /// The order of the rows.
    pub order: SortOrder,
    /// Whether rows include the target's full API representation.
    pub is_whole: bool,
}

/// The sort order. Ties are sorted by URL.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub enum SortOrder {
    /// Failing targets first.
    #[default]
    Down,
    /// By the duration of the last scrape.
    Slowest,
    /// By the number of samples.
    Largest,
}

impl SortOrder {
    /// Parses the `sort` query parameter.
    pub fn from_param(sort: &str) -> Option<Self> {
        match sort {
            "" | "health" => Some(Self::Down),
            "duration" => Some(Self::Slowest),
            "samples" => Some(Self::Largest),
            _ => None,
        }
    }

    fn rank(self, health: &str, took_ms: u128, samples: usize) -> Reverse<u128> {
        Reverse(match self {
            Self::Down => (health == Health::Down.as_str()).into(),
            Self::Slowest => took_ms,
            Self::Largest => samples as u128,
        })
    }
}

/// The result of a search.
#[derive(Debug, Default, Deserialize, Serialize)]
pub struct TargetListing {
    /// The number of scraped targets, ignoring the filter.
    pub all: usize,
    /// The number of matches, ignoring the health filter.
    pub found: usize,
    /// How many of those are down.
    pub down: usize,
    /// The number of matches, including the health filter.
    pub shown: usize,
    /// The jobs of all targets.
    pub jobs: BTreeSet<String>,
    /// The names of all pools.
    pub pools: BTreeSet<String>,
    /// The health of the matches by job.
    pub job_health: BTreeMap<String, JobHealth>,
    /// Failures by job and cause.
    pub causes: BTreeMap<String, BTreeMap<String, usize>>,
    /// The advice for those causes that have any.
    pub advice: BTreeMap<String, String>,
    /// The first rows.
    pub rows: Vec<TargetRow>,
}

/// The numbers of a job's targets.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize)]
pub struct JobHealth {
    /// Those whose last scrape has succeeded.
    pub up: u64,
    /// Those whose last scrape has failed.
    pub down: u64,
    /// All, including those that were not scraped yet.
    pub total: u64,
}

impl JobHealth {
    fn add(&mut self, other: Self) {
        self.up += other.up;
        self.down += other.down;
        self.total += other.total;
    }
}

/// A target.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Serialize)]
pub struct TargetRow {
    /// The scrape pool.
    pub pool: String,
    /// The key, in hexadecimal.
    pub key: String,
    /// The [`target_id`].
    pub id: String,
    /// The URL of its scrapes.
    pub url: String,
    /// The `job` label.
    pub job: String,
    /// The `instance` label.
    pub instance: String,
    /// The labels other than `job`.
    pub labels: String,
    /// `up`, `down` or `unknown`.
    pub health: String,
    /// The error of the last scrape, or empty.
    pub error: String,
    /// The advice for the error.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The duration of the last scrape.
    pub took_ms: u64,
    /// The number of samples in the last scrape.
    pub samples: usize,
    /// The number of scrapes on its owner.
    pub scrapes: u32,
    /// How many of those have failed.
    pub failures: u32,
    /// Milliseconds since the epoch; 0 if it was not scraped yet.
    pub last_ms: i64,
    /// When its health last changed, or 0 if unknown.
    pub since_ms: i64,
    /// The owner.
    pub node: String,
    /// The target in the API's format, if [`TargetFilter::is_whole`] is set.
    #[serde(default, skip_serializing_if = "serde_json::Value::is_null")]
    pub whole: serde_json::Value,
}

impl TargetRow {
    fn rank(&self, order: SortOrder) -> impl Ord {
        (order.rank(&self.health, self.took_ms.into(), self.samples), &self.url, &self.node)
    }
}

/// Searches a node's targets.
#[derive(Clone)]
pub(crate) struct SearchTargets;

impl PeerCall for SearchTargets {
    const KIND: &str = "target listing";
    type Request = cluster::Json<TargetFilter>;
    type Response = cluster::Json<TargetListing>;
}

impl NodeQuery for SearchTargets {
    async fn respond(&self, this_node: &NodeState, filter: &TargetFilter) -> Result<TargetListing, String> {
        Ok(local_listing(&this_node.targets, &this_node.name, filter))
    }
}

/// Searches all nodes, and returns warnings for those that did not respond.
pub async fn cluster_wide(this_node: &NodeState, filter: &TargetFilter) -> (TargetListing, Vec<MissingNode>) {
    let (responses, warnings) = peer_query::ask_all(this_node, &SearchTargets, filter, "its targets").await;

    let mut listing = TargetListing::default();
    responses.into_iter().for_each(|(_, response)| listing.merge(response));
    listing.rows.sort_by(|a, b| a.rank(filter.order).cmp(&b.rank(filter.order)));
    listing.rows.truncate(filter.rows);
    (listing, warnings)
}

impl TargetListing {
    fn merge(&mut self, other: Self) {
        self.all += other.all;
        self.found += other.found;
        self.down += other.down;
        self.shown += other.shown;
        self.jobs.extend(other.jobs);
        self.pools.extend(other.pools);
        for (job, health) in other.job_health {
            self.job_health.entry(job).or_default().add(health);
        }
        for (job, causes) in other.causes {
            let cause_counts = self.causes.entry(job).or_default();
            causes.into_iter().for_each(|(cause, count)| *cause_counts.entry(cause).or_default() += count);
        }
        self.advice.extend(other.advice);
        self.rows.extend(other.rows);
    }

    fn count_if_matching<'a>(
        &mut self,
        target: &'a Target,
        status: TargetStatus,
        pool: &'a str,
        filter: &TargetFilter,
    ) -> Option<MatchedTarget<'a>> {
        let job = target.labels.get("job").unwrap_or_default();
        self.all += 1;
        if !self.jobs.contains(job) {
            self.jobs.insert(job.to_owned());
        }
        let matches = |filter: &str, value: &str| filter.is_empty() || filter == value;
        let is_selected = matches(&filter.job, job)
            && (filter.pool.is_empty()
                || pool == filter.pool
                || is_same_or_subcomponent(domain_without_rank(pool), &filter.pool))
            && matches(&filter.url, &target.url)
            && (filter.key.is_empty() || filter.key == format!("{:016x}", target.key))
            && (filter.id.is_empty() || filter.id == target_id(target))
            && (filter.causes.is_empty()
                || status.health == Health::Down
                    && filter.causes.contains(&FailureCause::of_target("", target, &status).id(pool)))
            && (filter.q.is_empty() || target_contains_all_words(target, &status.last_error, &filter.q));
        if !is_selected {
            return None;
        }
        self.found += 1;
        let [up, down] = [Health::Up, Health::Down].map(|health| u64::from(status.health == health));
        self.job_health.entry(job.to_owned()).or_default().add(JobHealth { up, down, total: 1 });

        if status.health == Health::Down {
            self.down += 1;
            let causes = self.causes.entry(job.to_owned()).or_default();
            let cause = cause(&target.url, &status.last_error);
            if causes.len() < MAX_CAUSES || causes.contains_key(&cause) {
                if let Some(advice) = status.failure_kind.and_then(advice::for_scrape) {
                    self.advice.entry(cause.clone()).or_insert_with(|| advice.to_owned());
                }
                *causes.entry(cause).or_default() += 1;
            }
        }
        let is_listed = matches(&filter.health, status.health.as_str());
        self.shown += usize::from(is_listed);
        is_listed.then_some(MatchedTarget { target, status, pool })
    }
}

/// A matching target.
struct MatchedTarget<'a> {
    target: &'a Target,
    status: TargetStatus,
    pool: &'a str,
}

fn local_listing(target_registry: &TargetRegistry, name: &str, filter: &TargetFilter) -> TargetListing {
    let mut listing = TargetListing::default();
    if !filter.node.is_empty() && filter.node != name {
        return listing;
    }
    let pools = target_registry.pools();
    let mut matched = Vec::new();
    for pool in &pools {
        listing.pools.insert(pool.pool.clone());
        for target in pool.targets.iter() {
            let status = target.status();
            if status.owned {
                matched.extend(listing.count_if_matching(target, status, &pool.pool, filter));
            }
        }
    }
    matched.sort_by(|a, b| {
        let rank = |MatchedTarget { status, .. }: &MatchedTarget<'_>| {
            filter.order.rank(status.health.as_str(), status.last_duration.as_millis(), status.samples)
        };
        (rank(a), &a.target.url).cmp(&(rank(b), &b.target.url))
    });
    listing.rows = matched
        .into_iter()
        .take(filter.rows.min(MAX_ROWS))
        .map(|matched| matched.row(name, filter))
        .collect();
    listing
}

impl MatchedTarget<'_> {
    fn row(self, node: &str, filter: &TargetFilter) -> TargetRow {
        let Self { target, status, pool } = self;
        let labels = redact_labels(&target.labels);
        TargetRow {
            pool: pool.to_owned(),
            key: format!("{:016x}", target.key),
            id: target_id(target),
            url: target.url.to_string(),
            job: target.labels.get("job").unwrap_or_default().to_owned(),
            instance: labels.get("instance").unwrap_or_default().to_owned(),
            labels: labels_without_job(&labels),
            health: status.health.as_str().to_owned(),
            error: status.last_error.into(),
            advice: status.failure_kind.and_then(advice::for_scrape).map(str::to_owned),
            took_ms: u64::try_from(status.last_duration.as_millis()).unwrap_or(u64::MAX),
            samples: status.samples,
            scrapes: status.scrapes,
            failures: status.failures,
            last_ms: status.last_scrape,
            since_ms: status.health_changed_at,
            node: node.to_owned(),
            whole: filter.is_whole.then(|| target_json::local_target_json(pool, target)).into(),
        }
    }
}

/// Identifies a target within its pool by its labels.
pub fn target_id(target: &Target) -> String {
    format!("{:016x}", target.slot_target())
}

/// All labels but the job.
fn labels_without_job(labels: &Labels) -> String {
    let labels_without_job = labels.iter().filter(|(name, _)| *name != "job");
    let text =
        labels_without_job.map(|(name, value)| format!("{name}={value:?}")).collect::<Vec<_>>().join(", ");
    let end = text.floor_char_boundary(MAX_LABEL_BYTES);
    if end < text.len() { format!("{}…", &text[..end]) } else { text }
}

/// Whether all words occur in a target's URL, displayed labels or error.
fn target_contains_all_words(target: &Target, error: &str, filter: &str) -> bool {
    contains_all_words(&format!("{} {error} {}", target.url, redact_labels(&target.labels)), filter)
}

/// Whether a text contains all words, ignoring case and optionally quotes.
pub fn contains_all_words(text: &str, filter: &str) -> bool {
    let text = text.to_lowercase();
    let unquoted = text.replace(['"', '\\'], "");
    filter.to_lowercase().split_whitespace().all(|word| text.contains(word) || unquoted.contains(word))
}

/// Removes the target's address from an error, so that equal causes are grouped.
pub fn cause(url: &str, error: &str) -> String {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest).split('/').next().unwrap_or_default();
    error.replace(url, "…").replace(authority, "…").replace("…: ", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_with_the_same_cause_are_grouped() {
        let error = |host: &str| {
            cause(
                &format!("http://{host}:80/metrics"),
                &format!("http://{host}:80/metrics: connect: {host}:80: refused"),
            )
        };
        assert_eq!(
            (error("h1"), error("h2")),
            ("connect: refused".to_owned(), "connect: refused".to_owned())
        );
    }

    #[test]
    fn node_listings_are_merged() {
        let row = |url: &str, health: &str| TargetRow {
            url: url.to_owned(),
            health: health.to_owned(),
            ..TargetRow::default()
        };
        let listing_of = |rows: Vec<TargetRow>| TargetListing {
            found: rows.len(),
            causes: [("a".to_owned(), [("x".to_owned(), 1)].into())].into(),
            rows,
            ..TargetListing::default()
        };
        let mut all = listing_of(vec![row("a", "up")]);
        all.merge(listing_of(vec![row("b", "down")]));
        all.rows.sort_by(|a, b| a.rank(SortOrder::Down).cmp(&b.rank(SortOrder::Down)));
        assert_eq!((all.found, all.causes["a"]["x"], &*all.rows[0].url), (2, 2, "b"));
    }
}
