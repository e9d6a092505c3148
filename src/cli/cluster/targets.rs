//! `collector cluster targets`: the owner and health of each target.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::{ClientArgs, Output, decode, format_json};
use super::table::table;
use super::target_list::{DroppedTarget, Health, Target, TargetList};
use super::watch::Watch;

/// The maximum number of dropped targets listed below the table. `/api/v1/targets` has all of them.
const MAX_DROPPED: usize = 10;

/// The maximum number of nodes or jobs in a hint.
const MAX_NAMES: usize = 10;

/// List the targets and which node scrapes each
#[derive(Args)]
pub(super) struct Targets {
    /// Show only targets that contain this text in their URL, job, node, labels or error
    word: Option<String>,
    /// Show only targets whose last scrape failed
    #[arg(long)]
    down: bool,
    /// Show only targets that this node scrapes; repeatable
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Show only targets with this `job` label or component ID; repeatable
    #[arg(long, value_name = "NAME")]
    job: Vec<String>,
    #[command(flatten)]
    watch: Watch,
    #[command(flatten)]
    asked: ClientArgs,
}

impl Targets {
    pub(super) async fn run(&self) -> Result<String> {
        self.watch.run(async || self.query_once().await).await
    }

    async fn query_once(&self) -> Result<String> {
        self.asked.ensure_collector().await?;
        match self.asked.output {
            Output::Json => self.query_json().await,
            Output::Table => self.query_table().await,
        }
    }

    /// JSON output has all fields of the response, not only those of `Target`.
    async fn query_json(&self) -> Result<String> {
        let list: TargetList<Value> =
            self.asked.get_data("/api/v1/targets?scope=cluster&state=active").await?;
        let targets = list.active_targets.iter().map(decode).collect::<Result<Vec<Target>>>()?;
        self.hints(&targets).iter().for_each(|hint| eprintln!("Hint: {hint}"));

        let matching: Vec<&Value> = std::iter::zip(&list.active_targets, &targets)
            .filter(|(_, target)| self.matches_filters(target))
            .map(|(json, _)| json)
            .collect();
        format_json(&matching)
    }

    async fn query_table(&self) -> Result<String> {
        let list: TargetList<Target> =
            self.asked.get_data("/api/v1/targets?scope=cluster&brief=true").await?;
        let mut targets = list.active_targets;
        let hints = self.hints(&targets);

        let total = targets.len();
        targets.retain(|target| self.matches_filters(target));

        let mut text = rows(&targets);
        if targets.len() < total {
            text.push_str(&format!("{} of {total} targets\n", targets.len()));
        }
        text.extend(hints.iter().map(|hint| format!("Hint: {hint}\n")));
        text.push_str(&render_dropped(&list.dropped_targets));
        Ok(text)
    }

    fn matches_filters(&self, target: &Target) -> bool {
        (!self.down || is_down(target))
            && (self.node.is_empty() || self.node.contains(&target.owner))
            && (self.job.is_empty() || self.job.iter().any(|job| jobs(target).any(|name| name == job)))
            && self.word.as_deref().is_none_or(|word| contains(target, word))
    }

    /// Explains each filter that matches none of `all_targets` targets, or else why the result is empty.
    fn hints(&self, all_targets: &[Target]) -> Vec<String> {
        if all_targets.is_empty() {
            return vec!["there are no targets; check the discovery components in the UI".to_owned()];
        }
        let mut hints = Vec::new();
        let owners: BTreeSet<&str> = all_targets.iter().map(|target| target.owner.as_str()).collect();
        for node in self.node.iter().filter(|node| !owners.contains(node.as_str())) {
            hints.push(format!(
                "no node named {node:?} has targets; nodes with targets: {}",
                format_names(&owners)
            ));
        }
        let job_names: BTreeSet<&str> = all_targets.iter().flat_map(jobs).collect();
        for job in self.job.iter().filter(|job| !job_names.contains(job.as_str())) {
            hints.push(format!(
                "no job is named {job:?}; --job requires a whole job label or component ID: {}",
                format_names(&job_names)
            ));
        }
        if let Some(word) =
            self.word.as_deref().filter(|word| !all_targets.iter().any(|one| contains(one, word)))
        {
            let remedy = match word.split_once('=') {
                Some((_, value)) => format!(
                    "the filter is plain text, not a label matcher, so try {:?}",
                    value.trim_matches(['~', '"', '\'', '}'])
                ),
                None => "the filter is case-sensitive".to_owned(),
            };
            hints.push(format!("no URL, job, node, label value or error contains {word:?}; {remedy}"));
        }
        if hints.is_empty() && !all_targets.iter().any(|target| self.matches_filters(target)) {
            hints.push(match self.down && !all_targets.iter().any(is_down) {
                true => "no target is down".to_owned(),
                false => "each filter matches some targets, but no target matches all filters".to_owned(),
            });
        }
        hints
    }
}

