//! Tests DNS lookups against a mock server on loopback.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolverConfig, ResolverOpts};
use hickory_resolver::proto::op::{Message, ResponseCode};
use hickory_resolver::proto::rr::rdata::{A, AAAA, CNAME, MX, NS, SRV};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use parking_lot::Mutex;
use tokio::net::UdpSocket;

use super::*;

/// The mock server's responses. Names that are not in the map do not exist.
type Zone = Arc<Mutex<HashMap<(String, RecordType), Result<Vec<RData>, ResponseCode>>>>;

async fn server() -> (SocketAddr, Zone) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let zone = Zone::default();
    let records = zone.clone();
    tokio::spawn(async move {
        let mut buffer = [0; 4096];
        while let Ok((len, client_address)) = socket.recv_from(&mut buffer).await {
            let request = Message::from_vec(&buffer[..len]).unwrap();
            let query = request.queries[0].clone();
            let mut response = Message::response(request.metadata.id, request.metadata.op_code);
            response.metadata.recursion_available = true;
            response.add_query(query.clone());
            let key = (query.name().to_ascii().to_lowercase(), query.query_type());
            match records.lock().get(&key) {
                Some(Ok(data)) => {
                    response.add_answers(
                        data.iter().map(|data| Record::from_rdata(query.name().clone(), 60, data.clone())),
                    );
                }
                Some(Err(code)) => response.metadata.response_code = *code,
                None => response.metadata.response_code = ResponseCode::NXDomain,
            }
            socket.send_to(&response.to_vec().unwrap(), client_address).await.unwrap();
        }
    });
    (address, zone)
}

fn resolver(address: SocketAddr) -> net::dns::Resolver {
    let mut connection = ConnectionConfig::udp();
    connection.port = address.port();
    let server = NameServerConfig::new(address.ip(), true, vec![connection]);
    let config = ResolverConfig::from_parts(None, vec![name("one."), name("two.")], vec![server]);
    let mut options = ResolverOpts::default();
    options.attempts = 0;
    net::dns::Resolver::new(&config, options, net::dns::Sources::Uncached, None).unwrap()
}

fn name(text: &str) -> Name {
    Name::from_ascii(text).unwrap()
}

async fn dns(source: &str) -> (Dns, Zone, Metrics, Registry) {
    let (address, zone) = server().await;
    let arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
    let registry = Registry::new();
    let metrics = Dns::metrics(&registry).unwrap();
    (Dns { resolver: Some(resolver(address)), ..Dns::new(arguments).unwrap() }, zone, metrics, registry)
}

fn formatted(result: &RefreshResult) -> Vec<String> {
    result.targets.as_ref().unwrap().to_vec().iter().map(|target| target.0.to_string()).collect()
}

