//! Infers the kind of an error that reaches a component's health as a plain string.
//!
//! Do not add fragments. Return a [`ClassifiedError`](component::ClassifiedError) from the code that has the
//! typed error instead; this module can be removed when every component does.

use std::io;

use component::ErrorKind;

/// Lowercase fragments of messages. A bare status code could be a port or a label value, so none is listed.
const FRAGMENTS: &[(ErrorKind, &[&str])] = &[
    (ErrorKind::Dns, &["no such host", "failed to lookup address"]),
    (
        ErrorKind::ClientCertificate,
        &["alert: certificate", "alert: badcertificate", "alert: unsupportedcertificate", "alert: unknownca"],
    ),
    (
        ErrorKind::ConnectionClosed,
        &["connection closed before message completed", "connection error: connection reset"],
    ),
    (ErrorKind::WrongProtocol, &["invalid http version parsed"]),
    (ErrorKind::Certificate, &["certificate"]),
    (ErrorKind::Timeout, &["no response within", "no reply within", "timed out after"]),
    (ErrorKind::Unauthorized, &["401 unauthorized", "status 401"]),
    (ErrorKind::Forbidden, &["403 forbidden", "status 403"]),
    (ErrorKind::RemoteWriteDisabled, &["remote write receiver needs to be enabled"]),
    (ErrorKind::PathNotFound, &["404 not found", "status 404"]),
    (ErrorKind::RateLimited, &["429 too many requests", "status 429"]),
];

/// Returns the kind that a message suggests.
pub(super) fn infer_kind(message: &str) -> ErrorKind {
    let message = message.to_lowercase();

    let matching = FRAGMENTS
        .iter()
        .filter(|(_, fragments)| fragments.iter().any(|fragment| message.contains(fragment)))
        .map(|(kind, _)| *kind);

    ErrorKind::combine(matching.chain(os_error_kinds(&message)))
}

/// Classifies each `(os error N)` in a message by this platform's numbers. A description such as "no space
/// left" is not used, because it could come from a remote server.
fn os_error_kinds(message: &str) -> impl Iterator<Item = ErrorKind> {
    message.split("(os error ").skip(1).filter_map(|rest| {
        let (number, _) = rest.split_once(')')?;
        let error = io::Error::from_raw_os_error(number.parse().ok()?);

        Some(ErrorKind::of_io(&error))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_of_the_operating_system_is_recognized() {
        // A bound socket that does not listen refuses connections and keeps the port reserved.
        let closed = tokio::net::TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let error = std::net::TcpStream::connect(closed.local_addr().unwrap()).unwrap_err();

        let message = format!("a:1: no response within 2s; b:1: {error}");
        assert_eq!(infer_kind(&message), ErrorKind::ConnectionRefused);
    }

    #[test]
    fn fragments_are_recognized() {
        for (message, expected) in [
            ("server returned HTTP status 404 Not Found", ErrorKind::PathNotFound),
            ("status 404: remote write receiver needs to be enabled", ErrorKind::RemoteWriteDisabled),
            ("http://a/sd: the request timed out after 60s", ErrorKind::Timeout),
            ("no reply within 15s", ErrorKind::Timeout),
            ("429 Too Many Requests: ingestion rate limit exceeded", ErrorKind::RateLimited),
            ("received fatal alert: CertificateRequired", ErrorKind::ClientCertificate),
            ("received fatal alert: BadCertificate", ErrorKind::ClientCertificate),
            ("received fatal alert: UnknownCA", ErrorKind::ClientCertificate),
            ("tls: invalid peer certificate: UnknownIssuer", ErrorKind::Certificate),
            ("exchange: connection closed before message completed", ErrorKind::ConnectionClosed),
            ("exchange: connection error: Connection reset by peer", ErrorKind::ConnectionClosed),
            ("500 Internal Server Error: no space left on device", ErrorKind::Other),
            ("status 400: series a{code=\"404\"} is invalid", ErrorKind::Other),
        ] {
            assert_eq!(infer_kind(message), expected, "{message}");
        }
    }
}