fn is_down(target: &Target) -> bool {
    target.health == Health::Down
}

/// The names by which `--job` selects a target.
fn jobs(target: &Target) -> impl Iterator<Item = &str> {
    target.labels.get("job").into_iter().chain([&target.scrape_pool]).map(String::as_str)
}

fn contains(target: &Target, word: &str) -> bool {
    let texts = [&target.scrape_url, &target.scrape_pool, &target.owner, &target.last_error];
    texts.into_iter().chain(target.labels.values()).any(|text| text.contains(word))
}

fn format_names(display_names: &BTreeSet<&str>) -> String {
    let display_names: Vec<&str> = display_names.iter().copied().filter(|name| !name.is_empty()).collect();
    match display_names.len() {
        0 => "none".to_owned(),
        1..=MAX_NAMES => display_names.join(", "),
        count => format!("{} and {} more", display_names[..MAX_NAMES].join(", "), count - MAX_NAMES),
    }
}

fn rows(targets: &[Target]) -> String {
    let mut rows: Vec<[String; 6]> = targets
        .iter()
        .zip(display_names(targets))
        .map(|(target, name)| {
            let owner = if target.owner.is_empty() { "(unowned)" } else { target.owner.as_str() };
            [
                name,
                target.scrape_pool.clone(),
                owner.to_owned(),
                target.health.as_str().to_owned(),
                target.samples.to_string(),
                target.last_error.clone(),
            ]
        })
        .collect();

    rows.sort_by(|left, right| natural_cmp(&left[0], &right[0]).then_with(|| left.cmp(right)));
    table(["TARGET", "JOB", "NODE", "HEALTH", "SAMPLES", "ERROR"], rows)
}

/// Lists the targets that cannot be scraped, with the reason.
fn render_dropped(dropped: &[DroppedTarget]) -> String {
    if dropped.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{} more cannot be scraped:\n", dropped.len());
    for target in dropped.iter().take(MAX_DROPPED) {
        let DroppedTarget { scrape_pool, reason, discovered_labels } = target;
        text.push_str(&format!("{scrape_pool}: {reason}: {discovered_labels}\n"));
    }
    if dropped.len() > MAX_DROPPED {
        text.push_str(&format!(
            "… and {} more; see /api/v1/targets?state=dropped\n",
            dropped.len() - MAX_DROPPED
        ));
    }
    text
}

/// Compares strings in natural order: `t/2` before `t/10`.
fn natural_cmp(left_text: &str, right_text: &str) -> Ordering {
    let mut left_text = left_text;
    let mut right_text = right_text;
    loop {
        let digits = |text: &str| text.bytes().take_while(u8::is_ascii_digit).count();
        let (left_digits, right_digits) = (digits(left_text), digits(right_text));
        if left_digits > 0 && right_digits > 0 {
            let ((a, left_rest), (b, right_rest)) =
                (left_text.split_at(left_digits), right_text.split_at(right_digits));
            let a = a.trim_start_matches('0');
            let b = b.trim_start_matches('0');
            match a.len().cmp(&b.len()).then_with(|| a.cmp(b)) {
                Ordering::Equal => (left_text, right_text) = (left_rest, right_rest),
                order => return order,
            }
            continue;
        }
        let mut left_rest = left_text.chars();
        let mut right_rest = right_text.chars();
        match (left_rest.next(), right_rest.next()) {
            (Some(a), Some(b)) if a == b => {
                (left_text, right_text) = (left_rest.as_str(), right_rest.as_str())
            }
            (a, b) => return a.cmp(&b),
        }
    }
}

/// Names each target by its URL, and adds its labels if several targets of a job share the URL.
fn display_names(targets: &[Target]) -> impl Iterator<Item = String> {
    let mut counts: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for target in targets {
        *counts.entry(pool_and_url(target)).or_default() += 1;
    }

    targets.iter().map(move |target| {
        let is_ambiguous = counts.get(&pool_and_url(target)).is_some_and(|count| *count > 1);
        if !is_ambiguous {
            return target.scrape_url.clone();
        }

        // The values are quoted as in JSON.
        let labels: Vec<String> = target
            .labels
            .iter()
            .map(|(name, value)| format!("{name}={}", Value::from(value.as_str())))
            .collect();
        format!("{} {{{}}}", target.scrape_url, labels.join(", "))
    })
}

