//! The command line of the rigs. The tests of the root package run them with a real collector.

#![allow(clippy::unwrap_used, clippy::expect_used)] // a panic is a test failure

mod chaos;
mod endurance;

use std::process::{Command, Output};

fn rig(test: &str, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_rig")).arg(test).args(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}
