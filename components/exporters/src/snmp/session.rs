//! Sequential SNMP requests to one device. Retries are implemented here so that they can be counted.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use async_snmp::client::Retry;
use async_snmp::{
    Auth, Client, ErrorKind, ErrorStatus, Oid, TcpTransport, UdpHandle, Value, VarBind, Version,
};

use super::Values;
use super::config::{Filter, Module, WalkParams};
use super::text;

/// The maximum number of values per module, which ends a walk that would never finish.
const MAX_VALUES: usize = 1_000_000;
const DEFAULT_PORT: u16 = 161;

/// Request statistics of a scrape.
#[derive(Clone, Debug, Default)]
pub struct RequestStats {
    pub sent: f64,
    pub retried: f64,
    /// The duration of each successful request in seconds.
    pub durations: Vec<f64>,
}

impl RequestStats {
    pub fn add(&mut self, other: Self) {
        self.sent += other.sent;
        self.retried += other.retried;
        self.durations.extend(other.durations);
    }
}

enum Connection {
    Udp(Client<UdpHandle>),
    Tcp(Client<TcpTransport>),
}

pub struct Session {
    connection: Connection,
    version: Version,
    walk: WalkParams,
    pub stats: RequestStats,
}

/// An SNMP request.
enum SnmpRequest<'a> {
    Get(&'a [Oid]),
    /// Requests up to this many values after an OID.
    Next(&'a Oid, u32),
}

impl Session {
    pub async fn open(
        address: &str,
        auth: Auth,
        walk: &WalkParams,
        deadline: tokio::time::Instant,
    ) -> Result<Self, String> {
        let (transport, address) = address.split_once("://").unwrap_or(("udp", address));
        let (host, port) = crate::host_and_port(address, DEFAULT_PORT)?;
        let version = auth.version();
        // A request's timeout never exceeds the time left for the scrape.
        let timeout = walk.timeout.min(deadline.saturating_duration_since(tokio::time::Instant::now()));
        let timeout = timeout.max(Duration::from_millis(1));
        let builder = Client::builder((host, port), auth).request_timeout(timeout).retry(Retry::none());
        let connection = match transport {
            "udp" | "udp4" | "udp6" => builder.connect().await.map(Connection::Udp),
            "tcp" | "tcp4" | "tcp6" => builder.connect_tcp().await.map(Connection::Tcp),
            other => return Err(format!("unsupported transport {other}://; expected udp:// or tcp://")),
        };
        let connection = connection.map_err(|error| error.to_string())?;
        Ok(Self { connection, version, walk: walk.clone(), stats: RequestStats::default() })
    }

    /// Fetches all values that a module needs.
    pub async fn fetch_module(&mut self, module: &Module) -> Result<Values, String> {
        let (mut get, mut walk) = (module.get.clone(), module.walk.clone());
        for filter in &module.filters {
            // If the filter query fails, all rows are requested.
            if let Ok(matching_rows) = self.matching_rows(filter).await {
                walk.retain(|oid| !filter.targets.contains(oid));
                get.retain(|oid| !filter.targets.iter().any(|target| oid.0.starts_with(&target.0)));
                for target in &filter.targets {
                    get.extend(
                        matching_rows.iter().map(|row| super::config::Oid([&*target.0, &[*row]].concat())),
                    );
                }
            }
        }
        let mut values = Values::new();
        let batch_size =
            if self.version == Version::V1 { 1 } else { self.walk.max_repetitions.max(1) as usize };
        for oids in get.chunks(batch_size) {
            let oids: Vec<Oid> = oids.iter().map(|oid| Oid::from_slice(&oid.0)).collect();
            store_values(self.send_with_retries(SnmpRequest::Get(&oids)).await?, &mut values);
        }
        for oid in &walk {
            self.walk_subtree(&oid.0, &mut values).await?;
        }
        Ok(values)
    }

    /// Returns the indexes of the table rows whose value matches the filter.
    async fn matching_rows(&mut self, filter: &Filter) -> Result<Vec<u32>, String> {
        let mut values = Values::new();
        self.walk_subtree(&filter.oid.0, &mut values).await?;
        let is_match = |value: &Value| {
            let value = text::value(value, "DisplayString");
            filter.values.iter().any(|pattern| pattern.0.is_match(&value))
        };
        Ok(values
            .iter()
            .filter(|(_, value)| is_match(value))
            .filter_map(|(oid, _)| oid.last().copied())
            .collect())
    }

    /// Walks the subtree at `root`. If it is empty, gets `root` as a single value.
    async fn walk_subtree(&mut self, root: &[u32], values: &mut Values) -> Result<(), String> {
        let mut last = Oid::from_slice(root);
        let (mut is_subtree_empty, mut seen) = (true, HashSet::new());
        loop {
            let varbinds =
                self.send_with_retries(SnmpRequest::Next(&last, self.walk.max_repetitions)).await?;
            let mut ended = varbinds.is_empty();
            for VarBind { oid, value } in varbinds {
                let is_end = matches!(value, Value::EndOfMibView) || !oid.arcs().starts_with(root);
                if is_end {
                    ended = true;
                    break;
                }
                if oid.arcs() <= last.arcs() && !self.walk.allow_nonincreasing_oids {
                    return Err(format!(
                        "the device returned a non-increasing OID after {last}; set \
                         allow_nonincreasing_oids"
                    ));
                }
                is_subtree_empty = false;
                // Stop at a repeated OID, because the walk would loop forever.
                let is_repeated = self.walk.allow_nonincreasing_oids && !seen.insert(oid.clone());
                values.insert(oid.arcs().to_vec(), value);
                if values.len() > MAX_VALUES || is_repeated {
                    return Ok(());
                }
                last = oid;
            }
            if ended {
                break;
            }
        }
        if is_subtree_empty {
            store_values(self.send_with_retries(SnmpRequest::Get(&[Oid::from_slice(root)])).await?, values);
        }
        Ok(())
    }

    async fn send_with_retries(&mut self, request: SnmpRequest<'_>) -> Result<Vec<VarBind>, String> {
        let mut retries_left = self.walk.retries;
        loop {
            self.stats.sent += 1.0;
            let start = Instant::now();
            let response = match &self.connection {
                Connection::Udp(client) => send_request(client, self.version, &request).await,
                Connection::Tcp(client) => send_request(client, self.version, &request).await,
            };
            match response {
                Ok(values) => {
                    self.stats.durations.push(start.elapsed().as_secs_f64());
                    return Ok(values);
                }
                Err(error) if error.kind() == ErrorKind::Timeout && retries_left > 0 => {
                    retries_left -= 1;
                    self.stats.retried += 1.0;
                }
                // SNMPv1 reports a missing value as an error.
                Err(error) if is_missing(&error) && self.version == Version::V1 => return Ok(Vec::new()),
                Err(error) => return Err(error.to_string()),
            }
        }
    }
}

async fn send_request<T: async_snmp::Transport + 'static>(
    client: &Client<T>,
    version: Version,
    request: &SnmpRequest<'_>,
) -> async_snmp::Result<Vec<VarBind>> {
    match request {
        SnmpRequest::Get(oids) => Ok(client.get_many(oids).await?.varbinds),
        SnmpRequest::Next(oid, _) if version == Version::V1 => Ok(client.get_next(oid).await?.varbinds),
        SnmpRequest::Next(oid, batch_size) => client.get_bulk(&[(*oid).clone()], 0, *batch_size).await,
    }
}

fn is_missing(error: &async_snmp::Error) -> bool {
    matches!(error, async_snmp::Error::Snmp { status: ErrorStatus::NoSuchName, .. })
}

/// Stores the returned values, skipping the markers for missing ones.
fn store_values(varbinds: Vec<VarBind>, values: &mut Values) {
    let is_present =
        |value: &Value| !matches!(value, Value::NoSuchObject | Value::NoSuchInstance | Value::EndOfMibView);
    let varbinds = varbinds.into_iter().filter(|varbind| is_present(&varbind.value));
    values.extend(varbinds.map(|VarBind { oid, value }| (oid.arcs().to_vec(), value)));
}
