//! Makes seeded edits, and compares each plan with what the backends get after a real reload.

use std::collections::BTreeMap;

use harness::plan::edits::{adapt, edit};
use harness::plan::{Installation, Items};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rig::reference::{Destination, Role};
use serde_json::Value;

/// For each of the four configurations.
const EDITS: usize = 50;
/// Edits accumulate until the original is restored, which is a change of many lines.
const EDITS_PER_RESTORE: usize = 5;

/// What ends and what begins.
#[derive(Debug, Default, PartialEq)]
struct Difference {
    end: Items,
    begin: Items,
}

impl Difference {
    fn between(before: &Items, after: &Items) -> Self {
        Self { end: before - after, begin: after - before }
    }

    fn is_part_of(&self, other: &Self) -> bool {
        self.end.is_subset(&other.end) && self.begin.is_subset(&other.begin)
    }
}

fn examples(changes: &Value) -> &[Value] {
    let examples = changes["examples"].as_array().unwrap();
    assert_eq!(changes["count"], examples.len());
    assert!(examples.iter().all(|example| example["cause"]["location"].is_string()), "no cause: {changes}");
    examples
}

fn describe(example: &Value) -> String {
    format!("{} {}", example["name"].as_str().unwrap(), example["labels"])
}

/// By how much the number of jobs that have a target changes.
type TargetChanges = BTreeMap<String, i32>;

fn add(changes: &mut TargetChanges, targets: impl Iterator<Item = String>, change: i32) {
    targets.for_each(|target| *changes.entry(target).or_default() += change);
    changes.retain(|_, change| *change != 0);
}

/// Returns the predicted targets and series.
fn predictions(plan: &Value) -> (TargetChanges, Difference) {
    let (mut targets, mut series) = (TargetChanges::new(), Difference::default());

    for job in plan["jobs"].as_object().unwrap().values() {
        let relabeled = examples(&job["relabeled"]);
        let previous = relabeled.iter().map(|example| &example["previous"]);
        add(&mut targets, examples(&job["removed"]).iter().chain(previous).map(describe), -1);
        add(&mut targets, examples(&job["added"]).iter().chain(relabeled).map(describe), 1);

        for change in job["series"].as_array().unwrap() {
            let backend = change["destination"].as_str().unwrap().split('/').nth(2).unwrap();
            let tenant = change["tenant"]["name"].as_str().unwrap_or(if change["tenant"].is_null() {
                ""
            } else {
                "team"
            });
            let describe = |example| format!("{backend} {tenant} {}", describe(example));
            series.end.extend(examples(&change["end"]).iter().map(describe));
            series.begin.extend(examples(&change["begin"]).iter().map(describe));
        }
    }
    (targets, series)
}

/// Splits targets into their jobs and the rest.
fn split_targets(targets: &Items) -> (Items, Vec<String>) {
    targets
        .iter()
        .map(|target| target.split_once(' ').unwrap())
        .map(|(job, rest)| (job.to_owned(), rest.to_owned()))
        .unzip()
}

