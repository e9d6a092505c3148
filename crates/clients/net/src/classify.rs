//! Determines the kind of an error from the operating system, rustls, hyper or this crate.

use std::error::Error as StdError;
use std::io;

use error_kind::{ClassifiedError, ErrorKind};
use rustls::{AlertDescription, InvalidMessage};

use crate::server::ServeError;
use crate::{ApiError, BodyError, ConfigError, Error, FetchError};

/// The alerts with which a server rejects the client's certificate.
const CLIENT_CERTIFICATE_ALERTS: [AlertDescription; 10] = [
    AlertDescription::BadCertificate,
    AlertDescription::BadCertificateHashValue,
    AlertDescription::BadCertificateStatusResponse,
    AlertDescription::CertificateExpired,
    AlertDescription::CertificateRequired,
    AlertDescription::CertificateRevoked,
    AlertDescription::CertificateUnknown,
    AlertDescription::CertificateUnobtainable,
    AlertDescription::UnknownCA,
    AlertDescription::UnsupportedCertificate,
];

/// The errors of hyper for a response that is not HTTP/1. It has no predicates for them.
const NOT_HTTP1_MESSAGES: [&str; 2] = ["invalid HTTP version", "received unexpected message from connection"];

/// The start of the standard library's message for a failed lookup on Unix. It has no `io::ErrorKind`.
const LOOKUP_FAILED_MESSAGE: &str = "failed to lookup address";
/// `WSAHOST_NOT_FOUND`, the error of a failed lookup on Windows.
const HOST_NOT_FOUND: i32 = 11001;

/// Converts an error to its message and the kind that [`classify`] finds.
#[must_use]
pub fn classified(error: impl StdError + 'static) -> ClassifiedError {
    classify(&error).error(error.to_string())
}