#[tokio::test]
async fn srv_records_provide_ports() {
    let (mut dns, zone, metrics, _) = dns(r#"names = ["_http._tcp.example.org"]"#).await;
    let records = vec![
        RData::SRV(SRV::new(0, 0, 9101, name("b.example.org."))),
        RData::SRV(SRV::new(0, 0, 9100, name("a.example.org."))),
    ];
    zone.lock().insert(("_http._tcp.example.org.".into(), RecordType::SRV), Ok(records));
    assert_eq!(
        formatted(&dns.refresh(&metrics).await),
        [
            r#"{__address__="a.example.org:9100", __meta_dns_name="_http._tcp.example.org", __meta_dns_srv_record_port="9100", __meta_dns_srv_record_target="a.example.org."}"#,
            r#"{__address__="b.example.org:9101", __meta_dns_name="_http._tcp.example.org", __meta_dns_srv_record_port="9101", __meta_dns_srv_record_target="b.example.org."}"#,
        ]
    );
}

#[tokio::test]
async fn a_records_use_configured_port_and_skip_cnames() {
    let (mut dns, zone, metrics, _) = dns("names = [\"h.example\"]\ntype = \"a\"\nport = 80").await;
    let records = vec![
        RData::CNAME(CNAME(name("x.example."))),
        RData::A(A(Ipv4Addr::new(10, 0, 0, 2))),
        RData::A(A(Ipv4Addr::new(10, 0, 0, 1))),
    ];
    zone.lock().insert(("h.example.".into(), RecordType::A), Ok(records));
    let expected = [
        r#"{__address__="10.0.0.1:80", __meta_dns_name="h.example"}"#,
        r#"{__address__="10.0.0.2:80", __meta_dns_name="h.example"}"#,
    ];
    assert_eq!(formatted(&dns.refresh(&metrics).await), expected, "targets are sorted");
}

#[tokio::test]
async fn supports_aaaa_mx_and_ns_records() {
    for (kind, data, expected) in [
        (
            "AAAA",
            RData::AAAA(AAAA("fe80::1".parse().unwrap())),
            r#"{__address__="[fe80::1]:80", __meta_dns_name="h."}"#,
        ),
        (
            "MX",
            RData::MX(MX::new(1, name("mail.h."))),
            r#"{__address__="mail.h:80", __meta_dns_mx_record_target="mail.h.", __meta_dns_name="h."}"#,
        ),
        (
            "NS",
            RData::NS(NS(name("ns.h."))),
            r#"{__address__="ns.h:80", __meta_dns_name="h.", __meta_dns_ns_record_target="ns.h."}"#,
        ),
    ] {
        let (mut dns, zone, metrics, _) =
            dns(&format!("names = [\"h.\"]\ntype = \"{kind}\"\nport = 80")).await;
        zone.lock().insert(("h.".into(), data.record_type()), Ok(vec![data]));
        assert_eq!(formatted(&dns.refresh(&metrics).await), [expected]);
    }
}

#[tokio::test]
async fn failed_lookup_keeps_targets_and_nxdomain_removes_them() {
    let (mut dns, zone, metrics, registry) = dns("names = [\"a.\", \"b.\"]\ntype = \"A\"\nport = 80").await;
    let address = |last| RData::A(A(Ipv4Addr::new(10, 0, 0, last)));
    zone.lock().insert(("a.".into(), RecordType::A), Ok(vec![address(1)]));
    zone.lock().insert(("b.".into(), RecordType::A), Ok(vec![address(2)]));
    let first = dns.refresh(&metrics).await;
    assert!(first.failures.is_empty());
    zone.lock().insert(("a.".into(), RecordType::A), Err(ResponseCode::ServFail));
    zone.lock().insert(("b.".into(), RecordType::A), Ok(vec![address(3)]));
    let second = dns.refresh(&metrics).await;
    let expected = [
        r#"{__address__="10.0.0.1:80", __meta_dns_name="a."}"#,
        r#"{__address__="10.0.0.3:80", __meta_dns_name="b."}"#,
    ];
    assert_eq!(formatted(&second), expected);
    assert!(
        second.failures.len() == 1 && second.failures[0].message.contains("\"a.\""),
        "{:?}",
        second.failures
    );
    zone.lock().remove(&("a.".into(), RecordType::A));
    zone.lock().insert(("b.".into(), RecordType::A), Ok(Vec::new()));
    let third = dns.refresh(&metrics).await;
    assert!(
        formatted(&third).is_empty() && third.failures.is_empty(),
        "a missing name or record is not a failure: {third:?}"
    );
    let text = prometheus::TextEncoder::new().encode_to_string(&registry.gather()).unwrap();
    assert!(
        text.contains("prometheus_sd_dns_lookups_total 6")
            && text.contains("prometheus_sd_dns_lookup_failures_total 1"),
        "{text}"
    );
}

#[tokio::test]
async fn names_can_contain_underscores() {
    let (mut dns, zone, metrics, _) = dns("names = [\"tasks.shop_web\"]\ntype = \"A\"\nport = 80").await;
    let records = vec![RData::A(A(Ipv4Addr::new(10, 0, 0, 1)))];
    zone.lock().insert(("tasks.shop_web.".into(), RecordType::A), Ok(records));
    let expected = [r#"{__address__="10.0.0.1:80", __meta_dns_name="tasks.shop_web"}"#];
    assert_eq!(formatted(&dns.refresh(&metrics).await), expected);
}

#[tokio::test]
async fn failure_in_one_search_domain_is_reported() {
    let (mut dns, zone, metrics, _) = dns("names = [\"h\"]\ntype = \"A\"\nport = 80").await;
    let address = |last| Ok(vec![RData::A(A(Ipv4Addr::new(10, 0, 0, last)))]);
    let key = |name: &str| (name.to_owned(), RecordType::A);
    zone.lock().insert(key("h.one."), address(1));
    zone.lock().insert(key("h."), address(3));
    let expected = [r#"{__address__="10.0.0.1:80", __meta_dns_name="h"}"#];
    assert_eq!(
        formatted(&dns.refresh(&metrics).await),
        expected,
        "a short name is tried without a search domain last"
    );
    zone.lock().remove(&key("h."));
    zone.lock().insert(key("h.one."), Err(ResponseCode::ServFail));
    let failed = dns.refresh(&metrics).await;
    assert_eq!(formatted(&failed), expected);
    assert_eq!(failed.failures.len(), 1);
    zone.lock().insert(key("h.two."), address(2));
    assert_eq!(
        formatted(&dns.refresh(&metrics).await),
        [r#"{__address__="10.0.0.2:80", __meta_dns_name="h"}"#]
    );
}

#[test]
fn validates_arguments() {
    let check = |source: &str| {
        syntax::decode_str::<Arguments>(source, &syntax::Scope::new()).map_err(|error| error.to_string())
    };
    assert_eq!(check("names = [\"a\"]").unwrap().record_type, "SRV");
    assert!(check("names = [\"a\"]\ntype = \"A\"").unwrap_err().contains("a port is required"));
    assert!(
        check("names = [\"a\"]\ntype = \"TXT\"").unwrap_err().contains("invalid DNS-SD records type TXT")
    );
    assert!(check("names = [\"a\"]\nrefresh_interval = \"0s\"").unwrap_err().contains("refresh_interval"));
    assert!(check("").unwrap_err().contains("names"));
}
