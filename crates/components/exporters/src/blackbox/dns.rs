//! The `dns` prober.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Instant;

use component::exporter::Families;
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::rdata::SVCB;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_proto::serialize::binary::BinEncodable as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UdpSocket;

use super::config::{Dns, RecordRules};
use super::{Probe, certificate, dns_fields, gauge, resolver};

/// The response codes by name (<https://www.iana.org/assignments/dns-parameters>, RCODEs).
const RESPONSE_CODES: &[(&str, u16)] = &[
    ("NOERROR", 0),
    ("FORMERR", 1),
    ("SERVFAIL", 2),
    ("NXDOMAIN", 3),
    ("NOTIMP", 4),
    ("REFUSED", 5),
    ("YXDOMAIN", 6),
    ("YXRRSET", 7),
    ("NXRRSET", 8),
    ("NOTAUTH", 9),
    ("NOTZONE", 10),
    ("NOTIMPL", 4),
    ("BADSIG", 16),
    ("BADKEY", 17),
    ("BADTIME", 18),
    ("BADMODE", 19),
    ("BADNAME", 20),
    ("BADALG", 21),
    ("BADTRUNC", 22),
    ("BADCOOKIE", 23),
];

/// The record types whose names hickory does not parse.
const OTHER_TYPES: &[(&str, u16)] = &[
    ("MINFO", 14),
    ("RP", 17),
    ("AFSDB", 18),
    ("LOC", 29),
    ("KX", 36),
    ("APL", 42),
    ("IPSECKEY", 45),
    ("DHCID", 49),
    ("HIP", 55),
    ("ZONEMD", 63),
    ("SPF", 99),
    ("EUI48", 108),
    ("EUI64", 109),
    ("IXFR", 251),
    ("URI", 256),
    ("DLV", 32769),
];

/// The measurements taken so far.
#[derive(Default)]
struct Measurements {
    /// The durations of the resolve, connect and request phases.
    phase_seconds: [f64; 3],
    response: Option<Message>,
}

pub async fn run(probe: &Probe<'_>, module: &Dns, out: &mut Families) -> Result<(), String> {
    let mut measurements = Measurements::default();
    let result = probe.with_deadline(run_probe(probe, module, &mut measurements, out)).await;
    for (phase, seconds) in ["resolve", "connect", "request"].iter().zip(measurements.phase_seconds) {
        gauge(out, "probe_dns_duration_seconds", &[("phase", phase)], seconds);
    }
    let count = |part: fn(&Message) -> usize| measurements.response.as_ref().map_or(0, part) as f64;
    gauge(out, "probe_dns_answer_rrs", &[], count(|response| response.answers.len()));
    gauge(out, "probe_dns_authority_rrs", &[], count(|response| response.authorities.len()));
    gauge(
        out,
        "probe_dns_additional_rrs",
        &[],
        count(|response| response.additionals.len() + usize::from(response.edns.is_some())),
    );
    gauge(out, "probe_dns_query_succeeded", &[], f64::from(u8::from(measurements.response.is_some())));
    result?;
    let Some(response) = &measurements.response else { return Err("no response".to_owned()) };
    if module.query_type == "SOA" {
        let serial = response.answers.iter().rev().find_map(|record| match &record.data {
            RData::SOA(zone) => Some(zone.serial),
            _ => None,
        });
        gauge(out, "probe_dns_serial", &[], f64::from(serial.unwrap_or_default()));
    }
    validate_response(response, module)
}

/// Validates a module's settings.
pub fn check(module: &Dns) -> Result<(), String> {
    if module.query_name.is_empty() {
        return Err("query name must be set for DNS module".to_owned());
    }
    if !matches!(&*module.transport_protocol, "" | "udp" | "tcp") {
        return Err(format!("invalid transport_protocol {:?}; use udp or tcp", module.transport_protocol));
    }
    if module.dns_over_tls && module.transport_protocol != "tcp" {
        return Err("dns_over_tls requires transport_protocol: tcp".to_owned());
    }
    if let Some(name) = module.valid_rcodes.iter().find(|name| response_code(name).is_none()) {
        return Err(format!("valid_rcodes: unknown code {name:?}; expected a name such as NOERROR"));
    }
    module.tls_config.check()?;
    build_query(module).map(drop)
}

