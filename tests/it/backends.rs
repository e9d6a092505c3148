//! Checks that nothing in `docs/guides/backends.md` lacks a test.

use harness::backends::RECIPES;
use harness::backends::page::{Recipe, blocks};
use otlp::Kind;
use rig::backends::PROFILES;
use rig::reference::Protocol;

/// The sources of the tests that run the recipes.
const TESTS: [&str; 2] =
    [include_str!("../scenarios/backends/recipes.rs"), include_str!("../system/backends/recipes.rs")];

#[test]
fn every_recipe_has_a_row_and_a_test() {
    let recipes: Vec<String> = blocks("alloy").into_iter().map(|block| block.heading).collect();

    assert_eq!(recipes, PROFILES.map(|profile| profile.name), "the rows differ from the recipes");
    assert_eq!(recipes, RECIPES.iter().map(|(name, _)| *name).collect::<Vec<_>>(), "the identities differ");
    for name in recipes {
        let call = format!("check({name:?}, Outage::Plain)");
        assert!(TESTS.iter().any(|source| source.contains(&call)), "no test calls {call}");
    }
}

#[test]
fn every_row_has_an_intake_for_each_signal_of_its_recipe() {
    for profile in PROFILES {
        let recipe = Recipe::read(profile.name).destination("");
        let exports =
            [(Kind::Metrics, recipe.metrics), (Kind::Logs, recipe.logs), (Kind::Traces, recipe.traces)];
        let sent: Vec<Kind> =
            exports.into_iter().filter_map(|(signal, export)| export.and(Some(signal))).collect();

        let accepted = profile.intakes.iter().map(|intake| match intake.protocol {
            Protocol::RemoteWrite => Kind::Metrics,
            Protocol::LokiPush => Kind::Logs,
            Protocol::Otlp(signal) => signal,
        });
        assert_eq!(sent, accepted.collect::<Vec<_>>(), "{}", profile.name);
    }
}

#[test]
fn all_values_are_used_by_a_test_and_rendered_by_the_chart_check() {
    let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/helm/collector/ci");
    let files = std::fs::read_dir(directory).unwrap();
    let rendered: Vec<String> =
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();

    for block in blocks("yaml") {
        let mut identities = RECIPES.iter().filter_map(|(_, identity)| *identity);
        assert!(
            identities.any(|identity| identity.heading() == block.heading),
            "no test uses {:?}",
            block.heading
        );

        let is_copy = |file: &String| file.contains(&block.heading) && file.ends_with(&block.text);
        assert!(rendered.iter().any(is_copy), "no file in {directory} has the values of {:?}", block.heading);
    }
}
