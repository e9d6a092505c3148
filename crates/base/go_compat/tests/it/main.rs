//! Compares the crate with the tables that `testdata/record.go` records from Go, and tests the deviations.

#![allow(clippy::unwrap_used)] // a panic fails the test

mod floats;
mod globs;
mod strings;
mod times;
mod urls;

/// Reads the rows of a table. An empty result means that Go returned an error.
fn table<const COLUMNS: usize>(name: &str) -> Vec<[String; COLUMNS]> {
    let path = format!("{}/testdata/{name}.jsonl", env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(path).unwrap();
    assert!(!text.is_empty(), "the table {name} is empty");

    text.lines().map(|line| serde_json::from_str::<Vec<String>>(line).unwrap().try_into().unwrap()).collect()
}
