//! Tests of connecting to a server without a request.

use http::Uri;
use net::Step;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket};

use crate::support::{TestCa, client, quoted};

#[tokio::test]
async fn tls_server_gets_a_handshake_and_an_orderly_close() {
    let authority = TestCa::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let uri: Uri = format!("https://localhost:{}/", listener.local_addr().unwrap().port()).parse().unwrap();
    let client = client(&format!("tls_config {{\nca_pem = {}\n}}", quoted(&authority.pem)));

    let serve = async {
        let (socket, _) = listener.accept().await.unwrap();
        let mut stream = authority.acceptor("localhost", None).accept(socket).await.unwrap();
        stream.write_all(b"settings").await.unwrap();

        // This fails after a reset, or without `close_notify`.
        stream.read_to_end(&mut Vec::new()).await.unwrap()
    };
    let (result, received_bytes) = tokio::join!(client.check_connection(&uri), serve);

    assert_eq!(result, Ok(()));
    assert_eq!(received_bytes, 0);
}

#[tokio::test]
async fn error_names_the_step_but_no_credentials() {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let uri: Uri = format!("http://me:hunter2@{}/", socket.local_addr().unwrap()).parse().unwrap();

    let error = client("").check_connection(&uri).await.unwrap_err();

    assert_eq!(error.step, Step::Connect);
    assert!(!error.to_string().contains("hunter2"), "{error}");
}
