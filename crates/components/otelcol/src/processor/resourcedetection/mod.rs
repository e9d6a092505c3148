//! `otelcol.processor.resourcedetection`: adds information about the collector's host to telemetry.

mod arguments;
mod clouds;
mod local;
mod platforms;
mod unsupported;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use component::{
    Admission, Buffering, BuildError, ClassifiedError, ErrorKind, Fanout, Flush, Footprint, HealthCell,
    Locality, Parts, Setup, Transform,
};
use kubernetes::{Access, Api, HostEnvironment};
use model::flow::{Capacity, Consume as _};
use otlp::{Level, Otlp, Telemetry, Value};
use tokio::task::JoinHandle;

use crate::{Consumer, Exports};
pub use arguments::Arguments;
use arguments::Detector;
use clouds::MetadataClient;

/// The address of the AWS and Azure metadata services.
const LINK_LOCAL_METADATA_URL: &str = "http://169.254.169.254";
const GCP_METADATA_URL: &str = "http://metadata.google.internal";
/// The Docker Engine address to use if `DOCKER_HOST` is not set.
const DEFAULT_DOCKER_HOST: &str = "unix:///var/run/docker.sock";
/// The variable that the `env` detector reads.
const ENV_ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";
/// The delay before a failed detection is retried.
const RETRY_DELAY: Duration = Duration::from_secs(60);

/// The version of the semantic conventions that the detectors follow, as in Alloy.
const SCHEMA_URL: &str = "https://opentelemetry.io/schemas/1.40.0";

/// Attribute keys and values.
type DetectedAttributes = Vec<(String, Value<'static>)>;

/// The `otelcol.processor.resourcedetection` component.
pub struct ResourceDetection {
    arguments: Arguments,
    detected: Arc<OnceLock<DetectedAttributes>>,
    started: Instant,
    detection: OnceLock<DetectionTask>,
    health: HealthCell,
}

/// The detection task, which is aborted when the component is dropped.
struct DetectionTask(JoinHandle<()>);

impl Drop for DetectionTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Transform for ResourceDetection {
    const NAME: &'static str = "otelcol.processor.resourcedetection";
    const ACTIVITY: &'static str = "adding host attributes";
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: arguments.clone(),
            detected: Arc::default(),
            started: Instant::now(),
            detection: OnceLock::new(),
            health: setup.health().clone(),
        })
    }

    fn declare_footprint(arguments: &Arguments, footprint: &mut Footprint) {
        for detector in &arguments.detectors {
            match detector {
                Detector::Env => {
                    footprint.add(ENV_ATTRIBUTES, std::env::var(ENV_ATTRIBUTES).unwrap_or_default())
                }
                Detector::Aks => {}
                Detector::Eks if !platforms::has_machine_attributes(&arguments.eks) => {}
                _ => footprint.restrict(Locality::Host),
            }
        }
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let detected = self.detected.get().map_or(&[][..], Vec::as_slice);
        // The attributes from the environment are the user's, and follow no schema.
        let has_schema = !detected.is_empty()
            && self.arguments.detectors.iter().any(|detector| *detector != Detector::Env);

        next.consume(telemetry.rewrite(Level::Resource, &mut |entry| {
            if has_schema && entry.resource.schema_url().is_empty() {
                entry.resource.set_schema_url(SCHEMA_URL);
            }
            for (name, value) in detected {
                if self.arguments.replaces || entry.resource.attributes().get(name).is_none() {
                    entry.resource.attributes_mut().set(name, value);
                }
            }
            true
        }));
    }

    fn parts(&self) -> Parts<'_, Otlp> {
        Parts { buffer: Some(self), admission: Some(self), ..Parts::default() }
    }
}

impl Buffering<Otlp> for ResourceDetection {
    fn tick(&self) -> Option<Duration> {
        Some(Duration::from_millis(100))
    }

    /// Starts detection on the first call.
    fn release(&self, _: Flush, _: &Fanout<Otlp>) {
        self.detection.get_or_init(|| {
            let (arguments, detected, health) =
                (self.arguments.clone(), self.detected.clone(), self.health.clone());
            DetectionTask(attribution::spawn(async move {
                let result = detect(&arguments, LINK_LOCAL_METADATA_URL, GCP_METADATA_URL, &health).await;
                drop(detected.set(result));
            }))
        });
    }
}