fn response_code(name: &str) -> Option<u16> {
    RESPONSE_CODES.iter().find(|(known, _)| *known == name).map(|(_, code)| *code)
}

fn validate_response(response: &Message, module: &Dns) -> Result<(), String> {
    let code = u16::from(response.metadata.response_code);
    let is_valid = match &module.valid_rcodes[..] {
        [] => code == 0,
        names => names.iter().any(|name| response_code(name) == Some(code)),
    };
    if !is_valid {
        let name =
            RESPONSE_CODES.iter().find(|(_, known)| *known == code).map_or("unknown", |(name, _)| *name);
        return Err(format!("unexpected response code: {name}"));
    }
    for (section, records, rules) in [
        ("answer", &response.answers, &module.validate_answer_rrs),
        ("authority", &response.authorities, &module.validate_authority_rrs),
        ("additional", &response.additionals, &module.validate_additional_rrs),
    ] {
        let records: Vec<String> = records.iter().map(format_record).collect();
        rules.check(&records).map_err(|error| format!("{section} records: {error}"))?;
    }
    Ok(())
}

impl RecordRules {
    fn check(&self, records: &[String]) -> Result<(), String> {
        for pattern in &self.fail_if_matches_regexp {
            if let Some(record) = records.iter().find(|record| pattern.0.is_match(record)) {
                return Err(format!("{record:?} matches {}", pattern.0));
            }
        }
        if records.is_empty() && !self.fail_if_not_matches_regexp.is_empty() {
            return Err("fail_if_not_matches_regexp is set, but the section is empty".to_owned());
        }
        for pattern in &self.fail_if_not_matches_regexp {
            if let Some(record) = records.iter().find(|record| !pattern.0.is_match(record)) {
                return Err(format!("{record:?} does not match {}", pattern.0));
            }
        }
        let matches = |record: &String, patterns: &[super::config::Pattern]| {
            patterns.iter().any(|pattern| pattern.0.is_match(record))
        };
        // Despite its name, blackbox_exporter fails this rule unless all records match.
        for pattern in &self.fail_if_all_match_regexp {
            if let Some(record) = records.iter().find(|record| !pattern.0.is_match(record)) {
                return Err(format!("{record:?} does not match {} (fail_if_all_match_regexp)", pattern.0));
            }
        }
        let fail_if_none_match = &self.fail_if_none_matches_regexp;
        if !fail_if_none_match.is_empty() && !records.iter().any(|record| matches(record, fail_if_none_match))
        {
            return Err("no record matches fail_if_none_matches_regexp".to_owned());
        }
        Ok(())
    }
}

/// Formats a record as a tab-separated zone file line: `example.org. 300 IN A 192.0.2.1`.
fn format_record(record: &Record) -> String {
    let data = match &record.data {
        RData::TXT(text) => {
            let parts = text.txt_data.iter().map(|part| quote(part));
            parts.collect::<Vec<_>>().join(" ")
        }
        RData::HINFO(info) => format!("{} {}", quote(&info.cpu), quote(&info.os)),
        RData::SVCB(binding) => format_service_binding(binding),
        RData::HTTPS(binding) => format_service_binding(&binding.0),
        // `Display` decodes Punycode, but blackbox_exporter matches names as they are transmitted.
        other => format_wire_data(other).unwrap_or_else(|| {
            domain_names(other)
                .into_iter()
                .fold(other.to_string(), |text, name| text.replacen(&name.to_string(), &name.to_ascii(), 1))
        }),
    };
    let name = record.name.to_ascii();
    format!(
        "{name}\t{}\t{}\t{}\t{data}",
        record.ttl,
        record.dns_class,
        type_name(u16::from(record.record_type()))
    )
}

/// Formats the data of an SVCB or HTTPS record (RFC 9460, 2.1). Every value is quoted.
fn format_service_binding(binding: &SVCB) -> String {
    let mut parts = vec![binding.svc_priority.to_string(), binding.target_name.to_ascii()];
    for (key, value) in &binding.svc_params {
        let (key, value) = (key.to_string().replace("unknown", "key"), value.to_string());
        parts.push(format!("{key}=\"{}\"", value.trim_end_matches(',').trim_matches('"')));
    }
    parts.join(" ")
}

