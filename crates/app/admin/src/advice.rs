//! Advice for common errors, written for users who see them for the first time.

/// Lowercase error fragments with their advice. The first match wins. A bare status code could be a port or
/// label value, and text such as "no space left" could come from a remote server, so local errors are matched
/// by their Linux number (`errno.h`).
const ADVICE: [(&[&str], &str); 16] = [
    (
        &["os error 111"],
        "Nothing listens there: look whether the service runs, and whether address and port are right.",
    ),
    (&["os error 113"], "The machine can't be reached: look at its address, and at firewalls in between."),
    (
        &["no such host", "failed to lookup address"],
        "The name is not known: look for a slip, and ask this machine's DNS for it.",
    ),
    (
        // TLS alerts come from the peer, so these refer to the client certificate.
        &["alert: certificate", "alert: badcertificate", "alert: unsupportedcertificate", "alert: unknownca"],
        "The other side wants a client certificate that it trusts: look at cert_file and key_file in tls_config.",
    ),
    (
        &[
            "connection closed before message completed",
            "connection error: connection reset",
            "invalid http version parsed",
        ],
        "The other side gave no answer in HTTP: if it speaks TLS at this port, use https as the scheme; else look at its log.",
    ),
    (
        &["certificate"],
        "The certificates don't fit: look at ca_file and server_name in tls_config, and at the certificate's end.",
    ),
    (
        &["(scrape_timeout) without an answer"],
        "The target takes too long to begin: look whether the machine runs and no firewall drops packets, or raise scrape_timeout.",
    ),
    (&["timed out after"], "The target answers too slowly: raise scrape_timeout, or have it expose less."),
    (&["no answer within"], "The other side takes too long: look at its load, or raise the timeout."),
    (
        &["401 unauthorized", "status 401"],
        "The credentials are not accepted: look at basic_auth, authorization or bearer_token.",
    ),
    (
        &["403 forbidden", "status 403"],
        "These credentials may not do that: ask for the right, or look at the tenant.",
    ),
    (&["404 not found", "status 404"], "The path does not exist there: look at the end of the URL."),
    (
        &["429 too many requests", "status 429"],
        "The receiver takes no more from this tenant: raise its limit there, or send less.",
    ),
    (&["os error 28"], "The disk is full: free some of it, or move --storage.path."),
    (&["os error 13)"], "The collector may not read or write this: look at the rights of its user."),
    (&["_limit exceeded"], "Raise this limit in the component, or drop what is not needed at the target."),
];

/// Returns the advice for an error message, if there is any.
pub(super) fn on(error: &str) -> Option<&'static str> {
    let error = error.to_lowercase();
    let matches = |parts: &[&str]| parts.iter().any(|part| error.contains(part));
    ADVICE.iter().find(|(parts, _)| matches(parts)).map(|(_, advice)| *advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_goes_by_the_words_of_the_error() {
        let begins = |error, start| on(error).is_some_and(|advice| advice.starts_with(start));
        assert!(begins(
            "http://a:4040/x: connect: a:4040: Connection refused (os error 111)",
            "Nothing listens"
        ));
        assert!(begins("server returned HTTP status 404 Not Found", "The path does not exist"));
        assert!(begins("429 Too Many Requests: ingestion rate limit exceeded", "The receiver takes no more"));
        for alert in ["CertificateRequired", "BadCertificate", "UnknownCA", "CertificateExpired"] {
            let advice = on(&format!("exchange: connection error: received fatal alert: {alert}"));
            assert!(advice.unwrap().contains("cert_file and key_file"), "{alert}");
        }
        assert!(on("tls: invalid peer certificate: UnknownIssuer").unwrap().contains("ca_file"));
        for error in
            ["connection closed before message completed", "connection error: Connection reset by peer"]
        {
            assert!(on(&format!("exchange: {error}")).unwrap().contains("scheme"), "{error}");
        }
        assert_eq!(on("500 Internal Server Error: no space left on device"), None);
        assert_eq!(on("status 400: series a{code=\"404\"} is strange"), None);
    }
}
