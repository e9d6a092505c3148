//! Runs the `credential_process` command of a profile
//! (<https://docs.aws.amazon.com/sdkref/latest/guide/feature-process-credentials.html>).
//!
//! The provider of the AWS SDK is not used, because it leaves the command running after a timeout.

use std::process::Stdio;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Map, Value};
use syntax::Secret;
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use super::Keys;
use super::sdk::lease;
use crate::client::lease::Lease;
use crate::error::StepError;

/// The timeout of the command, as in the AWS SDK for Go.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The maximum size of the command's output.
const MAX_OUTPUT_BYTES: usize = 1 << 20;

/// Runs the command in a shell and returns the credentials that it prints.
pub(super) async fn process_credentials(profile: &str, command: &str) -> Result<Lease<Keys>, StepError> {
    let fetch = async move {
        let fetched = run(command).await.and_then(|output| parse(&output));
        fetched.map_err(|cause| format!("{cause}; run the command manually to see its output").into())
    };
    lease(Box::pin(fetch), TIMEOUT, format!("credential_process of profile {profile:?} failed")).await
}

/// Returns the command's standard output. Dropping the future kills the command.
async fn run(command: &str) -> Result<Vec<u8>, String> {
    let mut shell = shell(command);
    // The standard error may contain secrets.
    shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut child = shell.spawn().map_err(|error| format!("cannot start the shell: {error}"))?;
    // The guard is dropped before `child`, so the ID cannot have been reused.
    #[cfg(unix)]
    let guard = ProcessGroupGuard(child.id());
    let mut output = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        let mut limited = stdout.take(MAX_OUTPUT_BYTES as u64 + 1);
        limited.read_to_end(&mut output).await.map_err(|error| format!("cannot read the output: {error}"))?;
    }
    if output.len() > MAX_OUTPUT_BYTES {
        return Err(format!("the output exceeds {MAX_OUTPUT_BYTES} bytes"));
    }
    let status = child.wait().await;
    #[cfg(unix)]
    guard.disarm();
    let status = status.map_err(|error| format!("cannot wait for the command: {error}"))?;
    if status.success() { Ok(output) } else { Err(format!("the command ended with {status}")) }
}

#[cfg(unix)]
fn shell(command: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).process_group(0);
    shell
}

#[cfg(windows)]
fn shell(command: &str) -> Command {
    let mut shell = Command::new("cmd.exe");
    // `cmd.exe` does not follow the standard quoting rules, and removes the outer quotes.
    shell.arg("/C").raw_arg(format!("\"{command}\""));
    shell
}

/// Kills the process group with this ID on drop. Killing only the shell would leave its children running.
#[cfg(unix)]
struct ProcessGroupGuard(Option<u32>);

#[cfg(unix)]
impl ProcessGroupGuard {
    fn disarm(mut self) {
        self.0.take();
    }
}

#[cfg(unix)]
impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        use rustix::process::{Pid, Signal, kill_process_group};
        if let Some(group) = self.0.and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw) {
            // This fails if all processes have already exited.
            let _ = kill_process_group(group, Signal::KILL);
        }
    }
}

/// Parses the output. Names are case-insensitive, as in the AWS SDKs. Errors never quote the output.
fn parse(output: &[u8]) -> Result<(Keys, Option<Timestamp>), String> {
    let fields: Map<String, Value> =
        serde_json::from_slice(output).map_err(|_| "the output is not a JSON object".to_owned())?;
    let field =
        |name: &str| fields.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value);
    let text = |name: &str| field(name).and_then(Value::as_str).filter(|text| !text.is_empty());
    if field("Version").and_then(Value::as_u64) != Some(1) {
        return Err("the Version in the output must be 1".to_owned());
    }
    let (Some(id), Some(secret)) = (text("AccessKeyId"), text("SecretAccessKey")) else {
        return Err("the output must contain AccessKeyId and SecretAccessKey".to_owned());
    };
    let expiry = text("Expiration").map(str::parse::<Timestamp>).transpose();
    let expiry = expiry.map_err(|_| "the Expiration in the output is not an RFC 3339 time".to_owned())?;
    let session_token = text("SessionToken").map(Secret::new);
    Ok((Keys { id: id.to_owned(), secret: Secret::new(secret), session_token }, expiry))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_output_without_quoting_it_in_errors() {
        let output = br#"{"Version": 1, "accessKeyId": "A", "SecretAccessKey": "S", "SessionToken": "T",
            "Expiration": "1970-01-01T01:00:05+01:00"}"#;
        let (keys, expiry) = parse(output).unwrap();
        assert_eq!(
            keys,
            Keys { id: "A".to_owned(), secret: Secret::new("S"), session_token: Some(Secret::new("T")) }
        );
        assert_eq!(expiry.unwrap().as_second(), 5);
        for invalid in [
            r#""hunter2""#,
            r#"{"Version": 2, "AccessKeyId": "A", "SecretAccessKey": "hunter2"}"#,
            r#"{"Version": 1, "SecretAccessKey": "hunter2"}"#,
            r#"{"Version": 1, "AccessKeyId": "A", "SecretAccessKey": "S", "Expiration": "hunter2"}"#,
        ] {
            assert!(!parse(invalid.as_bytes()).unwrap_err().contains("hunter2"));
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn cancellation_kills_the_children_of_the_shell() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("pid");
        let command = format!("sleep 60 & echo $! > '{}'; wait", file.display());
        let started = async {
            loop {
                match std::fs::read_to_string(&file) {
                    Ok(text) if text.ends_with('\n') => break text,
                    _ => tokio::time::sleep(Duration::from_millis(10)).await,
                }
            }
        };
        let pid = tokio::select! {
            result = run(&command) => panic!("the command ended: {result:?}"),
            pid = started => pid,
        };
        let stat = format!("/proc/{}/stat", pid.trim());
        let exited = async {
            while std::fs::read_to_string(&stat).is_ok_and(|stat| !stat.contains(") Z ")) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(20), exited).await.unwrap();
    }
}
