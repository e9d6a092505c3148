//! Resolves a DNS name to targets.

use component::Target;
use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use model::{Labels, LabelsBuilder};
use net::dns::{self, Sources};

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

/// A DNS resolver and its search domains.
#[derive(Clone)]
pub(super) struct Resolver {
    pub(super) servers: TokioResolver,
    /// The search list is applied here because hickory returns only the result for the last candidate. An
    /// earlier failure would then look like a nonexistent name.
    pub(super) search: Vec<Name>,
}

impl Resolver {
    /// Returns the fully qualified candidates for a name, in the order that resolv.conf(5) specifies.
    fn candidate_names(&self, name: &Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name.clone()];
        }
        // Skip candidates that exceed the maximum name length.
        let mut candidate_names: Vec<Name> =
            self.search.iter().filter_map(|domain| name.clone().append_domain(domain).ok()).collect();
        let mut absolute = name.clone();
        absolute.set_fqdn(true);
        let try_absolute_first = usize::from(name.num_labels()) > self.servers.options().ndots;
        candidate_names.insert(if try_absolute_first { 0 } else { candidate_names.len() }, absolute);
        candidate_names
    }
}

/// Creates a resolver with the system's servers and search list. Caching is disabled, so `refresh_interval`
/// alone determines how old a result can be.
pub(super) fn system_resolver() -> Result<Resolver, String> {
    let describe_error = |error: &dyn std::fmt::Display| {
        format!("cannot use the system's DNS configuration (/etc/resolv.conf): {error}")
    };
    let (config, options) = read_system_conf().map_err(|error| describe_error(&error))?;

    let mut search = config.search().to_vec();
    if search.is_empty() {
        search.extend(config.domain().cloned());
    }

    let servers =
        dns::resolver(config, options, Sources::NameServers).map_err(|error| describe_error(&error))?;
    Ok(Resolver { servers, search })
}

/// Resolves `name` to targets. The list is empty if the name does not exist or has no records of this type.
///
/// # Errors
/// Fails if no records were found and the lookup failed for at least one candidate name, like
/// `lookupWithSearchPath` in Prometheus.
pub(super) async fn targets(
    resolver: &Resolver,
    name: &str,
    kind: RecordKind,
    port: u16,
) -> Result<Vec<Target>, String> {
    let describe_error = |error: &dyn std::fmt::Display| format!("failed to resolve {name:?}: {error}");
    // Strict parsing rejects underscores inside a label, as in Docker's `tasks.stack_service`.
    let parsed = Name::from_str_relaxed(name).map_err(|error| describe_error(&error))?;
    let mut failure = None;
    for candidate in resolver.candidate_names(&parsed) {
        match resolver.servers.lookup(candidate, kind.record_type()).await {
            Ok(lookup) if lookup.answers().is_empty() => {}
            Ok(lookup) => {
                let mut targets: Vec<Labels> =
                    lookup.answers().iter().filter_map(|record| target(name, &record.data, port)).collect();
                // Servers rotate their records. Sort them so that a rotation does not count as a change.
                targets.sort_unstable();
                return Ok(targets.into_iter().map(Target).collect());
            }
            Err(error) if error.is_no_records_found() => {}
            Err(error) => failure = Some(describe_error(&error)),
        }
    }
    match failure {
        Some(error) => Err(error),
        None => Ok(Vec::new()),
    }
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
