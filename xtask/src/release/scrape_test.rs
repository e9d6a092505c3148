//! Runs a collector against a mock target and a mock remote write receiver.
//!
//! `collector loadtest` is not an option, because it executes its own binary, which fails under QEMU unless
//! binfmt_misc is configured.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};

const METRIC: &str = "release_test_value";
const VALUE: f64 = 1234.5678;
/// Long enough for an unoptimized binary under emulation.
const TIMEOUT: Duration = Duration::from_secs(180);
/// The maximum size of a request to the mock.
const MAX_REQUEST_BYTES: u64 = 1 << 20;

/// Succeeds when the receiver has the target's sample. `collector` is the command without arguments.
pub fn run(mut collector: Command, directory: &Path) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let port = listener.local_addr()?.port();
    let (sender, received) = mpsc::sync_channel(1);
    // The thread ends with the process. A failed request is retried by the collector.
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let sender = sender.clone();
            std::thread::spawn(move || match serve(&stream) {
                Ok(true) => drop(sender.try_send(())),
                Ok(false) => {}
                Err(error) => eprintln!("the mock rejected a request: {error:#}"),
            });
        }
    });

    fs::create_dir_all(directory)?;
    // The target's host name exercises the resolver of the C library.
    let config = format!(
        r#"prometheus.scrape "test" {{
  targets         = [{{"__address__" = "localhost:{port}"}}]
  scrape_interval = "3s"
  scrape_timeout  = "3s"
  forward_to      = [prometheus.remote_write.test.receiver]
}}

prometheus.remote_write "test" {{
  endpoint {{
    url = "http://127.0.0.1:{port}/write"
  }}
}}
"#
    );
    fs::write(directory.join("config.alloy"), config)?;
    let log_path = directory.join("collector.log");
    let log = File::create(&log_path)?;
    collector.current_dir(directory).stdout(log.try_clone()?).stderr(log);
    collector.args(["run", "--server.http.listen-addr=127.0.0.1:0", "--storage.path=data", "config.alloy"]);
    let mut child = collector.spawn().context("cannot start the binary")?;
    let result = wait_for_sample(&mut child, &received);
    child.kill()?;
    child.wait()?;
    result.with_context(|| format!("the log is in {}", log_path.display()))
}

fn wait_for_sample(child: &mut Child, received: &Receiver<()>) -> Result<()> {
    let start = Instant::now();
    while received.recv_timeout(Duration::from_millis(200)).is_err() {
        if let Some(status) = child.try_wait()? {
            bail!("the collector ended with {status} before it sent the sample");
        }
        ensure!(start.elapsed() < TIMEOUT, "the sample did not arrive within {} s", TIMEOUT.as_secs());
    }
    Ok(())
}

/// Handles one request, and returns whether it was a remote write request with the sample.
fn serve(mut stream: &TcpStream) -> Result<bool> {
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut reader = BufReader::new(stream.take(MAX_REQUEST_BYTES));
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut head)? == 0 {
            return Ok(false);
        }
    }
    let head = head.to_ascii_lowercase();
    let (mut response, mut has_sample) = (String::new(), false);
    if head.starts_with("post /write ") {
        let length = head.lines().find_map(|line| line.strip_prefix("content-length:"));
        let length = length.context("the request has no Content-Length")?.trim().parse()?;
        let mut body = Vec::new();
        reader.take(length).read_to_end(&mut body)?;
        has_sample = contains_sample(&snap::raw::Decoder::new().decompress_vec(&body)?);
    } else {
        ensure!(head.starts_with("get /metrics "), "unexpected request {:?}", head.lines().next());
        response = format!("{METRIC} {VALUE}\n");
    }
    let headers = "Content-Type: text/plain; version=0.0.4\r\nConnection: close";
    let length = response.len();
    stream.write_all(
        format!("HTTP/1.1 200 OK\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{response}").as_bytes(),
    )?;
    Ok(has_sample)
}

/// Searches a Protobuf message for the metric's name and the encoded `Sample.value`, which is field 1.
fn contains_sample(message: &[u8]) -> bool {
    let contains = |part: &[u8]| message.windows(part.len()).any(|window| window == part);
    contains(METRIC.as_bytes()) && contains(&[&[0x09][..], &VALUE.to_le_bytes()].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sample_needs_the_name_and_the_value() {
        let message = |name: &str, value: f64| [name.as_bytes(), &[0x09], &value.to_le_bytes()].concat();
        assert!(contains_sample(&message(METRIC, VALUE)));
        assert!(!contains_sample(&message(METRIC, 1.0)));
        assert!(!contains_sample(&message("up", VALUE)));
    }

    #[test]
    fn program_that_sends_nothing_fails() {
        let directory = std::env::temp_dir().join(format!("xtask-scrape-test-{}", std::process::id()));
        let error = run(Command::new("true"), &directory).unwrap_err();
        fs::remove_dir_all(directory).unwrap();
        assert!(format!("{error:#}").contains("before it sent the sample"), "{error:#}");
    }
}
