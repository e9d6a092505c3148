//! Tests that attach to real JVMs.

use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use testkit::outcome::missing_prerequisite;

use super::{LIBRARY, decode_arguments};
use crate::java::attach::Jvm;
use crate::java::session::Session;
use crate::test_programs::{Program, SOURCES, assert_hot, run, stacks, total};

/// The exit status with which the installation script reports a missing prerequisite.
const UNAVAILABLE: i32 = 77;

/// Puts async-profiler and `Hot.class` into `directory`. Returns `false` if the test is skipped.
fn install(directory: &Path) -> bool {
    let installed = Command::new("bash").arg(format!("{SOURCES}/install-async-profiler")).output().unwrap();
    if installed.status.code() == Some(UNAVAILABLE) {
        missing_prerequisite(String::from_utf8_lossy(&installed.stderr).trim());
        return false;
    }
    assert!(installed.status.success(), "{installed:?}");
    let installed = String::from_utf8(installed.stdout).unwrap();
    std::fs::create_dir(directory.join("lib")).unwrap();
    std::fs::copy(Path::new(installed.lines().last().unwrap()).join(LIBRARY), directory.join(LIBRARY))
        .unwrap();
    run(directory, "javac -J-XX:TieredStopAtLevel=1 -d . SOURCES/Hot.java");
    run(directory, "chmod -R a+rX .");
    true
}

fn start_jvm(directory: &Path, option: &str) -> Program {
    let mut command = Command::new("java");
    // Code that was inlined before the profiler attached can be attributed to the wrong method.
    command.args(["-XX:TieredStopAtLevel=1", "-XX:-Inline", "-XX:+UseSerialGC", "-XX:-UsePerfData"]);
    command.args([option, "-cp", ".", "Hot"]).current_dir(directory);
    // Root can also test attaching to the JVM of another user.
    if rustix::process::geteuid().is_root() {
        command.uid(65534).gid(65534);
    }
    Program::start(&mut command)
}

#[test]
fn jvm_is_profiled_unless_it_has_another_profiler_or_disables_attaching() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    if !install(path) {
        return;
    }
    let program = start_jvm(path, "-Xmx64m");
    let arguments = decode_arguments(&program, path);
    let abandoned = format!("/tmp/asprof-{}-1.jfr", program.pid());
    std::fs::File::create(&abandoned).unwrap().set_modified(UNIX_EPOCH).unwrap();
    let mut cpu = Vec::new();
    while total(&cpu, "") < 2_000_000_000 {
        let session = Session::start(program.pid(), &arguments).unwrap().unwrap();
        std::thread::sleep(Duration::from_secs(1));
        let profiles = session.finish(&arguments.targets[0].0).unwrap();
        // On a busy machine, a recording can have no CPU samples.
        for profile in profiles.iter().filter(|profile| profile.labels.get("__name__") == Some("process_cpu"))
        {
            let labels = ["service_name", "jfr_event"].map(|name| profile.labels.get(name));
            assert_eq!(labels, [Some("hot"), Some("itimer")]);
            cpu.extend(stacks(&profile.body));
        }
    }
    assert_hot(&cpu, "Hot.hot;Hot.main");
    assert!(!Path::new(&abandoned).exists());

    let (jvm, other_copy) = (Jvm::open(program.pid()).unwrap().unwrap(), path.join(LIBRARY));
    jvm.load_agent(other_copy.to_str().unwrap(), "start,event=itimer").unwrap();
    let error = Session::start(program.pid(), &arguments).err().unwrap_or_default().message;
    assert!(error.contains("already being profiled"), "{error}");
    // A killed JVM does not delete its socket.
    std::fs::remove_file(format!("/tmp/.java_pid{}", program.pid())).unwrap();
    drop(program);

    let program = start_jvm(path, "-XX:+DisableAttachMechanism");
    let error = Session::start(program.pid(), &arguments).err().unwrap_or_default().message;
    assert!(error.contains("disabled; remove"), "{error}");
}

#[test]
fn jvm_that_disables_attaching_outside_its_command_line_gets_no_signal() {
    if Command::new("javac").arg("-version").output().is_err() {
        missing_prerequisite("a JDK is not installed");
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    run(directory.path(), "javac -J-XX:TieredStopAtLevel=1 -d . SOURCES/Hot.java");
    std::fs::write(directory.path().join("options"), "-XX:+DisableAttachMechanism").unwrap();

    for options in ["-XX:-UsePerfData -XX:+DisableAttachMechanism", "-XX:VMOptionsFile=options"] {
        let mut command = Command::new("java");
        command.env("JAVA_TOOL_OPTIONS", options).args(["-cp", ".", "Hot"]).current_dir(directory.path());
        let program = Program::start(&mut command);

        let jvm = Jvm::open(program.pid()).unwrap().unwrap();
        let error = jvm.load_agent("/missing.so", "").unwrap_err().to_string();
        assert!(error.contains("disabled; remove"), "{options}: {error}");
    }
}
