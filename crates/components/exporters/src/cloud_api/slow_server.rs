//! A mock of a cloud API with the latency and bandwidth of a distant region.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::Value;
use testkit::link::SlowLink;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

/// The reaction of the server to a request.
pub(crate) enum Reply {
    Json(Value),
    Xml(&'static str),
    /// Closes the connection without a response.
    Close,
    /// Closes the connection in the middle of the body.
    Truncate,
}

/// Maps the URL and the body of a request to its reply.
type Handler = dyn Fn(&str, &str) -> Reply + Send + Sync;

/// The concurrency that the server has observed. An account is a project or a subscription.
#[derive(Default)]
pub(crate) struct Load {
    requests_by_account: BTreeMap<String, usize>,
    pub peak_accounts: usize,
    pub peak_requests_of_one_account: usize,
}

impl Load {
    fn start_request(&mut self, account: &str) {
        let requests = self.requests_by_account.entry(account.to_owned()).or_default();
        *requests += 1;
        self.peak_requests_of_one_account = self.peak_requests_of_one_account.max(*requests);

        let accounts = self.requests_by_account.values().filter(|requests| **requests > 0).count();
        self.peak_accounts = self.peak_accounts.max(accounts);
    }

    fn finish_request(&mut self, account: &str) {
        *self.requests_by_account.get_mut(account).unwrap() -= 1;
    }
}

/// The server. It runs until its runtime stops.
pub(crate) struct SlowServer {
    pub url: String,
    pub load: Arc<Mutex<Load>>,
}

impl SlowServer {
    pub async fn start(handler: impl Fn(&str, &str) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { url: format!("http://{}", listener.local_addr().unwrap()), load: Arc::default() };

        let handler: Arc<Handler> = Arc::new(handler);
        let load = server.load.clone();
        let link = Arc::new(SlowLink::default());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(BufReader::new(stream), handler.clone(), load.clone(), link.clone()));
            }
        });
        server
    }
}

async fn serve(
    mut stream: BufReader<TcpStream>,
    handler: Arc<Handler>,
    load: Arc<Mutex<Load>>,
    link: Arc<SlowLink>,
) {
    while let Some((url, body)) = read_request(&mut stream).await {
        let response = match handler(&url, &body) {
            Reply::Json(value) => value.to_string(),
            Reply::Xml(text) => text.to_owned(),
            Reply::Close => return,
            Reply::Truncate => {
                return stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n{").await.unwrap();
            }
        };

        let account = url.trim_start_matches("/v3").split('/').nth(2).unwrap_or_default();
        load.lock().start_request(account);
        link.round_trip(url.len() + body.len() + response.len()).await;
        load.lock().finish_request(account);

        let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{response}", response.len());
        stream.write_all(response.as_bytes()).await.unwrap();
    }
}

/// Returns the URL and the body of the next request, or `None` if the client has disconnected.
async fn read_request(stream: &mut BufReader<TcpStream>) -> Option<(String, String)> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        stream.read_line(&mut head).await.ok().filter(|length| *length > 0)?;
    }

    let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    stream.read_exact(&mut body).await.ok()?;

    Some((head.split(' ').nth(1)?.to_owned(), String::from_utf8(body).ok()?))
}
