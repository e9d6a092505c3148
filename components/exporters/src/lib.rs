//! The `prometheus.exporter.*` components, which expose metrics of machines and services.

pub mod apache;
mod asked;
pub mod blackbox;
pub mod cadvisor;
pub mod cloudwatch;
pub mod consul;
pub mod dnsmasq;
pub mod elasticsearch;
pub mod github;
pub mod kafka;
pub mod memcached;
mod mounts;
pub mod own;
pub mod process;
pub mod redis;
pub mod snmp;
pub mod squid;
pub mod statsd;
pub mod text;
pub mod unbuilt;
pub mod unix;
pub mod windows;

use std::time::{Duration, Instant};

use component::Registration;
use component::exporter::{Exporting, Scrape};
use net::HttpUrl;
use unbuilt::Nothing;

/// The components of this family.
pub static COMPONENTS: &[Registration] = &[
    Registration::of::<own::ExporterSelf>(),
    Registration::of::<Exporting<apache::Apache>>(),
    Registration::of::<Exporting<blackbox::Blackbox>>(),
    Registration::of::<Exporting<cadvisor::Cadvisor>>(),
    Registration::of::<Exporting<cloudwatch::CloudWatch>>(),
    Registration::of::<Exporting<consul::Consul>>(),
    Registration::of::<Exporting<dnsmasq::Dnsmasq>>(),
    Registration::of::<Exporting<elasticsearch::Elasticsearch>>(),
    Registration::of::<Exporting<github::Github>>(),
    Registration::of::<Exporting<kafka::Kafka>>(),
    Registration::of::<Exporting<memcached::Memcached>>(),
    Registration::of::<Exporting<process::Processes>>(),
    Registration::of::<Exporting<redis::Redis>>(),
    Registration::of::<Exporting<snmp::Snmp>>(),
    Registration::of::<Exporting<squid::Squid>>(),
    Registration::of::<Exporting<statsd::Statsd>>(),
    Registration::of::<Exporting<text::ExporterStatic>>(),
    Registration::of::<Exporting<unix::Unix>>(),
    Registration::of::<Exporting<Nothing<unbuilt::Azure>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::Catchpoint>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::Databricks>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::Gcp>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::MsSql>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::OracleDb>>>(),
    Registration::of::<Exporting<Nothing<unbuilt::Snowflake>>>(),
    Registration::of::<Exporting<windows::Windows>>(),
];

/// Returns `HOSTNAME` if it is set, and the kernel's hostname otherwise, as Alloy does.
fn hostname() -> String {
    let system = || std::fs::read_to_string("/proc/sys/kernel/hostname").map(|name| name.trim().to_owned());
    std::env::var("HOSTNAME").or_else(|_| system()).unwrap_or_else(|_| "localhost".to_owned())
}

/// Removes the username and password from an address, so that it can be used in a label.
fn without_login(address: &str) -> String {
    let (scheme, rest) = address.split_once("://").map_or(("", address), |(scheme, rest)| (scheme, rest));
    let end = rest.find('/').unwrap_or(rest.len());
    let host = rest[..end].rfind('@').map_or(rest, |at| &rest[at + 1..]);
    if scheme.is_empty() { host.to_owned() } else { format!("{scheme}://{host}") }
}

/// Splits an address into host and port. The port defaults to `usual`.
fn host_and_port(address: &str, usual: u16) -> Result<(String, u16), String> {
    let wrong = || format!("invalid address {address:?}; expected host:{usual}");
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !host.contains(':') || host.ends_with(']') => {
            (host, port.parse().map_err(|_| wrong())?)
        }
        _ => (address, usual),
    };
    let host = host.trim_matches(['[', ']']);
    if host.is_empty() { Err(wrong()) } else { Ok((host.to_owned(), port)) }
}

/// Returns the host and port of a URL as they were written.
fn host_of(url: &HttpUrl) -> String {
    let text = without_login(url.as_written());
    let host = text.split_once("://").map_or(&*text, |(_, rest)| rest);
    host.split(['/', '?', '#']).next().unwrap_or_default().to_owned()
}

/// Returns the time until the scrape's deadline.
fn left(scrape: &Scrape) -> Duration {
    scrape.deadline.saturating_duration_since(Instant::now())
}
