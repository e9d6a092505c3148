//! Replays the differential suite in `tests/compat` against its recordings. It has its own test binary,
//! because its hundreds of processes would starve the clusters of the scenario tests.

#![allow(clippy::unwrap_used)] // tests fail by panicking

use std::path::{Path, PathBuf};

use compat::replay::Replay;
use compat::{CaseFile, Filter, page};

fn suite() -> (PathBuf, Vec<CaseFile>) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/compat");
    let files = CaseFile::load_all(&root, &Filter::default()).unwrap();
    (root, files)
}

#[tokio::test]
async fn compat_output_equals_the_recordings() {
    let collector = Path::new(env!("CARGO_BIN_EXE_collector"));
    let replay = Replay { collector, jobs: 8, timeout_factor: 5, retries: 1, accept: false };
    let outcome = replay.run(&mut suite().1, &Filter::default()).await.unwrap();
    outcome.skipped.iter().for_each(|name| eprintln!("skipped {name}: its server is unavailable"));
    assert!(outcome.failures.is_empty() && outcome.passed > 0, "{}", outcome.failures.join("\n"));
}

#[test]
fn compat_page_of_differences_is_current() {
    let (root, files) = suite();
    let written = std::fs::read_to_string(root.join(page::PATH)).unwrap();
    assert!(written == page::render(&files).unwrap(), "run `cargo xtask compat --no-replay`");
}
