//! Reads from the API server through one `kubectl proxy`. Starting kubectl for every poll would use a
//! large part of a small machine's CPU.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::cluster::ClusterAccess;

const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Proxy {
    /// A Unix socket is reachable across network namespaces, and kubectl restricts it to this user.
    socket: PathBuf,
    /// Stops kubectl when its standard input closes.
    supervisor: Child,
}

impl Proxy {
    pub fn start(access: &ClusterAccess, run: &str) -> Result<Self> {
        // The path of a socket is limited to about 100 bytes, so it cannot be in the run's directory.
        let socket = std::env::temp_dir().join(format!("collector-e2e-{run}.sock"));
        let mut command =
            access.shell(r#"kubectl proxy --unix-socket "$0" & cat; kill $! || true; rm -f "$0""#);
        command.arg(&socket).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        let proxy = Self { socket, supervisor: command.process_group(0).spawn()? };
        let start = std::time::Instant::now();
        while let Err(error) = proxy.get("/version") {
            ensure!(start.elapsed() < TIMEOUT, "`kubectl proxy` did not start: {error:#}");
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(proxy)
    }

    pub fn get(&self, path: &str) -> Result<String> {
        let stream = UnixStream::connect(&self.socket)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        get(stream, "localhost", path)
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.supervisor.wait();
    }
}

/// Sends a GET request and returns the body of a 200 response.
pub fn get(mut stream: impl Read + Write, host: &str, path: &str) -> Result<String> {
    // An HTTP/1.0 response is never chunked and ends with the connection.
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response).with_context(|| format!("GET {path}"))?;
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
    let status = head.lines().next().unwrap_or("no response");
    ensure!(status.split(' ').nth(1) == Some("200"), "GET {path}: {status}: {}", body.trim());
    Ok(body.to_owned())
}
