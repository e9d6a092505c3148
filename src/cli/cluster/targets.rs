//! `collector cluster targets`: the owner and health of each target.

use std::collections::BTreeSet;

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::client::{ClientArgs, Output, decode};
use super::printout::Printout;
use super::table::{enumerate, printable};
use super::target_list::{DroppedTarget, Health, Target};
use super::target_table::TargetTable;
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

/// What the hints need to know about all targets.
#[derive(Default)]
struct Survey {
    total: usize,
    selected: usize,
    owners: BTreeSet<String>,
    jobs: BTreeSet<String>,
    has_down: bool,
    has_word: bool,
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
        let mut survey = Survey::default();
        let mut printout = Printout::new(&self.watch);
        printout.push("[")?;

        let visit = |json: Value| -> Result<()> {
            if !self.select(&decode(&json)?, &mut survey) {
                return Ok(());
            }

            printout.push_element(survey.selected - 1, &json, "  ")
        };
        self.asked.visit_targets("state=active", visit).await?;

        self.hints(&survey).iter().for_each(|hint| eprintln!("Hint: {hint}"));
        Ok(printout.finish() + if survey.selected == 0 { "]\n" } else { "\n]\n" })
    }

    async fn query_table(&self) -> Result<String> {
        let mut survey = Survey::default();
        let mut table = TargetTable::default();
        let mut printout = Printout::new(&self.watch);

        let visit = |target: Target| {
            if self.select(&target, &mut survey) {
                printout.push(&table.add(&target))?;
            }
            Ok(())
        };
        let dropped = self.asked.visit_targets("brief=true", visit).await?;

        let mut text = printout.finish() + &table.render();
        if survey.selected < survey.total {
            let noun = if survey.total == 1 { "target" } else { "targets" };
            text.push_str(&format!("{} of {} {noun}\n", survey.selected, survey.total));
        }
        text.extend(self.hints(&survey).iter().map(|hint| format!("Hint: {hint}\n")));
        text.push_str(&render_dropped(&dropped));
        Ok(text)
    }

    /// Adds a target to the survey, and returns whether it matches the filters.
    fn select(&self, target: &Target, survey: &mut Survey) -> bool {
        let is_selected = self.matches_filters(target);

        survey.total += 1;
        survey.selected += usize::from(is_selected);
        survey.owners.insert(target.owner.clone());
        survey.jobs.extend(jobs(target).map(str::to_owned));
        survey.has_down |= is_down(target);
        survey.has_word |= self.word.as_deref().is_some_and(|word| contains(target, word));
        is_selected
    }

    fn matches_filters(&self, target: &Target) -> bool {
        (!self.down || is_down(target))
            && (self.node.is_empty() || self.node.contains(&target.owner))
            && (self.job.is_empty() || self.job.iter().any(|job| jobs(target).any(|name| name == job)))
            && self.word.as_deref().is_none_or(|word| contains(target, word))
    }

    /// Explains each filter that matches no target, or else why the result is empty.
    fn hints(&self, survey: &Survey) -> Vec<String> {
        if survey.total == 0 {
            return vec!["there are no targets; check the discovery components in the UI".to_owned()];
        }
        let mut hints = Vec::new();
        for node in self.node.iter().filter(|node| !survey.owners.contains(node.as_str())) {
            hints.push(format!(
                "no node named {node:?} has targets; nodes with targets: {}",
                format_names(&survey.owners)
            ));
        }
        for job in self.job.iter().filter(|job| !survey.jobs.contains(job.as_str())) {
            hints.push(format!(
                "no job is named {job:?}; --job requires a whole job label or component ID: {}",
                format_names(&survey.jobs)
            ));
        }
        if let Some(word) = self.word.as_deref().filter(|_| !survey.has_word) {
            let remedy = match word.split_once('=') {
                Some((_, value)) => format!(
                    "the filter is plain text, not a label matcher, so try {:?}",
                    value.trim_matches(['~', '"', '\'', '}'])
                ),
                None => "the filter is case-sensitive".to_owned(),
            };
            hints.push(format!("no URL, job, node, label value or error contains {word:?}; {remedy}"));
        }
        if hints.is_empty() && survey.selected == 0 {
            hints.push(match self.down && !survey.has_down {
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

fn format_names(display_names: &BTreeSet<String>) -> String {
    let names: Vec<String> = display_names.iter().filter(|name| !name.is_empty()).cloned().collect();
    if names.is_empty() { "none".to_owned() } else { printable(&enumerate(&names, MAX_NAMES)) }
}

/// Lists the targets that cannot be scraped, with the reason.
fn render_dropped(dropped: &[DroppedTarget]) -> String {
    if dropped.is_empty() {
        return String::new();
    }
    let mut text = format!("\n{} more cannot be scraped:\n", dropped.len());
    for target in dropped.iter().take(MAX_DROPPED) {
        let DroppedTarget { scrape_pool, reason, discovered_labels } = target;
        text.push_str(&printable(&format!("{scrape_pool}: {reason}: {discovered_labels}")));
        text.push('\n');
    }
    if dropped.len() > MAX_DROPPED {
        text.push_str(&format!(
            "… and {} more; see /api/v1/targets?state=dropped\n",
            dropped.len() - MAX_DROPPED
        ));
    }
    text
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use serde_json::json;

    use super::super::target_table::{MAX_SORTED_ROWS, natural_cmp};
    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        targets: Targets,
    }

    fn rows(targets: &[Target]) -> String {
        let mut table = TargetTable::default();
        let text: String = targets.iter().map(|target| table.add(target)).collect();
        text + &table.render()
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
                        http://a {job=\"j\", shard=\"1\"}  j     n1    up      5\n\
                        http://a {job=\"j\", shard=\"2\"}  j     n1    up      5\n\
                        http://b                       node  n1    up      1\n";
        assert_eq!(rows(&[with_shard("2"), target("http://b", "n1", 1), with_shard("1")]), expected);
    }

    #[test]
    fn target_of_several_components_shows_them() {
        let of_component = |id: &str| Target {
            scrape_pool: id.to_owned(),
            labels: [("job".to_owned(), "j".to_owned())].into(),
            ..target("http://a", "n1", 5)
        };

        let table = rows(&[of_component("x"), of_component("y")]);

        assert!(table.contains(r#"{job="j"} (x)  j"#) && table.contains(r#"{job="j"} (y)  j"#), "{table}");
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
    fn failing_target_shows_its_labels() {
        let mut down = target("http://a", "n1", 0);
        down.last_error = "refused".to_owned();
        down.labels.insert("pod".to_owned(), "web-0".to_owned());

        assert!(rows(&[down]).contains(r#"http://a {pod="web-0"}  node"#));
    }

    #[test]
    fn long_table_is_printed_in_parts_with_one_heading() {
        let mut table = TargetTable::default();
        let targets = (0..=MAX_SORTED_ROWS).map(|number| target(&format!("http://{number}"), "n1", 1));

        let first_part: String = targets.map(|target| table.add(&target)).collect();

        assert_eq!(first_part.lines().count(), 1 + MAX_SORTED_ROWS);
        assert_eq!(table.render(), format!("http://{MAX_SORTED_ROWS}  node  n1    up      1\n"));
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
            let command = TestCli::parse_from([&["targets"], args].concat()).targets;
            let mut survey = Survey::default();
            for target in all {
                command.select(target, &mut survey);
            }
            command.hints(&survey).join("\n")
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