/// Formats the record types that hickory does not parse, or formats differently.
fn format_wire_data(data: &RData) -> Option<String> {
    dns_fields::format(u16::from(data.record_type()), &data.to_bytes().ok()?)
}

/// Returns the name of a record type, or its generic name (RFC 3597, 5).
pub(super) fn type_name(code: u16) -> String {
    match (OTHER_TYPES.iter().find(|(_, known)| *known == code), RecordType::from(code)) {
        (Some((name, _)), _) => (*name).to_owned(),
        (None, RecordType::Unknown(_)) => format!("TYPE{code}"),
        (None, known) => known.to_string(),
    }
}

/// Quotes a character string as in a zone file (RFC 1035, 5.1).
pub(super) fn quote(text: &[u8]) -> String {
    let escaped = text.iter().map(|&byte| match byte {
        b'"' | b'\\' => format!("\\{}", char::from(byte)),
        b' '..=b'~' => char::from(byte).to_string(),
        _ => format!("\\{byte:03}"),
    });
    format!("\"{}\"", escaped.collect::<String>())
}

/// Returns the domain names in a record's data, in zone file order.
fn domain_names(data: &RData) -> Vec<&Name> {
    match data {
        RData::CNAME(data) => vec![&data.0],
        RData::NS(data) => vec![&data.0],
        RData::PTR(data) => vec![&data.0],
        RData::MX(data) => vec![&data.exchange],
        RData::SRV(data) => vec![&data.target],
        RData::SOA(data) => vec![&data.mname, &data.rname],
        RData::NAPTR(data) => vec![&data.replacement],
        _ => Vec::new(),
    }
}

async fn run_probe(
    probe: &Probe<'_>,
    module: &Dns,
    measurements: &mut Measurements,
    out: &mut Families,
) -> Result<(), String> {
    let default_port = if module.dns_over_tls { 853 } else { 53 };
    let protocol = if module.transport_protocol == "tcp" { "tcp" } else { "udp" };
    let target = resolver::with_numeric_port(probe.target, protocol);
    let (host, port) = crate::host_and_port(&target, default_port)?;
    let (address, seconds) =
        resolver::resolve(&host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    measurements.phase_seconds[0] = seconds;
    let query = build_query(module)?;
    let response = if module.transport_protocol == "tcp" {
        query_tcp(probe, module, (&host, address, port), &query, measurements).await?
    } else {
        query_udp(module.source_ip_address, SocketAddr::new(address, port), &query, measurements).await?
    };
    measurements.response = Some(Message::from_vec(&response).map_err(|error| error.to_string())?);
    Ok(())
}

fn build_query(module: &Dns) -> Result<Vec<u8>, String> {
    let mut name = Name::from_ascii(&module.query_name).map_err(|error| format!("query_name: {error}"))?;
    name.set_fqdn(true);
    let type_name = if module.query_type.is_empty() { "ANY" } else { module.query_type.as_str() };
    let kind: RecordType = match OTHER_TYPES.iter().find(|(known, _)| *known == type_name) {
        Some((_, code)) => RecordType::from(*code),
        None => type_name.parse().map_err(|_| format!("invalid query type {type_name:?}"))?,
    };
    let class = match &*module.query_class {
        "" | "IN" => DNSClass::IN,
        "CS" => DNSClass::Unknown(2),
        "CH" | "CHAOS" => DNSClass::CH,
        "HS" => DNSClass::HS,
        "NONE" => DNSClass::NONE,
        "ANY" => DNSClass::ANY,
        other => return Err(format!("invalid query class {other:?}")),
    };
    let mut query = Query::query(name, kind);
    query.set_query_class(class);
    let mut message = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = module.recursion_desired;
    message.add_query(query);
    message.to_vec().map_err(|error| error.to_string())
}

async fn query_udp(
    source: Option<IpAddr>,
    server: SocketAddr,
    query: &[u8],
    measurements: &mut Measurements,
) -> Result<Vec<u8>, String> {
    let to_message = |error: std::io::Error| error.to_string();
    let start = Instant::now();
    let any: IpAddr =
        if server.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(source.unwrap_or(any), 0)).await.map_err(to_message)?;
    socket.connect(server).await.map_err(to_message)?;
    measurements.phase_seconds[1] = start.elapsed().as_secs_f64();
    let start = Instant::now();
    socket.send(query).await.map_err(to_message)?;
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = socket.recv(&mut buffer).await.map_err(to_message)?;
        // Ignore datagrams whose ID does not match the query.
        if buffer[..length].starts_with(&query[..2]) {
            buffer.truncate(length);
            measurements.phase_seconds[2] = start.elapsed().as_secs_f64();
            return Ok(buffer);
        }
    }
}