fn pool_and_url(target: &Target) -> (&str, &str) {
    (&target.scrape_pool, &target.scrape_url)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        targets: Targets,
    }

    fn target(url: &str, owner: &str, samples: u64) -> Target {
        let target = json!({ "scrapeUrl": url, "scrapePool": "node", "owner": owner, "health": "up", "samples": samples, "lastError": "" });
        decode(&target).unwrap()
    }

    #[test]
    fn targets_with_the_same_url_show_their_labels() {
        let with_shard = |shard: &str| {
            let mut target = target("http://a", "n1", 5);
            target.labels = decode(&json!({ "shard": shard, "job": "j" })).unwrap();
            target
        };
        let expected = "TARGET                         JOB   NODE  HEALTH  SAMPLES  ERROR\n\
                        http://a {job=\"j\", shard=\"1\"}  node  n1    up      5\n\
                        http://a {job=\"j\", shard=\"2\"}  node  n1    up      5\n\
                        http://b                       node  n1    up      1\n";
        assert_eq!(rows(&[with_shard("2"), target("http://b", "n1", 1), with_shard("1")]), expected);
    }

    #[test]
    fn rows_have_owners_and_natural_order() {
        let expected = "\
TARGET       JOB   NODE       HEALTH  SAMPLES  ERROR
http://t/2   node  n1         up      5
http://t/10  node  (unowned)  up      0
";
        assert_eq!(rows(&[target("http://t/10", "", 0), target("http://t/2", "n1", 5)]), expected);
        let mut mixed = ["b", "a10", "a9b", "a9", "a09", "", "é1"];
        mixed.sort_by(|one, other| natural_cmp(one, other));
        assert_eq!(mixed, ["", "a9", "a09", "a9b", "a10", "b", "é1"]);
    }

    #[test]
    fn filters_are_combined() {
        let mut down = target("http://a:1/metrics", "n1", 0);
        down.health = Health::Down;
        down.last_error = "connection refused".to_owned();
        down.labels.insert("job".to_owned(), "db".to_owned());
        let up = target("http://b:1/metrics", "n2", 3);
        let matches = |args: &[&str]| {
            let line = TestCli::parse_from([&["targets"], args].concat());
            [&down, &up].map(|target| line.targets.matches_filters(target))
        };
        assert_eq!(matches(&[]), [true, true]);
        assert_eq!(matches(&["--down"]), [true, false]);
        assert_eq!(matches(&["--node", "n2"]), [false, true]);
        assert_eq!(matches(&["--job=db"]), [true, false]);
        assert_eq!(matches(&["--job=node"]), [true, true], "--job also matches the component ID");
        assert_eq!(matches(&["refused"]), [true, false]);
        assert_eq!(matches(&["--down", "b:1"]), [false, false]);
        assert_eq!(matches(&["--node", "n1", "--node", "n2"]), [true, true]);
        assert_eq!(matches(&["--job", "db", "--job", "other"]), [true, false]);
    }

    #[test]
    fn an_empty_result_is_explained() {
        let all = [target("http://t3/metrics", "n1", 1), target("http://t4/metrics", "n2", 1)];
        let hints = |args: &[&str], all: &[Target]| {
            TestCli::parse_from([&["targets"], args].concat()).targets.hints(all).join("\n")
        };
        for (args, expected) in [
            (&["instance=t3"][..], "not a label matcher, so try \"t3\""),
            (&["T3"], "case-sensitive"),
            (&["--node", "nope"], "nodes with targets: n1, n2"),
            (&["--node", "n1", "--node", "nope"], "no node named \"nope\""),
            (&["--job", "no"], "whole job label or component ID: node"),
            (&["--down"], "no target is down"),
            (&["--node", "n1", "t4"], "no target matches all filters"),
        ] {
            assert!(hints(args, &all).contains(expected), "{args:?}: {}", hints(args, &all));
        }
        assert_eq!(hints(&["--node", "n1", "t3"], &all), "");
        assert!(hints(&[], &[]).contains("there are no targets"));
    }

    #[test]
    fn dropped_targets_are_listed_with_reasons() {
        let dropped = json!({ "discoveredLabels": { "address": "a:1" }, "scrapePool": "prometheus.scrape.x", "reason": "no __address__" });
        let dropped: Vec<DroppedTarget> = decode(&Value::Array(vec![dropped; 12])).unwrap();
        let text = render_dropped(&dropped);
        assert!(
            text.starts_with(
                "\n12 more cannot be scraped:\nprometheus.scrape.x: no __address__: {\"address\":\"a:1\"}\n"
            ),
            "{text}"
        );
        assert!(text.ends_with("… and 2 more; see /api/v1/targets?state=dropped\n"), "{text}");
        assert_eq!(render_dropped(&[]), "");
    }
}
