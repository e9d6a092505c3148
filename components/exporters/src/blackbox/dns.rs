//! The `dns` prober.

use std::net::{IpAddr, SocketAddr};
use std::time::Instant;

use component::exporter::Families;
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use net::Dialer;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UdpSocket;

use super::config::{Dns, Records};
use super::{Probe, gauge, place};

/// The names of the response codes (<https://www.iana.org/assignments/dns-parameters>, RCODEs).
const CODES: [&str; 11] = [
    "NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED", "YXDOMAIN", "YXRRSET", "NXRRSET",
    "NOTAUTH", "NOTZONE",
];

/// The measurements taken so far.
#[derive(Default)]
struct Seen {
    /// The durations of the resolve, connect and request phases.
    phases: [f64; 3],
    answer: Option<Message>,
}

pub async fn run(probe: &Probe<'_>, module: &Dns, out: &mut Families) -> Result<(), String> {
    let mut seen = Seen::default();
    let result = probe.within(ask(probe, module, &mut seen, out)).await;
    for (phase, seconds) in ["resolve", "connect", "request"].iter().zip(seen.phases) {
        gauge(out, "probe_dns_duration_seconds", &[("phase", phase)], seconds);
    }
    let count = |part: fn(&Message) -> usize| seen.answer.as_ref().map_or(0, part) as f64;
    gauge(out, "probe_dns_answer_rrs", &[], count(|answer| answer.answers.len()));
    gauge(out, "probe_dns_authority_rrs", &[], count(|answer| answer.authorities.len()));
    gauge(out, "probe_dns_additional_rrs", &[], count(|answer| answer.additionals.len()));
    gauge(out, "probe_dns_query_succeeded", &[], f64::from(u8::from(seen.answer.is_some())));
    result?;
    let Some(answer) = &seen.answer else { return Err("no response".to_owned()) };
    if let Some(serial) = answer.answers.iter().find_map(|record| match &record.data {
        RData::SOA(zone) => Some(zone.serial),
        _ => None,
    }) {
        gauge(out, "probe_dns_serial", &[], f64::from(serial));
    }
    judge(answer, module)
}

fn judge(answer: &Message, module: &Dns) -> Result<(), String> {
    let code = u16::from(answer.metadata.response_code);
    let code = CODES.get(usize::from(code)).copied().unwrap_or("an unknown code");
    let is_valid = match &module.valid_rcodes[..] {
        [] => code == "NOERROR",
        codes => codes.iter().any(|valid| valid == code),
    };
    if !is_valid {
        return Err(format!("unexpected response code: {code}"));
    }
    for (part, records, rules) in [
        ("answer", &answer.answers, &module.validate_answer_rrs),
        ("authority", &answer.authorities, &module.validate_authority_rrs),
        ("additional", &answer.additionals, &module.validate_additional_rrs),
    ] {
        let records: Vec<String> = records.iter().map(shown).collect();
        rules.check(&records).map_err(|error| format!("{part} records: {error}"))?;
    }
    Ok(())
}

impl Records {
    fn check(&self, records: &[String]) -> Result<(), String> {
        for pattern in &self.fail_if_matches_regexp {
            if let Some(record) = records.iter().find(|record| pattern.0.is_match(record)) {
                return Err(format!("{record:?} matches {}", pattern.0));
            }
        }
        for pattern in &self.fail_if_not_matches_regexp {
            if let Some(record) = records.iter().find(|record| !pattern.0.is_match(record)) {
                return Err(format!("{record:?} does not match {}", pattern.0));
            }
        }
        let matches = |record: &String, patterns: &[super::config::Pattern]| {
            patterns.iter().any(|pattern| pattern.0.is_match(record))
        };
        let all = &self.fail_if_all_match_regexp;
        if !all.is_empty()
            && !records.is_empty()
            && records.iter().all(|record| all.iter().all(|one| one.0.is_match(record)))
        {
            return Err("all records match fail_if_all_match_regexp".to_owned());
        }
        let none = &self.fail_if_none_matches_regexp;
        if !none.is_empty() && !records.iter().any(|record| matches(record, none)) {
            return Err("no record matches fail_if_none_matches_regexp".to_owned());
        }
        Ok(())
    }
}

