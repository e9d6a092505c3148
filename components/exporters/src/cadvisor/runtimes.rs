//! Maps cgroups to containers by querying Docker and containerd.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use component::Told;
use component::exporter::Scrape;
use docker::{Details, Engine};
use futures_util::StreamExt as _;
use net::{HttpClientConfig, TlsConfig};
use parking_lot::Mutex;

use super::Arguments;
use super::containerd::Containerd;

/// How long container details are cached. They expire because the health status can change.
const FRESH: Duration = Duration::from_secs(60);
/// The number of concurrent container lookups.
const AT_ONCE: usize = 8;
/// The length of a container ID: 32 bytes in hexadecimal.
const ID: usize = 64;

/// The details of a container, as reported by its runtime.
#[derive(Clone, Debug, Default)]
pub struct Known {
    pub name: String,
    pub image: String,
    pub labels: BTreeMap<String, String>,
    /// The environment variables that become labels.
    pub variables: BTreeMap<String, String>,
    /// The ID of one of its processes, or 0 if unknown.
    pub pid: u32,
    /// Whether it has its own network namespace instead of sharing another container's.
    pub has_network: bool,
    /// The creation time as a Unix timestamp.
    pub created: Option<f64>,
    /// Whether it has a health check that succeeds.
    pub is_healthy: bool,
    /// The directories that count towards its disk usage. The first is its writable layer.
    pub written: Vec<PathBuf>,
}

/// The Docker and containerd clients, and a cache of their responses.
pub struct Runtimes {
    id: Box<str>,
    docker: Engine,
    /// The Docker socket, if `docker_host` is a Unix socket.
    socket: Option<PathBuf>,
    containerd: Containerd,
    variables: Vec<String>,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    /// The lookup time and result by container ID. `None` means that no runtime knows the ID.
    known: HashMap<String, (Instant, Option<Known>)>,
    docker_version: Option<String>,
    told: Told,
}

impl Runtimes {
    pub fn new(arguments: &Arguments, id: &str) -> Result<Self, String> {
        let mut config = HttpClientConfig::default();
        let mut host = arguments.docker_host.clone();
        if arguments.use_docker_tls {
            config.tls_config = TlsConfig {
                ca_file: arguments.docker_tls_ca.clone(),
                cert_file: arguments.docker_tls_cert.clone(),
                key_file: arguments.docker_tls_key.clone(),
                ..TlsConfig::default()
            };
            host = host.replacen("tcp://", "https://", 1);
        }
        let variables = arguments.env_metadata_allowlist.iter().filter(|name| !name.is_empty());
        Ok(Self {
            id: id.into(),
            docker: Engine::new(&host, &config).map_err(|error| format!("docker_host: {error}"))?,
            socket: host.strip_prefix("unix://").map(PathBuf::from),
            containerd: Containerd::new(&arguments.containerd_host, &arguments.containerd_namespace)?,
            variables: variables.cloned().collect(),
            memory: Mutex::default(),
        })
    }

    /// Returns the Docker version, or an empty string if Docker has not been reached.
    pub fn docker_version(&self) -> String {
        self.memory.lock().docker_version.clone().unwrap_or_default()
    }

    /// Returns the details of the cgroups that are containers, keyed by cgroup name.
    pub async fn look(&self, groups: &[String], scrape: &Scrape) -> BTreeMap<String, Known> {
        let ids: HashSet<&str> = groups.iter().filter_map(|group| id_of(group)).collect();
        let is_fresh = |id: &str, memory: &Memory| {
            memory.known.get(id).is_some_and(|(since, _)| since.elapsed() < FRESH)
        };
        let asked: Vec<String> = {
            let mut memory = self.memory.lock();
            memory.known.retain(|id, _| ids.contains(&**id));
            ids.iter().filter(|id| !is_fresh(id, &memory)).map(|id| (*id).to_owned()).collect()
        };
        if !asked.is_empty() {
            // A timeout only leaves containers without names and labels.
            let until = scrape.deadline - crate::left(scrape) / 2;
            let _ = tokio::time::timeout_at(until.into(), self.ask(asked)).await;
        }
        let memory = self.memory.lock();
        let known = |id| memory.known.get(id).and_then(|(_, known)| known.clone());
        // With cgroup v1, a container that was created inside another cgroup has several names.
        groups.iter().filter_map(|group| Some((group.clone(), known(id_of(group)?)?))).collect()
    }