async fn query_tcp(
    probe: &Probe<'_>,
    module: &Dns,
    (host, address, port): (&str, IpAddr, u16),
    query: &[u8],
    measurements: &mut Measurements,
) -> Result<Vec<u8>, String> {
    let dialer = module.tls_config.dialer()?;
    let start = Instant::now();
    let mut stream = dialer
        .connect_from(module.source_ip_address, SocketAddr::new(address, port), probe.deadline)
        .await
        .map_err(|error| error.to_string())?;
    if module.dns_over_tls {
        let handshake = dialer.start_tls(stream, host, &[], probe.deadline).await;
        let (encrypted, tls_info) = handshake.map_err(|error| error.to_string())?;
        certificate::check_root(&tls_info, &dialer)?;
        stream = encrypted;
    }
    measurements.phase_seconds[1] = start.elapsed().as_secs_f64();
    let start = Instant::now();
    let exchange = async {
        // Over TCP, a message is prefixed with its length (RFC 1035, 4.2.2).
        stream.write_all(&(query.len() as u16).to_be_bytes()).await?;
        stream.write_all(query).await?;
        let mut response = vec![0; usize::from(stream.read_u16().await?)];
        stream.read_exact(&mut response).await?;
        Ok(response)
    };
    let response = exchange.await.map_err(|error: std::io::Error| error.to_string());
    measurements.phase_seconds[2] = start.elapsed().as_secs_f64();
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_section_fails_if_a_match_is_required() {
        let pattern = super::super::config::Pattern(regex::Regex::new("192.0.2.1").unwrap(), Vec::new());
        let rules = RecordRules { fail_if_not_matches_regexp: vec![pattern], ..RecordRules::default() };
        assert!(rules.check(&[]).is_err());
        assert!(rules.check(&["192.0.2.1".to_owned()]).is_ok());
        assert!(RecordRules::default().check(&[]).is_ok());
    }

    #[test]
    fn all_match_rule_requires_every_record_to_match() {
        let pattern = super::super::config::Pattern(regex::Regex::new("a").unwrap(), Vec::new());
        let rules = RecordRules { fail_if_all_match_regexp: vec![pattern], ..RecordRules::default() };
        assert!(rules.check(&["a".to_owned()]).is_ok());
        assert!(rules.check(&["a".to_owned(), "b".to_owned()]).is_err());
    }

    #[test]
    fn text_is_escaped_as_in_zone_files() {
        assert_eq!(quote("a \"ü".as_bytes()), r#""a \"\195\188""#);
    }

    #[test]
    fn unparsed_types_have_their_name_and_text() {
        let rdata = hickory_proto::rr::rdata::NULL::with(b"\x06v=spf1".to_vec());
        let data = RData::Unknown { code: RecordType::from(99_u16), rdata };
        let record = Record::from_rdata(Name::from_ascii("a.test.").unwrap(), 60, data);
        assert_eq!(format_record(&record), "a.test.\t60\tIN\tSPF\t\"v=spf1\"");
    }

    #[test]
    fn internationalized_names_stay_in_punycode() {
        let name = Name::from_ascii("xn--bcher-kva.test.").unwrap();
        let data = RData::MX(hickory_proto::rr::rdata::MX::new(10, name.clone()));
        assert_eq!(
            format_record(&Record::from_rdata(name, 60, data)),
            "xn--bcher-kva.test.\t60\tIN\tMX\t10 xn--bcher-kva.test."
        );
    }
}
