//! Tests over TLS and HTTP/2, as with a real API server, where requests share connections.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{self, BoxStream, StreamExt as _};
use http::{Response, Uri};
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use kubernetes::object::{Event, Pod};
use kubernetes::{AnyView as _, Changes};
use testkit::tls::Http2Proxy;
use testkit::until;
use tokio::net::TcpListener;

use super::*;

/// Longer than a watch and its grace period.
const STALL_TIME: Duration = Duration::from_secs(215);

/// A proxy that terminates TLS and selects HTTP/2.
pub struct TlsProxy {
    pub access: Access,
    connections: Arc<AtomicUsize>,
}

impl TlsProxy {
    pub async fn start(backend: SocketAddr) -> Self {
        let Http2Proxy { url, certificate, connections } = Http2Proxy::start(backend).await;

        let mut client = Box::<HttpClientConfig>::default();
        client.tls_config.ca_pem = certificate;
        Self { access: Access::Server { url: url.parse().unwrap(), client }, connections }
    }

    pub async fn for_server(server: &ApiServer) -> Self {
        Self::start(server.address()).await
    }

    /// Starts a server that responds with the frames that `handler` returns.
    async fn for_handler(handler: impl Fn(&Uri) -> Frames + Clone + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(testkit::server::serve(listener, move |request| {
            let frames = handler(request.uri()).map(|data| Ok(Frame::data(data)));
            std::future::ready(Ok::<_, Infallible>(Response::new(StreamBody::new(frames))))
        }));

        Self::start(address).await
    }
}

type Frames = BoxStream<'static, Bytes>;

/// Returns a streaming list of one pod, after which the watch stays open and silent.
fn list_then_silence(name: &str) -> Frames {
    let end = json!({"resourceVersion": "1", "annotations": {"k8s.io/initial-events-end": "true"}});
    let events = [
        json!({"type": "ADDED", "object": pod(name, "1")}),
        json!({"type": "BOOKMARK", "object": {"metadata": end}}),
    ];

    stream::iter(events).map(|event| format!("{event}\n").into()).chain(stream::pending()).boxed()
}

async fn skip(duration: Duration) {
    tokio::time::pause();
    tokio::time::advance(duration).await;
    tokio::time::resume();
}

/// Waits until a counter stops growing, and returns its value.
async fn final_value(counter: &AtomicUsize) -> usize {
    loop {
        let before = counter.load(SeqCst);
        tokio::time::sleep(Duration::from_millis(300)).await;
        if counter.load(SeqCst) == before {
            return before;
        }
    }
}

/// Returns a server with endless logs, and the number of their bytes that it has produced.
async fn server_with_endless_logs(line_length: usize) -> (TlsProxy, Arc<AtomicUsize>) {
    let written = Arc::new(AtomicUsize::new(0));
    let counter = written.clone();
    let proxy = TlsProxy::for_handler(move |uri| {
        if uri.path() != "/log" {
            return list_then_silence("p");
        }
        let counter = counter.clone();
        let line = Bytes::from(vec![b'x'; line_length]);
        stream::repeat(line).inspect(move |line| _ = counter.fetch_add(line.len(), SeqCst)).boxed()
    });

    (proxy.await, written)
}

#[tokio::test]
async fn unread_responses_do_not_block_a_watch_on_their_connection() {
    // h2 has a separate limit for small frames.
    for (line_length, count) in [(16 << 10, 30), (80, 1)] {
        let (proxy, written) = server_with_endless_logs(line_length).await;
        let api = Watches::shared().api(&proxy.access);
        let mut unread = Vec::new();
        for _ in 0..count {
            unread.push(api.get(&["log"], &[], "*/*").await.unwrap());
        }
        final_value(&written).await;

        let view = Watches::shared().view::<Pod>(&proxy.access, Query::default());

        until("the initial list", || view.is_complete()).await;
        assert_eq!(proxy.connections.load(SeqCst), 1, "lines of {line_length} bytes");
    }
}

