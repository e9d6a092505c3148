//! The `prometheus.exporter.*` components that query services. `host-exporters` has those of the host.

pub mod apache;
pub mod azure;
pub mod blackbox;
mod cloud_api;
pub mod cloudwatch;
pub mod consul;
pub mod dnsmasq;
pub mod elasticsearch;
pub mod gcp;
pub mod github;
pub mod kafka;
mod lenient;
pub mod memcached;
mod multi_target;
pub mod redis;
pub mod snmp;
pub mod squid;
pub mod statsd;
pub mod unsupported;

use std::time::{Duration, Instant};

use component::exporter::{ExporterComponent, Scrape};
use component::{Input, Registration, Replicas};
use net::HttpUrl;
use unsupported::Placeholder;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<ExporterComponent<apache::Apache>>(Replicas::Exports(Input::Address("scrape_uri"))),
    Registration::of::<ExporterComponent<lenient::Lenient<azure::Azure>>>(Replicas::Exports(Input::Global)),
    Registration::of::<ExporterComponent<blackbox::Blackbox>>(Replicas::Exports(Input::Targets)),
    Registration::of::<ExporterComponent<cloudwatch::CloudWatch>>(Replicas::Exports(Input::Global)),
    Registration::of::<ExporterComponent<consul::Consul>>(Replicas::Exports(Input::Address("server"))),
    Registration::of::<ExporterComponent<dnsmasq::Dnsmasq>>(Replicas::Exports(Input::Address("address"))),
    Registration::of::<ExporterComponent<elasticsearch::Elasticsearch>>(Replicas::Exports(Input::Address(
        "address",
    ))),
    Registration::of::<ExporterComponent<lenient::Lenient<gcp::Gcp>>>(Replicas::Exports(Input::Global)),
    Registration::of::<ExporterComponent<github::Github>>(Replicas::Exports(Input::Global)),
    Registration::of::<ExporterComponent<kafka::Kafka>>(Replicas::Exports(Input::Global)),
    Registration::of::<ExporterComponent<memcached::Memcached>>(Replicas::Exports(Input::Address("address"))),
    Registration::of::<ExporterComponent<redis::Redis>>(Replicas::Exports(Input::Address("redis_addr"))),
    Registration::of::<ExporterComponent<snmp::Snmp>>(Replicas::Exports(Input::Targets)),
    Registration::of::<ExporterComponent<squid::Squid>>(Replicas::Exports(Input::Address("address"))),
    Registration::of::<ExporterComponent<statsd::Statsd>>(Replicas::Local),
    Registration::of::<ExporterComponent<Placeholder<unsupported::Catchpoint>>>(Replicas::Local),
    Registration::of::<ExporterComponent<Placeholder<unsupported::Databricks>>>(Replicas::Local),
    Registration::of::<ExporterComponent<Placeholder<unsupported::MsSql>>>(Replicas::Local),
    Registration::of::<ExporterComponent<Placeholder<unsupported::OracleDb>>>(Replicas::Local),
    Registration::of::<ExporterComponent<Placeholder<unsupported::Snowflake>>>(Replicas::Local),
];

/// Removes the username and password from an address, so that it can be used in a label.
fn strip_userinfo(address: &str) -> String {
    let (scheme, rest) = address.split_once("://").unwrap_or(("", address));
    let end = rest.find('/').unwrap_or(rest.len());
    let host = rest[..end].rfind('@').map_or(rest, |at| &rest[at + 1..]);
    if scheme.is_empty() { host.to_owned() } else { format!("{scheme}://{host}") }
}

/// Splits an address into host and port. The port defaults to `default_port`.
fn host_and_port(address: &str, default_port: u16) -> Result<(String, u16), String> {
    let invalid = || format!("invalid address {address:?}; expected host:{default_port}");
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            (host, port.parse().map_err(|_| invalid())?)
        }
        _ => (address, default_port),
    };
    let host = host.trim_matches(['[', ']']);
    if host.is_empty() { Err(invalid()) } else { Ok((host.to_owned(), port)) }
}

/// Returns the host and port of a URL as they were written.
fn url_authority(url: &HttpUrl) -> String {
    let text = strip_userinfo(url.as_written());
    let host = text.split_once("://").map_or(&*text, |(_, rest)| rest);
    host.split(['/', '?', '#']).next().unwrap_or_default().to_owned()
}

/// Returns the time until the scrape's deadline.
fn time_remaining(scrape: &Scrape) -> Duration {
    scrape.deadline.saturating_duration_since(Instant::now())
}

/// Limits a configured timeout to the scrape's deadline. A timeout of zero means no limit, as in Alloy.
fn request_timeout(configured: Duration, scrape: &Scrape) -> Duration {
    let remaining = time_remaining(scrape);
    if configured.is_zero() { remaining } else { configured.min(remaining) }
}