/// Returns the kind of the first error in a chain of sources that has one.
#[must_use]
pub fn classify(error: &(dyn StdError + 'static)) -> ErrorKind {
    let mut next = Some(error);
    while let Some(cause) = next {
        let kind = classify_cause(cause);
        if kind != ErrorKind::Other {
            return kind;
        }
        next = cause.source();
    }

    ErrorKind::Other
}

fn classify_cause(error: &(dyn StdError + 'static)) -> ErrorKind {
    if let Some(error) = error.downcast_ref::<io::Error>() {
        classify_io(error)
    } else if let Some(error) = error.downcast_ref::<hyper::Error>() {
        classify_hyper(error)
    } else if let Some(error) = error.downcast_ref::<rustls::Error>() {
        classify_tls(error)
    } else if let Some(error) = error.downcast_ref::<ConfigError>() {
        error.kind
    } else if let Some(ServeError::Config(error)) = error.downcast_ref::<ServeError>() {
        error.kind
    } else if let Some(error) = error.downcast_ref::<Error>() {
        error.kind
    } else if let Some(error) = error.downcast_ref::<FetchError>() {
        error.kind()
    } else if let Some(error) = error.downcast_ref::<BodyError>() {
        error.kind()
    } else if let Some(ApiError::Request(error)) = error.downcast_ref::<ApiError>() {
        error.kind()
    } else if let Some(error) = error.downcast_ref::<ClassifiedError>() {
        error.kind
    } else {
        ErrorKind::Other
    }
}

fn classify_hyper(error: &hyper::Error) -> ErrorKind {
    let source = error.source();

    let io_kind = source.and_then(|source| source.downcast_ref::<io::Error>()).map(io::Error::kind);
    if error.is_incomplete_message() || io_kind == Some(io::ErrorKind::ConnectionReset) {
        return ErrorKind::ConnectionClosed;
    }

    // An HTTP/2 client reads the first bytes of an HTTP/1 response as the length of a frame.
    let reason = source.and_then(|source| source.downcast_ref::<h2::Error>()).and_then(h2::Error::reason);
    if reason == Some(h2::Reason::FRAME_SIZE_ERROR) {
        return ErrorKind::WrongProtocol;
    }

    let message = error.to_string();
    if NOT_HTTP1_MESSAGES.iter().any(|start| message.starts_with(start)) {
        return ErrorKind::WrongProtocol;
    }

    ErrorKind::Other
}

fn classify_io(error: &io::Error) -> ErrorKind {
    if cfg!(windows) && error.raw_os_error() == Some(HOST_NOT_FOUND) {
        return ErrorKind::Dns;
    }

    // `source` skips the error that an `io::Error` wraps.
    let Some(inner) = error.get_ref() else { return ErrorKind::of_io(error) };
    let kind = classify_cause(inner);
    if kind != ErrorKind::Other {
        return kind;
    }

    let message = inner.to_string();
    if message.starts_with(LOOKUP_FAILED_MESSAGE) {
        return ErrorKind::Dns;
    }

    // With TLS 1.3, the alert arrives after the handshake, and h2 keeps only the text of an I/O error.
    let mut alerts = CLIENT_CERTIFICATE_ALERTS.into_iter().map(rustls::Error::AlertReceived);
    if alerts.any(|alert| alert.to_string() == message) {
        return ErrorKind::ClientCertificate;
    }

    ErrorKind::of_io(error)
}

fn classify_tls(error: &rustls::Error) -> ErrorKind {
    match error {
        rustls::Error::AlertReceived(alert) if CLIENT_CERTIFICATE_ALERTS.contains(alert) => {
            ErrorKind::ClientCertificate
        }
        // With TLS 1.2, many servers report a missing certificate as a general handshake failure.
        rustls::Error::AlertReceived(AlertDescription::HandshakeFailure)
        | rustls::Error::InvalidCertificate(_)
        | rustls::Error::NoCertificatesPresented => ErrorKind::Certificate,
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => ErrorKind::NotTls,
        _ => ErrorKind::Other,
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use http::Request;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;
    use crate::{Client, ClientOptions, Http2Use, HttpClientConfig};

    async fn kind_of_request(url: String) -> ErrorKind {
        kind_with_options(url, ClientOptions::default()).await
    }

    async fn kind_with_options(url: String, options: ClientOptions) -> ErrorKind {
        let client = Client::new(&HttpClientConfig::default(), options).unwrap();
        let request = Request::get(url).body(Default::default()).unwrap();

        client.send(request).await.err().unwrap().kind
    }

    /// Starts a server that responds to any data with `response`, and then closes its side.
    async fn server(response: &'static [u8]) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();

        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                stream.readable().await.unwrap();
                stream.write_all(response).await.unwrap();
                stream.shutdown().await.unwrap();

                // Closing with unread data would reset the connection.
                let _ = stream.read_to_end(&mut Vec::new()).await;
            }
        });
        address
    }

    #[tokio::test]
    async fn refused_connection_has_its_kind() {
        // A bound socket that does not listen refuses connections and keeps the port reserved.
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}/", closed.local_addr().unwrap());

        assert_eq!(kind_of_request(url).await, ErrorKind::ConnectionRefused);
    }

    #[test]
    fn wrapped_errors_keep_their_kinds() {
        let unknown_issuer = rustls::Error::InvalidCertificate(rustls::CertificateError::UnknownIssuer);
        assert_eq!(classify(&unknown_issuer), ErrorKind::Certificate);
        assert_eq!(classify(&io::Error::other(unknown_issuer)), ErrorKind::Certificate);

        let alert = rustls::Error::AlertReceived(AlertDescription::CertificateRequired);
        assert_eq!(classify(&io::Error::other(alert)), ErrorKind::ClientCertificate);

        let timeout = ErrorKind::Timeout.error("no response");
        assert_eq!(classified(io::Error::other(timeout.clone())), timeout);

        let listen =
            ServeError::Listen { address: ":514".into(), source: io::ErrorKind::PermissionDenied.into() };
        assert_eq!(classify(&listen), ErrorKind::PermissionDenied);
    }

    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[test]
    fn failed_lookup_of_the_standard_library_has_its_kind() {
        use std::net::ToSocketAddrs as _;

        // glibc rejects an empty name without querying a name server.
        let error = ("", 1).to_socket_addrs().unwrap_err();

        assert_eq!(classify(&error), ErrorKind::Dns);
    }

    #[tokio::test]
    async fn responses_in_other_protocols_have_their_kinds() {
        const HTTP1: &[u8] = b"HTTP/1.1 400 Bad Request\r\n\r\n";
        let cases: [(&str, &[u8], ErrorKind); 3] = [
            ("http", b"", ErrorKind::ConnectionClosed),
            ("http", b"SSH-2.0-OpenSSH\r\n\r\n", ErrorKind::WrongProtocol),
            ("https", HTTP1, ErrorKind::NotTls),
        ];

        for (scheme, response, expected) in cases {
            let url = format!("{scheme}://{}/", server(response).await);
            assert_eq!(kind_of_request(url).await, expected);
        }
    }

    #[tokio::test]
    async fn http1_response_to_an_http2_request_is_a_wrong_protocol() {
        let url = format!("http://{}/", server(b"HTTP/1.1 400 Bad Request\r\n\r\n").await);
        let options = ClientOptions { http2: Http2Use::Always, ..ClientOptions::default() };

        assert_eq!(kind_with_options(url, options).await, ErrorKind::WrongProtocol);
    }

    #[test]
    fn certificate_alert_is_recognized_with_and_without_its_type() {
        let alert = rustls::Error::AlertReceived(AlertDescription::CertificateRequired);
        let flattened = io::Error::new(io::ErrorKind::InvalidData, alert.to_string());
        let typed = io::Error::new(io::ErrorKind::InvalidData, alert);

        assert_eq!(classify(&typed), ErrorKind::ClientCertificate);
        assert_eq!(classify(&flattened), ErrorKind::ClientCertificate);
    }

    #[test]
    fn boxed_api_error_keeps_its_kind() {
        let failed = FetchError::Failed(ErrorKind::Dns.error("no such host"));
        let boxed: Box<dyn StdError> = Box::new(ApiError::Request(failed));

        assert_eq!(classify(&*boxed), ErrorKind::Dns);
    }
}
