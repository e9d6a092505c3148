//! Sequential SNMP requests to one device. Retries are implemented here so that they can be counted.

use std::collections::HashSet;
use std::convert::Infallible;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use async_snmp::client::Retry;
use async_snmp::{
    Auth, Client, ClientBuilder, DesSaltState, ErrorKind, ErrorStatus, Oid, PersistedDesSaltState,
    TcpTransport, Value, VarBind, Version,
};
use component::ClassifiedError;

use super::Values;
use super::config::{Filter, Module, WalkParams};
use super::text;
use super::udp::LenientUdp;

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
    Udp(Client<LenientUdp>),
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
    /// Requests the root of a walk that found no values.
    Root(&'a Oid),
}

impl Session {
    pub async fn open(
        address: &str,
        auth: Auth,
        walk: &WalkParams,
        deadline: tokio::time::Instant,
    ) -> Result<Self, ClassifiedError> {
        let (transport, address) = address.split_once("://").unwrap_or(("udp", address));
        let (host, port) = crate::host_and_port(address, DEFAULT_PORT)?;
        let version = auth.version();
        // A request's timeout never exceeds the time left for the scrape.
        let timeout = walk.timeout.min(deadline.saturating_duration_since(tokio::time::Instant::now()));
        let timeout = timeout.max(Duration::from_millis(1));
        let builder = ClientBuilder::new(auth).request_timeout(timeout).retry(Retry::none());
        let builder =
            if version == Version::V3 { builder.des_salt_state(des_salt_state()?) } else { builder };
        let connection = match transport {
            "udp" | "udp4" | "udp6" => {
                let socket = LenientUdp::open(&host, port).await?;
                builder.build_with_transport(socket).map(Connection::Udp)
            }
            "tcp" | "tcp4" | "tcp6" => builder.target((host, port)).connect_tcp().await.map(Connection::Tcp),
            other => {
                return Err(format!("unsupported transport {other}://; expected udp:// or tcp://").into());
            }
        };
        let connection = connection.map_err(net::classified)?;
        Ok(Self { connection, version, walk: walk.clone(), stats: RequestStats::default() })
    }

    /// Fetches all values that a module needs.
    pub async fn fetch_module(&mut self, module: &Module) -> Result<Values, ClassifiedError> {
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
    async fn matching_rows(&mut self, filter: &Filter) -> Result<Vec<u32>, ClassifiedError> {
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
    async fn walk_subtree(&mut self, root: &[u32], values: &mut Values) -> Result<(), ClassifiedError> {
        let mut last = Oid::from_slice(root);
        let (mut is_subtree_empty, mut seen) = (true, HashSet::new());
        // Stop at a repeated request, because the walk would loop forever.
        'walk: while seen.insert(last.clone()) {
            let requested = last.clone();
            let varbinds =
                self.send_with_retries(SnmpRequest::Next(&requested, self.walk.max_repetitions)).await?;
            for VarBind { oid, value } in varbinds {
                if value.is_exception() || !oid.arcs().starts_with(root) || oid.arcs() == root {
                    break 'walk;
                }
                // The order within a response does not affect progress, so gosnmp does not check it either.
                if oid.arcs() <= requested.arcs() && !self.walk.allow_nonincreasing_oids {
                    return Err(format!(
                        "the device returned a non-increasing OID after {requested}; set \
                         allow_nonincreasing_oids"
                    )
                    .into());
                }
                is_subtree_empty = false;
                values.insert(oid.arcs().to_vec(), value);
                if values.len() > MAX_VALUES {
                    return Ok(());
                }
                last = oid;
            }
        }
        if is_subtree_empty {
            store_values(self.send_with_retries(SnmpRequest::Root(&last)).await?, values);
        }
        Ok(())
    }

    async fn send_with_retries(&mut self, request: SnmpRequest<'_>) -> Result<Vec<VarBind>, ClassifiedError> {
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
                // As in gosnmp, an error status ends only the walk that caused it.
                Err(error) if has_error_status(&error) && !matches!(request, SnmpRequest::Get(_)) => {
                    tracing::debug!(%error, "an error status ended an SNMP walk");
                    return Ok(Vec::new());
                }
                Err(error) => return Err(net::classified(error)),
            }
        }
    }
}

/// Creates the DES salt generator of a session. A salt consists of an epoch and a message counter (RFC 3414,
/// 8.1.1.1). Each session gets its own epoch. Epochs are not persisted: a random first epoch makes reuse
/// after a restart or by another collector unlikely.
fn des_salt_state() -> Result<DesSaltState, String> {
    /// `restart` increments the epoch, and the result must fit in 31 bits.
    const MAX_PREVIOUS_EPOCH: u32 = (1 << 31) - 2;
    static SESSIONS: LazyLock<AtomicU32> = LazyLock::new(|| AtomicU32::new(rand::random()));
    let previous = SESSIONS.fetch_add(1, Ordering::Relaxed) % MAX_PREVIOUS_EPOCH + 1;
    PersistedDesSaltState::new(previous)
        .and_then(|previous| DesSaltState::restart(previous, |_| Ok::<(), Infallible>(())))
        .map_err(|error| error.to_string())
}

