//! Describes TLS handshake failures with a remedy. The same cause always produces the same message, so that
//! it is logged only once.

use std::io;

use jiff::Timestamp;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerIncompatible};
use rustls_pki_types::UnixTime;

use crate::error::format_chain;

/// The minimum requirements, which old servers may not meet.
const REQUIREMENTS: &str = "TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM or ChaCha20-Poly1305, is required";

/// Describes the cause of a failed handshake.
pub(crate) fn describe_handshake_error(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return format_chain(error);
    };
    let remedy = match tls {
        Error::InvalidCertificate(error) => {
            return format!("invalid peer certificate: {}", describe_certificate_error(error));
        }
        Error::AlertReceived(AlertDescription::HandshakeFailure) => {
            format!(
                "the server accepts none of the offered ciphers, or requires a client certificate; {REQUIREMENTS}"
            )
        }
        Error::AlertReceived(AlertDescription::ProtocolVersion | AlertDescription::InsufficientSecurity)
        | Error::PeerIncompatible(
            PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig,
        ) => format!("{REQUIREMENTS}; or min_version or max_version excludes the server's versions"),
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server requires a client certificate: set cert_file and key_file".to_owned()
        }
        Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            "the server does not use TLS on this port: use http instead of https (`scheme` of a scrape), \
             or `tls { insecure = true }` for gRPC"
                .to_owned()
        }
        tls => return tls.to_string(),
    };
    format!("{tls}: {remedy}")
}

fn describe_certificate_error(error: &CertificateError) -> String {
    match error {
        CertificateError::NotValidForNameContext { expected, presented } if presented.is_empty() => format!(
            "not valid for name {:?} because it has no subject alternative names; a common name (CN) is \
             not sufficient",
            expected.to_str()
        ),
        CertificateError::NotValidForNameContext { .. } => {
            format!("{error}; tls_config.server_name sets the expected name")
        }
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("expired at {}", to_timestamp(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("not valid before {}; check the system clock", to_timestamp(*not_before))
        }
        CertificateError::UnknownIssuer => {
            "UnknownIssuer: not signed by a trusted CA; set the CA in tls_config.ca_file".to_owned()
        }
        CertificateError::BadSignature => {
            "BadSignature: the signature does not match the key; if the CA was recreated with the same name, \
             update tls_config.ca_file"
                .to_owned()
        }
        CertificateError::InvalidPurpose => {
            "the extended key usage of the certificate or an intermediate lacks serverAuth; reissue it"
                .to_owned()
        }
        CertificateError::Other(other) => {
            let description = other.0.downcast_ref::<webpki::Error>().and_then(describe_webpki_error);
            description.map_or_else(|| other.0.to_string(), str::to_owned)
        }
        error => error.to_string(),
    }
}

fn describe_webpki_error(error: &webpki::Error) -> Option<&'static str> {
    Some(match error {
        webpki::Error::UnsupportedSignatureAlgorithmContext(_)
        | webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            "unsupported signature algorithm; supported are RSA with at least 1024 bits and ECDSA on P-256, \
             P-384 and P-521, with SHA-256, SHA-384 or SHA-512, and Ed25519"
        }
        webpki::Error::UnsupportedCertVersion => {
            "X.509 version 1 cannot contain host names; version 3 is required"
        }
        webpki::Error::UnsupportedCriticalExtension => {
            "it has an unsupported critical extension, such as certificatePolicies; reissue it without the \
             critical flag"
        }
        webpki::Error::InvalidCertValidity => "it expired before its validity began; reissue it",
        webpki::Error::EndEntityUsedAsCa => "an intermediate may not sign certificates; it needs CA:TRUE",
        webpki::Error::PathLenConstraintViolated => {
            "its CA allows fewer intermediates (pathlen) than the chain has"
        }
        webpki::Error::NameConstraintViolation => "the name constraints of its CA exclude one of its names",
        _ => return None,
    })
}

pub(super) fn to_timestamp(time: UnixTime) -> Timestamp {
    Timestamp::from_second(time.as_secs().try_into().unwrap_or_default()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rustls_pki_types::ServerName;

    use super::*;

    #[test]
    fn messages_include_remedy_and_omit_current_time() {
        let expected = ServerName::try_from("h.example").unwrap();
        let unix_time = |seconds| UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        let name_mismatch = |presented: &[&str]| CertificateError::NotValidForNameContext {
            expected: expected.clone(),
            presented: presented.iter().map(|name| (*name).to_owned()).collect(),
        };
        for (error, expected_text) in [
            (
                Error::from(name_mismatch(&[])),
                "it has no subject alternative names; a common name (CN) is not sufficient",
            ),
            (
                name_mismatch(&["x.example"]).into(),
                "is only valid for x.example; tls_config.server_name sets",
            ),
            (
                CertificateError::ExpiredContext { time: unix_time(99), not_after: unix_time(60) }.into(),
                "certificate: expired at 1970-01-01T00:01:00Z",
            ),
            (
                CertificateError::NotValidYetContext { time: unix_time(1), not_before: unix_time(60) }.into(),
                "not valid before 1970-01-01T00:01:00Z",
            ),
            (
                Error::AlertReceived(AlertDescription::HandshakeFailure),
                "HandshakeFailure: the server accepts none of the offered ciphers",
            ),
            (Error::AlertReceived(AlertDescription::ProtocolVersion), "TLS 1.3, or TLS 1.2 with ECDHE"),
        ] {
            let text = describe_handshake_error(&io::Error::new(io::ErrorKind::InvalidData, error));
            assert!(text.contains(expected_text), "{text}");
        }
        assert_eq!(describe_handshake_error(&io::Error::other("reset")), "reset");
    }
}
