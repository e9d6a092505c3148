//! The collector attributes its resource usage to components, and serves profiles to `pyroscope.scrape`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

use harness::{Collector, TIMEOUT, wait_until};
use prost::Message;
use testkit::server::{Server, build_response};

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

/// Returns a `local.file.large` that holds [`FILE_BYTES`] in memory, and writes its file to `dir`.
fn large_file(dir: &Path) -> String {
    let file = dir.join("large");
    std::fs::write(&file, vec![b'x'; FILE_BYTES]).unwrap();
    format!("local.file \"large\" {{\nfilename = {file:?}\n}}\n")
}

#[tokio::test]
async fn usage_by_component_is_reported_even_if_profiles_are_disabled() {
    let dir = tempfile::tempdir().unwrap();
    let collector =
        Collector::with(&large_file(dir.path())).flag("--server.http.enable-pprof=false").start().await;
    let (_, metrics) = collector.get("/metrics").await;
    let value = |name: &str| -> f64 {
        let line = metrics.lines().find(|line| line.starts_with(name) && line.contains("local.file.large"));
        line.unwrap_or_else(|| panic!("{name} is missing")).rsplit(' ').next().unwrap().parse().unwrap()
    };
    assert!(value("collector_component_memory_bytes") >= FILE_BYTES as f64);
    assert!(value("collector_component_allocated_bytes_total") >= FILE_BYTES as f64);
    assert!(value("collector_component_cpu_seconds_total") >= 0.0);
    let (_, overview) = collector.get("/").await;
    assert!(overview.contains("Unattributed") && overview.contains(" MiB"), "{overview}");
    for profile in ["heap", "profile?seconds=1"] {
        assert_eq!(collector.get(&format!("/debug/pprof/{profile}")).await.0, 404);
    }
}

#[tokio::test]
async fn pyroscope_scrape_reads_the_collectors_own_profiles() {
    let collector = Collector::with("").prepare();
    let address = collector.address();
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
    collector.write_config(&(large_file(collector.dir()) + &blocks));
    collector.restart().await;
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
        assert_eq!(collector.get(&format!("/debug/pprof/{request}")).await.0, status, "{request}");
    }
}
