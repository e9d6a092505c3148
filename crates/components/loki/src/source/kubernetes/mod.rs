//! `loki.source.kubernetes`: reads container logs through the Kubernetes API.

mod runs;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use component::{BuildError, ClassifiedError, Clustering, Permission, PermissionScope, Setup, Target};
use kubernetes::object::{Object as _, Pod};
use kubernetes::{Api, ClientArguments, Lines, RequestError, Watches};
use model::Labels;
use prometheus::IntCounter;
use syntax::Block;

use self::runs::{ContainerRuns, RunStream};
use super::remote::{Batch, Cursor, LogTarget, Remote, RemoteLog};
use crate::LogsReceiver;

/// A stream is reopened after a random number of seconds in this range, even if no stall was detected: at
/// most an hour, as in Alloy.
const STREAM_LIFETIME_SECS: std::ops::Range<u64> = 2700..3600;
/// Longer lines are split.
const MAX_LINE: usize = 1 << 20;
/// The delay before checking a container whose log has ended.
const RECHECK_DELAY: Duration = Duration::from_secs(2);

/// Reads container logs through the Kubernetes API, without access to the nodes' file systems.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Containers to read, usually exported by `discovery.kubernetes` with `role = "pod"`.
    #[syntax(required)]
    pub targets: Vec<Target>,
    /// Receivers to forward log lines to.
    #[syntax(required)]
    pub forward_to: Vec<LogsReceiver>,
    /// Connection settings for the Kubernetes API server.
    #[syntax(block)]
    pub client: ClientArguments,
    /// Overrides which nodes of a cluster share the logs.
    #[syntax(block)]
    pub clustering: Option<Clustering>,
}

/// The component's state.
pub struct Kubernetes {
    /// The default `job` label.
    job: String,
    split_lines: IntCounter,
}

/// Registers the counter of the lines that exceed [`MAX_LINE`].
pub(super) fn split_lines_counter(setup: &Setup) -> Result<IntCounter, BuildError> {
    let help = "Lines that were split because they exceed 1 MiB.";
    setup.metrics().counter("collector_source_kubernetes_split_lines_total", help).map_err(BuildError::new)
}

impl Remote for Kubernetes {
    const NAME: &'static str = "loki.source.kubernetes";
    const LINES_METRIC: &'static str = "collector_source_kubernetes_entries_total";
    type Arguments = Arguments;
    type RemoteLog = ContainerLog;

    fn permissions(_: Option<&Arguments>) -> Vec<Permission> {
        let get = |resource| Permission {
            verbs: &["get"],
            ..Permission::watch("", resource, PermissionScope::Cluster)
        };
        vec![get("pods"), get("pods/log")]
    }

    fn new(_: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self { job: setup.id().to_owned(), split_lines: split_lines_counter(setup)? })
    }

    fn clustering(arguments: &Arguments) -> Option<&Clustering> {
        arguments.clustering.as_ref()
    }

    fn can_reuse_followers(previous: &Arguments, current: &Arguments) -> bool {
        previous.client == current.client
    }

    fn outputs(arguments: &Arguments) -> Vec<LogsReceiver> {
        arguments.forward_to.clone()
    }

    fn logs(
        &mut self,
        arguments: &Arguments,
        target_errors: &mut Vec<ClassifiedError>,
    ) -> Result<Vec<LogTarget<ContainerLog>>, ClassifiedError> {
        let api = Watches::shared().api(&arguments.client.access());
        let mut targets: BTreeMap<String, LogTarget<ContainerLog>> = BTreeMap::new();
        for Target(labels) in &arguments.targets {
            let log = match ContainerLog::new(&api, labels, &self.split_lines) {
                Ok(log) => log,
                Err(error) => {
                    target_errors.push(error.into());
                    continue;
                }
            };
            // A container has a target for each port.
            targets
                .entry(log.key())
                .or_insert_with(|| log.into_target(labels, &self.job, MetaLabels::Remove));
        }
        Ok(targets.into_values().collect())
    }
}

/// The log of a container.
#[derive(Clone)]
pub struct ContainerLog {
    api: Arc<Api>,
    namespace: String,
    pod: String,
    container: String,
    uid: String,
    /// The ID of the container's current run, if the target has it.
    container_id: String,
    /// Whether the container was last seen to have terminated for good.
    has_terminated: bool,
    split_lines: IntCounter,
}

/// What happens to the `__meta_*` labels of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MetaLabels {
    Keep,
    Remove,
}

