//! Reduces a list of targets to groups of similar size, each with a few masked examples.

use std::collections::{BTreeMap, HashSet};

use loadtest::fleet::recording::{ExampleTarget, LabelSet, SamplePage, TargetGroup, filler, mask_label};
use loadtest::pages::{Kind, mix};
use serde::Deserialize;

/// Enough to tell roughly which share of a group a rule keeps.
const MAX_EXAMPLES: usize = 20;
/// The series of a target whose size is unknown.
const GUESSED_SERIES: usize = 1000;

/// An element of `/api/v1/targets`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct ActiveTarget {
    scrape_pool: String,
    scrape_url: String,
    scrape_interval: String,
    health: String,
    owner: Option<String>,
    key: Option<String>,
    discovered_labels: LabelSet,
    pub(super) labels: LabelSet,
    pub(super) samples: Option<usize>,
}

/// A group whose page has not been read yet.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) group: TargetGroup,
    /// The URL of one target. It is not recorded.
    pub(super) url: String,
    /// The query for that target at `/debug/response`, if a collector scrapes it.
    pub(super) owner_query: Option<String>,
    pub(super) is_sized: bool,
    total_series: usize,
}

#[derive(Default)]
struct Job {
    /// The groups by interval and by the binary logarithm of their size.
    drafts: BTreeMap<(String, u32), Draft>,
    unhealthy: usize,
}

pub(super) struct Grouper {
    /// The labels that the rules of the configuration read.
    read_labels: HashSet<String>,
    jobs: BTreeMap<String, Job>,
    /// The number of targets without a successful last scrape.
    pub(super) unhealthy: usize,
}

impl Grouper {
    /// `config` is in the collector's syntax or as Prometheus prints it. Both put lists in brackets.
    pub(super) fn new(config: &str) -> Self {
        let lists = config.split("source_labels").skip(1).filter_map(|rest| rest.split(']').next());
        // `keepequal` and `dropequal` read the target label.
        let compared = config.split("target_label").skip(1).filter_map(|rest| rest.lines().next());
        let words = lists
            .chain(compared)
            .flat_map(|text| text.split(|character: char| !character.is_alphanumeric() && character != '_'));

        Self { read_labels: words.map(str::to_owned).collect(), jobs: BTreeMap::new(), unhealthy: 0 }
    }

    pub(super) fn add(&mut self, target: ActiveTarget) {
        // Replication lists a target once for each replica.
        if cluster::domain_without_rank(&target.scrape_pool) != target.scrape_pool {
            return;
        }

        let job = self.jobs.entry(target.scrape_pool.clone()).or_default();
        if target.health != "up" {
            job.unhealthy += 1;
            self.unhealthy += 1;
            return;
        }

        let series = target.samples.unwrap_or(GUESSED_SERIES);
        let class = (target.scrape_interval.clone(), series.max(1).ilog2());
        let draft = job.drafts.entry(class).or_insert_with(|| Draft::of(&target));
        let group = &mut draft.group;
        draft.total_series += series;
        group.targets += 1;
        group.series = draft.total_series / group.targets;

        // Reservoir sampling, because the list is sorted by labels.
        let position = mix(0, group.targets as u64) as usize % group.targets;
        if group.examples.len() < MAX_EXAMPLES {
            group.examples.push(example(target, &self.read_labels));
        } else if position < MAX_EXAMPLES {
            group.examples[position] = example(target, &self.read_labels);
        }
    }

    /// Returns the groups. Unhealthy targets join the largest group of their job.
    pub(super) fn finish(self) -> Vec<Draft> {
        let mut drafts = Vec::new();

        for (name, mut job) in self.jobs {
            match job.drafts.values_mut().max_by_key(|draft| draft.group.targets) {
                Some(largest) => largest.group.targets += job.unhealthy,
                None => eprintln!("Warning: job {name:?} is left out, because it has no healthy target"),
            }
            drafts.extend(job.drafts.into_values());
        }
        drafts
    }
}

impl Draft {
    fn of(target: &ActiveTarget) -> Self {
        let kind = Kind::guess(&format!("{} {}", target.scrape_pool, target.scrape_url));
        let group = TargetGroup {
            job: target.scrape_pool.clone(),
            interval: target.scrape_interval.clone(),
            page: SamplePage::BuiltIn(kind.name().to_owned()),
            ..TargetGroup::default()
        };

        let owner_query = target.owner.as_ref().zip(target.key.as_ref()).map(|(owner, key)| {
            let pairs =
                [("node", owner), ("pool", &target.scrape_pool), ("key", key), ("url", &target.scrape_url)];
            url::form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
        });
        Self {
            group,
            url: target.scrape_url.clone(),
            owner_query,
            is_sized: target.samples.is_some(),
            total_series: 0,
        }
    }
}

fn example(target: ActiveTarget, read_labels: &HashSet<String>) -> ExampleTarget {
    let ActiveTarget { discovered_labels: mut discovered, mut labels, .. } = target;

    // A rule can copy a secret to a label with a harmless name.
    let secrets = discovered.iter().filter(|(name, value)| mask_label(name, value) != **value);
    let secrets: HashSet<String> = secrets.map(|(_, value)| value.clone()).collect();
    let mask = |name: &str, value: &str| {
        if secrets.contains(value) { filler(value) } else { mask_label(name, value) }
    };

    // A replay has the intervals of the tested configuration.
    discovered.retain(|name, _| !name.starts_with("__scrape_"));

    for (name, value) in &mut discovered {
        let is_mapped = labels.iter().any(|(target, mapped)| mapped == value && name.ends_with(target));
        *value = if is_mapped || read_labels.contains(name) { mask(name, value) } else { filler(value) };
    }
    for (name, value) in &mut labels {
        *value = mask(name, value);
    }
    ExampleTarget { discovered, labels }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn target(samples: usize, health: &str) -> ActiveTarget {
        let discovered = json!({"__meta_team": "shop", "__meta_owner": "ann", "__param_token": "abc"});
        let target = json!({"health": health, "samples": samples, "discoveredLabels": discovered, "labels": {"id": "abc"}});
        serde_json::from_value(target).unwrap()
    }

    #[test]
    fn only_values_that_rules_read_are_kept() {
        for config in [
            "source_labels: [__meta_team, __param_token]",
            "source_labels = [\n\"__meta_team\",\n] // __meta_owner",
        ] {
            let example = example(target(1, "up"), &Grouper::new(config).read_labels);

            assert_eq!(Vec::from_iter(example.discovered.values()), ["xxx", "shop", "xxx"]);
            assert_eq!(example.labels["id"], "xxx");
        }
    }

    #[test]
    fn large_target_is_not_averaged_away() {
        let mut grouper = Grouper::new("");
        (0..100).for_each(|number| grouper.add(target(300 + 100 * (number % 2), "up")));
        grouper.add(target(90_000, "up"));
        grouper.add(target(0, "down"));

        let groups = grouper
            .finish()
            .into_iter()
            .map(|Draft { group, .. }| [group.targets, group.series, group.examples.len()]);
        assert_eq!(Vec::from_iter(groups), [[101, 350, MAX_EXAMPLES], [1, 90_000, 1]]);
    }
}
