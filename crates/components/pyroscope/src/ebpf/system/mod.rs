//! Tests that profile their own child processes.

use std::process::{Command, Stdio};

use testkit::outcome::missing_prerequisite;

use super::*;
use crate::test_programs::{Program, assert_hot, run, stacks, total};

/// `CAP_SYS_ADMIN` and `CAP_PERFMON`, each of which permits sampling.
const SAMPLING_CAPABILITIES: u64 = (1 << 21) | (1 << 38);
/// The CPU time of about 300 samples.
const REQUIRED_NANOSECONDS: i64 = 300_000_000;

type Stacks = Vec<(String, i64)>;

fn is_privileged() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let mask = status.lines().find_map(|line| line.strip_prefix("CapEff:")).unwrap();
    u64::from_str_radix(mask.trim(), 16).unwrap() & SAMPLING_CAPABILITIES != 0
}

/// Builds `./hot` with a command line, and profiles it until the stacks that contain `part` have enough
/// samples. Returns `None` if the test is skipped.
fn profile(build: &str, settings: &str, part: &str) -> Option<Stacks> {
    let directory = tempfile::tempdir().unwrap();
    run(directory.path(), build);
    let mut program = Program::start(Command::new(directory.path().join("hot")).stdin(Stdio::piped()));
    let source = format!("{}sample_rate = 997\n{settings}", program.arguments());
    let arguments: Arguments = syntax::decode_str(&source, &syntax::Scope::new()).unwrap();
    let mut profiler = Profiler::default();
    let (mut all_stacks, mut sampled) = (Stacks::new(), 0);
    while sampled < REQUIRED_NANOSECONDS {
        assert!(program.is_running(), "the program exited after {} stacks", all_stacks.len());
        profiler.poll(&arguments);
        program.close_input();
        if let Some(problem) = profiler.problem() {
            assert!(problem.message.contains("CAP_PERFMON") && !is_privileged(), "{problem}");
            missing_prerequisite(&problem.message);
            return None;
        }
        for (profile, _) in profiler.collect() {
            assert_eq!(profile.labels.get("__name__"), Some("process_cpu"));
            assert_eq!(profile.labels.get(SERVICE), Some("hot"));
            let new_stacks = stacks(&profile.body);
            sampled += total(&new_stacks, part);
            all_stacks.extend(new_stacks);
        }
        std::thread::sleep(Duration::from_millis(4));
    }
    Some(all_stacks)
}

/// Checks the share of the stacks that contain `hot`.
fn check(build: &str, hot: &str) {
    if let Some(stacks) = profile(build, "kernel_frames = false", "") {
        assert_hot(&stacks, hot);
    }
}

#[test]
fn c_program_is_unwound_with_frame_pointers() {
    check(
        "cc -pthread -O0 -fno-omit-frame-pointer -fno-asynchronous-unwind-tables -no-pie -o hot \
         SOURCES/hot.c",
        "hot;work;main",
    );
}

#[test]
fn c_program_is_unwound_without_frame_pointers() {
    check("cc -pthread -O1 -fomit-frame-pointer -o hot SOURCES/hot.c", "hot;work;main");
}

#[test]
fn process_is_symbolized_after_its_main_thread_exits() {
    check("cc -pthread -O1 -DEXIT_MAIN_THREAD -o hot SOURCES/hot.c", "hot;work;run");
}

#[test]
fn process_is_sampled_after_another_thread_calls_execve() {
    profile("cc -pthread -O1 -DEXECUTE_IN_THREAD -o hot SOURCES/hot.c", "kernel_frames = false", "work;main");
}

#[test]
fn thread_name_is_updated() {
    profile("cc -pthread -O1 -DRENAME -o hot SOURCES/hot.c", "comm = \"stackframe\"", ";renamed");
}

#[test]
fn stripped_go_program_has_function_names() {
    if Command::new("go").arg("version").output().is_err() {
        return missing_prerequisite("Go is not installed; run `apt-get install golang`");
    }
    check("go build -ldflags=-s -o hot SOURCES/hot.go", "main.hot;main.main;runtime.main");
}
