//! A proxy for `HTTPS_PROXY` that leads a client with a fixed URL to a mock.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};

/// Starts a proxy that ends the TLS session of every tunnel, and connects it to `api`.
pub async fn start_proxy(certificates: &Path, api: SocketAddr) -> SocketAddr {
    let chain = vec![CertificateDer::from_pem_file(certificates.join("cert.pem")).unwrap()];
    let key = PrivateKeyDer::from_pem_file(certificates.join("key.pem")).unwrap();
    let builder = ServerConfig::builder_with_provider(net::ring_provider().into());
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = TlsAcceptor::from(Arc::new(builder.with_single_cert(chain, key).unwrap()));

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            tokio::spawn(tunnel(client, tls.clone(), api));
        }
    });
    address
}

async fn tunnel(mut client: TcpStream, tls: TlsAcceptor, api: SocketAddr) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(client.read_u8().await?);
    }
    client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;

    tokio::io::copy_bidirectional(&mut tls.accept(client).await?, &mut TcpStream::connect(api).await?)
        .await
        .map(drop)
}
