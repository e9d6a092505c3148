//! `cargo xtask test --full`: runs the suites that have not passed on this commit, and records the results.

mod record;
mod suites;
mod task;

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Result, ensure};

use self::record::Record;
use self::suites::Suite;
use super::needs::{self, Need};
use super::selection::SuiteOptions;
use crate::run;

const NO_RECORD: &str = "the work tree differs from its commit, so no suite is recorded; commit the changes";

/// Runs or lists the selected suites.
///
/// # Errors
/// Fails if a name is unknown, or a selected suite does not pass.
pub fn run(options: &SuiteOptions) -> Result<()> {
    let all = suites::all(&run::root())?;
    let mut selected = suites::select(&all, &options.names)?;
    let mut record = Record::open(&run::root(), &run::target_dir())?;

    if options.list {
        match &record {
            Some(record) => eprintln!("results on {}:", record.commit()),
            None => eprintln!("{NO_RECORD}"),
        }
        for suite in selected {
            let state = if has_passed(record.as_ref(), suite) { "passed" } else { "left" };
            println!("{state:<8}{}", suite.name);
        }
        return Ok(());
    }

    ensure!(cfg!(target_os = "linux"), "the full tier needs Linux; run it in a Debian 12 container");
    if record.is_none() {
        println!("{NO_RECORD}");
    }
    if options.names.is_empty()
        && let Err(error) = needs::check(&needs_of_everything(&all))
    {
        println!("{error}\nThe suites that need these will fail, and the others will run.");
    }

    let count = selected.len();
    selected.retain(|suite| options.again || !has_passed(record.as_ref(), suite));
    if selected.len() < count {
        println!("suites that have already passed: {}; --again repeats them", count - selected.len());
    }

    let failures = run_suites(&selected, &mut record, |suite| suite.task.run())?;

    println!("\n== {} of {} suites passed in this run", selected.len() - failures.len(), selected.len());
    for (suite, error) in &failures {
        println!("FAILED  {suite}: {error:#}");
    }
    println!("{}", describe(&all, record.as_ref()));

    ensure!(failures.is_empty(), "some suites failed");
    Ok(())
}

/// Returns a sentence that names the suites that have not passed on this commit.
///
/// # Errors
/// Fails if the record or the directories of the tests cannot be read.
pub fn describe_record() -> Result<String> {
    let record = Record::open(&run::root(), &run::target_dir())?;
    Ok(describe(&suites::all(&run::root())?, record.as_ref()))
}

/// Runs each suite, and returns those that failed. The record ends when the work tree changes.
fn run_suites<'a>(
    suites: &[&'a Suite],
    record: &mut Option<Record>,
    mut run_suite: impl FnMut(&Suite) -> Result<()>,
) -> Result<Vec<(&'a str, anyhow::Error)>> {
    let mut failures = Vec::new();
    for (suite, number) in suites.iter().zip(1..) {
        println!("\n== {} ({number} of {})", suite.name, suites.len());
        let start = Instant::now();
        let result = run_suite(suite);

        if record.take_if(|record| !record.is_current()).is_some() {
            println!("{NO_RECORD}");
        }
        if let Some(record) = record {
            record.add(&suite.name, result.is_ok())?;
        }

        let seconds = start.elapsed().as_secs();
        match result {
            Ok(()) => println!("ok      {} ({seconds} s)", suite.name),
            Err(error) => {
                println!("FAILED  {} ({seconds} s): {error:#}", suite.name);
                failures.push((suite.name.as_str(), error));
            }
        }
    }
    Ok(failures)
}

fn has_passed(record: Option<&Record>, suite: &Suite) -> bool {
    record.is_some_and(|record| record.has_passed(&suite.name))
}

fn describe(suites: &[Suite], record: Option<&Record>) -> String {
    let Some(record) = record else { return NO_RECORD.to_owned() };
    let commit = record.commit();

    let names = suites.iter().map(|suite| suite.name.as_str());
    let left: Vec<&str> = names.filter(|name| !record.has_passed(name)).collect();
    if left.is_empty() {
        return format!("all {} suites have passed on {commit}", suites.len());
    }

    format!(
        "{} of {} suites have not passed on {commit}; `cargo xtask test --full` runs them: {}",
        left.len(),
        suites.len(),
        left.join(" ")
    )
}

fn needs_of_everything(suites: &[Suite]) -> BTreeSet<Need> {
    suites.iter().flat_map(|suite| suite.task.needs()).chain(needs::of_all_tests()).collect()
}

#[cfg(test)]
mod tests {
    use super::record::TestRepository;
    use super::task::Task;
    use super::*;

    fn suites() -> [Suite; 3] {
        ["a", "b", "c"].map(|name| Suite::new(name, Task::Doctests))
    }

    #[test]
    fn run_continues_after_a_failure_and_leaves_that_suite() {
        let repository = TestRepository::new();
        let suites = suites();
        let fail_b = |suite: &Suite| {
            ensure!(suite.name != "b", "broken");
            Ok(())
        };

        let failures = run_suites(&suites.each_ref(), &mut repository.record(), fail_b).unwrap();

        assert!(matches!(failures[..], [("b", _)]), "{failures:?}");
        let left = describe(&suites, repository.record().as_ref());
        assert!(left.starts_with("1 of 3 suites have not passed") && left.ends_with(": b"), "{left}");

        run_suites(&[&suites[1]], &mut repository.record(), |_| Ok(())).unwrap();
        assert!(describe(&suites, repository.record().as_ref()).starts_with("all 3 suites have passed"));
    }

    #[test]
    fn nothing_is_recorded_after_an_edit_during_the_run() {
        let repository = TestRepository::new();
        let suites = suites();
        let file = repository.work_tree.path().join("new.rs");
        let edit = |suite: &Suite| match suite.name.as_str() {
            "b" => Ok(std::fs::write(&file, "")?),
            "c" => Ok(std::fs::remove_file(&file)?),
            _ => Ok(()),
        };

        run_suites(&suites.each_ref(), &mut repository.record(), edit).unwrap();

        let left = describe(&suites, repository.record().as_ref());
        assert!(left.ends_with(": b c"), "{left}");
    }

    #[test]
    fn weekly_workflow_installs_the_programs_of_its_suites() {
        const IN_IMAGE: [&str; 2] = ["openssl", "python3"];

        let read = |path| std::fs::read_to_string(run::root().join(path)).unwrap();
        let scripts = read(".github/workflows/ci.yml") + &read(".ci/run");
        let words: BTreeSet<&str> = scripts.split([' ', '\n', ':', ',']).chain(IN_IMAGE).collect();

        let mut suites = suites::all(&run::root()).unwrap();
        suites.retain(|suite| !suite.task.needs().contains(&Need::Kubernetes));

        let mut missing = BTreeSet::new();
        for need in needs_of_everything(&suites) {
            if let Need::Program(_, packages) = need {
                missing.extend(packages.split(' ').filter(|package| !words.contains(package)));
            }
        }

        assert_eq!(missing, BTreeSet::new());
    }
}
