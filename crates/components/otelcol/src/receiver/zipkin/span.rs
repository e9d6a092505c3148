//! Translates Zipkin spans to OpenTelemetry, following `pkg/translator/zipkin/zipkinv2` in the OpenTelemetry
//! Collector and <https://opentelemetry.io/docs/specs/otel/trace/sdk_exporters/zipkin/>.

use std::borrow::Cow;
use std::net::IpAddr;

use otlp::Value;
use push_source::Rejection;

use super::StringTags;
use crate::receiver::spans::{Attributes, Event, Link, Span, SpanCollector, deduplicate, take, take_text};

/// The local or remote endpoint of a span.
#[derive(Debug, Default, PartialEq, serde::Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Endpoint<'a> {
    #[serde(borrow)]
    pub service_name: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub ipv4: Option<Cow<'a, str>>,
    #[serde(borrow)]
    pub ipv6: Option<Cow<'a, str>>,
    pub port: Option<u16>,
}

/// The attribute that marks a span whose client sent no start time.
pub(super) const START_TIME_ABSENT: &str = "otel.zipkin.absentField.startTime";

/// The number of `otlp.link.N` tags that are converted to links.
const MAX_LINKS: usize = 128;

/// The tags that become resource attributes: each prefix, with the suffixes that may follow it.
const RESOURCE_TAGS: [(&str, &[&str]); 16] = [
    ("aws.ecs.", &["cluster.arn", "container.arn", "launchtype", "task.arn", "task.family", "task.revision"]),
    ("aws.eks.", &["cluster.arn"]),
    ("aws.log.", &["group.arns", "group.names", "stream.arns", "stream.names"]),
    ("cloud.", &["account.id", "availability_zone", "platform", "provider", "region"]),
    ("container.", &["id", "image.name", "image.tag", "name", "runtime"]),
    ("deployment.", &["environment"]),
    ("device.", &["id", "manufacturer", "model.identifier", "model.name"]),
    ("faas.", &["id", "instance", "max_memory", "name", "version"]),
    ("host.", &["arch", "id", "image.id", "image.name", "image.version", "name", "type"]),
    (
        "k8s.",
        &[
            "cluster.name",
            "container.name",
            "container.restart_count",
            "cronjob.name",
            "cronjob.uid",
            "daemonset.name",
            "daemonset.uid",
            "deployment.name",
            "deployment.uid",
            "job.name",
            "job.uid",
            "namespace.name",
            "node.name",
            "node.uid",
            "pod.name",
            "pod.uid",
            "replicaset.name",
            "replicaset.uid",
            "statefulset.name",
            "statefulset.uid",
        ],
    ),
    ("opencensus.", &["exporterversion", "resourcetype", "starttime"]),
    ("os.", &["description", "name", "type", "version"]),
    (
        "process.",
        &[
            "command",
            "command_args",
            "command_line",
            "executable.name",
            "executable.path",
            "owner",
            "pid",
            "runtime.description",
            "runtime.name",
            "runtime.version",
        ],
    ),
    ("service.", &["instance.id", "name", "namespace", "version"]),
    ("telemetry.", &["auto.version", "sdk.language", "sdk.name", "sdk.version"]),
    ("webengine.", &["description", "name", "version"]),
];

fn is_resource_tag(name: &str) -> bool {
    RESOURCE_TAGS
        .iter()
        .any(|(prefix, suffixes)| name.strip_prefix(*prefix).is_some_and(|rest| suffixes.contains(&rest)))
}

/// Adds a span whose attributes are its tags. `duration` is in nanoseconds.
pub(super) fn add<'a>(
    spans: &mut SpanCollector,
    mut span: Span<'a>,
    duration: u64,
    [local, remote]: [&Endpoint<'a>; 2],
    string_tags: StringTags,
) -> Result<(), Rejection> {
    let tags = &mut span.attributes;
    deduplicate(tags);
    let scope = take_text(tags, "otel.library.name");
    let version = take_text(tags, "otel.library.version");
    if span.kind == 0 {
        span.kind = u64::from(take_text(tags, "span.kind") == "internal");
    }
    span.state = take_text(tags, "w3c.tracestate");
    (span.status, span.message) = status(tags);
    span.links = take_links(tags);
    let resource = take_resource(tags, local);
    if string_tags == StringTags::Parse {
        tags.iter_mut().for_each(|(_, value)| parse_tag_value(value));
    }
    for (endpoint, address_name, port_name) in
        [(local, "network.local.address", "net.host.port"), (remote, "network.peer.address", "net.peer.port")]
    {
        if let Some(address) = address(endpoint) {
            set(tags, address_name, Value::Text(address.into()));
        }
        if let Some(port) = endpoint.port.filter(|port| *port > 0) {
            set(tags, port_name, Value::Int(port.into()));
        }
    }
    if let Some(peer) = remote.service_name.as_ref().filter(|peer| !peer.is_empty()) {
        set(tags, "service.peer.name", Value::Text(peer.clone()));
    }
    if span.parent == span.id {
        span.parent = 0;
    }
    span.end = span.start.saturating_add(duration);
    let version = if scope.is_empty() { "" } else { version.as_str() };
    spans.add(&resource, [scope.as_str(), version], &span)
}

fn set<'a>(attributes: &mut Attributes<'a>, name: &'static str, value: Value<'a>) {
    take(attributes, name);
    attributes.push((name.into(), value));
}

/// Returns the endpoint's address in canonical form. IPv6 takes precedence.
fn address(endpoint: &Endpoint<'_>) -> Option<String> {
    let text: &str = [&endpoint.ipv6, &endpoint.ipv4].into_iter().flatten().find(|ip| !ip.is_empty())?;
    Some(text.parse::<IpAddr>().map_or_else(|_| text.to_owned(), |ip| ip.to_canonical().to_string()))
}

