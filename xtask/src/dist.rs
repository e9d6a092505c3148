//! `cargo xtask dist`: builds the binary for packages, with its hot functions placed together.
//!
//! Linux maps a binary in 64 KiB chunks, and the tenth of the code that runs is spread over half of them. The
//! task records the executed functions with callgrind and relinks the binary with those first. The code is
//! unchanged (docs/adr/0029-functions-that-run-lie-together.md).

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::run;

/// The configurations in `xtask/trials` and their flags. Functions that only a later trial uses are placed
/// later.
const TRIALS: [(&str, &[&str]); 3] =
    [("logs", &[]), ("metrics", &["--cluster.enabled"]), ("opentelemetry", &[])];
/// The duration of each trial, including the slow startup under callgrind.
const SECONDS: &str = "30";
/// The exit code of `timeout` if the program ran for the whole duration.
const RAN_THROUGH: i32 = 124;
const LINE: &str = "2026-01-02T03:04:05.000000006Z stdout F {\"level\":\"info\",\"msg\":\"a line\"}\n";

/// Builds `target/dist/collector`.
///
/// # Errors
///
/// Fails if valgrind is missing, the linker is not Rust's own, or a step fails.
pub fn build() -> Result<()> {
    run::output(Command::new("valgrind").arg("--version")).context("install the package valgrind")?;
    let folder = run::target_dir().join("dist");
    // Cargo prints the linker command only when it links.
    let (program, link) = (folder.join("collector"), folder.join("link-command"));
    fs::create_dir_all(&folder)?;
    let mut cargo = run::cargo();
    cargo.args(["rustc", "--profile", "dist", "--locked", "--bin", "collector", "--", "-Csave-temps"]);
    run::succeed(cargo.arg(format!("--print=link-args={}", link.display())))?;
    let link = fs::read_to_string(&link).context("run `cargo clean --profile dist`, and this again")?;
    ensure!(link.contains("-fuse-ld=lld"), "{} works, but only lld can order it", program.display());

    let mut profiles = String::new();
    for (name, flags) in TRIALS {
        println!("trying {name} for {SECONDS} s");
        profiles += &try_out(&program, &folder.join("trial"), name, flags)?;
    }
    let order = folder.join("functions");
    fs::write(&order, functions(&profiles).join("\n"))?;
    let more = r#"-o "$1" -Wl,--symbol-ordering-file="$2" -Wl,--no-warn-symbol-ordering"#;
    let mut again = Command::new("sh");
    again.arg("-c").arg(format!("{} {more}", link.trim())).arg("sh").args([&program, &order]);
    run::succeed(again.current_dir(run::root()))
}

/// Runs the program in an empty directory and returns the callgrind profile.
fn try_out(program: &Path, folder: &Path, name: &str, flags: &[&str]) -> Result<String> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir(folder)?;
    let mut command = Command::new("timeout");
    command.current_dir(folder).env("FILES", folder.join("*.log"));
    let mut held = Vec::new();
    for name in ["METRICS", "LOGS", "OTLP_GRPC", "OTLP_HTTP"] {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        command.env(name, listener.local_addr()?.port().to_string());
        held.push(listener);
    }
    let http = TcpListener::bind("127.0.0.1:0")?.local_addr()?.to_string();
    drop(held);
    command.env("HTTP", &http).args([SECONDS, "valgrind", "--quiet", "--tool=callgrind", "--demangle=no"]);
    command.arg("--callgrind-out-file=calls").arg(program).args(["run", "--server.http.listen-addr", &http]);
    command.args(flags).arg(run::root().join(format!("xtask/trials/{name}.alloy")));
    let log = folder.join("output");
    let mut running = command.stderr(File::create(&log)?).spawn()?;
    let mut second = 0;
    let status = loop {
        if let Some(status) = running.try_wait()? {
            break status;
        }
        second += 1;
        write_logs(folder, second)?;
        // Probe readiness as Kubernetes does. The probe fails during startup and shutdown.
        let _ = ask_whether_ready(&http);
        std::thread::sleep(Duration::from_secs(1));
    };
    ensure!(status.code() == Some(RAN_THROUGH), "the program ended with {status}: see {}", log.display());
    Ok(fs::read_to_string(folder.join("calls"))?)
}

fn write_logs(folder: &Path, second: u32) -> io::Result<()> {
    // Small and large writes exercise different code paths.
    for (name, lines) in [("a.log", 10), ("b.log", 500)] {
        let path = folder.join(name);
        if second.is_multiple_of(10) {
            fs::rename(&path, folder.join(format!("{name}.{second}")))?;
        }
        File::options().append(true).create(true).open(path)?.write_all(LINE.repeat(lines).as_bytes())?;
    }
    Ok(())
}

fn ask_whether_ready(address: &str) -> io::Result<usize> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    stream.write_all(b"GET /-/ready HTTP/1.1\r\nHost: localhost\r\n\r\n")?;
    stream.read(&mut [0; 1024])
}

/// Returns the distinct functions in a profile. A name follows the first use of its ID, and has the suffix
/// `'2` for recursive calls (<https://valgrind.org/docs/manual/cl-format.html>).
fn functions(profile: &str) -> Vec<&str> {
    let mut seen = HashSet::new();
    profile
        .lines()
        .filter(|line| line.starts_with("fn=(") || line.starts_with("cfn=("))
        .filter_map(|line| line.split_once(") ")?.1.split('\'').next())
        .filter(|name| seen.insert(*name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_function_that_ran_is_named_once() {
        let profile = "fl=(1) a.rs\nfn=(2) main\n0 5\ncfn=(4) _ZN1aE\nfn=(4)\ncfn=(5) _ZN1aE'2\n";
        assert_eq!(functions(profile), ["main", "_ZN1aE"]);
    }
}
