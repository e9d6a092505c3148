//! `cargo bench --bench machine`: compares the CPU time per HTTP scrape of `prometheus.exporter.unix` and
//! node_exporter with the same collectors. After `--`, `--node-exporter PATH` replaces Debian's binary
//! (`cargo xtask debian`), and `--collector PATH` selects another build.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use process_kit::port::PortReservation;
use process_kit::process::Process;
use tokio::process::Command;

const SCRAPES: u32 = 200;
const ROUNDS: usize = 5;

struct Exporter {
    process: Process,
    client: net::Client,
    url: String,
}

impl Exporter {
    /// Starts an exporter. `arguments` must end with the flag for the listen address.
    async fn start(program: &str, arguments: &str, path: &str, dir: &Path) -> Result<Self> {
        let port = PortReservation::reserve()?;
        let address = port.address();
        let mut command = Command::new(std::path::absolute(program)?);
        command.args(format!("{arguments}={address}").split(' ')).current_dir(dir);
        let process = Process::spawn(program, command, &dir.join("log"))?;
        let url = format!("http://{address}{path}");
        process.wait_until_ready(&url, Duration::from_secs(30)).await?;
        let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default())?;
        Ok(Self { process, client, url })
    }

    /// Scrapes the exporter and returns the number of host series.
    async fn scrape(&self) -> Result<usize> {
        let response = self.client.send(http::Request::get(&self.url).body(Bytes::new().into())?).await?;
        ensure!(response.status() == 200, "{}: {}", self.url, response.status());
        let page = net::read_body(response, 64 << 20).await?;
        Ok(page.split(|byte| *byte == b'\n').filter(|line| line.starts_with(b"node_")).count())
    }

    /// Returns the CPU time of all threads in milliseconds. `/proc/<pid>/stat` only has a resolution of 10
    /// ms.
    fn cpu_ms(&self) -> Result<f64> {
        let mut nanoseconds = 0.0;
        for thread in std::fs::read_dir(format!("/proc/{}/task", self.process.pid()))? {
            let text = std::fs::read_to_string(thread?.path().join("schedstat"))?;
            nanoseconds += text.split(' ').next().context("schedstat is empty")?.parse::<f64>()?;
        }
        Ok(nanoseconds / 1e6)
    }
}

/// Returns the milliseconds per scrape of each exporter in the median round, alternating after `consecutive`
/// scrapes.
async fn measure(exporters: &[Exporter; 2], consecutive: u32) -> Result<[f64; 2]> {
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let before = [exporters[0].cpu_ms()?, exporters[1].cpu_ms()?];
        for scrape in 0..2 * SCRAPES {
            exporters[(scrape / consecutive % 2) as usize].scrape().await?;
        }
        let spent = [exporters[0].cpu_ms()? - before[0], exporters[1].cpu_ms()? - before[1]];
        rounds.push(spent.map(|spent| spent / f64::from(SCRAPES)));
    }
    rounds.sort_by(|a, b| (a[0] / a[1]).total_cmp(&(b[0] / b[1])));
    Ok(rounds[ROUNDS / 2])
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let flag_value = |flag: &str, default_value: &str| {
        std::env::args()
            .skip_while(|argument| argument != flag)
            .nth(1)
            .unwrap_or_else(|| default_value.to_owned())
    };
    let dir = tempfile::tempdir()?;
    let config =
        "prometheus.exporter.unix \"a\" {\ndisable_collectors = [\"processes\"]\ncpu { guest = true }\n}";
    std::fs::write(dir.path().join("a.alloy"), config)?;
    let ours = flag_value("--collector", env!("CARGO_BIN_EXE_collector"));
    let theirs = flag_value("--node-exporter", "target/debian/usr/bin/prometheus-node-exporter");
    let page = "/api/v0/component/prometheus.exporter.unix.a/metrics";
    let exporters = [
        Exporter::start(&ours, "run a.alloy --server.http.listen-addr", page, dir.path()).await?,
        Exporter::start(&theirs, "--no-collector.systemd --web.listen-address", "/metrics", dir.path())
            .await?,
    ];
    println!(
        "series: collector {}, node_exporter {}",
        exporters[0].scrape().await?,
        exporters[1].scrape().await?
    );
    for (label, consecutive) in [("consecutive", SCRAPES), ("alternating, with cold caches", 1)] {
        let [ours, theirs] = measure(&exporters, consecutive).await?;
        println!("{label}: collector {ours:.2} ms, node_exporter {theirs:.2} ms, ratio {:.3}", ours / theirs);
    }
    Ok(())
}