/// Moves the resource attributes out of the tags. A tag overrides the endpoint's service name.
fn take_resource<'a>(tags: &mut Attributes<'a>, local: &Endpoint<'a>) -> Attributes<'a> {
    // This tag names the attribute from which an exporter derived the service name.
    let source = take_text(tags, "otlp.service.name.source");
    let key: Cow<'a, str> = if source.is_empty() { "service.name".into() } else { source.into() };
    let mut resource: Attributes<'a> = tags.extract_if(.., |(name, _)| is_resource_tag(name)).collect();
    if let Some(service) = local.service_name.as_ref().filter(|service| !service.is_empty())
        && resource.iter().all(|(name, _)| *name != key)
    {
        resource.insert(0, (key, Value::Text(service.clone())));
    }
    resource
}

fn status(tags: &mut Attributes<'_>) -> (u64, String) {
    let (mut status, mut message) = (0, String::new());
    if let Some(code) = take(tags, "otel.status_code") {
        // The OpenTelemetry SDKs send `OK` and `ERROR`, and the collector's exporter the other forms.
        status = match code.as_text().unwrap_or_default() {
            "STATUS_CODE_OK" | "Ok" | "OK" => 1,
            "STATUS_CODE_ERROR" | "Error" | "ERROR" => 2,
            _ => 0,
        };
        message = take_text(tags, "otel.status_description");
    }
    // The `error` tag holds either a flag or a message, which remains an attribute.
    if let Some(at) = tags.iter().position(|(name, _)| name == "error") {
        status = 2;
        if tags[at].1.as_text() == Some("true") {
            tags.remove(at);
        }
    }
    (status, message)
}

/// Converts a string to an integer, a float or a bool if it has the plain form of one.
pub(super) fn parse_tag_value(value: &mut Value<'_>) {
    let Some(text) = value.as_text() else { return };
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let parsed = match unsigned.split_once('.') {
        None if is_digits(unsigned) => text.parse::<i64>().ok().map(Value::Int),
        Some((whole, fraction)) if is_digits(whole) && is_digits(fraction) => {
            text.parse::<f64>().ok().map(Value::Double)
        }
        _ => text.parse::<bool>().ok().map(Value::Bool),
    };
    if let Some(parsed) = parsed {
        *value = parsed;
    }
}

/// Parses an ID of 1 to `max_digits` hexadecimal digits.
pub(super) fn parse_id(text: &str, max_digits: usize) -> Option<u128> {
    let is_valid = text.len() <= max_digits && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    u128::from_str_radix(text, 16).ok().filter(|_| is_valid)
}

/// Converts consecutive `otlp.link.N` tags to links. A tag with invalid fields remains an attribute.
fn take_links<'a>(tags: &mut Attributes<'a>) -> Vec<Link<'a>> {
    let mut links = Vec::new();
    for number in 0..MAX_LINKS {
        let key = format!("otlp.link.{number}");
        let Some(at) = tags.iter().position(|(name, _)| **name == *key) else { break };
        let text = tags[at].1.as_text().unwrap_or_default();
        let (link, is_incomplete) = (parse_link(text), text.split('|').count() < 5);
        if link.is_some() || is_incomplete {
            tags.remove(at);
        }
        links.extend(link);
    }
    links
}

/// Parses the trace ID, span ID, trace state, attributes and dropped count, separated by `|`.
fn parse_link<'a>(text: &str) -> Option<Link<'a>> {
    let id = |text: &str, digits: usize| if text.is_empty() { Some(0) } else { parse_id(text, digits) };
    let mut parts = text.splitn(4, '|');
    let (trace, span) = (id(parts.next()?, 32)?, id(parts.next()?, 16)?);
    let state = parts.next()?.to_owned();
    let (attributes, dropped_attributes) = parse_attributes(parts.next()?)?;
    Some(Link { trace, id: span as u64, state, attributes, dropped_attributes })
}

/// Converts an annotation to an event. The OpenTelemetry exporter writes the name, the attributes as JSON and
/// the dropped attribute count, separated by `|`. Any other text is the event's name.
pub(super) fn event(time: u64, value: Cow<'_, str>) -> Event<'_> {
    let parsed =
        value.split_once('|').and_then(|(name, rest)| Some((name.to_owned(), parse_attributes(rest)?)));
    match parsed {
        Some((name, (attributes, dropped_attributes))) => {
            Event { time, name: name.into(), attributes, dropped_attributes }
        }
        None => Event { time, name: value, ..Event::default() },
    }
}

/// Parses a JSON object and a dropped count, separated by `|`.
fn parse_attributes<'a>(text: &str) -> Option<(Attributes<'a>, u32)> {
    let (json, dropped) = text.rsplit_once('|')?;
    let object: Option<serde_json::Map<String, serde_json::Value>> = serde_json::from_str(json).ok()?;
    let mut attributes = Attributes::new();
    for (name, value) in object.unwrap_or_default() {
        let value = match value {
            serde_json::Value::Null => continue,
            serde_json::Value::String(text) => Value::Text(text.into()),
            serde_json::Value::Bool(flag) => Value::Bool(flag),
            serde_json::Value::Number(number) => match (number.as_i64(), number.as_f64().unwrap_or(0.0)) {
                (Some(int), _) => Value::Int(int),
                (None, float) if float.fract() == 0.0 && float.abs() < 9e18 => Value::Int(float as i64),
                (None, float) => Value::Double(float),
            },
            other => Value::Text(other.to_string().into()),
        };
        attributes.push((name.into(), value));
    }
    Some((attributes, dropped.parse().ok()?))
}
