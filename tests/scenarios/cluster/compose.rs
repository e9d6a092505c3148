//! Runs the commands and configurations of docker-compose.yml as plain processes. Host names are mapped to
//! loopback addresses and container paths to local files; nothing else changes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use harness::{TIMEOUT, collector_binary, debian_program, free_port, get, repository_path, wait_until};
use process_kit::process::Process;
use serde_json::Value;
use tokio::process::Command;

/// A service of the file, or one of its replicas.
struct Service {
    name: String,
    command: Vec<String>,
    /// (host path, path in the container)
    volumes: Vec<(String, String)>,
}

fn services() -> Vec<Service> {
    let text = std::fs::read_to_string(repository_path("docker-compose.yml")).unwrap();
    let file: Value = serde_saphyr::from_str(&text).unwrap();
    let services = file["services"].as_object().unwrap();
    let strings = |value: &Value| -> Vec<String> {
        value.as_array().into_iter().flatten().map(|item| item.as_str().unwrap().to_owned()).collect()
    };

    let mut containers = Vec::new();
    // The proxy `ui` needs Docker's DNS, so only tests/hosts runs it.
    for (name, service) in services.iter().filter(|(name, _)| *name != "ui") {
        let mounts = strings(&service["volumes"]).into_iter().filter_map(|volume| {
            let mut parts = volume.split(':');
            Some((parts.next()?.to_owned(), parts.next()?.to_owned()))
        });
        let volumes: Vec<_> = mounts.collect();
        let command = strings(&service["command"]);

        let Some(replicas) = service["deploy"]["replicas"].as_u64() else {
            containers.push(Service { name: name.clone(), command, volumes });
            continue;
        };
        for replica in 1..=replicas {
            // Unlike containers, the processes share a host name.
            let name = format!("{name}-{replica}");
            let command = [command.clone(), vec![format!("--cluster.node-name={name}")]].concat();
            containers.push(Service { name, command, volumes: volumes.clone() });
        }
    }
    containers
}

/// The file's host names on loopback: every `host:port` that the file uses gets a port of its own.
struct Network(BTreeMap<String, u16>);

impl Network {
    fn from_services(services: &[Service]) -> Self {
        let port = |name: &str| match name {
            name if name.starts_with("collector") => 12345,
            name if name.starts_with("node-exporter") => 9100,
            _ => 9090,
        };
        Self(
            services
                .iter()
                .map(|service| (format!("{}:{}", service.name, port(&service.name)), free_port()))
                .collect(),
        )
    }

    fn address(&self, service: &str) -> String {
        let port = self.0.iter().find(|(name, _)| name.starts_with(&format!("{service}:"))).unwrap().1;
        format!("127.0.0.1:{port}")
    }

    fn translate(&self, service: &str, text: &str) -> String {
        let replicas: Vec<_> = self.0.keys().filter(|name| name.starts_with("collector")).cloned().collect();
        let mut text = text.replace("collector:12345", &replicas.join(","));
        for (name, port) in &self.0 {
            text = text.replace(name, &format!("127.0.0.1:{port}"));
        }
        let service_address = self.address(service);
        for wildcard_address in ["=0.0.0.0:12345", "=:9100", "=:9090"] {
            text = text.replace(wildcard_address, &format!("={service_address}"));
        }
        text
    }
}

fn executable(service: &str) -> PathBuf {
    match service {
        name if name.starts_with("collector") => collector_binary(),
        name if name.starts_with("node-exporter") => debian_program("prometheus-node-exporter"),
        _ => debian_program("prometheus"),
    }
}

/// Starts a service with its own command; its files are copied below `dir` with host names translated.
fn start(service: &Service, network: &Network, dir: &Path) -> Process {
    let service_dir = dir.join(&service.name);
    let data = service_dir.join("data");
    std::fs::create_dir_all(&data).unwrap();
    let mut command = Command::new(executable(&service.name));
    for argument in &service.command {
        let mut argument = network.translate(&service.name, argument);
        for (host, container_path) in &service.volumes {
            if let Some((flag, rest)) = argument.split_once(container_path.as_str()) {
                let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("{host}{rest}"));
                let source = std::fs::read_to_string(&file).unwrap();
                let copy = service_dir.join(file.file_name().unwrap());
                std::fs::write(&copy, network.translate(&service.name, &source)).unwrap();
                argument = format!("{flag}{}", copy.display());
            }
        }
        for container_path in ["/var/lib/collector", "/prometheus"] {
            argument = argument.replace(&format!("={container_path}"), &format!("={}", data.display()));
        }
        command.arg(argument);
    }
    Process::spawn(&service.name, command, &dir.join(format!("{}.log", service.name))).unwrap()
}

async fn count_series(prometheus: &str, query: &str) -> usize {
    let query: String = url::form_urlencoded::byte_serialize(query.as_bytes()).collect();
    let (_, body) = get(&format!("http://{prometheus}/api/v1/query?query={query}")).await;
    let body: Value = serde_json::from_str(&body).unwrap();
    body["data"]["result"].as_array().map_or(0, Vec::len)
}

#[tokio::test(flavor = "multi_thread")]
async fn compose_cluster_scrapes_every_exporter_into_prometheus() {
    let dir = tempfile::tempdir().unwrap();
    let services = services();
    assert_eq!(services.len(), 7, "three collectors, three exporters, one Prometheus");
    let network = Network::from_services(&services);
    let processes: Vec<Process> =
        services.iter().map(|service| start(service, &network, dir.path())).collect();
    for (service, process) in
        services.iter().zip(&processes).filter(|(service, _)| service.name.starts_with("collector"))
    {
        let ready = format!("http://{}/-/ready", network.address(&service.name));
        process.wait_until_ready(&ready, Duration::from_secs(60)).await.unwrap();
    }
    let prometheus = network.address("prometheus");
    processes
        .last()
        .unwrap()
        .wait_until_ready(&format!("http://{prometheus}/-/ready"), Duration::from_secs(60))
        .await
        .unwrap();
    wait_until("every exporter is up", Duration::from_secs(60), || async {
        count_series(&prometheus, "up{job=\"node\"} == 1").await == 3
    })
    .await;
    wait_until("every collector sends its own metrics", Duration::from_secs(60), || async {
        count_series(&prometheus, "up{job=\"integrations/self\"} == 1").await >= 1
    })
    .await;

    let (_, peers) = get(&format!("http://{}/api/v0/web/peers", network.address("collector-2"))).await;
    let peers: Value = serde_json::from_str(&peers).unwrap();
    assert_eq!(peers.as_array().unwrap().len(), 3, "{peers}");
    for process in &processes[..3] {
        let stopped = process.stop(TIMEOUT).await.unwrap();
        assert!(
            stopped.status.success() && stopped.duration < Duration::from_secs(25),
            "{:?}: {}",
            stopped,
            process.log_tail()
        );
    }
}