async fn send_request<T: async_snmp::Transport + 'static>(
    client: &Client<T>,
    version: Version,
    request: &SnmpRequest<'_>,
) -> async_snmp::Result<Vec<VarBind>> {
    match request {
        SnmpRequest::Get(oids) => Ok(client.get_many(oids).await?.varbinds),
        SnmpRequest::Root(oid) => Ok(client.get_many(std::slice::from_ref(*oid)).await?.varbinds),
        SnmpRequest::Next(oid, _) if version == Version::V1 => Ok(client.get_next(oid).await?.varbinds),
        SnmpRequest::Next(oid, batch_size) => client.get_bulk(&[(*oid).clone()], 0, *batch_size).await,
    }
}

fn has_error_status(error: &async_snmp::Error) -> bool {
    matches!(error, async_snmp::Error::Snmp { .. })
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

#[cfg(test)]
mod tests {
    use tokio::net::UdpSocket;

    use super::super::config::Config;
    use super::*;

    /// The column, row and encoded value of an OID `1.3.<column>.<row>`.
    type Row = (u8, u8, &'static [u8]);

    const INTEGER: &[u8] = &[2, 1, 7];
    const NO_SUCH_INSTANCE: &[u8] = &[0x81, 0];
    const NEXT_SUBTREE: Row = (9, 1, INTEGER);

    /// Encodes a BER element of less than 128 bytes.
    fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        [vec![tag, u8::try_from(content.len()).unwrap()], content].concat()
    }

    /// Splits a BER element of less than 128 bytes into its children.
    fn children(parent: &[u8]) -> Vec<&[u8]> {
        let (mut rest, mut found) = (&parent[2..], Vec::new());
        while !rest.is_empty() {
            let (child, tail) = rest.split_at(2 + usize::from(rest[1]));
            found.push(child);
            rest = tail;
        }
        found
    }

    /// Responds with one row for each column except column 2, which has the given rows or error status.
    fn mock_response(request: &[u8], second_column: Result<Vec<Row>, u8>) -> Vec<u8> {
        let message = children(request);
        let pdu = children(message[2]);
        let column = children(children(pdu[3])[0])[0][3];
        let rows = if column == 2 { second_column } else { Ok(vec![(column, 1, INTEGER), NEXT_SUBTREE]) };
        let (status, varbinds) = match rows {
            Ok(rows) => {
                let mut content = Vec::new();
                for (column, row, value) in rows {
                    content.extend(element(0x30, &[&[6, 3, 0x2b, column, row], value]));
                }
                (0, element(0x30, &[&content]))
            }
            Err(status) => (status, pdu[3].to_vec()),
        };
        let pdu = element(0xa2, &[pdu[0], &[2, 1, status, 2, 1, u8::from(status > 1)], &varbinds]);
        element(0x30, &[message[0], message[1], &pdu])
    }

    /// Fetches a module from a mock device and returns the column and row of each value.
    async fn fetch(
        module: &str,
        second_column: Result<Vec<Row>, u8>,
    ) -> Result<Vec<(u32, u32)>, ClassifiedError> {
        let device = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        let address = device.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            let mut buffer = [0; 256];
            while let Ok((length, sender)) = device.recv_from(&mut buffer).await {
                let response = mock_response(&buffer[..length], second_column.clone());
                device.send_to(&response, sender).await.unwrap();
            }
        });
        let config = Config::parse(&format!("modules:\n  m:\n    {module}\n")).unwrap();
        let module = &config.modules["m"];
        let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
        let mut session = Session::open(&address, Auth::v2c("public"), &module.walk_params, deadline).await?;
        Ok(session.fetch_module(module).await?.keys().map(|oid| (oid[2], oid[3])).collect())
    }

    const THREE_WALKS: &str = "walk: [1.3.1, 1.3.2, 1.3.3]";

    #[tokio::test]
    async fn error_status_ends_only_its_walk() {
        // tooBig, noSuchName, genErr and authorizationError.
        for status in [1, 2, 5, 16] {
            assert_eq!(fetch(THREE_WALKS, Err(status)).await, Ok(vec![(1, 1), (3, 1)]), "{status}");
        }
        assert!(fetch("get: [1.3.2]", Err(5)).await.is_err());
    }

    #[tokio::test]
    async fn exception_ends_only_its_walk() {
        let rows = vec![(2, 1, INTEGER), (2, 1, NO_SUCH_INSTANCE)];
        assert_eq!(fetch(THREE_WALKS, Ok(rows)).await, Ok(vec![(1, 1), (2, 1), (3, 1)]));
    }

    #[tokio::test]
    async fn rows_may_be_unordered_within_a_response() {
        let rows = vec![(2, 2, INTEGER), (2, 1, INTEGER), NEXT_SUBTREE];
        assert_eq!(fetch(THREE_WALKS, Ok(rows)).await, Ok(vec![(1, 1), (2, 1), (2, 2), (3, 1)]));
        let error = fetch(THREE_WALKS, Ok(vec![(2, 1, INTEGER)])).await.unwrap_err();
        assert!(error.message.contains("non-increasing"), "{error}");
    }

    #[tokio::test]
    async fn empty_ip_address_is_accepted() {
        const EMPTY_ADDRESS: &[u8] = &[0x40, 0];
        let rows = vec![(2, 1, EMPTY_ADDRESS), (2, 2, INTEGER), NEXT_SUBTREE];
        assert_eq!(fetch(THREE_WALKS, Ok(rows)).await, Ok(vec![(1, 1), (2, 1), (2, 2), (3, 1)]));
    }
}
