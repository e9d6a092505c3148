//! Maps cgroups to containers by querying Docker and containerd.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use component::FailureLog;
use component::exporter::Scrape;
use docker::{ContainerDetails, Engine};
use futures_util::StreamExt as _;
use net::{HttpClientConfig, TlsConfig};
use parking_lot::Mutex;

use super::Arguments;
use super::containerd::Containerd;

/// How long container details are cached. They expire because the health status can change.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// The number of concurrent container lookups.
const MAX_CONCURRENCY: usize = 8;
/// The length of a container ID: 32 bytes in hexadecimal.
const ID_LEN: usize = 64;

/// The details of a container, as reported by its runtime.
#[derive(Clone, Debug, Default)]
pub struct ContainerInfo {
    pub name: String,
    pub image: String,
    pub labels: BTreeMap<String, String>,
    /// The environment variables that become labels.
    pub env: BTreeMap<String, String>,
    /// The ID of one of its processes, or 0 if unknown.
    pub pid: u32,
    /// Whether it has its own network namespace instead of sharing another container's.
    pub has_network: bool,
    /// The creation time as a Unix timestamp.
    pub created: Option<f64>,
    /// Whether it has a health check that succeeds.
    pub is_healthy: bool,
    /// The directories that count towards its disk usage. The first is its writable layer.
    pub data_dirs: Vec<PathBuf>,
}

/// The Docker and containerd clients, and a cache of their responses.
pub struct Runtimes {
    id: Box<str>,
    docker: Engine,
    /// The Docker socket, if `docker_host` is a Unix socket.
    socket: Option<PathBuf>,
    containerd: Containerd,
    env_allowlist: Vec<String>,
    cache: Mutex<RuntimeCache>,
}

