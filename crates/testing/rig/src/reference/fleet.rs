//! Runs an application for each pod of the built-in Kubernetes cluster, and serves that cluster's API.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Request, Response, StatusCode, header};
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use loadtest::fleet::kubernetes::{ApplicationPod, KubernetesFleet, api};
use loadtest::fleet::{Fleet, FleetSource, KubernetesSize};
use loadtest::pages::mix;
use otlp::Kind;
use parking_lot::Mutex;
use process_kit::http::{ChunkedBody, Handler, HttpResponse, LOOPBACK, Server, text};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::application::{Application, Workload};
use super::faults::{Fault, FaultPlan};
use super::item::{PodOrigin, Source};
use super::manifest::Manifest;

/// Most pods log little. One in this many writes [`BUSY_FACTOR`] times as much.
const PODS_PER_BUSY_POD: u64 = 10;
const BUSY_FACTOR: f64 = 10.0;

/// The size of the fleet. All numbers except the seed must be above 0.
#[derive(Clone, Copy, Debug)]
pub struct FleetOptions {
    /// Determines which pods are busy, and when in each interval a pod writes and exports.
    pub seed: u64,
    /// The Kubernetes nodes. Each has a log collector.
    pub nodes: usize,
    /// The pods. All of them log and export, and two fifths request scrapes.
    pub pods: usize,
    /// The series of each scraped pod.
    pub series: u32,
    /// The data points, log records and spans that a pod exports in each interval.
    pub exported_items: u32,
    /// The rate of a quiet pod's log file. A tenth of the pods write ten times as much.
    pub lines_per_second: f64,
    /// The time between scrapes, and between exports.
    pub interval: Duration,
}

impl Default for FleetOptions {
    fn default() -> Self {
        Self {
            seed: 1,
            nodes: 2,
            pods: 20,
            series: 10,
            exported_items: 5,
            lines_per_second: 2.0,
            interval: Duration::from_secs(5),
        }
    }
}

impl FleetOptions {
    pub(super) fn is_empty(&self) -> bool {
        let has_items = self.series > 0 && self.exported_items > 0 && self.lines_per_second > 0.0;
        self.nodes == 0 || self.pods == 0 || self.interval < Duration::from_millis(1) || !has_items
    }

    /// Returns the Kubernetes objects of a fleet whose scrape proxy has this URL.
    pub(super) fn objects(&self, proxy_url: String) -> KubernetesFleet {
        let size = KubernetesSize { nodes: self.nodes, pods: self.pods, pod_series: self.series as usize };
        let fleet = Fleet { source: FleetSource::Kubernetes(size), factor: 1.0, hourly_churn: 0.0 };
        KubernetesFleet::new(size, &fleet, 1.0, proxy_url)
    }

    fn workload(&self, pod: &ApplicationPod, signals: &[Kind], faults: &FaultPlan) -> Workload {
        let is_busy = mix(self.seed, pod.slot as u64).is_multiple_of(PODS_PER_BUSY_POD);
        let is_used = |source: &Source| {
            signals.contains(&source.signal())
                && (*source != Source::Scrape || pod.has_scrape_annotations)
                && faults.fault(&pod.name, *source).is_none_or(Fault::is_in_pipeline)
        };

        Workload {
            seed: self.seed,
            sources: Source::ALL.into_iter().filter(is_used).collect(),
            series: self.series,
            exported_items: self.exported_items,
            lines_per_second: self.lines_per_second * if is_busy { BUSY_FACTOR } else { 1.0 },
            interval: self.interval,
        }
    }
}

/// The running pods. Dropping it stops them.
pub(crate) struct RunningFleet {
    cluster: Arc<SimulatedCluster>,
    server: Server,
    dir: PathBuf,
    options: FleetOptions,
    signals: Vec<Kind>,
    receiver_url: String,
    replaced_pods: Mutex<Vec<StartedPod>>,
}

/// A pod that is running or has been replaced.
#[derive(Clone, Debug)]
pub(crate) struct StartedPod {
    pub origin: PodOrigin,
    pub sources: Vec<Source>,
    /// How long it has run.
    pub lifetime: Duration,
}

/// Dropping it stops the application.
struct RunningPod {
    application: Arc<Application>,
    started_at: Instant,
    scrape_fault: Option<Fault>,
    _tasks: JoinSet<()>,
}

/// The API server, and the proxy through which collectors scrape the pods.
struct SimulatedCluster {
    objects: Arc<KubernetesFleet>,
    faults: FaultPlan,
    pods: Mutex<HashMap<Ipv4Addr, RunningPod>>,
}

impl RunningFleet {
    /// Starts pods that emit `signals`. Their log files and the kubeconfig are in `dir`.
    pub async fn start(
        options: FleetOptions,
        faults: FaultPlan,
        signals: &[Kind],
        dir: &Path,
        receiver_url: &str,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(LOOPBACK).await?;
        let url = format!("http://{}", listener.local_addr()?);

        let objects = Arc::new(options.objects(url));
        let cluster = Arc::new(SimulatedCluster { objects, faults, pods: Mutex::default() });
        let fleet = Self {
            server: Server::serve(listener, Arc::clone(&cluster))?,
            cluster,
            dir: dir.to_owned(),
            options,
            signals: signals.to_vec(),
            receiver_url: receiver_url.to_owned(),
            replaced_pods: Mutex::default(),
        };

        fleet.cluster.objects.application_pods().iter().try_for_each(|pod| fleet.start_pod(pod))?;
        fleet.write_kubeconfig()?;
        Ok(fleet)
    }