impl ContainerLog {
    pub(super) fn new(api: &Arc<Api>, labels: &Labels, split_lines: &IntCounter) -> Result<Self, String> {
        let label = |primary: &str, fallback: &str| {
            let value = labels.get(primary).or_else(|| labels.get(fallback)).map(str::to_owned);
            value.ok_or_else(|| {
                format!(
                    "target {labels} has neither {primary} nor {fallback}; only pod targets are supported"
                )
            })
        };
        Ok(Self {
            api: api.clone(),
            namespace: label("__pod_namespace__", "__meta_kubernetes_namespace")?,
            pod: label("__pod_name__", "__meta_kubernetes_pod_name")?,
            container: label("__pod_container_name__", "__meta_kubernetes_pod_container_name")?,
            uid: label("__pod_uid__", "__meta_kubernetes_pod_uid")?,
            container_id: labels.get("__meta_kubernetes_pod_container_id").unwrap_or_default().to_owned(),
            has_terminated: false,
            split_lines: split_lines.clone(),
        })
    }

    /// The position key, in Alloy's format.
    pub(super) fn key(&self) -> String {
        format!("{}:{}", self.instance(), self.uid)
    }

    pub(super) fn instance(&self) -> String {
        format!("{}/{}:{}", self.namespace, self.pod, self.container)
    }

    /// Pairs the log with its target's labels. Labels that start with `__` are removed, except those that
    /// `meta` keeps.
    pub(super) fn into_target(self, target: &Labels, job: &str, meta: MetaLabels) -> LogTarget<Self> {
        let mut labels = target.to_builder();
        labels.retain(|name, _| {
            !name.starts_with("__") || meta == MetaLabels::Keep && name.starts_with("__meta_")
        });
        for (name, value) in [("job", job), ("instance", &self.instance())] {
            if target.get(name).is_none() {
                labels.set(name, value);
            }
        }
        LogTarget { key: self.key(), streams: vec![labels.build()], log: self }
    }

    /// Requests the log with timestamps and with the given parameters.
    async fn request(&self, parameters: &[(&str, &str)]) -> Result<RunStream, RequestError> {
        let path = ["api", "v1", "namespaces", &self.namespace, "pods", &self.pod, "log"];
        let parameters = [&[("container", &*self.container), ("timestamps", "true")], parameters].concat();
        let response = self.api.get_log(&path, &parameters).await?;
        let lifetime = Duration::from_secs(rand::random_range(STREAM_LIFETIME_SECS));
        let lines = Lines::new(response.into_body(), lifetime).split_at(MAX_LINE);
        Ok(RunStream::new(lines, self.split_lines.clone()))
    }

    /// Requests the lines from the second `since`, or all lines if it is zero.
    async fn request_since(&self, parameter: (&str, &str), since: i64) -> Result<RunStream, RequestError> {
        let time = jiff::Timestamp::from_second(since).unwrap_or_default().to_string();
        let mut parameters = vec![parameter];
        if since > 0 {
            parameters.push(("sinceTime", &time));
        }
        self.request(&parameters).await
    }

