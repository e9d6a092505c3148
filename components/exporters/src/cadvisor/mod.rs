//! `prometheus.exporter.cadvisor`: what containers and other control groups use. Names and labels are those
//! of cAdvisor 0.54 (<https://github.com/google/cadvisor/blob/master/docs/storage/prometheus.md>).
//!
//! It departs from cAdvisor where that says what is not so: what is not known, such as the load or the
//! reads of a tmpfs, is left out rather than 0; times of disks are in seconds, as their names say; and a
//! container's disks show what the container does, not all that the disk does.

mod containerd;
mod group;
mod machine;
mod page;
mod runtimes;
mod usage;
mod written;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, Setup};
use group::Tree;
use machine::Machine;
use page::Page;
use runtimes::{Known, Runtimes};
use syntax::Block;
use written::Written;

/// Shows what containers and other control groups of the machine use.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Whether all labels of containers become labels of their metrics.
    #[syntax(default = true)]
    pub store_container_labels: bool,
    /// Labels of containers that become labels of their metrics, if not all do.
    pub allowlisted_container_labels: Vec<String>,
    /// Beginnings of the names of containers' variables that become labels.
    pub env_metadata_allowlist: Vec<String>,
    /// Beginnings of the names of control groups that are shown, containers aside; without any, all are.
    pub raw_cgroup_prefix_allowlist: Vec<String>,
    /// Has no effect: events of the processor are not counted.
    pub perf_events_config: String,
    /// Has no effect: `resctrl` is not read.
    pub resctrl_interval: Duration,
    /// Kinds of metrics that are not shown, in place of those that are usually not.
    pub disabled_metrics: Vec<String>,
    /// Kinds of metrics that are shown, and no others.
    pub enabled_metrics: Vec<String>,
    /// Has no effect: the groups are read when somebody asks.
    #[syntax(default = Duration::from_secs(120))]
    pub storage_duration: Duration,
    /// The socket of containerd.
    #[syntax(default = "/run/containerd/containerd.sock")]
    pub containerd_host: String,
    /// The namespace of its containers.
    #[syntax(default = "k8s.io")]
    pub containerd_namespace: String,
    /// The Docker Engine.
    #[syntax(default = "unix:///var/run/docker.sock")]
    pub docker_host: String,
    /// Whether the engine is asked over TLS.
    pub use_docker_tls: bool,
    /// The certificate to show to it.
    #[syntax(default = "cert.pem")]
    pub docker_tls_cert: String,
    /// The certificate's key.
    #[syntax(default = "key.pem")]
    pub docker_tls_key: String,
    /// Who must have signed the engine's certificate.
    #[syntax(default = "ca.pem")]
    pub docker_tls_ca: String,
    /// Whether only containers and the whole machine are shown.
    pub docker_only: bool,
    /// Whether the whole machine is left out.
    pub disable_root_cgroup_stats: bool,
}

/// What can be shown, and whether it usually is.
const KINDS: [(&str, bool); 22] = [
    ("cpu", true),
    ("percpu", true),
    ("memory", true),
    ("disk", true),
    ("diskIO", true),
    ("network", true),
    ("oom_event", true),
    ("pressure", true),
    ("tcp", false),
    ("udp", false),
    ("process", false),
    // Known to cAdvisor, and not shown here.
    ("cpuLoad", true),
    ("app", true),
    ("perf_event", true),
    ("hugetlb", false),
    ("memory_numa", false),
    ("sched", false),
    ("advtcp", false),
    ("referenced_memory", false),
    ("cpu_topology", false),
    ("resctrl", false),
    ("cpuset", false),
];
/// How many of them are shown here.
const SUPPORTED: usize = 11;

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let lists =
            [("disabled_metrics", &self.disabled_metrics), ("enabled_metrics", &self.enabled_metrics)];
        for (argument, names) in lists {
            let unknown = names.iter().find(|name| !KINDS.iter().any(|(kind, _)| kind == name));
            if let Some(name) = unknown {
                let known = KINDS.map(|(kind, _)| kind).join(", ");
                return Err(format!("{argument}: {name:?} is no kind of metrics; there are {known}"));
            }
        }
        Ok(())
    }

    /// As in Alloy, what is enabled counts more than what is disabled, and a list of what is disabled
    /// replaces the usual one.
    fn kinds(&self) -> Kinds {
        let has = |names: &[String], kind: &str| names.iter().any(|name| name == kind);
        let shows = |kind: &str, is_usual| match (&*self.enabled_metrics, &*self.disabled_metrics) {
            ([], []) => is_usual,
            ([], disabled) => !has(disabled, kind),
            (enabled, _) => has(enabled, kind),
        };
        Kinds(
            KINDS
                .into_iter()
                .filter(|(kind, is_usual)| shows(kind, *is_usual))
                .map(|(kind, _)| kind)
                .collect(),
        )
    }
}

