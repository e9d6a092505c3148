//! Tests of parsing and resolving join addresses.

use std::collections::HashMap;

use async_trait::async_trait;

use super::*;

/// A mock DNS with fixed responses. Unlisted names are absent, and `broken` fails.
#[derive(Default)]
struct MockDns {
    ips: HashMap<&'static str, Vec<&'static str>>,
    srv: HashMap<&'static str, Vec<&'static str>>,
}

impl MockDns {
    fn lookup<T>(
        records: &HashMap<&str, Vec<&str>>,
        name: &str,
        parse: fn(&str) -> T,
    ) -> Result<Vec<T>, LookupError> {
        if name == "broken" {
            return Err(LookupError::Failed("SERVFAIL".into()));
        }
        let found = records.get(name).ok_or(LookupError::NoRecords)?;
        Ok(found.iter().map(|text| parse(text)).collect())
    }
}

#[async_trait]
impl Dns for MockDns {
    async fn ips(&self, host: &str) -> Result<Vec<IpAddr>, LookupError> {
        Self::lookup(&self.ips, host, |text| text.parse().unwrap())
    }

    async fn srv_targets(&self, name: &str) -> Result<Vec<String>, LookupError> {
        Self::lookup(&self.srv, name, str::to_owned)
    }
}

struct UnresponsiveDns;

#[async_trait]
impl Dns for UnresponsiveDns {
    async fn ips(&self, _: &str) -> Result<Vec<IpAddr>, LookupError> {
        std::future::pending().await
    }

    async fn srv_targets(&self, _: &str) -> Result<Vec<String>, LookupError> {
        std::future::pending().await
    }
}

async fn resolve(address: &str) -> Result<Vec<String>, ResolveError> {
    let records = MockDns {
        ips: HashMap::from([
            ("peers", vec!["10.0.0.2", "10.0.0.1", "10.0.0.2"]),
            ("both", vec!["10.1.0.1"]),
            ("pod-0.peers", vec!["10.0.0.3"]),
            ("six", vec!["fd00::1"]),
        ]),
        srv: HashMap::from([
            ("both", vec!["pod-0.peers"]),
            ("only-srv", vec!["pod-0.peers", "10.0.0.9", "gone.peers"]),
            ("dangling", vec!["gone.peers"]),
        ]),
    };
    let address = address.parse::<JoinAddress>().unwrap();
    let found = Resolver::new(Arc::new(records), 12345).resolve(&address).await?;
    Ok(found.iter().map(SocketAddr::to_string).collect())
}

#[tokio::test]
async fn ip_needs_no_lookup_and_defaults_to_own_port() {
    assert_eq!(resolve("10.9.9.9").await.unwrap(), ["10.9.9.9:12345"]);
    assert_eq!(resolve("10.9.9.9:80").await.unwrap(), ["10.9.9.9:80"]);
    assert_eq!(resolve("fd00::7").await.unwrap(), ["[fd00::7]:12345"]);
    assert_eq!(resolve("[fd00::7]:80").await.unwrap(), ["[fd00::7]:80"]);
    assert_eq!(resolve("[fd00::7]").await.unwrap(), ["[fd00::7]:12345"]);
}

#[tokio::test]
async fn addresses_are_sorted_and_deduplicated() {
    assert_eq!(resolve("peers").await.unwrap(), ["10.0.0.1:12345", "10.0.0.2:12345"]);
    assert_eq!(resolve("dns+peers:99").await.unwrap(), ["10.0.0.1:99", "10.0.0.2:99"]);
    assert_eq!(resolve("six:99").await.unwrap(), ["[fd00::1]:99"]);
}

#[tokio::test]
async fn address_records_take_precedence_unless_prefix_selects_srv() {
    assert_eq!(resolve("both").await.unwrap(), ["10.1.0.1:12345"]);
    assert_eq!(resolve("dnssrv+both").await.unwrap(), ["10.0.0.3:12345"]);
    assert_eq!(resolve("dnssrvnoa+both:7").await.unwrap(), ["10.0.0.3:7"]);
    assert_eq!(resolve("only-srv").await.unwrap(), ["10.0.0.3:12345", "10.0.0.9:12345"]);
}

#[tokio::test]
async fn missing_records_differ_from_lookup_failure() {
    let absent = resolve("nobody").await.unwrap_err();
    assert!(absent.no_records, "{absent}");
    assert!(absent.cause.contains("A/AAAA lookup of nobody") && absent.cause.contains("SRV"), "{absent}");
    let failed = resolve("broken").await.unwrap_err();
    assert!(!failed.no_records && failed.cause.contains("SERVFAIL"), "{failed}");
    assert_ne!(absent.remedy(), failed.remedy());
    assert!(resolve("dns+only-srv").await.unwrap_err().no_records);
    assert!(resolve("dnssrv+dangling").await.unwrap_err().cause.contains("gone.peers"));
}

#[tokio::test(start_paused = true)]
async fn unresponsive_dns_times_out() {
    let address = "peers".parse().unwrap();
    let error = Resolver::new(Arc::new(UnresponsiveDns), 1).resolve(&address).await.unwrap_err();
    assert!(!error.no_records && error.cause.contains("5 s"), "{error}");
}

#[test]
fn invalid_address_error_quotes_the_address() {
    for text in [
        "",
        "dns+",
        "host:",
        "host:0",
        "host:65536",
        "host:http",
        "[fd00::1",
        "[fd00::1]x",
        "a b",
        "http://a/b",
    ] {
        let error = text.parse::<JoinAddress>().unwrap_err();
        assert!(error.to_string().contains(&format!("\"{text}\"")), "{error}");
    }
}

#[tokio::test]
async fn current_endpoints_replace_stale_dns_response() {
    #[derive(Debug)]
    struct Endpoints(Vec<IpAddr>);

    #[async_trait]
    impl ServiceEndpoints for Endpoints {
        async fn addresses(&self, _: &str) -> Vec<IpAddr> {
            self.0.clone()
        }
    }

    let stale = MockDns { ips: HashMap::from([("peers", vec!["10.0.0.1"])]), ..MockDns::default() };
    let (resolver, source) =
        (Resolver::new(Arc::new(stale), 1), PeerSource::Address("peers:7".parse().unwrap()));
    let current = Endpoints(vec![[10, 0, 0, 2].into()]);
    assert_eq!(resolver.find(&source, Some(&current)).await, Ok(vec![([10, 0, 0, 2], 7).into()]));
    let unknown = Endpoints(Vec::new());
    assert_eq!(resolver.find(&source, Some(&unknown)).await, Ok(vec![([10, 0, 0, 1], 7).into()]));
}
