//! The collector attributes its resource usage to components, and serves profiles to `pyroscope.scrape`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use process_kit::process::Process;
use prost::Message;
use testkit::server::{Server, build_response};
use tokio::process::Command;

use crate::support::{TIMEOUT, collector, free_port, get, wait_until};

/// The limit of `local.file`. The heap sampler almost always records a stack for an allocation of this size.
const FILE_BYTES: usize = 16 << 20;

/// The required subset of Pyroscope's `push.proto`.
#[derive(Message)]
struct Push {
    #[prost(message, repeated, tag = "1")]
    series: Vec<Series>,
}

#[derive(Message)]
struct Series {
    #[prost(btree_map = "string, string", tag = "1")]
    labels: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
}

#[derive(Message)]
struct Sample {
    #[prost(bytes, tag = "1")]
    compressed: Vec<u8>,
}

/// The required subset of pprof's `profile.proto`.
#[derive(Message)]
struct Profile {
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
}

fn profile_strings(series: &Series) -> Vec<String> {
    let mut profile = Vec::new();
    flate2::read::GzDecoder::new(&series.samples[0].compressed[..]).read_to_end(&mut profile).unwrap();
    Profile::decode(&profile[..]).unwrap().strings
}

/// Starts a collector whose `local.file.large` holds [`FILE_BYTES`] in memory.
async fn start(dir: &Path, address: &str, blocks: &str, flags: &[&str]) -> Process {
    let (file, config) = (dir.join("large"), dir.join("config.alloy"));
    std::fs::write(&file, vec![b'x'; FILE_BYTES]).unwrap();
    let file = file.display();
    std::fs::write(&config, format!("local.file \"large\" {{\nfilename = \"{file}\"\n}}\n{blocks}")).unwrap();
    let mut command = Command::new(collector());
    command.arg("run").arg(format!("--server.http.listen-addr={address}"));
    command.arg(format!("--storage.path={}", dir.join("data").display())).args(flags).arg(&config);
    let process = Process::spawn("collector", command, &dir.join("log")).unwrap();
    process.wait_until_ready(&format!("http://{address}/-/ready"), TIMEOUT).await.unwrap();
    process
}

#[tokio::test]
async fn usage_by_component_is_reported_even_if_profiles_are_disabled() {
    let (dir, address) = (tempfile::tempdir().unwrap(), format!("127.0.0.1:{}", free_port()));
    let _collector = start(dir.path(), &address, "", &["--server.http.enable-pprof=false"]).await;
    let (_, metrics) = get(&format!("http://{address}/metrics")).await;
    let value = |name: &str| -> f64 {
        let line = metrics.lines().find(|line| line.starts_with(name) && line.contains("local.file.large"));
        line.unwrap_or_else(|| panic!("{name} is missing")).rsplit(' ').next().unwrap().parse().unwrap()
    };
    assert!(value("collector_component_memory_bytes") >= FILE_BYTES as f64);
    assert!(value("collector_component_allocated_bytes_total") >= FILE_BYTES as f64);
    assert!(value("collector_component_cpu_seconds_total") >= 0.0);
    let (_, overview) = get(&format!("http://{address}/")).await;
    assert!(overview.contains("Unattributed") && overview.contains(" MiB"), "{overview}");
    for profile in ["heap", "profile?seconds=1"] {
        assert_eq!(get(&format!("http://{address}/debug/pprof/{profile}")).await.0, 404);
    }
}

#[tokio::test]
async fn pyroscope_scrape_reads_the_collectors_own_profiles() {
    let (dir, address) = (tempfile::tempdir().unwrap(), format!("127.0.0.1:{}", free_port()));
    let server = Server::start(|_| build_response(200, "")).await;
    let blocks = format!(
        r#"pyroscope.scrape "own" {{
            targets = [{{"__address__" = "{address}", "service_name" = "collector"}}]
            scrape_interval = "2s"
            forward_to = [pyroscope.write.mock.receiver]
        }}
        pyroscope.write "mock" {{
            endpoint {{ url = "http://{}" }}
        }}"#,
        server.address()
    );
    let _collector = start(dir.path(), &address, &blocks, &[]).await;
    let received = RefCell::new(BTreeMap::new());
    wait_until("every default profile type has arrived", TIMEOUT, async || {
        let pushes = server.take().into_iter().map(|request| Push::decode(request.into_body()).unwrap());
        let series = pushes.flat_map(|push| push.series);
        received.borrow_mut().extend(series.map(|series| (series.labels["__name__"].clone(), series)));
        received.borrow().len() == 5
    })
    .await;
    let received = received.into_inner();
    assert!(profile_strings(&received["process_cpu"]).iter().any(|text| text == "nanoseconds"));
    let memory = profile_strings(&received["memory"]);
    for expected in ["inuse_space", "component_id", "local.file.large", "core::"] {
        assert!(memory.iter().any(|text| text.contains(expected)), "{expected} is missing from {memory:?}");
    }
    for (request, status) in [
        ("heap?gc=1", 200),
        ("heap?seconds=5", 400),
        ("heap?debug=1", 400),
        ("profile?seconds=0", 400),
        ("profile?seconds=601", 400),
        ("profile?seconds=x", 400),
        ("trace", 404),
    ] {
        assert_eq!(get(&format!("http://{address}/debug/pprof/{request}")).await.0, status, "{request}");
    }
}
