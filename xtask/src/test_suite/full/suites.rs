//! The suites of the full tier, and their selection by name.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};

use super::task::{Acceptance, Task};
use crate::cross;
use crate::test_suite::{Selection, Tier};

/// The area of `tests/system` that runs under Wine instead of nextest.
const WINDOWS_AREA: &str = "windows";

/// The number of seeds in `tests/simulation/tests/it/system/seeds.rs`, and in each of its modules.
const SEEDS: usize = 1_000;
const SEEDS_PER_SUITE: usize = 100;

const DIFFERENTIAL: &str = "binary_id(collector::differential)";
const LARGE_OVERLOAD: &str = "test(/::at_512_mib$/)";

/// A part of the full tier that passes or fails as a whole.
#[derive(Debug)]
pub struct Suite {
    /// Words separated by slashes.
    pub name: String,
    pub task: Task,
}

impl Suite {
    pub fn new(name: impl Into<String>, task: Task) -> Self {
        Self { name: name.into(), task }
    }

    fn matches(&self, name: &str) -> bool {
        format!("/{}/", self.name).contains(&format!("/{name}/"))
    }
}

/// Returns all suites of a repository. Those that need a build of their own come last.
///
/// # Errors
/// Fails if a directory of tests cannot be read.
pub fn all(repository: &Path) -> Result<Vec<Suite>> {
    let mut suites = vec![
        Suite::new("needs", Task::Needs),
        Suite::new("first", Task::Tests(Selection::whole(Tier::First))),
        Suite::new("doctests", Task::Doctests),
    ];

    let mut scenarios = areas(repository, "scenarios")?;
    scenarios.push(("scenarios/differential".to_owned(), DIFFERENTIAL.to_owned()));
    suites.extend(partition(Tier::Scenarios, scenarios));

    suites.extend(partition(Tier::System, system_parts(repository)?));

    suites.extend([
        Suite::new("e2e/default", Task::Kubernetes),
        Suite::new("e2e/optional", Task::OptionalKubernetes),
        Suite::new("acceptance/default", Task::Acceptance(Acceptance::Default)),
        Suite::new("acceptance/teams", Task::Acceptance(Acceptance::Exclusive("teams"))),
        Suite::new("acceptance/team-label", Task::Acceptance(Acceptance::Exclusive("team-label"))),
        Suite::new("builds/benchmarks", Task::BenchmarkBuild),
        Suite::new("builds/fuzz", Task::FuzzBuild),
        Suite::new("hosts/arm64", Task::Arm64),
        Suite::new("hosts/guest", Task::Guest),
        Suite::new("windows/exporter", Task::WindowsExporter),
        Suite::new("windows/collector", Task::WindowsCollector),
    ]);
    for target in cross::TARGETS {
        suites.push(Suite::new(format!("cross-check/{target}"), Task::CrossCheck(target)));
    }
    Ok(suites)
}

/// Returns the suites that one of the names selects, or all if there is no name.
///
/// # Errors
/// Fails if a name selects no suite.
pub fn select<'a>(suites: &'a [Suite], names: &[String]) -> Result<Vec<&'a Suite>> {
    for name in names {
        ensure!(
            suites.iter().any(|suite| suite.matches(name)),
            "there is no suite or area `{name}`; `cargo xtask test --full --list` prints the suites, and \
             `cargo xtask test --full -- {name}` runs the tests whose names contain it"
        );
    }

    let is_selected = |suite: &&Suite| names.is_empty() || names.iter().any(|name| suite.matches(name));
    Ok(suites.iter().filter(is_selected).collect())
}

/// The name of a suite, and the filterset of its tests.
type Part = (String, String);

/// Returns a part for each module directory of one of the root package's test binaries.
fn areas(repository: &Path, binary: &str) -> Result<Vec<Part>> {
    let directory = repository.join("tests").join(binary);
    let entries = directory.read_dir().with_context(|| format!("cannot read {}", directory.display()))?;

    let mut names = BTreeSet::new();
    for entry in entries {
        let entry = entry?;
        if entry.path().join("mod.rs").exists() && entry.file_name() != WINDOWS_AREA {
            names.insert(entry.file_name().display().to_string());
        }
    }

    let part =
        |area| (format!("{binary}/{area}"), format!("binary_id(collector::{binary}) & test(/^{area}::/)"));
    Ok(names.iter().map(part).collect())
}