/// Which kinds of metrics are shown.
#[derive(Clone, Debug)]
struct Kinds(Vec<&'static str>);

impl Kinds {
    fn has(&self, kind: &str) -> bool {
        self.0.contains(&kind)
    }
}

/// Where the kernel tells what. In a container, the machine's root is mounted at `/rootfs`, as with cAdvisor.
#[derive(Clone, Debug)]
struct Places {
    groups: PathBuf,
    root: PathBuf,
    proc: PathBuf,
    sys: PathBuf,
}

impl Places {
    fn usual() -> Self {
        let outside = PathBuf::from("/rootfs");
        let root = if outside.join("proc/1").exists() { outside } else { PathBuf::from("/") };
        let [groups, sys] = ["/sys/fs/cgroup", "/sys"].map(PathBuf::from);
        Self { groups, proc: root.join("proc"), root, sys }
    }
}

/// See the module.
pub struct Cadvisor {
    arguments: Arc<Arguments>,
    kinds: Kinds,
    machine: Arc<Machine>,
    written: Arc<Written>,
    runtimes: Runtimes,
}

impl Exporter for Cadvisor {
    const NAME: &'static str = "prometheus.exporter.cadvisor";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: Arc::new(arguments.clone()),
            kinds: arguments.kinds(),
            machine: Arc::new(Machine::new(Places::usual())),
            written: Arc::default(),
            runtimes: Runtimes::new(arguments, setup.id()).map_err(BuildError::new)?,
        })
    }

    fn instance(&self, _: &Setup) -> String {
        crate::hostname()
    }

    fn trouble(&self) -> Option<String> {
        let missing: Vec<&str> = KINDS[SUPPORTED..].iter().map(|(kind, _)| *kind).collect();
        let asked = self.arguments.enabled_metrics.iter().filter(|name| missing.contains(&&***name));
        let asked: Vec<&str> = asked.map(|name| &**name).collect();
        (!asked.is_empty())
            .then(|| format!("not supported: {}; the other metrics are shown", asked.join(", ")))
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), String> {
        let tree = Tree::at(&self.machine.places.groups)?;
        let names = tree.names().map_err(|error| format!("control groups can't be listed: {error}"))?;
        let known = self.runtimes.look(&names, scrape).await;
        let docker = self.runtimes.docker_version();
        let shown = Shown {
            arguments: self.arguments.clone(),
            kinds: self.kinds.clone(),
            machine: self.machine.clone(),
            written: self.written.clone(),
        };
        let work = tokio::task::spawn_blocking(move || shown.page(&tree, &names, &known, &docker));
        let families = tokio::time::timeout_at(scrape.deadline.into(), work).await;
        *out =
            families.map_err(|_| "the kernel does not answer in time")?.map_err(|error| error.to_string())?;
        component::exporter::build_info("cadvisor", out);
        Ok(())
    }
}

/// What reading needs, on a thread that may wait.
struct Shown {
    arguments: Arc<Arguments>,
    kinds: Kinds,
    machine: Arc<Machine>,
    written: Arc<Written>,
}

impl Shown {
    fn page(&self, tree: &Tree, names: &[String], known: &BTreeMap<String, Known>, docker: &str) -> Families {
        let mut out = Families::default();
        self.machine.show(docker, &mut out);
        let nobody = Known::default();
        for name in names {
            let container = known.get(name);
            if !self.shows(name, container.is_some()) {
                continue;
            }
            let mut page = Page::new(&mut out, self.labels(name, container.unwrap_or(&nobody)));
            let reader = usage::Reader {
                group: tree.group(name),
                kinds: &self.kinds,
                machine: &self.machine,
                container,
                written: &self.written,
            };
            reader.show(&mut page);
        }
        self.written.refresh();
        out
    }

    fn shows(&self, name: &str, is_container: bool) -> bool {
        let prefixes = self.arguments.raw_cgroup_prefix_allowlist.iter();
        let prefixes: Vec<&String> = prefixes.filter(|prefix| !prefix.is_empty()).collect();
        match name {
            "/" => !self.arguments.disable_root_cgroup_stats,
            _ if is_container => true,
            _ if prefixes.is_empty() => !self.arguments.docker_only,
            _ => prefixes.iter().any(|prefix| name.starts_with(prefix.as_str())),
        }
    }

    fn labels(&self, name: &str, container: &Known) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::from([("id".to_owned(), name.to_owned())]);
        let own = [("name", &container.name), ("image", &container.image)];
        labels.extend(own.map(|(name, value)| (name.to_owned(), value.clone())));
        for (name, value) in &container.labels {
            let allowed = &self.arguments.allowlisted_container_labels;
            if self.arguments.store_container_labels || allowed.contains(name) {
                labels.entry(format!("container_label_{}", word(name))).or_insert_with(|| value.clone());
            }
        }
        for (name, value) in &container.variables {
            labels.entry(format!("container_env_{}", word(name))).or_insert_with(|| value.clone());
        }
        labels.retain(|_, value| !value.is_empty());
        labels
    }
}

/// A name as labels may have it.
fn word(name: &str) -> String {
    name.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
}

#[cfg(test)]
mod tests;
