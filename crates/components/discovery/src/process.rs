//! `discovery.process`: discovers local processes and the containers that they run in.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use component::discovery::{DiscoveredTargets, Discovery, RefreshResult, check_interval};
use component::{ClassifiedError, Target};
use model::{Labels, LabelsBuilder};
use prometheus::Registry;
use syntax::Block;

/// The label that holds a container ID, followed by the equivalent labels of other discoveries.
const CONTAINER_ID_LABEL: &str = "__container_id__";
const KUBERNETES_CONTAINER_ID_LABEL: &str = "__meta_kubernetes_pod_container_id";
const DOCKER_CONTAINER_ID_LABEL: &str = "__meta_docker_container_id";
/// The number of hexadecimal digits in a container ID.
const ID_LENGTH: usize = 64;

/// Discovers the processes on the local machine. Discovering the processes of other users requires root or
/// the `SYS_PTRACE` capability.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Container targets, such as those of `discovery.kubernetes` or `discovery.docker`. Each process gets
    /// the labels of its container, and the container targets are exported as well.
    pub join: Vec<Target>,
    /// How often to scan the processes. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub refresh_interval: Duration,
    /// Selects the labels that are added to each process.
    #[syntax(block)]
    pub discover_config: Config,
}

/// Selects the labels that are added to each process.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Config {
    /// Whether to add the path of the executable as `__meta_process_exe`.
    #[syntax(default = true)]
    pub exe: bool,
    /// Whether to add the working directory as `__meta_process_cwd`.
    #[syntax(default = true)]
    pub cwd: bool,
    /// Whether to add the command line as `__meta_process_commandline`.
    #[syntax(default = true)]
    pub commandline: bool,
    /// Whether to add the user name as `__meta_process_username`.
    pub username: bool,
    /// Whether to add the user ID as `__meta_process_uid`.
    pub uid: bool,
    /// Whether to add the container ID as `__container_id__`.
    #[syntax(default = true)]
    pub container_id: bool,
    /// Whether to add the process's cgroup entries, joined with `|`, as `__meta_process_cgroup_path`.
    pub cgroup_path: bool,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.process` implementation.
pub struct Processes {
    arguments: Arguments,
    proc: PathBuf,
}

impl Discovery for Processes {
    const NAME: &'static str = "discovery.process";
    type Arguments = Arguments;
    type Metrics = ();

    fn metrics(_: &Registry) -> Result<(), prometheus::Error> {
        Ok(())
    }

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { arguments, proc: "/proc".into() })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.proc.display().to_string()
    }

    async fn refresh(&mut self, (): &()) -> RefreshResult {
        let (proc, config) = (self.proc.clone(), self.arguments.discover_config.clone());
        match attribution::spawn_blocking(move || processes(&proc, &config)).await {
            Ok(Ok((processes, inaccessible))) => RefreshResult {
                targets: Some(DiscoveredTargets::Listed(join_containers(processes, &self.arguments.join))),
                warning: match inaccessible {
                    0 => String::new(),
                    count => format!("no permission to inspect {count} processes of other users"),
                },
                ..RefreshResult::default()
            },
            Ok(Err(error)) => RefreshResult::failed(net::classified(error).context(self.proc.display())),
            Err(error) => RefreshResult::failed(error.to_string()),
        }
    }
}

/// Returns the readable processes, and the number of processes that were skipped for lack of permission.
fn processes(proc: &Path, config: &Config) -> io::Result<(Vec<Labels>, usize)> {
    let users = if config.username { users() } else { HashMap::new() };
    let (mut discovered, mut inaccessible) = (Vec::new(), 0);
    for entry in fs::read_dir(proc)?.flatten() {
        let Ok(name) = entry.file_name().into_string() else { continue };
        let Ok(pid) = name.parse::<u32>() else { continue };
        match process(&entry.path(), config, &users) {
            Ok(mut labels) => {
                labels.set("__process_pid__", &name);
                discovered.push((pid, labels.build()));
            }
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => inaccessible += 1,
            // The process has exited or is a kernel thread.
            Err(_) => {}
        }
    }
    discovered.sort_by_key(|(pid, _)| *pid);
    Ok((discovered.into_iter().map(|(_, labels)| labels).collect(), inaccessible))
}

fn process(dir: &Path, config: &Config, users: &HashMap<String, String>) -> io::Result<LabelsBuilder> {
    let mut labels = LabelsBuilder::default();
    let link = |name: &str| Ok::<_, io::Error>(fs::read_link(dir.join(name))?.to_string_lossy().into_owned());
    let text =
        |name: &str| Ok::<_, io::Error>(String::from_utf8_lossy(&fs::read(dir.join(name))?).into_owned());
    if config.exe {
        labels.set("__meta_process_exe", &link("exe")?);
    }
    if config.cwd {
        labels.set("__meta_process_cwd", &link("cwd")?);
    }
    if config.commandline {
        labels.set(
            "__meta_process_commandline",
            text("cmdline")?.trim_end_matches('\0').replace('\0', " ").as_str(),
        );
    }
    if config.uid || config.username {
        let status = text("status")?;
        let ids = status.lines().find_map(|line| line.strip_prefix("Uid:"));
        let uid = ids.and_then(|ids| ids.split_whitespace().next()).unwrap_or_default();
        if config.uid {
            labels.set("__meta_process_uid", uid);
        }
        if config.username {
            labels.set("__meta_process_username", users.get(uid).map_or("", |name| name));
        }
    }
    if config.container_id || config.cgroup_path {
        let cgroups = text("cgroup")?;
        if config.container_id {
            labels.set(CONTAINER_ID_LABEL, cgroups.lines().find_map(container).unwrap_or_default());
        }
        if config.cgroup_path {
            labels.set("__meta_process_cgroup_path", &cgroups.lines().collect::<Vec<_>>().join("|"));
        }
    }
    Ok(labels)
}

/// Returns user names by ID (<https://man7.org/linux/man-pages/man5/passwd.5.html>).
fn users() -> HashMap<String, String> {
    let text = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let user = |line: &str| {
        let mut fields = line.split(':');
        let name = fields.next()?.to_owned();
        Some((fields.nth(1)?.to_owned(), name))
    };
    text.lines().filter_map(user).collect()
}

/// Extracts the container ID from a cgroup entry such as `0::/kubepods.slice/cri-containerd-<ID>.scope`.
fn container(line: &str) -> Option<&str> {
    let mut parts = line.rsplit('/').enumerate();
    parts.find_map(|(index, part)| {
        let name = part.rsplit_once('-').map_or(part, |(_, name)| name).trim_end();
        let (id, rest) = name.split_at_checked(ID_LENGTH)?;
        let is_id = id.bytes().all(|byte| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte));
        let is_complete = rest.starts_with('.') || rest.is_empty() && index == 0;
        (is_id && is_complete).then_some(id)
    })
}

/// Returns the container ID of a target.
fn container_id(target: &Labels) -> Option<&str> {
    let kubernetes_id = || {
        let id = target.get(KUBERNETES_CONTAINER_ID_LABEL)?;
        ["docker://", "containerd://", "cri-o://"].iter().find_map(|runtime| id.strip_prefix(runtime))
    };
    target.get(CONTAINER_ID_LABEL).or_else(kubernetes_id).or_else(|| target.get(DOCKER_CONTAINER_ID_LABEL))
}

/// Returns the processes, with the labels of their containers added, followed by the containers.
fn join_containers(processes: Vec<Labels>, containers: &[Target]) -> Vec<Target> {
    let by_id: HashMap<&str, &Labels> =
        containers.iter().filter_map(|Target(labels)| Some((container_id(labels)?, labels))).collect();
    let with_container = |process: Labels| {
        let Some(container) = container_id(&process).and_then(|id| by_id.get(id)) else {
            return Target(process);
        };
        let mut labels = process.to_builder();
        for (name, value) in container.iter() {
            labels.set(name, value);
        }
        Target(labels.build())
    };
    processes.into_iter().map(with_container).chain(containers.iter().cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONTAINER_ID: &str = "7edda1de1e0d1d366351e478359cf5fa16bb8ab53063a99bb119e56971bfb7e2";

    #[tokio::test]
    async fn discovers_current_process() {
        let config = "discover_config {\nuid = true\nusername = true\ncgroup_path = true\n}";
        let arguments = syntax::decode_str(config, &syntax::Scope::new()).unwrap();
        let discovered = Processes::new(arguments).unwrap().refresh(&()).await.targets.unwrap().to_vec();
        let pid = std::process::id().to_string();
        let current = discovered.iter().find(|target| target.0.get("__process_pid__") == Some(&pid)).unwrap();
        let program = std::env::current_exe().unwrap().display().to_string();
        assert_eq!(current.0.get("__meta_process_exe"), Some(program.as_str()));
        for label in ["cwd", "commandline", "uid", "cgroup_path"] {
            assert!(current.0.get(&format!("__meta_process_{label}")).is_some(), "{label} in {current:?}");
        }
    }

    #[test]
    fn extracts_container_id_from_cgroup() {
        for line in [
            format!("12:cpuset:/kubepods/burstable/pod471203d1/{CONTAINER_ID}"),
            format!("0::/system.slice/docker-{CONTAINER_ID}.scope"),
            format!("0::/kubepods.slice/kubepods-pod1.slice/cri-containerd-{CONTAINER_ID}.scope/init"),
        ] {
            assert_eq!(container(&line), Some(CONTAINER_ID), "{line}");
        }
        for line in [
            "0::/user.slice/user-1000.slice".to_owned(),
            format!("0::/{CONTAINER_ID}/x"),
            format!("0::/{}g", &CONTAINER_ID[1..]),
        ] {
            assert_eq!(container(&line), None, "{line}");
        }
    }

    #[test]
    fn processes_inherit_container_labels() {
        let labels = |pairs: &[(&str, &str)]| pairs.iter().copied().collect::<Labels>();
        let pod_container_id = format!("containerd://{CONTAINER_ID}");
        let containers = [
            Target(labels(&[(KUBERNETES_CONTAINER_ID_LABEL, &pod_container_id), ("pod", "web")])),
            Target(labels(&[("__address__", "other")])),
        ];
        let processes = vec![
            labels(&[("__process_pid__", "1"), (CONTAINER_ID_LABEL, CONTAINER_ID)]),
            labels(&[("__process_pid__", "2")]),
        ];
        let discovered = join_containers(processes, &containers);
        assert_eq!(discovered.len(), 4);
        assert_eq!((discovered[0].0.get("pod"), discovered[1].0.get("pod")), (Some("web"), None));
    }
}