impl Admission<Otlp> for ResourceDetection {
    /// Applies backpressure until detection finishes or times out, so that early telemetry gets the
    /// attributes.
    fn capacity(&self) -> Capacity {
        let is_ready = self.detected.get().is_some() || self.started.elapsed() > self.arguments.timeout;
        if is_ready { Capacity::Available } else { Capacity::Blocked }
    }
}

/// Runs all detectors. If one fails and `fail_on_missing_metadata` is set, retries until all succeed.
async fn detect(
    arguments: &Arguments,
    link_local: &str,
    google: &str,
    health: &HealthCell,
) -> DetectedAttributes {
    loop {
        let (mut detected, mut failures) = (DetectedAttributes::new(), Vec::new());
        for detector in &arguments.detectors {
            let detection = tokio::time::timeout(
                arguments.timeout,
                run_detector(*detector, arguments, link_local, google),
            );
            match detection.await.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("timed out"))) {
                Ok(attributes) => {
                    let added = attributes
                        .into_iter()
                        .filter(|(name, _)| !detected.iter().any(|(existing, _)| existing == name));
                    let added: DetectedAttributes = added.collect();
                    detected.extend(added);
                }
                Err(error) => failures.push(error.context(detector)),
            }
        }
        if failures.is_empty() {
            health.healthy(ResourceDetection::ACTIVITY);
            return detected;
        }

        let failures = ClassifiedError::join(&failures);
        tracing::warn!(error = %failures, "resource detection is incomplete");

        let error = failures.context("resource detection is incomplete");
        if !arguments.fail_on_missing_metadata && !arguments.ec2.fail_on_missing_metadata {
            health.degraded(error);
            return detected;
        }
        health.unhealthy(error);
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn run_detector(
    detector: Detector,
    arguments: &Arguments,
    link_local: &str,
    google: &str,
) -> Result<DetectedAttributes, ClassifiedError> {
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    match detector {
        Detector::Env => Ok(local::parse_env_attributes(&variable(ENV_ATTRIBUTES))?),
        Detector::System => Ok(local::detect_system(&arguments.system)),
        Detector::KubernetesNode => {
            let settings = &arguments.kubernetes_node;
            let node = variable(&settings.node_from_env_var);
            if node.is_empty() {
                return Err(
                    format!("the environment variable {} is not set", settings.node_from_env_var).into()
                );
            }
            let is_enabled = settings.resource_attributes.is_enabled("k8s.node.name");
            Ok(if is_enabled { vec![("k8s.node.name".to_owned(), node.into())] } else { Vec::new() })
        }
        Detector::Ec2 => MetadataClient::new(link_local)?.ec2(&arguments.ec2).await,
        Detector::Gcp => MetadataClient::new(google)?.gcp(&arguments.gcp).await,
        Detector::Azure => MetadataClient::new(link_local)?.azure(&arguments.azure).await,
        Detector::Docker => {
            let host = Some(variable("DOCKER_HOST")).filter(|host| !host.is_empty());
            platforms::docker(host.as_deref().unwrap_or(DEFAULT_DOCKER_HOST), &arguments.docker).await
        }
        Detector::Ecs => {
            let names = ["ECS_CONTAINER_METADATA_URI_V4", "ECS_CONTAINER_METADATA_URI"];
            match names.map(variable).into_iter().find(|endpoint| !endpoint.is_empty()) {
                Some(endpoint) => platforms::ecs(&endpoint, &arguments.ecs).await,
                None => Ok(DetectedAttributes::new()),
            }
        }
        Detector::Eks | Detector::Aks if variable("KUBERNETES_SERVICE_HOST").is_empty() => {
            Ok(DetectedAttributes::new())
        }
        Detector::Eks => {
            let api = Api::new(Access::Pod, HostEnvironment::from_process());
            platforms::eks(&api, link_local, &arguments.eks).await
        }
        Detector::Aks => platforms::aks(link_local, &arguments.aks).await,
        _ => Err("this detector is not supported; set its attributes in OTEL_RESOURCE_ATTRIBUTES".into()),
    }
}

#[cfg(test)]
mod tests;