/// Formats a record as a tab-separated zone file line: `example.org. 300 IN A 192.0.2.1`.
fn shown(record: &Record) -> String {
    let data = match &record.data {
        RData::TXT(text) => {
            let parts = text.txt_data.iter().map(|part| format!("{:?}", String::from_utf8_lossy(part)));
            parts.collect::<Vec<_>>().join(" ")
        }
        other => other.to_string(),
    };
    format!("{}\t{}\t{}\t{}\t{data}", record.name, record.ttl, record.dns_class, record.record_type())
}

async fn ask(probe: &Probe<'_>, module: &Dns, seen: &mut Seen, out: &mut Families) -> Result<(), String> {
    let usual = if module.dns_over_tls { 853 } else { 53 };
    let (host, port) = crate::host_and_port(probe.target, usual)?;
    let (address, seconds) =
        place::resolve(&host, &module.preferred_ip_protocol, module.ip_protocol_fallback, out).await?;
    seen.phases[0] = seconds;
    let question = question(module)?;
    let answer = if module.transport_protocol == "tcp" {
        over_tcp(probe, module, (&host, address, port), &question, seen).await?
    } else {
        over_udp(SocketAddr::new(address, port), &question, seen).await?
    };
    seen.answer = Some(Message::from_vec(&answer).map_err(|error| error.to_string())?);
    Ok(())
}

fn question(module: &Dns) -> Result<Vec<u8>, String> {
    let mut name = Name::from_ascii(&module.query_name).map_err(|error| format!("query_name: {error}"))?;
    name.set_fqdn(true);
    let kind: RecordType =
        module.query_type.parse().map_err(|_| format!("invalid query type {:?}", module.query_type))?;
    let class = match &*module.query_class {
        "IN" => DNSClass::IN,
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

async fn over_udp(to: SocketAddr, question: &[u8], seen: &mut Seen) -> Result<Vec<u8>, String> {
    let told = |error: std::io::Error| error.to_string();
    let start = Instant::now();
    let socket = UdpSocket::bind(if to.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.map_err(told)?;
    socket.connect(to).await.map_err(told)?;
    seen.phases[1] = start.elapsed().as_secs_f64();
    let start = Instant::now();
    socket.send(question).await.map_err(told)?;
    let mut buffer = vec![0; 64 << 10];
    loop {
        let length = socket.recv(&mut buffer).await.map_err(told)?;
        // Ignore datagrams whose ID does not match the query.
        if buffer[..length].starts_with(&question[..2]) {
            buffer.truncate(length);
            seen.phases[2] = start.elapsed().as_secs_f64();
            return Ok(buffer);
        }
    }
}

async fn over_tcp(
    probe: &Probe<'_>,
    module: &Dns,
    (host, address, port): (&str, IpAddr, u16),
    question: &[u8],
    seen: &mut Seen,
) -> Result<Vec<u8>, String> {
    let dialer = Dialer::new(&module.tls_config.config()).map_err(|error| error.to_string())?;
    let start = Instant::now();
    let mut wire = dialer
        .connect(&address.to_string(), port, probe.deadline)
        .await
        .map_err(|error| error.to_string())?;
    if module.dns_over_tls {
        let secured = dialer.secure(wire, host, &[], probe.deadline).await;
        wire = secured.map_err(|error| error.to_string())?.0;
    }
    seen.phases[1] = start.elapsed().as_secs_f64();
    let start = Instant::now();
    let asked = async {
        // Over TCP, a message is prefixed with its length (RFC 1035, 4.2.2).
        wire.write_all(&(question.len() as u16).to_be_bytes()).await?;
        wire.write_all(question).await?;
        let mut answer = vec![0; usize::from(wire.read_u16().await?)];
        wire.read_exact(&mut answer).await?;
        Ok(answer)
    };
    let answer = asked.await.map_err(|error: std::io::Error| error.to_string());
    seen.phases[2] = start.elapsed().as_secs_f64();
    answer
}
