//! Resolves a DNS name to targets.

use component::Target;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use model::{Labels, LabelsBuilder};
use net::dns::{Resolver, Sources};

/// The supported DNS record types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordKind {
    Srv,
    A,
    Aaaa,
    Mx,
    Ns,
}

impl RecordKind {
    /// Parses a record type, ignoring case.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        match name.to_ascii_uppercase().as_str() {
            "SRV" => Some(Self::Srv),
            "A" => Some(Self::A),
            "AAAA" => Some(Self::Aaaa),
            "MX" => Some(Self::Mx),
            "NS" => Some(Self::Ns),
            _ => None,
        }
    }

    fn record_type(self) -> RecordType {
        match self {
            Self::Srv => RecordType::SRV,
            Self::A => RecordType::A,
            Self::Aaaa => RecordType::AAAA,
            Self::Mx => RecordType::MX,
            Self::Ns => RecordType::NS,
        }
    }
}

/// Creates a resolver with the system's servers and search list. Caching is disabled, so `refresh_interval`
/// alone determines how old a result can be.
pub(super) fn system_resolver() -> Result<Resolver, String> {
    Resolver::system(Sources::NameServers, None)
        .map_err(|error| format!("cannot use the system's DNS configuration (/etc/resolv.conf): {error}"))
}

/// Resolves `name` to targets. The list is empty if the name does not exist or has no records of this type.
///
/// # Errors
/// As [`Resolver::records`].
pub(super) async fn targets(
    resolver: &Resolver,
    name: &str,
    kind: RecordKind,
    port: u16,
) -> Result<Vec<Target>, String> {
    let records = resolver.records(name, kind.record_type()).await;
    let records = records.map_err(|error| format!("failed to resolve {name:?}: {error}"))?;

    let mut targets: Vec<Labels> = records.iter().filter_map(|record| target(name, record, port)).collect();
    // Servers rotate their records. Sort them so that a rotation does not count as a change.
    targets.sort_unstable();
    Ok(targets.into_iter().map(Target).collect())
}

/// Converts a record to target labels. Returns `None` for intermediate records such as CNAME.
fn target(name: &str, data: &RData, port: u16) -> Option<Labels> {
    let mut labels = LabelsBuilder::default();
    let address = match data {
        RData::A(address) => host_port(&address.to_string(), port),
        RData::AAAA(address) => host_port(&address.to_string(), port),
        RData::SRV(record) => {
            labels.set("__meta_dns_srv_record_target", &record.target.to_ascii());
            labels.set("__meta_dns_srv_record_port", &record.port.to_string());
            host_port(&without_trailing_dot(&record.target), record.port)
        }
        RData::MX(record) => {
            labels.set("__meta_dns_mx_record_target", &record.exchange.to_ascii());
            host_port(&without_trailing_dot(&record.exchange), port)
        }
        RData::NS(record) => {
            labels.set("__meta_dns_ns_record_target", &record.0.to_ascii());
            host_port(&without_trailing_dot(&record.0), port)
        }
        _ => return None,
    };
    labels.set("__address__", &address).set("__meta_dns_name", name);
    Some(labels.build())
}

fn without_trailing_dot(name: &Name) -> String {
    name.to_ascii().trim_end_matches('.').to_owned()
}

fn host_port(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
