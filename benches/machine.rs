//! `cargo bench --bench machine`: compares the CPU time per HTTP scrape of `prometheus.exporter.unix` and
//! node_exporter with the same collectors. After `--`, `--node-exporter PATH` replaces Debian's binary
//! (`cargo xtask debian`), and `--collector PATH` selects another build.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bytes::Bytes;
use loadtest::process::Process;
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
    async fn start(program: &str, arguments: &str, path: &str, folder: &Path) -> Result<Self> {
        let address = std::net::TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        let mut command = Command::new(std::path::absolute(program)?);
        command.args(format!("{arguments}={address}").split(' ')).current_dir(folder);
        let process = Process::spawn(program, command, &folder.join("log"))?;
        let url = format!("http://{address}{path}");
        process.ready(&url, Duration::from_secs(30)).await?;
        let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default())?;
        Ok(Self { process, client, url })
    }

    /// Scrapes the exporter and returns the number of host series.
    async fn scrape(&self) -> Result<usize> {
        let answer = self.client.send(http::Request::get(&self.url).body(Bytes::new().into())?).await?;
        ensure!(answer.status() == 200, "{}: {}", self.url, answer.status());
        let page = net::read_body(answer, 64 << 20).await?;
        Ok(page.split(|byte| *byte == b'\n').filter(|line| line.starts_with(b"node_")).count())
    }

    /// Returns the CPU time of all threads in milliseconds. `/proc/<pid>/stat` only has a resolution of 10
    /// ms.
    fn time(&self) -> Result<f64> {
        let mut nanoseconds = 0.0;
        for thread in std::fs::read_dir(format!("/proc/{}/task", self.process.pid()))? {
            let text = std::fs::read_to_string(thread?.path().join("schedstat"))?;
            nanoseconds += text.split(' ').next().context("schedstat is empty")?.parse::<f64>()?;
        }
        Ok(nanoseconds / 1e6)
    }
}

/// Returns the milliseconds per scrape of each exporter in the median round, alternating after `in_a_row`
/// scrapes.
async fn measure(both: &[Exporter; 2], in_a_row: u32) -> Result<[f64; 2]> {
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        let before = [both[0].time()?, both[1].time()?];
        for scrape in 0..2 * SCRAPES {
            both[(scrape / in_a_row % 2) as usize].scrape().await?;
        }
        let spent = [both[0].time()? - before[0], both[1].time()? - before[1]];
        rounds.push(spent.map(|spent| spent / f64::from(SCRAPES)));
    }
    rounds.sort_by(|a, b| (a[0] / a[1]).total_cmp(&(b[0] / b[1])));
    Ok(rounds[ROUNDS / 2])
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let given = |flag: &str, usual: &str| {
        std::env::args().skip_while(|argument| argument != flag).nth(1).unwrap_or_else(|| usual.to_owned())
    };
    let folder = tempfile::tempdir()?;
    let config =
        "prometheus.exporter.unix \"a\" {\ndisable_collectors = [\"processes\"]\ncpu { guest = true }\n}";
    std::fs::write(folder.path().join("a.alloy"), config)?;
    let ours = given("--collector", env!("CARGO_BIN_EXE_collector"));
    let theirs = given("--node-exporter", "target/debian/usr/bin/prometheus-node-exporter");
    let page = "/api/v0/component/prometheus.exporter.unix.a/metrics";
    let both = [
        Exporter::start(&ours, "run a.alloy --server.http.listen-addr", page, folder.path()).await?,
        Exporter::start(&theirs, "--no-collector.systemd --web.listen-address", "/metrics", folder.path())
            .await?,
    ];
    println!("series: collector {}, node_exporter {}", both[0].scrape().await?, both[1].scrape().await?);
    for (how, in_a_row) in [("consecutive", SCRAPES), ("alternating, with cold caches", 1)] {
        let [ours, theirs] = measure(&both, in_a_row).await?;
        println!("{how}: collector {ours:.2} ms, node_exporter {theirs:.2} ms, ratio {:.3}", ours / theirs);
    }
    Ok(())
}
