//! A minimal ZooKeeper client that reads trees of nodes.
//!
//! It implements the native protocol (`zookeeper.jute` and `ClientCnxn.java` in
//! <https://github.com/apache/zookeeper>). All versions since 3.0 support the messages used here.

use std::time::Duration;

use byte_reader::ByteReader as _;
use component::{ClassifiedError, ErrorKind};
use net::{BoxedStream, Dialer, TlsConfig};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, timeout_at};

/// The default server port.
const DEFAULT_PORT: u16 = 2181;
/// The session timeout in milliseconds, which is much longer than the polling interval.
const SESSION_TIMEOUT_MS: i32 = 30_000;
/// The maximum number of nodes whose requests are pipelined.
const BATCH_SIZE: usize = 64;
/// The maximum response size. Servers reject nodes above 1 MB (`jute.maxbuffer`), but child lists can be
/// larger.
const MAX_RESPONSE_SIZE: usize = 64 << 20;
/// The maximum total number of nodes, far more than any real registry has.
const MAX_NODES: usize = 1_000_000;
/// The maximum total size of the paths and data of all nodes.
const MAX_TREE_SIZE: usize = 256 << 20;

const GET_DATA: i32 = 4;
const GET_CHILDREN: i32 = 8;
/// The error code for a node that does not exist.
const NO_NODE: i32 = -101;

/// A node's path and data.
pub type Node = (String, Vec<u8>);

/// A client that connects to one of several servers and reuses the connection.
pub struct ZooKeeper {
    servers: Vec<(String, u16)>,
    timeout: Duration,
    dialer: Dialer,
    current_server: usize,
    stream: Option<BoxedStream>,
}

/// Parses a server address into host and port.
pub fn parse_address(server: &str) -> Result<(String, u16), String> {
    match server.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && (!host.contains(':') || host.ends_with(']')) => {
            let port =
                port.parse().map_err(|_| format!("server {server:?} has an invalid port; use host:port"))?;
            Ok((host.trim_matches(['[', ']']).to_owned(), port))
        }
        _ => Ok((server.to_owned(), DEFAULT_PORT)),
    }
}

impl ZooKeeper {
    pub fn new(servers: &[String], timeout: Duration) -> Result<Self, String> {
        let servers = servers.iter().map(|server| parse_address(server)).collect::<Result<_, _>>()?;
        let dialer = Dialer::new(&TlsConfig::default()).map_err(|error| error.to_string())?;
        Ok(Self { servers, timeout, dialer, current_server: 0, stream: None })
    }

    /// Reads all nodes at and below `paths`.
    pub async fn read_tree(&mut self, paths: &[String]) -> Result<Vec<Node>, ClassifiedError> {
        let mut failures = Vec::new();
        // Allow one extra attempt, because the cached connection may have closed while it was idle.
        for _ in 0..=self.servers.len() {
            let (host, port) = self.servers[self.current_server].clone();
            match self.read(&host, port, paths).await {
                Ok(nodes) => return Ok(nodes),
                Err(error) => failures.push(error.context(format_args!("{host}:{port}"))),
            }
            self.current_server = (self.current_server + 1) % self.servers.len();
        }
        failures.dedup();
        Err(ClassifiedError::join(&failures))
    }

    async fn read(&mut self, host: &str, port: u16, paths: &[String]) -> Result<Vec<Node>, ClassifiedError> {
        let mut stream = match self.stream.take() {
            Some(stream) => stream,
            None => {
                let deadline = Instant::now() + self.timeout;
                let mut stream = self.dialer.connect(host, port, deadline).await.map_err(net::classified)?;
                with_timeout(self.timeout, open_session(&mut stream)).await?;
                stream
            }
        };
        let (mut nodes, mut size) = (Vec::new(), 0);
        let mut level: Vec<String> = paths
            .iter()
            .map(|path| if path.len() > 1 { path.trim_end_matches('/') } else { path }.to_owned())
            .collect();
        while !level.is_empty() {
            let mut children = Vec::new();
            for batch in level.chunks(BATCH_SIZE) {
                let read = read_nodes(&mut stream, batch, &mut nodes, &mut children, &mut size);
                with_timeout(self.timeout, read).await?;
            }
            if nodes.len() + children.len() > MAX_NODES {
                return Err(format!("more than {MAX_NODES} nodes").into());
            }
            level = children;
        }
        self.stream = Some(stream);
        Ok(nodes)
    }
}

