//! Tests with real child processes.

use rustix::process::Pid;

use super::*;

fn shell(script: &str) -> (tempfile::TempDir, Process) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", script]);
    let process = Process::spawn("sh", command, &dir.path().join("log")).unwrap();
    (dir, process)
}

#[tokio::test]
async fn stop_returns_the_exit_status() {
    let (_dir, process) = shell("trap 'exit 7' TERM; echo on; while :; do sleep 0.01; done");
    while !process.log_tail().contains("on") {
        tokio::task::yield_now().await;
    }
    assert!(process.exit_status().is_none());
    let stopped = process.stop(Duration::from_secs(20)).await.unwrap();
    assert_eq!(stopped.status.code(), Some(7));
    assert_eq!(process.exit_status(), Some(stopped.status));
}

#[tokio::test]
async fn process_that_ignores_sigterm_is_killed() {
    let (_dir, process) = shell("trap '' TERM; echo deaf; while :; do sleep 0.01; done");
    while !process.log_tail().contains("deaf") {
        tokio::task::yield_now().await;
    }
    let error = process.stop(Duration::from_millis(50)).await.unwrap_err().to_string();
    assert!(error.contains("still running 50ms after SIGTERM") && error.ends_with("deaf\n"), "{error}");
    assert!(process.exit_status().is_some());
}

#[tokio::test]
async fn early_exit_error_has_the_log_tail() {
    let (_dir, process) = shell("echo first; echo 'the port is taken' >&2; exit 3");
    let error =
        process.wait_until_ready("http://127.0.0.1:1/-/ready", Duration::from_secs(20)).await.unwrap_err();
    assert!(
        matches!(&error, ProcessError::Exited { log, .. } if log.contains("the port is taken")),
        "{error}"
    );
}

#[tokio::test]
async fn readiness_timeout_error_has_the_last_response() {
    let (_dir, process) = shell("sleep 60");
    let port = crate::port::PortReservation::reserve().unwrap();
    let url = format!("http://{}/", port.address());
    let error = process.wait_until_ready(&url, Duration::ZERO).await.unwrap_err();
    assert!(
        matches!(&error, ProcessError::NotReady { last_response, .. } if last_response.contains("refused")),
        "{error}"
    );
}

#[tokio::test]
async fn drop_kills_the_process() {
    let (_dir, process) = shell("sleep 60");
    let mut exited = process.exited.clone();
    let pid = Pid::from_raw(i32::try_from(process.pid()).unwrap()).unwrap();
    drop(process);
    // The channel closes after the kill was sent, whether the reaper saw the exit or was aborted first.
    while exited.changed().await.is_ok() {}
    while rustix::process::test_kill_process(pid).is_ok() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn pause_and_resume_reach_the_process() {
    let (_dir, process) = shell("while :; do sleep 0.01; done");
    let state = |pid: u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        stat.rsplit_once(") ").unwrap().1.chars().next().unwrap()
    };
    process.signal(Signal::Pause);
    while state(process.pid()) != 'T' {
        tokio::task::yield_now().await;
    }
    process.signal(Signal::Resume);
    while state(process.pid()) == 'T' {
        tokio::task::yield_now().await;
    }
}

#[test]
fn missing_program_error_names_the_path() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let dir = tempfile::tempdir().unwrap();
    let spawned = runtime.block_on(async {
        Process::spawn("node-1", Command::new("/does/not/exist"), &dir.path().join("log"))
    });
    let error = spawned.unwrap_err().to_string();
    assert!(error.starts_with("node-1: failed to start /does/not/exist:"), "{error}");
}
