//! Measures the memory and CPU cost of a large cluster's pods, at startup and as they change. It fails if
//! they exceed the budget. Run it with `cargo bench -p kubernetes`.

#![allow(clippy::unwrap_used, clippy::expect_used)] // benchmarks fail by panicking

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use kubernetes::object::Pod;
use kubernetes::target::{FindTargets, Finder, Selection, wait_for_change};
use kubernetes::{Access, AnyView};
use model::labels::MappedList;
use model::relabel::{Config, Rules};
use testkit::kubernetes::synthetic_pod;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const PODS: usize = 10_000;
/// The budget.
const MAX_MIB: f64 = 60.0;
const MAX_CPU: Duration = Duration::from_millis(500);
/// In one simulated minute, 1% of the pods change, and the targets are refreshed every 5 seconds.
const CHANGES: usize = PODS / 100;
const REFRESHES: usize = 12;

/// The mock API server, in its own process.
struct Server(Child, String);

impl Server {
    fn start() -> Self {
        let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        command.args(["run", "--quiet", "--release", "--package", "testkit", "--bin", "apiserver", "--"]);
        let mut child =
            command.args(["127.0.0.1:0", &PODS.to_string()]).stdout(Stdio::piped()).spawn().unwrap();
        let mut url = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut url).unwrap();
        Self(child, url.trim().to_owned())
    }

    fn update_pod(&self, number: usize) {
        let pod = synthetic_pod(number, 1);
        let (namespace, name) = (&pod["metadata"]["namespace"], &pod["metadata"]["name"]);
        let path =
            format!("/api/v1/namespaces/{}/pods/{}", namespace.as_str().unwrap(), name.as_str().unwrap());
        let address = self.1.trim_start_matches("http://");
        put(address, &path, &pod.to_string());
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // An error means that the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn put(address: &str, path: &str, body: &str) {
    use std::io::{Read, Write};
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    let length = body.len();
    write!(stream, "PUT {path} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")
        .unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
}

/// Resident memory of this process in MiB.
fn resident_mib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
}

/// CPU time of this process, which Linux counts in hundredths of a second.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap();
    let fields: Vec<&str> = stat.rsplit_once(')').unwrap().1.split_whitespace().collect();
    let ticks: u64 = fields[11].parse::<u64>().unwrap() + fields[12].parse::<u64>().unwrap();
    Duration::from_millis(ticks * 10)
}

/// Returns a typical set of relabeling rules.
fn rules() -> Rules {
    let rule = |source: &str, target: &str| Config {
        source_labels: vec![source.to_owned()],
        target_label: target.to_owned(),
        ..Config::default()
    };
    let rules = vec![
        rule("__meta_kubernetes_namespace", "namespace"),
        rule("__meta_kubernetes_pod_name", "pod"),
        rule("__meta_kubernetes_pod_container_name", "container"),
        rule("__meta_kubernetes_pod_node_name", "node"),
        rule("__meta_kubernetes_pod_label_app_kubernetes_io_name", "app"),
    ];
    Rules::new(rules).unwrap()
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let server = Server::start();
    let access = Access::Server { url: server.1.parse().unwrap(), client: Box::default() };
    let (memory_before, cpu_before, started) = (resident_mib(), cpu_time(), Instant::now());
    let mut finder = Finder::<Pod>::new(&access, &Selection::default());
    let targets = loop {
        finder.watches().into_iter().map(AnyView::take_status).for_each(drop);
        match finder.targets() {
            Some(targets) => break targets,
            None => wait_for_change(&mut finder).await,
        }
    };
    let (discovery_cpu, discovery_memory) = (cpu_time() - cpu_before, resident_mib() - memory_before);
    let elapsed = started.elapsed();
    let relabeled = MappedList::new(std::sync::Arc::new(rules())).update(&targets);
    let total_memory = resident_mib() - memory_before;
    let total_cpu = cpu_time() - cpu_before;
    println!("{PODS} pods, {} targets after {elapsed:?}", targets.len());
    println!(
        "discovery: {discovery_memory:.0} MiB, {discovery_cpu:?} of CPU; with relabeling: {total_memory:.0} MiB, \
         {total_cpu:?}"
    );

    let before = cpu_time();
    let mut last = targets;
    for refresh in 0..REFRESHES {
        let per_refresh = CHANGES / REFRESHES;
        (refresh * per_refresh..(refresh + 1) * per_refresh)
            .for_each(|number| server.update_pod(number * 97));
        tokio::time::sleep(Duration::from_millis(50)).await;
        finder.watches().into_iter().map(AnyView::take_status).for_each(drop);
        let targets = finder.targets().unwrap();
        assert_ne!(last, targets, "the targets reflect the changes");
        last = targets;
    }
    println!(
        "one minute with {CHANGES} pod changes: {:?} of CPU, {:.0} MiB",
        cpu_time() - before,
        resident_mib() - memory_before
    );
    drop((relabeled, last));
    assert!(total_memory <= MAX_MIB, "memory usage exceeds the budget of {MAX_MIB} MiB");
    assert!(discovery_cpu <= MAX_CPU, "CPU time exceeds the budget of {MAX_CPU:?}");
}