    fn start_pod(&self, pod: &ApplicationPod) -> io::Result<()> {
        let faults = &self.cluster.faults;
        let workload = self.options.workload(pod, &self.signals, faults);
        let origin = PodOrigin::new(&pod.namespace, &pod.service, &pod.name);
        let application = Arc::new(Application::new(origin, workload));

        let mut tasks = JoinSet::new();
        if faults.fault(&pod.name, Source::LogFile) == Some(Fault::MissingFile) {
            fs::create_dir_all(pod_directory(&self.dir, pod))?;
        } else if self.signals.contains(&Kind::Logs) {
            tasks.spawn(write_log(Arc::clone(&application), create_log(&self.dir, pod)?));
        }
        tasks.spawn(Arc::clone(&application).export(self.receiver_url.clone(), Some(pod.address)));

        let scrape_fault = faults.fault(&pod.name, Source::Scrape);
        let running = RunningPod { application, started_at: Instant::now(), scrape_fault, _tasks: tasks };
        self.cluster.pods.lock().insert(pod.address, running);
        Ok(())
    }

    /// Replaces the oldest pod by one with another name, address, log file and OTLP resource. The items of the
    /// old pod leave the manifest.
    pub fn replace_pod(&self) -> io::Result<()> {
        let [old, new] = self.cluster.objects.replace_pod();

        let stopped = self.cluster.pods.lock().remove(&old.address);
        self.replaced_pods.lock().extend(stopped.map(|pod| pod.record()));
        if self.signals.contains(&Kind::Logs) {
            fs::remove_dir_all(pod_directory(&self.dir, &old))?;
        }
        self.start_pod(&new)
    }

    /// Returns the pods that were replaced, and those that are running.
    pub fn started_pods(&self) -> Vec<StartedPod> {
        let mut pods = self.replaced_pods.lock().clone();
        pods.extend(self.cluster.pods.lock().values().map(RunningPod::record));
        pods
    }

    /// Returns the URL of the API server, which is also the proxy for scrapes.
    pub fn url(&self) -> String {
        format!("http://{}", self.server.address())
    }

    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }

    /// Returns what stands for `/var/log/pods` on a node.
    pub fn log_directory(&self, node: &str) -> PathBuf {
        self.dir.join(node)
    }

    pub fn manifest(&self) -> Manifest {
        self.cluster.pods.lock().values().map(|pod| pod.application.manifest()).collect()
    }

    fn write_kubeconfig(&self) -> io::Result<()> {
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "fleet",
            "contexts": [{"name": "fleet", "context": {"cluster": "fleet", "user": "fleet"}}],
            "clusters": [{"name": "fleet", "cluster": {"server": self.url()}}],
            "users": [{"name": "fleet", "user": {}}],
        });
        fs::create_dir_all(&self.dir)?;
        fs::write(self.kubeconfig(), kubeconfig.to_string())
    }
}

/// Returns where the kubelet would keep the log files of a pod.
fn pod_directory(dir: &Path, pod: &ApplicationPod) -> PathBuf {
    let ApplicationPod { node, namespace, name, uid, .. } = pod;
    dir.join(node).join(format!("{namespace}_{name}_{uid}"))
}

fn create_log(dir: &Path, pod: &ApplicationPod) -> io::Result<File> {
    let container = pod_directory(dir, pod).join("app");

    fs::create_dir_all(&container)?;
    File::create(container.join("0.log"))
}

/// Writes the lines in the CRI format, as containerd does.
async fn write_log(application: Arc<Application>, mut file: File) {
    let write =
        |line: &str| file.write_all(format!("{:.9} stdout F {line}\n", jiff::Timestamp::now()).as_bytes());
    application.log(write).await;
}

impl RunningPod {
    fn record(&self) -> StartedPod {
        StartedPod {
            origin: self.application.origin().clone(),
            sources: self.application.sources().to_vec(),
            lifetime: self.started_at.elapsed(),
        }
    }

    fn scrape(&self) -> HttpResponse {
        match self.scrape_fault {
            Some(Fault::Down) => text(StatusCode::BAD_GATEWAY, "connection refused"),
            Some(Fault::Forbidden) => text(StatusCode::FORBIDDEN, "forbidden"),
            _ => text(StatusCode::OK, self.application.scrape().trim_end()),
        }
    }
}

impl SimulatedCluster {
    /// Changes the port annotation of the faulty pods in a list or a watch. Each chunk has one object.
    fn plant_wrong_ports(&self, mut objects: ChunkedBody) -> ChunkedBody {
        let pods = self.faults.pods_with(Source::Scrape, Fault::WrongPort);
        let names = Vec::from_iter(pods.map(|pod| pod.name.clone()));
        if names.is_empty() {
            return objects;
        }

        let (sender, chunks) = mpsc::channel::<Bytes>(1);
        tokio::spawn(async move {
            while let Some(Ok(frame)) = objects.frame().await {
                let Ok(chunk) = frame.into_data() else { continue };
                let mut object = String::from_utf8_lossy(&chunk).into_owned();

                if names.iter().any(|name| object.contains(name.as_str())) {
                    object = object.replace(r#"portNumber":"9090""#, r#"portNumber":"9091""#);
                }
                if sender.send(object.into()).await.is_err() {
                    return;
                }
            }
        });
        ChunkedBody::streaming(chunks)
    }
}

impl Handler for SimulatedCluster {
    async fn handle(&self, request: Request<Incoming>) -> HttpResponse {
        // Only a request to a proxy has an absolute URL.
        let Some(host) = request.uri().host() else {
            let objects = api::respond(Arc::clone(&self.objects), request.uri());
            let mut response = Response::new(self.plant_wrong_ports(objects));
            response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            return response;
        };

        let scrape = |address: Ipv4Addr| self.pods.lock().get(&address).map(RunningPod::scrape);
        let response = host.parse().ok().and_then(scrape);
        response.unwrap_or_else(|| text(StatusCode::BAD_GATEWAY, "no pod has this address"))
    }
}
