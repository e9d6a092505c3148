//! `prometheus.exporter.dnsmasq`: cache statistics and DHCP leases of dnsmasq.
//!
//! The statistics come from DNS queries in the CHAOS class
//! (<https://thekelleys.org.uk/dnsmasq/docs/dnsmasq-man.html>). Metric names match `dnsmasq_exporter` 0.3.

use std::io::ErrorKind;
use std::time::Duration;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Setup};
use hickory_proto::op::{Message, MessageType, OpCode, Query};
use hickory_proto::rr::{DNSClass, Name, RData, RecordType};
use syntax::Block;
use tokio::net::UdpSocket;

/// Exposes the DNS cache statistics and DHCP leases of a dnsmasq server as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Address of the DNS server, as `HOST:PORT`.
    #[syntax(default = "localhost:53")]
    pub address: String,
    /// Path of the DHCP leases file. A missing file counts as no leases.
    #[syntax(default = "/var/lib/misc/dnsmasq.leases")]
    pub leases_file: String,
    /// Expose the expiry of each lease as its own series, in addition to the number of leases.
    pub expose_leases: bool,
}

/// The `prometheus.exporter.dnsmasq` component.
pub struct Dnsmasq(Arguments);

const CACHE_STATS: [(&str, &str); 6] = [
    ("cachesize", "Configured size of the DNS cache."),
    ("insertions", "Number of DNS cache insertions."),
    ("evictions", "Number of cache entries evicted before they expired."),
    ("misses", "Number of queries forwarded upstream."),
    ("hits", "Number of queries served from the cache."),
    ("auth", "Number of queries for authoritative zones."),
];

impl Exporter for Dnsmasq {
    const NAME: &'static str = "prometheus.exporter.dnsmasq";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        Ok(Self(arguments.clone()))
    }

    fn instance(&self, _: &Setup) -> String {
        self.0.address.clone()
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let result = tokio::time::timeout_at(scrape.deadline.into(), self.query_stats(out)).await;
        if let Err(error) =
            result.unwrap_or_else(|_| Err(component::ErrorKind::Timeout.error("request timed out")))
        {
            out.report_error(error.context(format_args!("failed to query dnsmasq at {}", self.0.address)));
        }
        match tokio::fs::read_to_string(&self.0.leases_file).await {
            Ok(text) => self.write_lease_metrics(&text, out),
            Err(error) if error.kind() == ErrorKind::NotFound => self.write_lease_metrics("", out),
            Err(error) => out.report_error(
                net::classified(error).context(format_args!("leases_file {}", self.0.leases_file)),
            ),
        }
        component::exporter::build_info("dnsmasq_exporter", out);
        Ok(())
    }
}

impl Dnsmasq {
    async fn query_stats(&self, out: &mut Families) -> Result<(), ClassifiedError> {
        for (name, help) in CACHE_STATS {
            for text in query_txt(&self.0.address, &format!("{name}.bind.")).await? {
                let value = text.parse().map_err(|_| format!("{name}: {text:?} is not a number"))?;
                out.gauge(format!("dnsmasq_{name}"), help).add_unlabeled(value);
            }
        }
        // Each record has the server, queries and failures, as in `8.8.8.8#53 12 0`.
        for text in query_txt(&self.0.address, "servers.bind.").await? {
            let mut words = text.split_whitespace();
            let (Some(server), Some(Ok(queries)), Some(Ok(failures))) =
                (words.next(), words.next().map(str::parse), words.next().map(str::parse))
            else {
                continue;
            };
            let labels = [("server", server)];
            let help = "Number of queries sent to the upstream server.";
            out.get_or_create("dnsmasq_servers_queries", help, component::exporter::Kind::Gauge)
                .add(&labels, queries);
            let help = "Number of failed queries to the upstream server.";
            out.get_or_create("dnsmasq_servers_queries_failed", help, component::exporter::Kind::Gauge)
                .add(&labels, failures);
        }
        Ok(())
    }

    /// Writes the lease metrics. Lines look like `1697052534 00:00:00:00:00:00 10.10.10.10 host-1
    /// 01:00:00:00:00:00:00`.
    fn write_lease_metrics(&self, text: &str, out: &mut Families) {
        let lines = text.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        let leases: Vec<Vec<&str>> = lines.filter(|words| words.len() == 5).collect();
        out.gauge("dnsmasq_leases", "Number of active DHCP leases.").add_unlabeled(leases.len() as f64);
        if self.0.expose_leases {
            let family = out.gauge("dnsmasq_lease_expiry", "Unix time at which the lease expires.");
            for lease in leases {
                let names = ["mac_addr", "ip_addr", "computer_name", "client_id"];
                let labels: Vec<(&'static str, &str)> =
                    names.into_iter().zip(lease[1..].iter().copied()).collect();
                family.add(&labels, lease[0].parse().unwrap_or_default());
            }
        }
    }
}

/// Queries the TXT records of a name in the CHAOS class, with up to three attempts.
async fn query_txt(address: &str, name: &str) -> Result<Vec<String>, ClassifiedError> {
    /// The timeout of each attempt, as in the Go client.
    const TIMEOUT: Duration = Duration::from_secs(2);
    let to_message = |error: &dyn std::fmt::Display| error.to_string();
    let mut query =
        Query::query(Name::from_ascii(name).map_err(|error| to_message(&error))?, RecordType::TXT);
    query.set_query_class(DNSClass::CH);
    let mut message = Message::new(rand::random(), MessageType::Query, OpCode::Query);
    message.metadata.recursion_desired = true;
    message.add_query(query);
    let request = message.to_vec().map_err(|error| to_message(&error))?;
    let (host, port) = crate::host_and_port(address, 53)?;
    let mut addresses = net::lookup_host(&host, port).await.map_err(net::classified)?;
    let address = addresses.next().ok_or_else(|| format!("{address} did not resolve to an IP address"))?;
    let bind_address = if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
    let socket = UdpSocket::bind(bind_address).await.map_err(net::classified)?;
    socket.connect(address).await.map_err(net::classified)?;
    let mut buffer = vec![0; 4096];
    for _ in 0..3 {
        socket.send(&request).await.map_err(net::classified)?;
        let Ok(read) = tokio::time::timeout(TIMEOUT, socket.recv(&mut buffer)).await else { continue };
        let length = read.map_err(net::classified)?;
        let response = Message::from_vec(&buffer[..length]).map_err(|error| to_message(&error))?;
        let records = response.answers.iter().filter_map(|record| match &record.data {
            RData::TXT(text) => {
                Some(text.txt_data.iter().map(|part| String::from_utf8_lossy(part).into_owned()))
            }
            _ => None,
        });
        return Ok(records.flatten().collect());
    }
    Err("no response".into())
}
