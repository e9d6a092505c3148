//! Divides the tags of a line into resource attributes, the scope and data point attributes.

use std::collections::BTreeMap;

use otlp::encode::EncodedAttributes;
use otlp::{ResourceWriter, ScopeWriter, Value};

/// The resource attributes of the semantic conventions 1.16.0, which Alloy uses.
#[rustfmt::skip]
const RESOURCE_KEYS: &[&str] = &[
    "aws.ecs.cluster.arn", "aws.ecs.container.arn", "aws.ecs.launchtype", "aws.ecs.task.arn",
    "aws.ecs.task.family", "aws.ecs.task.revision", "aws.eks.cluster.arn", "aws.log.group.arns",
    "aws.log.group.names", "aws.log.stream.arns", "aws.log.stream.names", "browser.brands",
    "browser.language", "browser.mobile", "browser.platform", "browser.user_agent", "cloud.account.id",
    "cloud.availability_zone", "cloud.platform", "cloud.provider", "cloud.region", "container.id",
    "container.image.name", "container.image.tag", "container.name", "container.runtime",
    "deployment.environment", "device.id", "device.manufacturer", "device.model.identifier",
    "device.model.name", "faas.id", "faas.instance", "faas.max_memory", "faas.name", "faas.version",
    "host.arch", "host.id", "host.image.id", "host.image.name", "host.image.version", "host.name",
    "host.type", "k8s.cluster.name", "k8s.container.name", "k8s.container.restart_count",
    "k8s.cronjob.name", "k8s.cronjob.uid", "k8s.daemonset.name", "k8s.daemonset.uid", "k8s.deployment.name",
    "k8s.deployment.uid", "k8s.job.name", "k8s.job.uid", "k8s.namespace.name", "k8s.node.name",
    "k8s.node.uid", "k8s.pod.name", "k8s.pod.uid", "k8s.replicaset.name", "k8s.replicaset.uid",
    "k8s.statefulset.name", "k8s.statefulset.uid", "os.description", "os.name", "os.type", "os.version",
    "otel.library.name", "otel.library.version", "otel.scope.name", "otel.scope.version", "process.command",
    "process.command_args", "process.command_line", "process.executable.name", "process.executable.path",
    "process.owner", "process.parent_pid", "process.pid", "process.runtime.description",
    "process.runtime.name", "process.runtime.version", "service.instance.id", "service.name",
    "service.namespace", "service.version", "telemetry.auto.version", "telemetry.sdk.language",
    "telemetry.sdk.name", "telemetry.sdk.version", "webengine.description", "webengine.name",
    "webengine.version",
];

/// The encoded tags of a line.
#[derive(Default)]
pub(super) struct Tags {
    /// An encoded `Resource`.
    pub resource: Vec<u8>,
    /// An encoded `InstrumentationScope`.
    pub scope: Vec<u8>,
    pub attributes: EncodedAttributes,
    pub is_delta: bool,
}

impl Tags {
    /// `has_bucket_tags` is true if the tags `le` and `quantile` select a bucket instead of a series.
    pub fn new(tags: &BTreeMap<String, String>, has_bucket_tags: bool) -> Self {
        let mut encoded = Self::default();
        for (key, text) in tags {
            let value = Value::from(text.as_str());
            match key.as_str() {
                "le" | "quantile" if has_bucket_tags => {}
                "start_time" => {}
                "otel.library.name" => ScopeWriter::new(&mut encoded.scope).name(text),
                "otel.library.version" => ScopeWriter::new(&mut encoded.scope).version(text),
                "temporality" if text == "delta" => encoded.is_delta = true,
                key if is_resource_key(key) => {
                    ResourceWriter::new(&mut encoded.resource).attribute(key, &value);
                }
                key => encoded.attributes.push(key, &value),
            }
        }
        encoded
    }
}

/// Returns whether a key is a resource attribute, optionally followed by segments such as `.a.b1`.
fn is_resource_key(key: &str) -> bool {
    let is_segment = |segment: &str| {
        !segment.is_empty() && segment.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit())
    };
    let is_suffix = |suffix: &str| {
        suffix.is_empty() || suffix.strip_prefix('.').is_some_and(|rest| rest.split('.').all(is_segment))
    };
    key.contains('.') && RESOURCE_KEYS.iter().any(|name| key.strip_prefix(*name).is_some_and(is_suffix))
}