    async fn ask(&self, ids: Vec<String>) {
        let is_new = self.memory.lock().docker_version.is_none();
        if is_new
            && self.has_docker()
            && let Ok(info) = self.docker.info().await
        {
            self.memory.lock().docker_version = Some(info.server_version);
        }
        let mut answers = futures_util::stream::iter(ids)
            .map(|id| async move {
                let answer = self.container(&id).await;
                (id, answer)
            })
            .buffer_unordered(AT_ONCE);
        let mut trouble = String::new();
        while let Some((id, answer)) = answers.next().await {
            match answer {
                Ok(known) => drop(self.memory.lock().known.insert(id, (Instant::now(), known))),
                Err(error) => trouble = error,
            }
        }
        self.memory.lock().told.tell(&self.id, &trouble);
    }

    fn has_docker(&self) -> bool {
        self.socket.as_ref().is_none_or(|socket| socket.exists())
    }

    async fn container(&self, id: &str) -> Result<Option<Known>, String> {
        let (has_docker, has_containerd) = (self.has_docker(), self.containerd.exists());
        if !has_docker && !has_containerd {
            return Err(
                "cannot resolve container names because the Docker and containerd sockets are missing; \
                 set docker_host or containerd_host, or mount the sockets"
                    .to_owned(),
            );
        }
        let of_docker = if has_docker { self.docker.container(id).await } else { Ok(None) };
        if let Ok(Some(details)) = of_docker {
            return Ok(Some(self.of_docker(details)));
        }
        // Try containerd even after a Docker error, because the Docker socket may be stale or inaccessible.
        if has_containerd && let Some(known) = self.containerd.container(id, |all| self.shown(all)).await? {
            return Ok(Some(known));
        }
        of_docker.map(|_| None)
    }

    fn of_docker(&self, details: Details) -> Known {
        let mut labels = details.config.labels;
        if details.restart_count > 0 {
            labels.insert("restartcount".to_owned(), details.restart_count.to_string());
        }
        let created = details.created.parse::<jiff::Timestamp>();
        let upper = details.graph_driver.data.get("UpperDir").map(PathBuf::from);
        let log = PathBuf::from(details.log_path);
        let log = log.parent().filter(|folder| folder.is_absolute()).map(PathBuf::from);
        Known {
            name: details.name.trim_start_matches('/').to_owned(),
            image: details.config.image,
            labels,
            variables: self.shown(details.config.env),
            pid: details.state.pid,
            has_network: !details.host_config.network_mode.starts_with("container:"),
            created: created.ok().map(|time| time.as_second() as f64),
            is_healthy: details.state.health.status == "healthy",
            // Without the upper directory, the location of the container's files is unknown.
            written: upper.map(|upper| std::iter::once(upper).chain(log).collect()).unwrap_or_default(),
        }
    }

    /// Filters a container's environment variables by `env_metadata_allowlist`.
    fn shown(&self, all: Vec<String>) -> BTreeMap<String, String> {
        let variables = all.iter().filter_map(|variable| variable.split_once('='));
        variables
            .filter(|(name, _)| self.variables.iter().any(|prefix| name.starts_with(prefix.as_str())))
            .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
            .collect()
    }
}

/// Extracts the container ID from a cgroup name such as `/docker/ID`, `/system.slice/docker-ID.scope` or
/// `/kubepods/…/cri-containerd-ID.scope`.
fn id_of(group: &str) -> Option<&str> {
    let name = group.rsplit('/').next()?;
    name.split(|character: char| !character.is_ascii_hexdigit()).find(|part| part.len() == ID)
}
