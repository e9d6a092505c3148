//! Tests that the kernel does not deliver a request after the client has given up on it.

use bytes::Bytes;
use http::Request;
use http_body_util::Full;
use net::{Client, ClientOptions, Http2Use, HttpClientConfig};
use tokio::io::AsyncReadExt as _;
use tokio::net::{TcpListener, TcpSocket};

/// Small enough for the send buffer of a socket.
const BODY_BYTES: usize = 1 << 20;

fn client(http2: Http2Use) -> Client {
    Client::new(&HttpClientConfig::default(), ClientOptions { http2, ..ClientOptions::default() }).unwrap()
}

/// Returns a listener that buffers little, like a slow link, and a request for it.
fn listener_and_request() -> (TcpListener, Request<Full<Bytes>>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(32 << 10).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();

    let url = format!("http://{}/", socket.local_addr().unwrap());
    let request = Request::post(url).body(Full::new(Bytes::from(vec![0; BODY_BYTES]))).unwrap();
    (socket.listen(1).unwrap(), request)
}

#[tokio::test]
async fn http1_connection_is_reset() {
    let (listener, request) = listener_and_request();
    let client = client(Http2Use::Offered);

    // The client gives up as soon as the request starts to arrive.
    let accept = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.read_u8().await.unwrap();
        socket
    };
    let mut socket = tokio::select! {
        _ = client.send(request) => panic!("the server has not responded"),
        socket = accept => socket,
    };

    let error = socket.read_to_end(&mut Vec::new()).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn http2_stream_is_cancelled_before_its_end() {
    let (listener, request) = listener_and_request();
    let client = client(Http2Use::Always);

    let accept = async {
        let (socket, _) = listener.accept().await.unwrap();
        let mut builder = h2::server::Builder::new();
        builder.initial_window_size(16 << 20).initial_connection_window_size(16 << 20);
        let mut connection = builder.handshake::<_, Bytes>(socket).await.unwrap();
        let stream = connection.accept().await.unwrap().unwrap();

        // The client fills the buffers meanwhile. If it is slower, it only sends less.
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        (connection, stream)
    };
    let (mut connection, (request, _responder)) = tokio::select! {
        _ = client.send(request) => panic!("the server has not responded"),
        accepted = accept => accepted,
    };
    tokio::spawn(async move { connection.accept().await.is_some() });

    let mut body = request.into_body();
    let mut received = 0;
    while let Some(Ok(data)) = body.data().await {
        received += data.len();
    }
    assert!(received < BODY_BYTES, "the whole request has arrived");
}
