//! Tests of connection admission, each with a small budget of its own.

use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const UNLIMITED: usize = usize::MAX;

async fn acceptor(budget: &Arc<Budget>) -> Acceptor {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    Acceptor { budget: budget.clone(), ..Acceptor::new(socket, Traffic::Requests) }
}

async fn connect(acceptor: &Acceptor) -> TcpStream {
    TcpStream::connect(acceptor.address()).await.unwrap()
}

/// Accepts one connection and reads it to its end in the background. Returns the client's side.
async fn serve(acceptor: &mut Acceptor, max_connections: usize) -> (TcpStream, Arc<Usage>) {
    let client = connect(acceptor).await;
    let (mut stream, _) = acceptor.accept(max_connections).await;
    let usage = stream.usage();
    tokio::spawn(async move { tokio::io::copy(&mut stream, &mut tokio::io::sink()).await });
    (client, usage)
}

#[test]
fn listeners_reserve_file_descriptors() {
    for (descriptors, admin, components) in [(128, 32, 48), (1024, 256, 512), (65_536, 4096, 45_056)] {
        assert_eq!((admin_share(descriptors), component_share(descriptors)), (admin, components));
    }
    assert_eq!(component_share(0), 1);
    assert!(component_share(usize::MAX) > 1 << 30);
}

#[tokio::test]
async fn new_connection_evicts_idle_one_of_another_listener() {
    let budget = Budget::new(|| 2);
    let (mut first, mut second) = (acceptor(&budget).await, acceptor(&budget).await);
    let (_busy_client, busy) = serve(&mut first, UNLIMITED).await;
    let _request = busy.begin_request();
    let (mut idle_client, idle) = serve(&mut first, UNLIMITED).await;
    let _new = serve(&mut second, UNLIMITED).await;
    assert_eq!(idle_client.read(&mut [0]).await.unwrap(), 0);
    assert_eq!((busy.is_evicted(), idle.is_evicted(), budget.open.lock().len()), (false, true, 2));
    assert!(!second.should_warn(), "the warning was logged and is now suppressed");
}

#[tokio::test]
async fn full_listener_evicts_only_its_own_connections() {
    let budget = Budget::new(|| 10);
    let (mut first, mut second) = (acceptor(&budget).await, acceptor(&budget).await);
    let (_other_client, other) = serve(&mut first, 1).await;
    let (_own_client, own) = serve(&mut second, 1).await;
    let _new = serve(&mut second, 1).await;
    assert_eq!((other.is_evicted(), own.is_evicted()), (false, true));
}

#[tokio::test]
async fn new_connection_waits_without_data_loss_if_none_is_idle() {
    let budget = Budget::new(|| 1);
    let mut acceptor = acceptor(&budget).await;
    let _first_client = connect(&acceptor).await;
    // It is not read, as under backpressure.
    let (first, _) = acceptor.accept(UNLIMITED).await;
    assert!(first.usage().eviction_rank(Instant::now() + WARNING_INTERVAL).is_none());
    connect(&acceptor).await.write_all(b"data").await.unwrap();
    while acceptor.pending.is_none() {
        assert!(acceptor.accept(UNLIMITED).now_or_never().is_none());
        tokio::task::yield_now().await;
    }
    drop(first);
    let mut received = String::new();
    acceptor.accept(UNLIMITED).await.0.read_to_string(&mut received).await.unwrap();
    assert_eq!(received, "data");
}

#[tokio::test]
async fn idle_connections_do_not_block_http_sender() {
    use crate::server::accept::{AcceptLoop, Settings};
    use crate::server::running::Phase;
    use crate::server::{Handler, Reply, RequestBody, ServerConfig, ServerMetrics};

    struct EmptyHandler;
    impl Handler for EmptyHandler {
        fn route(&self, _: &str) -> &'static str {
            "other"
        }
        fn handle(
            self: Arc<Self>,
            _: http::Request<RequestBody>,
        ) -> futures_util::future::BoxFuture<'static, Reply> {
            Box::pin(async { Reply::new(bytes::Bytes::new().into()) })
        }
    }

    let budget = Budget::new(|| 4);
    let acceptor = acceptor(&budget).await;
    let mut idle = Vec::new();
    for _ in 0..8 {
        idle.push(connect(&acceptor).await);
    }
    let mut sender = connect(&acceptor).await;
    let source = "http {\nserver_read_timeout = \"1h\"\n}";
    let config: ServerConfig = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
    let (_phase, phases) = tokio::sync::watch::channel(Phase::Open(0));
    let accept_loop = AcceptLoop {
        handler: Arc::new(EmptyHandler),
        metrics: ServerMetrics::register("test", &prometheus::Registry::new()).unwrap(),
        settings: Arc::new(arc_swap::ArcSwap::from_pointee(Settings::new(&config.http).unwrap())),
        phases,
        release: tokio::sync::oneshot::channel().0,
    };
    tokio::spawn(accept_loop.run(acceptor));
    sender.write_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n").await.unwrap();
    let mut response = String::new();
    sender.read_to_string(&mut response).await.unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(budget.open.lock().len() <= 4);
    assert_eq!(idle[0].read(&mut [0]).await.unwrap(), 0);
}