async fn with_timeout<T>(
    limit: Duration,
    future: impl Future<Output = Result<T, ClassifiedError>>,
) -> Result<T, ClassifiedError> {
    let timed_out = || ErrorKind::Timeout.error(format!("no response within {limit:?}"));

    timeout_at(Instant::now() + limit, future).await.map_err(|_| timed_out())?
}

/// Opens a session.
async fn open_session(stream: &mut BoxedStream) -> Result<(), ClassifiedError> {
    let mut request = Vec::new();
    request.extend(0_i32.to_be_bytes()); // protocol version
    request.extend(0_i64.to_be_bytes()); // last transaction ID seen
    request.extend(SESSION_TIMEOUT_MS.to_be_bytes());
    request.extend(0_i64.to_be_bytes()); // session ID: 0 creates a new session
    request.extend(16_i32.to_be_bytes());
    request.extend([0; 16]); // session password
    request.push(1); // accept a read-only server
    send(stream, &request).await?;
    let response = receive(stream).await?;
    let session_timeout = Reader(&response[4.min(response.len())..]).int()?;
    if session_timeout > 0 { Ok(()) } else { Err("the server did not grant a session".into()) }
}

/// Requests the data and children of each node. Responses arrive in request order. `size` is the total
/// size of the paths and data read so far.
async fn read_nodes(
    stream: &mut BoxedStream,
    paths: &[String],
    nodes: &mut Vec<Node>,
    children: &mut Vec<String>,
    size: &mut usize,
) -> Result<(), ClassifiedError> {
    for path in paths {
        for kind in [GET_DATA, GET_CHILDREN] {
            let mut request = Vec::new();
            request.extend(kind.to_be_bytes()); // request ID; responses are matched by order
            request.extend(kind.to_be_bytes());
            request.extend((path.len() as i32).to_be_bytes());
            request.extend(path.as_bytes());
            request.push(0); // no watch
            send(stream, &request).await?;
        }
    }
    for path in paths {
        if let Some(data) = read_payload(stream).await? {
            *size += data.len();
            nodes.push((path.clone(), Reader(&data).buffer()?.to_vec()));
        }
        if let Some(names) = read_payload(stream).await? {
            let mut names = Reader(&names);
            let parent = if path == "/" { "" } else { path };
            // Each child copies the path of its parent, so check the limits before allocating.
            let count = usize::try_from(names.int()?).unwrap_or_default();
            if children.len() + count > MAX_NODES {
                return Err(format!("more than {MAX_NODES} nodes").into());
            }
            if count.saturating_mul(parent.len()) > MAX_RESPONSE_SIZE {
                return Err(format!("the child paths of a node exceed {MAX_RESPONSE_SIZE} bytes").into());
            }
            for _ in 0..count {
                let child = format!("{parent}/{}", String::from_utf8_lossy(names.buffer()?));
                *size += child.len();
                children.push(child);
            }
        }
        if *size > MAX_TREE_SIZE {
            return Err(
                format!("the nodes exceed {} MiB; use more specific paths", MAX_TREE_SIZE >> 20).into()
            );
        }
    }
    Ok(())
}

/// Reads the payload of the next response. Returns `None` if the node does not exist.
async fn read_payload(stream: &mut BoxedStream) -> Result<Option<Vec<u8>>, ClassifiedError> {
    let response = receive(stream).await?;
    // The header contains the request ID, the last transaction ID and the error code.
    let error = Reader(response.get(12..).unwrap_or_default()).int()?;
    match error {
        0 => Ok(Some(response[16..].to_vec())),
        NO_NODE => Ok(None),
        -102 => Err("no permission to read a node".into()),
        other => Err(format!("the server returned error code {other}").into()),
    }
}