    /// Follows the current run of the container from the second `since`.
    async fn follow(self, since: i64) -> Result<Option<RunStream>, ClassifiedError> {
        match self.request_since(("follow", "true"), since).await {
            Ok(stream) => Ok(Some(stream)),
            // The pod has no node yet, or the container has not started.
            Err(error)
                if error.status == Some(400)
                    && ["is waiting to start", "does not have a host assigned"]
                        .iter()
                        .any(|text| error.message.contains(text)) =>
            {
                Err(ClassifiedError::default())
            }
            // A kubelet that has just started or does not know the pod yet also responds with 404. For an
            // evicted container, 400 is permanent (`getContainerLogs` in `pkg/kubelet/server/server.go`).
            Err(error) if matches!(error.status, Some(400 | 404)) => {
                if self.is_alive().await? {
                    Err(error.into())
                } else {
                    Ok(None)
                }
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Fetches the pod. Returns `None` if it was deleted or replaced.
    async fn pod(&self) -> Result<Option<Pod>, ClassifiedError> {
        match self.api.object::<Pod>(&self.namespace, &self.pod).await {
            Ok(pod) => Ok(Some(pod).filter(|pod| *pod.meta().uid() == *self.uid)),
            Err(error) if error.status == Some(404) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether the container runs, or will do so again
    /// (<https://kubernetes.io/docs/concepts/workloads/pods/pod-lifecycle/#restart-policy>).
    async fn is_alive(&self) -> Result<bool, ClassifiedError> {
        let Some(pod) = self.pod().await? else { return Ok(false) };
        if matches!(&*pod.status.phase, "Succeeded" | "Failed") {
            return Ok(false);
        }
        let statuses = pod.status.container_statuses.iter();
        let mut matching = statuses.filter(|status| *status.name == *self.container);
        let Some(code) = matching.find_map(|status| status.exit_code) else { return Ok(true) };
        let init_container = pod.spec.init_containers.iter().find(|init| *init.name == *self.container);
        Ok(match (init_container, &*pod.spec.restart_policy) {
            (Some(init), _) if &*init.restart_policy == "Always" => true,
            (None, "Always" | "") => true,
            (_, "Never") => false,
            _ => code != 0,
        })
    }
}

impl RemoteLog for ContainerLog {
    type Open = ContainerRuns;

    /// The kubelet serves each run of a container separately, and keeps the last two. The previous run comes
    /// first, because it may have ended before it was read.
    async fn open(&mut self, from: &Cursor) -> Result<Option<ContainerRuns>, ClassifiedError> {
        // Not requested before it is read: an unread response would hold the connection's HTTP/2 window.
        let current = Box::pin(self.clone().follow(from.since()));
        match self.request_since(("previous", "true"), from.since()).await {
            Ok(previous) => Ok(Some(ContainerRuns::new(previous, Some(current)))),
            Err(error) if matches!(error.status, None | Some(429)) => Err(error.into()),
            // Usually 400: the container has not restarted.
            Err(_) => Ok(current.await?.map(|current| ContainerRuns::new(current, None))),
        }
    }

    async fn read(open: &mut ContainerRuns) -> Result<Option<Batch>, ClassifiedError> {
        open.next_batch().await
    }

    fn revision(&self) -> &str {
        &self.container_id
    }

    fn newest_received_time(open: &ContainerRuns) -> Option<i64> {
        open.newest_time()
    }

    async fn fetch_newest_time(&mut self) -> Result<Option<i64>, ClassifiedError> {
        let mut last = match self.request(&[("tailLines", "1")]).await {
            Ok(last) => last,
            // A rejection, such as a rate limit, is no reason to close a stream that may work.
            Err(error) if error.status.is_some() => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        while let Ok(Some(_)) = last.next_batch().await {}
        Ok(last.newest_time)
    }

    async fn wait_for_more(&mut self) -> bool {
        tokio::time::sleep(RECHECK_DELAY).await;
        // Assume that the container is alive if the request fails.
        let is_alive = self.is_alive().await.unwrap_or(true);
        // The final run may have started and ended since the last read, so the log is read once more.
        let had_terminated = std::mem::replace(&mut self.has_terminated, !is_alive);
        is_alive || !had_terminated
    }

    async fn is_finished(&mut self) -> bool {
        self.is_alive().await.is_ok_and(|is_alive| !is_alive)
    }
}

#[cfg(test)]
mod tests {
    use kubernetes::Access;
    use testkit::kubernetes::ApiServer;
    use testkit::server::{Server, build_response};

    use super::*;

    fn container_log(api: &Arc<Api>, pod: &str) -> ContainerLog {
        let [namespace, pod, container, uid, run] = ["x", pod, "x", "x", ""].map(str::to_owned);
        ContainerLog {
            api: api.clone(),
            namespace,
            pod,
            container,
            uid,
            container_id: run,
            has_terminated: false,
            split_lines: IntCounter::new("a", "a").unwrap(),
        }
    }

    #[tokio::test]
    async fn the_previous_run_is_read_once_before_the_current_one() {
        let server = Server::start(|request| {
            let pod = request.uri().path().rsplit("/pods/").next().unwrap();
            match (pod, request.uri().query().unwrap().contains("previous=true")) {
                ("restarted/log", true) | ("backoff/log", _) => {
                    build_response(200, "1970-01-01T00:00:01Z a\n1970-01-01T00:00:02Z b\n")
                }
                ("unreadable/log", true) => build_response(200, "failed to try resolving symlinks"),
                ("failing/log", true) => build_response(500, "{}"),
                (_, true) => build_response(400, "{}"),
                (_, false) => build_response(200, "1970-01-01T00:00:03Z c\n"),
            }
        })
        .await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url("").parse().unwrap(), client });
        for (pod, expected) in
            [("restarted", "abc"), ("backoff", "ab"), ("unreadable", "c"), ("failing", "c"), ("new", "c")]
        {
            let mut open = container_log(&api, pod).open(&Cursor::default()).await.unwrap().unwrap();
            let mut text = String::new();
            while let Some(batch) = ContainerLog::read(&mut open).await.unwrap() {
                text.extend(batch.lines.into_iter().map(|line| line.text));
            }
            assert_eq!(text, expected, "{pod}");
        }
    }

    #[tokio::test]
    async fn lines_before_an_error_of_the_kubelet_are_forwarded() {
        let server =
            Server::start(|request| match request.uri().query().unwrap().contains("previous=true") {
                true => build_response(400, "{}"),
                false => build_response(200, "1970-01-01T00:00:01Z a\nfailed to create fsnotify watcher\n"),
            })
            .await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url("").parse().unwrap(), client });
        let mut open = container_log(&api, "x").open(&Cursor::default()).await.unwrap().unwrap();

        assert_eq!(ContainerLog::read(&mut open).await.unwrap().unwrap().lines[0].text, "a");
        assert!(ContainerLog::read(&mut open).await.unwrap_err().message.contains("fsnotify"));
    }

    #[tokio::test]
    async fn the_log_of_a_terminated_container_is_read_once_more() {
        let succeeded = r#"{"metadata":{"uid":"x"},"status":{"phase":"Succeeded"}}"#;
        let server = Server::start(move |_| build_response(200, succeeded)).await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url("").parse().unwrap(), client });
        let mut log = container_log(&api, "x");
        assert_eq!((log.wait_for_more().await, log.wait_for_more().await), (true, false));
    }