fn system_parts(repository: &Path) -> Result<Vec<Part>> {
    let mut parts = Vec::new();
    for (name, filterset) in areas(repository, "system")? {
        if name == "system/overload" {
            // These tests run one at a time, for more than an hour in total.
            parts.push((format!("{name}/small"), format!("({filterset}) - {LARGE_OVERLOAD}")));
            parts.push((format!("{name}/large"), format!("({filterset}) & {LARGE_OVERLOAD}")));
        } else {
            parts.push((name, filterset));
        }
    }

    for (name, filterset) in [
        ("differential", DIFFERENTIAL),
        ("conformance", "binary_id(collector)"),
        ("simulation", "package(simulation) - test(/^system::seeds::from_/)"),
    ] {
        parts.push((format!("system/{name}"), filterset.to_owned()));
    }

    for start in (0..SEEDS).step_by(SEEDS_PER_SUITE) {
        let filterset = format!("package(simulation) & test(/^system::seeds::from_{start}::/)");
        parts.push((format!("seeds/{}-{}", start + 1, start + SEEDS_PER_SUITE), filterset));
    }
    Ok(parts)
}

/// Returns a suite for each part, and one with the rest of the tier, so that no test falls between them.
fn partition(tier: Tier, mut parts: Vec<Part>) -> impl Iterator<Item = Suite> {
    let covered: Vec<String> = parts.iter().map(|(_, filterset)| format!("({filterset})")).collect();
    parts.push((format!("{}/crates", tier.profile()), format!("not ({})", covered.join(" | "))));

    parts.into_iter().map(move |(name, filterset)| {
        Suite::new(name, Task::Tests(Selection { tier, arguments: vec![format!("--filterset={filterset}")] }))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn suites() -> Vec<Suite> {
        let repository = tempfile::tempdir().unwrap();
        for file in [
            "scenarios/delivery/mod.rs",
            "scenarios/fixtures/a.alloy",
            "scenarios/ui/mod.rs",
            "system/delivery/mod.rs",
            "system/overload/mod.rs",
            "system/windows/mod.rs",
        ] {
            let path = repository.path().join("tests").join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        all(repository.path()).unwrap()
    }

    fn selected(line: &str) -> Result<String> {
        let names = Vec::from_iter(line.split_whitespace().map(str::to_owned));
        Ok(Vec::from_iter(select(&suites(), &names)?.iter().map(|suite| suite.name.as_str())).join(" "))
    }

    #[test]
    fn name_selects_the_suites_that_have_it_as_a_word() {
        for (line, expected) in [
            ("delivery", "scenarios/delivery system/delivery"),
            ("scenarios", "scenarios/delivery scenarios/ui scenarios/differential scenarios/crates"),
            ("seeds/901-1000 ui scenarios/ui", "scenarios/ui seeds/901-1000"),
            ("system/overload", "system/overload/small system/overload/large"),
            ("windows", "windows/exporter windows/collector"),
        ] {
            assert_eq!(selected(line).unwrap(), expected);
        }
        assert_eq!(selected("").unwrap().split(' ').count(), suites().len());
    }

    #[test]
    fn unknown_name_is_rejected() {
        for name in ["deliver", "fixtures", "system/ui"] {
            let error = selected(&format!("first {name}")).unwrap_err().to_string();
            assert!(error.starts_with(&format!("there is no suite or area `{name}`")), "{error}");
        }
    }

    #[test]
    fn last_suite_of_a_tier_has_the_remaining_tests() {
        let parts =
            vec![("system/a".to_owned(), "a - b".to_owned()), ("system/c".to_owned(), "c".to_owned())];

        let Suite { name, task } = partition(Tier::System, parts).last().unwrap();

        let arguments = vec!["--filterset=not ((a - b) | (c))".to_owned()];
        assert_eq!(name, "system/crates");
        assert_eq!(task, Task::Tests(Selection { tier: Tier::System, arguments }));
    }

    #[test]
    fn names_are_unique() {
        let suites = all(&crate::run::root()).unwrap();

        assert_eq!(BTreeSet::from_iter(suites.iter().map(|suite| &suite.name)).len(), suites.len());
    }
}
