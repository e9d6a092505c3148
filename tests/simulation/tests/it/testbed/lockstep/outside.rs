//! The targets, the pods that push through a load balancer, and a backend for each pipeline.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::{Request, Response, Uri, header};
use http_body_util::{BodyExt as _, Full};
use net::{Error, ResponseBody};
use parking_lot::Mutex;
use rig::chaos::NodeNumber;
use rig::comparison::{Endpoints, Feed, Input, Push, Store};
use scrape::fetch::ResponseFuture;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::time::sleep;

use crate::virtual_time::now_ms;

/// The response time of targets and backends.
const LATENCY: Duration = Duration::from_millis(20);
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

/// How the backends fail.
#[derive(Clone, Copy)]
pub enum BackendFault {
    /// All requests get 503.
    Outage,
    /// The requests of this tenant get 429.
    Throttled(&'static str),
}

/// A node as the load balancer sees it.
pub struct Upstream {
    pub sockets: PathBuf,
    pub is_paused: bool,
}

pub struct Outside {
    pub input: Input,
    pub upstreams: Mutex<BTreeMap<NodeNumber, Upstream>>,
    pub fault: Mutex<Option<BackendFault>>,
    /// The backend of each pipeline, whose name is the host in its URLs.
    pub stores: Mutex<BTreeMap<String, Store>>,
}

pub fn endpoints(sockets: &Path, pipeline: &str) -> Endpoints {
    let [samples, otlp] = [Feed::Samples, Feed::Spans].map(|feed| socket(sockets, pipeline, feed));

    Endpoints {
        targets: "targets.invalid:9100".to_owned(),
        remote_write_server: format!("http {{ listen_address = \"unix:{}\" }}", samples.display()),
        // Only the gRPC server can listen on a Unix socket. With an `http` block, it accepts OTLP/HTTP too.
        otlp_servers: format!(
            "grpc {{\ntransport = \"unix\"\nendpoint = {otlp:?}\n}}\nhttp {{ endpoint = \"127.0.0.1:0\" }}"
        ),
        remote_write_url: format!("http://{pipeline}.invalid/api/v1/write"),
        otlp_url: format!("http://{pipeline}.invalid"),
    }
}

fn socket(sockets: &Path, pipeline: &str, feed: Feed) -> PathBuf {
    sockets.join(pipeline).with_extension(if feed == Feed::Samples { "samples" } else { "otlp" })
}

impl Outside {
    /// Sends the requests of a pod in order. It waits for each response, and retries on another node.
    pub async fn run_pod(self: Arc<Self>, pipeline: &'static str, feed: Feed, pushes: Vec<Push>) {
        for push in pushes {
            sleep(Duration::from_millis((push.at_ms - now_ms()).max(0) as u64)).await;

            for choice in push.choice.. {
                let path = socket(&self.select(feed, choice), pipeline, feed);
                match post(&path, feed, &push.body).await {
                    Ok(response) if response.starts_with("HTTP/1.1 2") => break,
                    other => tracing::info!(pipeline, ?path, response = ?other, "retrying a push"),
                }
                sleep(RETRY_BACKOFF).await;
            }
        }
    }

    /// Spans avoid a paused node: no collector can pair or sample those that their sender still holds.
    fn select(&self, feed: Feed, choice: usize) -> PathBuf {
        let upstreams = self.upstreams.lock();
        let usable =
            Vec::from_iter(upstreams.values().filter(|node| !(node.is_paused && feed == Feed::Spans)));

        usable[choice % usable.len()].sockets.clone()
    }

    fn respond(&self, request: &http::request::Parts, body: &[u8]) -> (u16, String) {
        let is_from = |tenant| request.headers.get("x-scope-orgid").is_some_and(|header| header == tenant);
        let pipeline = request.uri.host().unwrap().trim_end_matches(".invalid");

        match *self.fault.lock() {
            Some(BackendFault::Outage) => (503, "unavailable".to_owned()),
            Some(BackendFault::Throttled(tenant)) if is_from(tenant) => {
                (429, "rate limit exceeded".to_owned())
            }
            _ => self.stores.lock().entry(pipeline.to_owned()).or_default().respond(request.uri.path(), body),
        }
    }
}

async fn post(socket: &Path, feed: Feed, body: &[u8]) -> io::Result<String> {
    let head = format!(
        "POST {} HTTP/1.1\r\nhost: collector\r\nconnection: close\r\ncontent-length: {}\r\n\
         content-type: application/x-protobuf\r\n\r\n",
        feed.path(),
        body.len(),
    );
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(&[head.as_bytes(), body].concat()).await?;

    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

impl scrape::fetch::Transport for Outside {
    fn send(&self, _: Request<Full<Bytes>>) -> ResponseFuture<'_> {
        Box::pin(async move {
            let page = self.input.page(now_ms());
            sleep(LATENCY).await;

            let response = Response::builder().header(header::CONTENT_TYPE, "text/plain; version=0.0.4");
            Ok(response.body(Bytes::from(page).into()).unwrap())
        })
    }
}

impl sink::Transport for Outside {
    fn send(&self, request: Request<Full<Bytes>>) -> BoxFuture<'_, Result<Response<ResponseBody>, Error>> {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let (status, text) = self.respond(&head, &body.collect().await.unwrap().to_bytes());
            sleep(LATENCY).await;

            Ok(Response::builder().status(status).body(Bytes::from(text).into()).unwrap())
        })
    }

    fn check_connection<'a>(&'a self, _: &'a Uri) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async { Ok(()) })
    }
}