    #[tokio::test]
    async fn waiting_container_is_retried_and_long_lines_split_stably() {
        let server = ApiServer::start().await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url().parse().unwrap(), client });
        let target = ["namespace", "pod_name", "pod_container_name", "pod_uid"];
        let target = target.map(|name| (format!("__meta_kubernetes_{name}"), "x"));
        let target = target.iter().map(|(name, value)| (name.as_str(), *value)).collect();
        let mut log = ContainerLog::new(&api, &target, &IntCounter::new("a", "a").unwrap()).unwrap();
        assert_eq!(log.open(&Cursor::default()).await.err(), Some(ClassifiedError::default()));
        let long = "a".repeat(5 * MAX_LINE / 2);
        server.log("x", "x", "x", &long);
        server.log("x", "x", "x", "b");
        server.end_log("x", "x", "x");
        let mut read = async || {
            let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
            let mut lines = Vec::new();
            while let Some(batch) = ContainerLog::read(&mut open).await.unwrap() {
                lines.extend(batch.lines);
            }
            lines
        };
        let lines = read().await;
        assert_eq!((lines.len(), &*lines[3].text, lines[1].text.len()), (4, "b", MAX_LINE));
        assert_eq!(lines[..3].iter().map(|line| &*line.text).collect::<String>(), long);
        assert_eq!(read().await, lines);
    }

    #[tokio::test]
    async fn the_newest_line_is_requested_without_following() {
        let server = Server::start(|request| match (request.uri().path(), request.uri().query().unwrap()) {
            (path, _) if path.contains("limited") => build_response(429, "{}"),
            (_, query) if query.contains("follow") => build_response(200, "1970-01-01T00:00:01Z old\n"),
            (_, query) if query.contains("tailLines=1") => build_response(200, "1970-01-01T00:00:02Z new\n"),
            _ => build_response(400, "{}"),
        })
        .await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url("").parse().unwrap(), client });
        let mut log = container_log(&api, "x");
        let mut open = log.open(&Cursor::default()).await.unwrap().unwrap();
        ContainerLog::read(&mut open).await.unwrap();
        assert_eq!(ContainerLog::newest_received_time(&open), Some(1_000_000_000));
        assert_eq!(log.fetch_newest_time().await, Ok(Some(2_000_000_000)));
        log.pod = "limited".to_owned();
        assert_eq!(log.fetch_newest_time().await, Ok(None));
    }

    #[tokio::test]
    async fn pod_status_decides_whether_a_rejected_log_is_retried() {
        let server = Server::start(|request| match request.uri().path().rsplit("/pods/").next().unwrap() {
            "new" => build_response(200, r#"{"metadata":{"uid":"x"},"status":{"phase":"Pending"}}"#),
            "evicted" => build_response(200, r#"{"metadata":{"uid":"x"},"status":{"phase":"Failed"}}"#),
            "evicted/log" => build_response(400, r#"{"message":"container x in pod evicted is terminated"}"#),
            "old/log" => build_response(200, "unable to retrieve container logs for containerd://1"),
            _ => build_response(404, "{}"),
        })
        .await;
        let client = Box::default();
        let api = Watches::shared().api(&Access::Server { url: server.url("").parse().unwrap(), client });
        let open = async |pod: &str| container_log(&api, pod).open(&Cursor::default()).await;
        assert!(open("new").await.is_err_and(|error| error.kind == component::ErrorKind::PathNotFound));
        assert!(matches!(open("gone").await, Ok(None)));
        assert!(matches!(open("evicted").await, Ok(None)));
        let mut old = open("old").await.unwrap().unwrap();
        assert!(matches!(ContainerLog::read(&mut old).await, Ok(None)));
    }
}
