//! Replays the differential suite in `tests/compat` against its recordings. Each case is one test, named
//! `<tier>::compat/<area>/<file>/<case>`.

#![allow(clippy::unwrap_used)] // tests fail by panicking

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use compat::replay::{Replay, Verdict};
use compat::{CaseFile, Filter, page};
use libtest_mimic::{Arguments, Failed, Trial};
use testkit::outcome::missing_prerequisite;

/// Cases share the machine with other tests, so they wait this much longer for missing output.
const TIMEOUT_FACTOR: u32 = 5;

fn main() -> ExitCode {
    let arguments = Arguments::from_args();

    let mut tests =
        vec![Trial::test("compat_page_of_differences_is_current", page_of_differences_is_current)];
    for file in case_files(&arguments).into_iter().map(Arc::new) {
        for name in file.test_names() {
            let file = file.clone();
            let test_name = format!("{}::compat/{}/{name}", file.tier(), file.id());
            tests.push(Trial::test(test_name, move || replay(&file, &name)));
        }
    }

    libtest_mimic::run(&arguments, tests).exit_code()
}

fn suite_directory() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat")
}

/// Loads the files that can contain a selected test. nextest starts one process per test, and loading the
/// whole suite takes longer than most cases.
fn case_files(arguments: &Arguments) -> Vec<CaseFile> {
    let Some(name) = arguments.filter.as_deref().filter(|_| arguments.exact) else {
        return CaseFile::load_all(&suite_directory(), &Filter::default()).unwrap();
    };

    let Some((tier, path)) = name.split_once("::compat/") else { return Vec::new() };
    match path.splitn(3, '/').collect::<Vec<_>>()[..] {
        [area, file, _] => vec![CaseFile::load(&suite_directory(), tier, &format!("{area}/{file}")).unwrap()],
        _ => Vec::new(),
    }
}

fn replay(file: &CaseFile, name: &str) -> Result<(), Failed> {
    let replay =
        Replay { collector: Path::new(env!("CARGO_BIN_EXE_collector")), timeout_factor: TIMEOUT_FACTOR };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;

    match runtime.block_on(replay.test(file, name)).map_err(|error| format!("{error:#}"))? {
        Verdict::Passed => {}
        Verdict::ServerUnavailable(reason) => missing_prerequisite(reason),
        Verdict::Failed(description) => return Err(description.into()),
    }
    Ok(())
}

fn page_of_differences_is_current() -> Result<(), Failed> {
    let files = CaseFile::load_all(&suite_directory(), &Filter::default())?;
    let written = std::fs::read_to_string(suite_directory().join(page::PATH))?;

    if written != page::render(&files)? {
        return Err("the page is out of date; run `cargo xtask compat --no-replay`".into());
    }
    Ok(())
}