/// Returns what is wrong with a plan. What it lists as unknown may be missing from it.
fn verify(code: i32, plan: &Value, before: &(Items, Items), after: &(Items, Items)) -> Option<String> {
    let [(jobs_before, targets_before), (jobs_after, targets_after)] =
        [&before.0, &after.0].map(split_targets);
    let (targets, series) = predictions(plan);
    let unknown = plan["unknown"].as_array().unwrap();
    let are_targets_unknown =
        unknown.iter().any(|unknown| unknown["reason"].as_str().unwrap().starts_with("its targets"));

    let mut observed_targets = TargetChanges::new();
    add(&mut observed_targets, targets_before.into_iter(), -1);
    add(&mut observed_targets, targets_after.into_iter(), 1);
    let is_observed = |(target, change): (&String, &i32)| {
        observed_targets.get(target).is_some_and(|observed| observed.signum() == change.signum())
    };
    let observed_series = Difference::between(&before.1, &after.1);

    let jobs = plan["jobs"].as_object().unwrap();
    let emptied: Items =
        jobs.iter().filter(|(_, job)| job["losesAllTargets"] == true).map(|(id, _)| id.clone()).collect();
    let misses_emptied_job =
        !are_targets_unknown && !jobs_before.is_empty() && jobs_after.is_empty() && code != 4;

    if !targets.iter().all(is_observed) || !are_targets_unknown && targets != observed_targets {
        Some(format!("predicted targets {targets:#?}, observed {observed_targets:#?}"))
    } else if !series.is_part_of(&observed_series) || unknown.is_empty() && series != observed_series {
        Some(format!("predicted series {series:#?}, observed {observed_series:#?}"))
    } else if misses_emptied_job
        || !emptied.is_disjoint(&jobs_after)
        || (code == 4) == emptied.is_empty()
        || code == 0 && before != after
    {
        Some(format!("exit code {code}"))
    } else {
        None
    }
}

async fn check_edits(seed: u64, configuration: impl Fn(&Installation) -> String) {
    let seed = seed + std::env::var("PLAN_SEED").map_or(0, |offset| offset.parse().unwrap());
    let mut random = StdRng::seed_from_u64(seed);
    let mut installation = Installation::prepare().await;
    let original = adapt(&configuration(&installation), &installation.api.url());
    let second_url = installation.backends[1].0.url();

    installation.start(&original, 2, &[]).await;
    let (mut running, mut before) = (original.clone(), installation.observe().await);
    assert!(!before.1.is_empty());
    assert_eq!(installation.plan(&original).await.0, 0);

    let (mut done, mut complete, mut effective, mut failures) = (0, 0, 0, Vec::new());
    while done < EDITS {
        let restores = running != original && (done % EDITS_PER_RESTORE == 0 || before.1.is_empty());
        let mut edited =
            if restores { Some(original.clone()) } else { edit(&running, &second_url, &mut random) };
        if !restores && random.random_ratio(1, 4) {
            edited = edited.and_then(|text| edit(&text, &second_url, &mut random));
        }
        let Some(edited) = edited else { continue };

        let (code, plan) = installation.plan(&edited).await;
        if code == 1 {
            continue;
        }
        assert!([0, 3, 4].contains(&code), "{plan}\n{edited}");

        installation.reload(&edited).await;
        let after = installation.observe().await;
        if let Some(failure) = verify(code, &plan, &before, &after) {
            let difference = admin::diff::unified(["running", "new"], &running, &edited);
            println!("seed {seed}, edit {done}: {failure}\n{difference}\nunknown: {}", plan["unknown"]);
            failures.push(done);
        }

        done += 1;
        complete += usize::from(plan["unknown"].as_array().unwrap().is_empty());
        effective += usize::from(before != after);
        (running, before) = (edited, after);
    }

    println!(
        "seed {seed}: {done} edits, {effective} with an effect, {complete} plans without unknowns, {} wrong",
        failures.len()
    );
    assert!(failures.is_empty(), "wrong predictions for the edits {failures:?}");
    assert!(2 * complete > done, "most plans list something as unknown");
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_of_the_reference_installation_equal_the_reloads() {
    check_edits(1, |installation| {
        let url = installation.backends[0].0.url();
        Role::Metrics
            .configuration(&[Destination::prometheus_and_loki("$URL")])
            .replace("$URL/api/v1/write", &url)
            .split("loki.write")
            .next()
            .unwrap()
            .to_owned()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_of_the_chart_equal_the_reloads() {
    check_edits(2, |_| include_str!("../../../deploy/helm/collector/config/cluster.alloy").to_owned()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_of_prometheus_annotations_equal_the_reloads() {
    check_edits(3, |_| include_str!("../../../examples/prometheus-annotations.alloy").to_owned()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_of_grafana_annotations_equal_the_reloads() {
    check_edits(4, |_| include_str!("../../../examples/grafana-annotations.alloy").to_owned()).await;
}
