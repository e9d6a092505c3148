//! One release of the chart with its mock targets and receiver, and the steps that scenarios share.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use crate::cluster::{Cluster, output};
use crate::guide::CodeBlock;
use crate::records::Records;
use crate::repository;
use crate::verify::{Expected, compare_aggregates, verify};

/// The timeout of any condition. Only a failing scenario waits this long.
const TIMEOUT: Duration = Duration::from_secs(240);
/// How long data may take to arrive after the action under test has finished.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(120);
const RETRY_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_FINDINGS: usize = 40;
const LOG_TAIL_LINES: usize = 25;

pub struct Installation<'a> {
    pub cluster: &'a Cluster,
    /// The collectors' namespace. It contains no other pods.
    pub namespace: String,
    /// The namespace of the mocks.
    pub apps_namespace: String,
    /// The name of the Helm release and of its workload.
    pub release: String,
    /// The working directory of all commands, with the values files and the pods' logs.
    directory: PathBuf,
    /// The receiver's `host:port` inside the cluster.
    receiver: String,
    values: Value,
    pub expected: Expected,
    /// `kubectl logs --follow` by file name, which keeps the logs of deleted pods.
    log_followers: BTreeMap<String, Child>,
}

pub struct Pod {
    pub name: String,
    pub uid: String,
    pub ip: String,
    pub node: String,
    pub is_running: bool,
    pub is_ready: bool,
}

impl<'a> Installation<'a> {
    /// Creates the working directory. `interval` is the scrape interval in seconds.
    pub fn new(cluster: &'a Cluster, number: usize, directory: PathBuf, interval: i64) -> Result<Self> {
        fs::create_dir_all(directory.join("deploy/kubernetes"))?;
        std::os::unix::fs::symlink(repository("deploy/helm"), directory.join("deploy/helm"))?;
        std::os::unix::fs::symlink(repository("tests/e2e/fixtures"), directory.join("fixtures"))?;
        std::os::unix::fs::symlink(repository("examples"), directory.join("examples"))?;
        let namespace = format!("collector-e2e-{}-{number}", cluster.run);
        Ok(Self {
            cluster,
            apps_namespace: format!("{namespace}-apps"),
            release: namespace.clone(),
            namespace,
            directory,
            receiver: String::new(),
            values: json!({}),
            expected: Expected { interval: interval * 1000, ..Expected::default() },
            log_followers: BTreeMap::new(),
        })
    }

    /// Replaces the placeholders of commands and fixtures.
    fn expand(&self, text: &str) -> String {
        text.replace("$NAMESPACE", &self.namespace)
            .replace("$APPS", &self.apps_namespace)
            .replace("$RELEASE", &self.release)
            .replace("$RECEIVER", &self.receiver)
            .replace("$RUN", &self.cluster.run)
            .replace("$INTERVAL", &format!("{}ms", self.expected.interval))
    }

    /// Runs shell commands after replacing their placeholders, and records them in `commands.log`.
    pub fn sh(&self, commands: &str) -> Result<String> {
        let commands = self.expand(commands);
        let mut log = File::options().create(true).append(true).open(self.directory.join("commands.log"))?;
        writeln!(log, "{} {commands}", crate::records::now())?;
        // `timeout` starts a new process group, so Ctrl-C has to be forwarded to it.
        let with_timeout =
            r#"timeout --verbose 600 bash -euo pipefail -c "$0" & trap 'kill $!' INT TERM; wait $!"#;
        output(self.cluster.shell(with_timeout).arg(&commands).current_dir(&self.directory))
            .with_context(|| format!("`{}` failed", commands.trim()))
    }

    /// Reads a file relative to the working directory and replaces its placeholders.
    pub fn read(&self, path: &str) -> Result<String> {
        let text =
            fs::read_to_string(self.directory.join(path)).with_context(|| format!("reading {path}"))?;
        Ok(self.expand(&text))
    }