async fn send(stream: &mut BoxedStream, message: &[u8]) -> Result<(), ClassifiedError> {
    let mut framed = (message.len() as i32).to_be_bytes().to_vec();
    framed.extend(message);
    stream.write_all(&framed).await.map_err(net::classified)
}

async fn receive(stream: &mut BoxedStream) -> Result<Vec<u8>, ClassifiedError> {
    let length = stream.read_i32().await.map_err(net::classified)?;
    let length = usize::try_from(length).ok().filter(|length| *length <= MAX_RESPONSE_SIZE);
    let length = length.ok_or("the peer is not a ZooKeeper server, or its response is too large")?;
    let mut message = vec![0; length];
    stream.read_exact(&mut message).await.map_err(net::classified)?;
    Ok(message)
}

/// Decodes integers and length-prefixed buffers.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn int(&mut self) -> Result<i32, String> {
        self.0.take_array().map(i32::from_be_bytes).map_err(|_| "the server response is truncated".into())
    }

    /// Reads a buffer. A node without data has the length -1, which yields an empty slice.
    fn buffer(&mut self) -> Result<&'a [u8], String> {
        let length = usize::try_from(self.int()?).unwrap_or_default();
        self.0.take_bytes(length).map_err(|_| "the server response is truncated".into())
    }
}

/// Fuzzing entry point for the responses of a session that reads two nodes.
pub fn fuzz(data: &[u8]) {
    let session = async {
        let mut stream = replay(data);
        open_session(&mut stream).await?;
        let paths = ["/".to_owned(), "/a".to_owned()];
        read_nodes(&mut stream, &paths, &mut Vec::new(), &mut Vec::new(), &mut 0).await
    };
    drop(futures_util::FutureExt::now_or_never(session));
}

/// Returns a stream that yields `responses` and discards requests.
fn replay(responses: &[u8]) -> BoxedStream {
    Box::new(tokio::io::join(std::io::Cursor::new(responses.to_vec()), tokio::io::sink()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_server_addresses() {
        assert_eq!(parse_address("a"), Ok(("a".to_owned(), 2181)));
        assert_eq!(parse_address("a:1"), Ok(("a".to_owned(), 1)));
        assert_eq!(parse_address("[::1]:1"), Ok(("::1".to_owned(), 1)));
        assert!(parse_address("a:b").is_err());
    }

    #[test]
    fn truncated_response_is_an_error() {
        assert_eq!(Reader(&[0, 0, 0, 1, 7]).buffer(), Ok(&[7][..]));
        assert_eq!(Reader(&[255, 255, 255, 255]).buffer(), Ok(&[][..]));
        assert!(Reader(&[0, 0, 0, 2, 7]).buffer().is_err() && Reader(&[0]).int().is_err());
    }

    #[tokio::test]
    async fn long_path_with_many_children_is_rejected() {
        let (client, server) = tokio::io::duplex(1 << 20);
        let (mut client, mut server): (BoxedStream, BoxedStream) = (Box::new(client), Box::new(server));
        // Responses with empty data, and with 10,000 empty names.
        send(&mut server, &[0; 20]).await.unwrap();
        let names = [vec![0; 16], 10_000_i32.to_be_bytes().to_vec(), vec![0; 40_000]].concat();
        send(&mut server, &names).await.unwrap();
        let result =
            read_nodes(&mut client, &["/a".repeat(5000)], &mut Vec::new(), &mut Vec::new(), &mut 0).await;
        assert!(result.unwrap_err().message.contains("child paths"));
    }

    #[tokio::test]
    async fn total_size_of_nodes_is_bounded() {
        // Responses with empty data, and with no children.
        let response = [20_i32.to_be_bytes().to_vec(), vec![0; 20]].concat();
        let (mut stream, mut size) = (replay(&response.repeat(2)), MAX_TREE_SIZE);
        let paths = ["/a".to_owned()];
        let result = read_nodes(&mut stream, &paths, &mut Vec::new(), &mut Vec::new(), &mut size).await;
        assert!(result.unwrap_err().message.contains("256 MiB"));
    }
}
