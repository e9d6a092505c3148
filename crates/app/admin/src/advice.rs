//! Remedies for common errors, which the UI and `/api/v1/problems` display next to the error.

use scrape::FailureKind;

/// The advice for a lack of memory.
pub(crate) const MEMORY: &str =
    "Raise the container's memory limit or --memory.limit, add nodes to the cluster, or reduce the load.";

/// The advice for a pipeline that sends nothing.
pub(crate) const DEAD_END: &str = "The data of a source ends at this component, and no other branch sends \
     it. Compare the component's rules with its input; a relabeling regex must match the whole value. If \
     this is intended, add the comment // collector:allow-no-output inside the component's block.";

/// Returns the advice for a scrape failure.
pub(crate) const fn for_scrape(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::NoResponse => {
            "The target did not respond in time. Check that the host is up and that no firewall drops packets, \
             or raise scrape_timeout."
        }
        FailureKind::SlowResponse => {
            "The target responds too slowly. Raise scrape_timeout, or reduce the metrics that it exposes."
        }
        FailureKind::Yielded => MEMORY,
        FailureKind::LimitExceeded => {
            "Raise this limit in the component, or drop unneeded metrics at the target."
        }
    }
}

/// Lowercase fragments of errors from the operating system, rustls, hyper and HTTP servers, with their
/// advice. These errors reach a component's health only as text. The first match wins.
///
/// A bare status code could be a port or label value, and text such as "no space left" could come from a
/// remote server, so local errors are matched by their Linux number (`errno.h`).
const ADVICE: &[(&[&str], &str)] = &[
    (&["os error 111"], "Connection refused. Check that the service is running on this address and port."),
    (&["os error 113"], "The host is unreachable. Check its address and any firewalls in between."),
    (
        &["no such host", "failed to lookup address"],
        "The host name does not resolve. Check its spelling and this machine's DNS configuration.",
    ),
    (
        // TLS alerts come from the peer, so these refer to the client certificate.
        &["alert: certificate", "alert: badcertificate", "alert: unsupportedcertificate", "alert: unknownca"],
        "The server requires a client certificate that it trusts. Check cert_file and key_file in tls_config.",
    ),
    (
        &[
            "connection closed before message completed",
            "connection error: connection reset",
            "invalid http version parsed",
        ],
        "The server sent no HTTP response. If this port uses TLS, set the scheme to https. Otherwise, check the \
         server's log.",
    ),
    (
        &["certificate"],
        "Certificate verification failed. Check ca_file and server_name in tls_config, and the expiry date.",
    ),
    (
        &["no response within", "no reply within", "timed out after"],
        "The request timed out. Check the server's load, or raise the timeout.",
    ),
    (
        &["401 unauthorized", "status 401"],
        "The server rejected the credentials. Check basic_auth, authorization or bearer_token.",
    ),
    (
        &["403 forbidden", "status 403"],
        "The credentials lack permission. Check their access rights and the tenant.",
    ),
    (
        &["remote write receiver needs to be enabled"],
        "Prometheus does not accept remote write. Start it with --web.enable-remote-write-receiver.",
    ),
    (&["404 not found", "status 404"], "The path does not exist on the server. Check the URL."),
    (
        &["429 too many requests", "status 429"],
        "The receiver is rate limiting this tenant. Raise its limit, or send less data.",
    ),
    (&["os error 28"], "The disk is full. Free up space, or move --storage.path."),
    (&["os error 13)"], "Permission denied. Check the access rights of the collector's user."),
];

/// Like [`ADVICE`], for the errors of scrapes, and with precedence over it. A parse error comes first,
/// because it quotes the target's text.
const TARGET_ADVICE: &[(&[&str], &str)] = &[
    (
        &["failed to parse the response"],
        "The response is not in a metrics format. Check metrics_path and the port, or fix the quoted line at \
         the target.",
    ),
    (&["does not use tls on this port"], "The target does not use TLS. Set scheme to http."),
    (&["status 404"], "The path does not exist on the target. Check metrics_path."),
    (
        &["status 400"],
        "The target rejected the request. If this port uses TLS, set scheme to https, or else check params.",
    ),
    (&["status 429"], "The target is rate limiting its clients. Raise scrape_interval."),
    (&["status 5"], "The target reports an error of its own. Check its log."),
];

/// Returns the advice for the error of a scrape, if there is any.
pub(crate) fn for_target(error: &str) -> Option<&'static str> {
    find(TARGET_ADVICE, error).or_else(|| for_message(error))
}

/// Returns the advice for an error message, if there is any.
pub(crate) fn for_message(error: &str) -> Option<&'static str> {
    find(ADVICE, error)
}

fn find(table: &[(&[&str], &'static str)], error: &str) -> Option<&'static str> {
    let error = error.to_lowercase();
    let matches = |fragments: &[&str]| fragments.iter().any(|fragment| error.contains(fragment));
    table.iter().find(|(fragments, _)| matches(fragments)).map(|(_, advice)| *advice)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    /// Returns the advice for the error of a real request to `address`.
    async fn advice_for_request(address: std::net::SocketAddr) -> &'static str {
        let client =
            net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
        let request = http::Request::get(format!("http://{address}/")).body(Default::default()).unwrap();
        let response = tokio::time::timeout(Duration::from_secs(60), client.send(request)).await.unwrap();
        let error = response.err().unwrap().to_string();
        for_message(&error).unwrap_or_else(|| panic!("no advice for: {error}"))
    }

    #[tokio::test]
    async fn real_connection_errors_have_advice() {
        // A bound socket that does not listen refuses connections and keeps the port reserved.
        let closed = TcpSocket::new_v4().unwrap();
        closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
        assert!(advice_for_request(closed.local_addr().unwrap()).await.starts_with("Connection refused"));

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.readable().await.unwrap();
            }
        });
        assert!(advice_for_request(address).await.contains("scheme"));
    }

    #[test]
    fn advice_matches_error_fragments() {
        let starts = |error, start| for_message(error).is_some_and(|advice| advice.starts_with(start));
        assert!(starts(
            "http://a:4040/x: connect: a:4040: Connection refused (os error 111)",
            "Connection refused"
        ));
        assert!(starts("server returned HTTP status 404 Not Found", "The path does not exist"));
        assert!(starts(
            "status 404: remote write receiver needs to be enabled with a flag",
            "Prometheus does not"
        ));
        assert!(starts("http://a/sd: the request timed out after 60s", "The request timed out"));
        assert!(starts("no reply within 15s", "The request timed out"));
        assert!(starts(
            "429 Too Many Requests: ingestion rate limit exceeded",
            "The receiver is rate limiting"
        ));
        for alert in ["CertificateRequired", "BadCertificate", "UnknownCA", "CertificateExpired"] {
            let advice = for_message(&format!("exchange: connection error: received fatal alert: {alert}"));
            assert!(advice.unwrap().contains("cert_file and key_file"), "{alert}");
        }
        assert!(for_message("tls: invalid peer certificate: UnknownIssuer").unwrap().contains("ca_file"));
        for error in
            ["connection closed before message completed", "connection error: Connection reset by peer"]
        {
            assert!(for_message(&format!("exchange: {error}")).unwrap().contains("scheme"), "{error}");
        }
        assert_eq!(for_message("500 Internal Server Error: no space left on device"), None);
        assert_eq!(for_message("status 400: series a{code=\"404\"} is invalid"), None);
    }
}
