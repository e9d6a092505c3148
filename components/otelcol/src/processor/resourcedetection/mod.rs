//! `otelcol.processor.resourcedetection`: adds information about the collector's host to telemetry.

mod arguments;
mod clouds;
mod others;
mod platforms;
mod system;

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use component::{BuildError, Fanout, HealthCell, Setup, Transform};
use kubernetes::{Access, Api, Surroundings};
use model::flow::{Consume as _, Room};
use otlp::{Level, Otlp, Telemetry, Value};
use tokio::task::JoinHandle;

use crate::{Consumer, Exports};
pub use arguments::Arguments;
use arguments::Detector;
use clouds::Metadata;

/// The address of the AWS and Azure metadata services.
const LINK_LOCAL: &str = "http://169.254.169.254";
const GOOGLE: &str = "http://metadata.google.internal";
/// The Docker Engine address to use if `DOCKER_HOST` is not set.
const DOCKER: &str = "unix:///var/run/docker.sock";
/// The delay before a failed detection is retried.
const AGAIN: Duration = Duration::from_secs(60);

/// Attribute keys and values.
type Found = Vec<(String, Value<'static>)>;

/// The `otelcol.processor.resourcedetection` component.
pub struct ResourceDetection {
    arguments: Arguments,
    found: Arc<OnceLock<Found>>,
    began: Instant,
    asking: OnceLock<Asking>,
    health: HealthCell,
}

/// The detection task, which is aborted when the component is dropped.
struct Asking(JoinHandle<()>);

impl Drop for Asking {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl Transform for ResourceDetection {
    const NAME: &'static str = "otelcol.processor.resourcedetection";
    const ACTIVITY: &'static str = "adding host attributes";
    const TICK: Option<Duration> = Some(Duration::from_millis(100));
    type Signal = Otlp;
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        Ok(Self {
            arguments: arguments.clone(),
            found: Arc::default(),
            began: Instant::now(),
            asking: OnceLock::new(),
            health: setup.health().clone(),
        })
    }

    fn outputs(arguments: &Arguments) -> Vec<Consumer> {
        arguments.output.receivers()
    }

    fn exports(&self, input: Consumer) -> Exports {
        Exports { input }
    }

    fn apply(&self, telemetry: Telemetry, next: &Fanout<Otlp>) {
        let found = self.found.get().map_or(&[][..], Vec::as_slice);
        next.consume(telemetry.rewrite(Level::Resource, &mut |entry| {
            for (name, value) in found {
                if self.arguments.replaces || entry.resource.attribute(1, name).is_none() {
                    entry.resource.set_attribute(1, name, value);
                }
            }
            true
        }));
    }

    /// Starts detection on the first call.
    fn release(&self, _: bool, _: &Fanout<Otlp>) {
        self.asking.get_or_init(|| {
            let (arguments, found, health) =
                (self.arguments.clone(), self.found.clone(), self.health.clone());
            Asking(tokio::spawn(async move {
                let answer = detect(&arguments, LINK_LOCAL, GOOGLE, &health).await;
                drop(found.set(answer));
            }))
        });
    }

    /// Applies backpressure until detection finishes or times out, so that early telemetry gets the
    /// attributes.
    fn room(&self) -> Room {
        let is_ready = self.found.get().is_some() || self.began.elapsed() > self.arguments.timeout;
        if is_ready { Room::Free } else { Room::Blocked }
    }
}

/// Runs all detectors. If one fails and `fail_on_missing_metadata` is set, retries until all succeed.
async fn detect(arguments: &Arguments, link_local: &str, google: &str, health: &HealthCell) -> Found {
    loop {
        let (mut found, mut failures) = (Found::new(), Vec::new());
        for detector in &arguments.detectors {
            let asking =
                tokio::time::timeout(arguments.timeout, ask(*detector, arguments, link_local, google));
            match asking.await.unwrap_or_else(|_| Err("timed out".to_owned())) {
                Ok(theirs) => {
                    let news =
                        theirs.into_iter().filter(|(name, _)| !found.iter().any(|(known, _)| known == name));
                    let news: Found = news.collect();
                    found.extend(news);
                }
                Err(error) => failures.push(format!("{detector}: {error}")),
            }
        }
        if failures.is_empty() {
            health.healthy(ResourceDetection::ACTIVITY);
            return found;
        }
        let message = format!("resource detection is incomplete: {}", failures.join("; "));
        tracing::warn!(error = %failures.join("; "), "resource detection is incomplete");
        if !arguments.fail_on_missing_metadata && !arguments.ec2.fail_on_missing_metadata {
            health.flawed(message);
            return found;
        }
        health.unhealthy(message);
        tokio::time::sleep(AGAIN).await;
    }
}

async fn ask(
    detector: Detector,
    arguments: &Arguments,
    link_local: &str,
    google: &str,
) -> Result<Found, String> {
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    match detector {
        Detector::Env => system::of_variable(&variable("OTEL_RESOURCE_ATTRIBUTES")),
        Detector::System => Ok(system::of_system(&arguments.system)),
        Detector::KubernetesNode => {
            let settings = &arguments.kubernetes_node;
            let node = variable(&settings.node_from_env_var);
            if node.is_empty() {
                return Err(format!("the environment variable {} is not set", settings.node_from_env_var));
            }
            let is_told = settings.resource_attributes.is_enabled("k8s.node.name");
            Ok(is_told.then(|| ("k8s.node.name".to_owned(), node.into())).into_iter().collect())
        }
        Detector::Ec2 => Metadata::new(link_local)?.ec2(&arguments.ec2).await,
        Detector::Gcp => Metadata::new(google)?.gcp(&arguments.gcp).await,
        Detector::Azure => Metadata::new(link_local)?.azure(&arguments.azure).await,
        Detector::Docker => {
            let host = Some(variable("DOCKER_HOST")).filter(|host| !host.is_empty());
            platforms::docker(host.as_deref().unwrap_or(DOCKER), &arguments.docker).await
        }
        Detector::Ecs => {
            let names = ["ECS_CONTAINER_METADATA_URI_V4", "ECS_CONTAINER_METADATA_URI"];
            match names.map(variable).into_iter().find(|endpoint| !endpoint.is_empty()) {
                Some(endpoint) => platforms::ecs(&endpoint, &arguments.ecs).await,
                None => Ok(Found::new()),
            }
        }
        Detector::Eks | Detector::Aks if variable("KUBERNETES_SERVICE_HOST").is_empty() => Ok(Found::new()),
        Detector::Eks => {
            let api = Api::new(Access::Pod, Surroundings::of_process());
            platforms::eks(&api, link_local, &arguments.eks).await
        }
        Detector::Aks => platforms::aks(link_local, &arguments.aks).await,
        _ => Err("this detector is not supported; set its attributes in OTEL_RESOURCE_ATTRIBUTES".to_owned()),
    }
}

#[cfg(test)]
mod tests;