#[tokio::test]
async fn paused_logs_are_bounded_and_do_not_block_another_log() {
    const PAUSED: usize = 40;
    const MAX_WINDOW: usize = 256 << 10;
    let (proxy, written) = server_with_endless_logs(300).await;
    let api = Watches::shared().api(&proxy.access);
    let mut paused = Vec::new();
    for _ in 0..PAUSED {
        paused.push(api.get_log(&["log"], &[]).await.unwrap());
    }

    // The server holds a line that does not fit.
    assert!(final_value(&written).await <= PAUSED * (MAX_WINDOW + 1024));

    let another = api.get_log(&["log"], &[]).await.unwrap();
    for response in [another, paused.remove(0)] {
        let mut body = response.into_body();
        let mut read = 0;
        while read < 2 * MAX_WINDOW {
            read += body.frame().await.unwrap().unwrap().into_data().unwrap().len();
        }
    }
    assert_eq!(proxy.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn stalled_watch_is_reported_until_a_new_connection_delivers_data() {
    let (recovered, recovery) = tokio::sync::watch::channel(false);
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    let proxy = TlsProxy::for_handler(move |_| {
        if count.fetch_add(1, SeqCst) == 0 {
            return list_then_silence("old");
        }
        let mut recovery = recovery.clone();
        let list = async move {
            recovery.changed().await.unwrap();
            list_then_silence("new")
        };
        stream::once(list).flatten().boxed()
    })
    .await;
    let mut view = Watches::shared().view::<Pod>(&proxy.access, Query::default());
    until("the initial list", || view.is_complete()).await;

    skip(STALL_TIME).await;
    until("the next watch", || requests.load(SeqCst) == 2).await;
    assert_eq!(proxy.connections.load(SeqCst), 2);

    // A response head alone does not end the failure.
    final_value(&requests).await;
    skip(Duration::from_secs(60)).await;
    let status = view.take_status();
    let message = status.failure().unwrap().message;
    assert!(
        message.starts_with("cannot watch pods in all namespaces: the watch received nothing"),
        "{message}"
    );
    assert_eq!((status.failures, status.objects), (1, 1));

    recovered.send_replace(true);
    until("the new list", || view.objects().get("a/new").is_some()).await;
    assert!(view.take_status().failure().is_none());
}

#[tokio::test]
async fn quiet_watch_that_the_server_ends_is_no_failure() {
    let server = ApiServer::start().await;
    server.faults(|faults| faults.bookmark_interval = Duration::from_secs(3600));
    let proxy = TlsProxy::for_server(&server).await;
    let mut view = Watches::shared().view::<Pod>(&proxy.access, Query::default());
    until("the initial list", || view.is_complete()).await;

    for watches in 1..=4 {
        let uri = server.requests().pop().unwrap().uri;
        let seconds = uri.split(['&', '=']).skip_while(|part| *part != "timeoutSeconds").nth(1).unwrap();
        skip(Duration::from_secs(seconds.parse().unwrap())).await;
        until("the next watch", || server.requests().len() > watches).await;
        // The server starts its timer after it has recorded the request.
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    let is_list: Vec<bool> =
        server.requests().iter().map(|request| request.uri.contains("sendInitialEvents")).collect();
    assert_eq!(is_list, [true, false, false, false, true]);
    assert_eq!((view.take_status().failures, proxy.connections.load(SeqCst)), (0, 1));
}

#[tokio::test]
async fn stalled_stream_of_changes_fails() {
    let proxy = TlsProxy::for_handler(|uri| {
        if uri.query().is_some_and(|query| query.contains("watch=")) {
            let bookmark = json!({"type": "BOOKMARK", "object": {"metadata": {"resourceVersion": "2"}}});
            return stream::iter([format!("{bookmark}\n").into()]).chain(stream::pending()).boxed();
        }
        stream::iter([json!({"metadata": {"resourceVersion": "1"}, "items": []}).to_string().into()]).boxed()
    })
    .await;
    let api = Watches::shared().api(&proxy.access);
    let mut changes = Changes::<Event>::open(api, Query::default(), "1").await.unwrap();
    changes.next().await.unwrap();

    skip(STALL_TIME).await;

    let error = changes.next().await.err().unwrap();
    assert!(error.message.starts_with("the watch received nothing"), "{error}");
}