#[derive(Default)]
struct RuntimeCache {
    /// The lookup time and result by container ID. `None` means that no runtime knows the ID.
    containers: HashMap<String, (Instant, Option<ContainerInfo>)>,
    docker_version: Option<String>,
    failure_log: FailureLog,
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
        let env_allowlist = arguments.env_metadata_allowlist.iter().filter(|name| !name.is_empty());
        Ok(Self {
            id: id.into(),
            docker: Engine::new(&host, &config).map_err(|error| format!("docker_host: {error}"))?,
            socket: host.strip_prefix("unix://").map(PathBuf::from),
            containerd: Containerd::new(&arguments.containerd_host, &arguments.containerd_namespace)?,
            env_allowlist: env_allowlist.cloned().collect(),
            cache: Mutex::default(),
        })
    }

    /// Returns the Docker version, or an empty string if Docker has not been reached.
    pub fn docker_version(&self) -> String {
        self.cache.lock().docker_version.clone().unwrap_or_default()
    }

    /// Returns the details of the cgroups that are containers, keyed by cgroup name.
    pub async fn lookup(&self, cgroups: &[String], scrape: &Scrape) -> BTreeMap<String, ContainerInfo> {
        let ids: HashSet<&str> = cgroups.iter().filter_map(|cgroup| container_id(cgroup)).collect();
        let is_fresh = |id: &str, cache: &RuntimeCache| {
            cache.containers.get(id).is_some_and(|(fetched_at, _)| fetched_at.elapsed() < CACHE_TTL)
        };
        let stale_ids: Vec<String> = {
            let mut cache = self.cache.lock();
            cache.containers.retain(|id, _| ids.contains(&**id));
            ids.iter().filter(|id| !is_fresh(id, &cache)).map(|id| (*id).to_owned()).collect()
        };
        if !stale_ids.is_empty() {
            // A timeout only leaves containers without names and labels.
            let remaining = scrape.deadline.saturating_duration_since(Instant::now());
            let deadline = scrape.deadline - remaining / 2;
            let _ = tokio::time::timeout_at(deadline.into(), self.refresh(stale_ids)).await;
        }
        let cache = self.cache.lock();
        let info = |id| cache.containers.get(id).and_then(|(_, info)| info.clone());
        // With cgroup v1, a container that was created inside another cgroup has several names.
        cgroups
            .iter()
            .filter_map(|cgroup| {
                let container = info(container_id(cgroup)?)?;
                Some((cgroup.clone(), container))
            })
            .collect()
    }

    async fn refresh(&self, ids: Vec<String>) {
        let needs_docker_version = self.cache.lock().docker_version.is_none();
        if needs_docker_version
            && self.has_docker()
            && let Ok(info) = self.docker.info().await
        {
            self.cache.lock().docker_version = Some(info.server_version);
        }
        let mut responses = futures_util::stream::iter(ids)
            .map(|id| async move {
                let response = self.container(&id).await;
                (id, response)
            })
            .buffer_unordered(MAX_CONCURRENCY);
        let mut last_error = String::new();
        while let Some((id, response)) = responses.next().await {
            match response {
                Ok(info) => drop(self.cache.lock().containers.insert(id, (Instant::now(), info))),
                Err(error) => last_error = error,
            }
        }
        self.cache.lock().failure_log.update(&self.id, &last_error);
    }

    fn has_docker(&self) -> bool {
        self.socket.as_ref().is_none_or(|socket| socket.exists())
    }

    async fn container(&self, id: &str) -> Result<Option<ContainerInfo>, String> {
        let (has_docker, has_containerd) = (self.has_docker(), self.containerd.exists());
        if !has_docker && !has_containerd {
            return Err(
                "cannot resolve container names because the Docker and containerd sockets are missing; \
                 set docker_host or containerd_host, or mount the sockets"
                    .to_owned(),
            );
        }
        let docker_result = if has_docker { self.docker.container(id).await } else { Ok(None) };
        if let Ok(Some(details)) = docker_result {
            return Ok(Some(self.docker_container_info(details)));
        }
        // Try containerd even after a Docker error, because the Docker socket may be stale or inaccessible.
        if has_containerd
            && let Some(info) = self.containerd.container(id, |env_vars| self.filter_env(env_vars)).await?
        {
            return Ok(Some(info));
        }
        docker_result.map(|_| None).map_err(|error| error.message)
    }

    fn docker_container_info(&self, details: ContainerDetails) -> ContainerInfo {
        let mut labels = details.config.labels;
        if details.restart_count > 0 {
            labels.insert("restartcount".to_owned(), details.restart_count.to_string());
        }
        let created = details.created.parse::<jiff::Timestamp>();
        let upper_dir = details.graph_driver.data.get("UpperDir").map(PathBuf::from);
        let log = PathBuf::from(details.log_path);
        let log = log.parent().filter(|dir| dir.is_absolute()).map(PathBuf::from);
        ContainerInfo {
            name: details.name.trim_start_matches('/').to_owned(),
            image: details.config.image,
            labels,
            env: self.filter_env(details.config.env),
            pid: details.state.pid,
            has_network: !details.host_config.network_mode.starts_with("container:"),
            created: created.ok().map(|time| time.as_second() as f64),
            is_healthy: details.state.health.status == "healthy",
            // Without the upper directory, the location of the container's files is unknown.
            data_dirs: upper_dir
                .map(|upper_dir| std::iter::once(upper_dir).chain(log).collect())
                .unwrap_or_default(),
        }
    }

    /// Filters a container's environment variables by `env_metadata_allowlist`.
    fn filter_env(&self, env_vars: Vec<String>) -> BTreeMap<String, String> {
        let env_allowlist = env_vars.iter().filter_map(|variable| variable.split_once('='));
        env_allowlist
            .filter(|(name, _)| self.env_allowlist.iter().any(|prefix| name.starts_with(prefix.as_str())))
            .map(|(name, value)| (name.to_lowercase(), value.to_owned()))
            .collect()
    }
}

/// Extracts the container ID from a cgroup name such as `/docker/ID`, `/system.slice/docker-ID.scope` or
/// `/kubepods/…/cri-containerd-ID.scope`.
fn container_id(cgroup: &str) -> Option<&str> {
    let name = cgroup.rsplit('/').next()?;
    name.split(|character: char| !character.is_ascii_hexdigit()).find(|part| part.len() == ID_LEN)
}