    pub fn write(&self, path: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.directory.join(path), text)?)
    }

    /// Reads a documented block. Only the namespace and the receiver's URL are replaced.
    pub fn documented(&self, block: CodeBlock) -> Result<String> {
        let text = block.read()?.replace(" monitoring", " $NAMESPACE");
        Ok(self.expand(&text.replace("https://mimir.example", "http://$RECEIVER")))
    }

    pub fn run_documented(&self, block: CodeBlock) -> Result<String> {
        self.sh(&self.documented(block)?)
    }

    /// Creates objects. Unlike `kubectl apply`, this cannot modify an object of an existing cluster.
    pub fn create(&self, manifests: &str) -> Result<()> {
        self.write("objects.yaml", manifests)?;
        self.sh("kubectl create -f objects.yaml").map(drop)
    }

    /// Starts the receiver and `pods` target pods with three endpoints each.
    pub fn start_mocks(&mut self, pods: usize, has_scrape_annotation: bool) -> Result<()> {
        let manifests = self.read("fixtures/mocks.yaml")?.replace("$PODS", &pods.to_string());
        self.create(&manifests.replace("$ANNOTATED", &has_scrape_annotation.to_string()))?;
        self.wait_for("the mocks to be ready", |installation| {
            let mocks = installation.pods_in(&installation.apps_namespace)?;
            if let Some(receiver) = mocks.iter().find(|pod| pod.name == "receiver") {
                installation.receiver = format!("{}:8080", receiver.ip);
            }
            Ok(mocks.iter().filter(|pod| pod.is_ready).count() == pods + 1)
        })?;
        self.expected.series = pods * 3;
        Ok(())
    }

    /// Merges YAML into `values.yaml`.
    pub fn merge_values(&mut self, yaml: &str) -> Result<()> {
        self.merge_json(serde_saphyr::from_str(yaml)?)
    }

    pub fn merge_json(&mut self, values: Value) -> Result<()> {
        merge(&mut self.values, values);
        self.write("values.yaml", &serde_json::to_string_pretty(&self.values)?)
    }

    pub fn merge_fixture(&mut self, name: &str) -> Result<()> {
        self.merge_values(&self.read(&format!("fixtures/{name}"))?)
    }

    /// Sets the collector's configuration to the concatenation of these files.
    pub fn configure(&mut self, paths: &[&str]) -> Result<()> {
        let content = paths.iter().map(|path| self.read(path)).collect::<Result<Vec<_>>>()?.join("\n");
        self.write("config.alloy", &content)?;
        self.merge_json(json!({"alloy": {"configMap": {"content": content}}}))
    }

    /// Installs or upgrades the release with `values.yaml`, without waiting for pods.
    pub fn upgrade(&self) -> Result<()> {
        let release = "$RELEASE deploy/helm/collector --namespace $NAMESPACE --create-namespace";
        self.sh(&format!("helm upgrade --install {release} --values values.yaml --force-conflicts")).map(drop)
    }

    /// Polls until `condition` holds. Errors are retried, because the API server or a pod may be restarting.
    pub fn wait_for(
        &mut self,
        description: &str,
        mut condition: impl FnMut(&mut Self) -> Result<bool>,
    ) -> Result<()> {
        let start = Instant::now();
        loop {
            let detail = match condition(self) {
                Ok(true) => return Ok(()),
                Ok(false) => String::new(),
                Err(error) => format!(": {error:#}"),
            };
            ensure!(
                start.elapsed() < TIMEOUT,
                "timed out after {TIMEOUT:?} waiting for {description}{detail}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Lists a resource of the API at `api`, such as `apis/apps/v1`.
    fn list(&self, api: &str, namespace: &str, resource: &str) -> Result<Vec<Value>> {
        let list = self.cluster.api.get(&format!("/{api}/namespaces/{namespace}/{resource}"))?;
        Ok(serde_json::from_value(serde_json::from_str::<Value>(&list)?["items"].take())?)
    }

    /// Lists the pods of a namespace.
    pub fn pods_in(&self, namespace: &str) -> Result<Vec<Pod>> {
        // The pod of the chart's validation hook can outlive the upgrade.
        let pods = self.list("api/v1", namespace, "pods?labelSelector=%21job-name")?;
        Ok(pods.iter().map(Pod::new).collect())
    }

    /// Lists the collector pods.
    pub fn pods(&mut self) -> Result<Vec<Pod>> {
        let pods = self.pods_in(&self.namespace)?;
        self.follow_logs(&pods)?;
        Ok(pods)
    }

    fn follow_logs(&mut self, pods: &[Pod]) -> Result<()> {
        for pod in pods.iter().filter(|pod| pod.is_running) {
            let name = format!("{}_{}_{}.log", pod.name, pod.ip, pod.uid.get(..8).unwrap_or_default());
            if !self.log_followers.contains_key(&name) {
                let file = File::create(self.directory.join(&name))?;
                let follow =
                    format!("exec kubectl logs --follow --namespace {} {}", self.namespace, pod.name);
                let child = self.cluster.shell(&follow).stderr(file.try_clone()?).stdout(file).spawn()?;
                self.log_followers.insert(name, child);
            }
        }
        Ok(())
    }

    /// Waits until the workload has exactly `replicas` pods, all of them up to date and ready. `None` stands
    /// for one pod per node of a DaemonSet.
    pub fn wait_for_rollout(&mut self, replicas: Option<u64>) -> Result<Vec<Pod>> {
        let mut pods = Vec::new();
        self.wait_for("the rollout to finish", |installation| {
            let resource = if replicas.is_some() { "statefulsets" } else { "daemonsets" };
            let workload = installation
                .list("apis/apps/v1", &installation.namespace, resource)?
                .pop()
                .context("no workload")?;
            pods = installation.pods()?;
            let status = &workload["status"];
            let (desired, updated) = match replicas {
                Some(replicas) => (replicas, &status["updatedReplicas"]),
                None => (
                    status["desiredNumberScheduled"].as_u64().unwrap_or(0),
                    &status["updatedNumberScheduled"],
                ),
            };
            let ready = pods.iter().filter(|pod| pod.is_ready).count() as u64;
            let is_current = status["observedGeneration"] == workload["metadata"]["generation"];
            let is_complete = *updated == desired && ready == desired && pods.len() as u64 == desired;
            ensure!(is_current && is_complete, "{ready} of {desired} pods are ready; status: {status}");
            Ok(true)
        })?;
        Ok(pods)
    }

    /// Waits for the rollout, and until every pod sees all pods as members of its cluster.
    pub fn wait_for_cluster(&mut self, replicas: u64) -> Result<Vec<Pod>> {
        let pods = self.wait_for_rollout(Some(replicas))?;
        for pod in &pods {
            self.wait_for("the pods to form one cluster", |installation| {
                let peers = installation.get_from_collector(&pod.name, "/api/v0/web/peers")?;
                let peers: Vec<Value> = serde_json::from_str(&peers)?;
                let count = peers.iter().filter(|peer| peer["state"] == "participant").count();
                ensure!(count == pods.len(), "{} sees {count} of {replicas} participants", pod.name);
                Ok(true)
            })?;
        }
        Ok(pods)
    }

    /// Sends a GET request to `NAME:PORT` of a pod through the API server.
    pub fn get(&self, namespace: &str, pod: &str, path: &str) -> Result<String> {
        self.cluster.api.get(&format!("/api/v1/namespaces/{namespace}/pods/{pod}/proxy{path}"))
    }

    /// Sends a GET request to a collector through `kubectl port-forward`, which needs no credentials.
    pub fn get_from_collector(&self, pod: &str, path: &str) -> Result<String> {
        self.cluster.sh(&format!(
            r#"exec 3< <(exec kubectl port-forward --namespace {} {pod} :12345)
            trap "kill $!" EXIT
            read -r -t 60 _ _ address _ <&3
            curl --silent --show-error --fail --noproxy '*' --max-time 60 "http://$address{path}""#,
            self.namespace
        ))
    }

    /// Calls a control endpoint of the receiver. All of them are idempotent, so errors are retried.
    pub fn call_receiver(&self, path: &str) -> Result<String> {
        let start = Instant::now();
        loop {
            match self.get(&self.apps_namespace, "receiver:8080", path) {
                Err(_) if start.elapsed() < RETRY_TIMEOUT => std::thread::sleep(POLL_INTERVAL),
                result => return result,
            }
        }
    }

    pub fn records(&self) -> Result<Records> {
        Ok(serde_json::from_str(&self.call_receiver("/records")?)?)
    }

    /// The cluster's clock in Unix milliseconds.
    pub fn now(&self) -> Result<i64> {
        Ok(self.call_receiver("/now")?.trim().parse()?)
    }

    /// Waits until each series and stream has data from after this call, and verifies all data so far.
    pub fn verify(&mut self) -> Result<()> {
        let (start, until) = (Instant::now(), self.now()?);
        loop {
            std::thread::sleep(POLL_INTERVAL);
            let findings = verify(&self.records()?, &self.expected, until);
            if findings.invalid.is_empty() && findings.missing.is_empty() {
                return Ok(());
            }
            // After a duplicate, delivery still gets a few intervals, so that the report is complete.
            let timeout = if findings.invalid.is_empty() { DELIVERY_TIMEOUT } else { DELIVERY_TIMEOUT / 6 };
            if start.elapsed() > timeout {
                // The summary of a run shows only the first line.
                let report = excerpt(&findings.invalid) + &excerpt(&findings.missing);
                bail!("verification failed: {}", report.trim_start());
            }
        }
    }

    /// Counts the verified samples, lines and aggregation windows.
    pub fn summary(&self) -> Result<String> {
        let (records, since) = (self.records()?, self.expected.since);
        let samples = records.series.values().flatten().filter(|sample| sample.timestamp >= since).count();
        let lines = records.streams.values().flatten().filter(|line| line.timestamp >= since).count();
        let windows = self.expected.aggregated.as_ref().map_or_else(String::new, |period| {
            let verdict = compare_aggregates(&records.aggregation, self.expected.aggregation(), period);
            format!("; aggregate windows: {}", verdict.windows)
        });
        Ok(format!("{samples} samples and {lines} lines so far{windows}"))
    }

    /// Describes the pods and the ends of their logs, and saves the receiver's records.
    pub fn diagnostics(&mut self) -> String {
        // Each step is best effort, because the failure may be that the cluster is unreachable.
        let _ = self.pods();
        let _ = self.call_receiver("/records").and_then(|records| self.write("records.json", &records));
        let state = self.sh("for namespace in $NAMESPACE $APPS; do
            kubectl get pods --namespace $namespace --output wide
            kubectl get events --namespace $namespace --field-selector type=Warning | tail -n 8
            done
            kubectl logs --namespace $APPS --selector 'app in (receiver, metrics-api)' --prefix --tail 8");
        let mut report = state.unwrap_or_else(|error| format!("{error:#}\n"));
        for name in self.log_followers.keys() {
            let log = fs::read_to_string(self.directory.join(name)).unwrap_or_default();
            let tail: Vec<_> = log.lines().skip(log.lines().count().saturating_sub(LOG_TAIL_LINES)).collect();
            let _ = writeln!(report, "--- {name}\n{}", tail.join("\n"));
        }
        format!("{report}Full logs, commands and received data: {}", self.directory.display())
    }
}

impl Drop for Installation<'_> {
    /// Frees the nodes for other scenarios. The namespaces are deleted with the cluster or by `cleanup.sh`.
    fn drop(&mut self) {
        let _ = self.sh("
            helm uninstall $RELEASE --namespace $NAMESPACE --ignore-not-found || true
            kubectl delete apiservices,clusterroles,clusterrolebindings -l collector-e2e-owner=$NAMESPACE
            for namespace in $NAMESPACE $APPS; do
                kubectl delete statefulsets,daemonsets,deployments,pods --all --namespace $namespace --timeout 90s
            done");
        for follower in self.log_followers.values_mut() {
            let _ = follower.kill();
            let _ = follower.wait();
        }
    }
}

impl Pod {
    fn new(pod: &Value) -> Self {
        let text = |pointer| pod.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
        let container = &pod["status"]["containerStatuses"][0];
        Self {
            name: text("/metadata/name"),
            uid: text("/metadata/uid"),
            ip: text("/status/podIP"),
            node: text("/spec/nodeName"),
            is_running: pod["status"]["phase"] == "Running",
            is_ready: container["ready"] == true && pod["metadata"]["deletionTimestamp"].is_null(),
        }
    }
}

/// Merges as Helm does: maps are merged recursively, and any other value is replaced.
fn merge(base: &mut Value, overlay: Value) {
    match (base, overlay) {
        (Value::Object(base), Value::Object(overlay)) => {
            for (key, value) in overlay {
                merge(base.entry(key).or_insert(Value::Null), value);
            }
        }
        (base, overlay) => *base = overlay,
    }
}

fn excerpt(findings: &[String]) -> String {
    let mut text = String::new();
    for finding in findings.iter().take(MAX_FINDINGS) {
        let _ = write!(text, "\n  {finding}");
    }
    if findings.len() > MAX_FINDINGS {
        let _ = write!(text, "\n  and {} more", findings.len() - MAX_FINDINGS);
    }
    text
}
