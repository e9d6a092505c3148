//! Tests that attach to their own child processes.

mod system;

use std::path::Path;
use std::process::{Command, Stdio};

use super::*;
use crate::test_programs::Program;

const LIBRARY: &str = "lib/libasyncProfiler.so";

fn decode_arguments(program: &Program, dist: &Path) -> Arguments {
    let dist = dist.display();
    let source = format!("{}dist = \"{dist}\"\ntmp_dir = \"{dist}/copy\"", program.arguments());
    syntax::decode_str(&source, &syntax::Scope::new()).unwrap()
}

#[test]
fn missing_library_and_other_programs_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let mut program =
        Program::start(Command::new("sh").args(["-c", "echo ready; read line"]).stdin(Stdio::piped()));
    let arguments = decode_arguments(&program, directory.path());
    let error = || Session::start(program.pid(), &arguments).err().unwrap_or_default().message;
    assert!(error().contains("extract a release of async-profiler"), "{}", error());
    std::fs::create_dir(directory.path().join("lib")).unwrap();
    std::fs::write(directory.path().join(LIBRARY), "").unwrap();
    assert!(error().contains("not a HotSpot JVM"), "{}", error());
    assert!(program.is_running(), "only a JVM may receive the attach signal");
}
