//! Remedies for common errors, which the UI and `/api/v1/problems` display next to the error.

use component::ErrorKind;
use delivery::MISSING_TENANT_RESPONSE;
use scrape::FailureKind;

/// The advice for a lack of memory.
pub const MEMORY: &str =
    "Raise the container's memory limit or --memory.limit, add nodes to the cluster, or reduce the load.";

/// The advice for a pipeline that sends nothing.
pub const DEAD_END: &str = "The data of a source ends at this component, and no other branch sends \
     it. Compare the component's rules with its input; a relabeling regex must match the whole value. If \
     this is intended, add the comment // collector:allow-no-output inside the component's block.";

/// The advice for a job that has lost its targets through a reload.
pub const EMPTIED_JOB: &str = "Undo the edit, or find the rule that drops a target with `collector \
     explain`. If this is intended, remove the job, or add the comment // collector:allow-no-output inside its \
     block.";

/// The advice for a scrape that several nodes send alike.
pub const DUPLICATE_SCRAPE: &str = "If the target is local to each node, give it an instance label that \
     names the node. Otherwise, add clustering { enabled = true } to the component: the nodes do not share it \
     because of a local address, enabled = false, or a variable in the pipeline that differs between them.";

/// The advice for a scrape that exceeds a limit such as `sample_limit`.
pub const SCRAPE_LIMIT: &str = "Raise this limit in the component, or drop unneeded metrics at the target.";

/// The advice for a file that the configuration names, but that is not read.
pub const UNREAD_FILE: &str = "Check __path__, and that the file is mounted if the collector runs in a \
     container. A file that appears later is read then.";

/// The advice for dead letters.
pub const DEAD_LETTERS: &str = "Fix the cause that the backend names, then run collector queue replay. \
    collector queue dead-letters lists their sources.";

/// The advice for dead letters that are still retried.
pub const RETRIED_LETTERS: &str = "They are retried for an hour. Check the backend's log for the cause, \
    and after that time run collector queue replay.";

/// Returns the advice for an error whose message may quote a server's response.
pub fn for_error(kind: ErrorKind, message: &str) -> Option<&'static str> {
    if message.contains(MISSING_TENANT_RESPONSE) {
        return Some(
            "The request names no tenant. Add X-Scope-OrgID to headers, or set tenant_id if the component \
             has that argument.",
        );
    }

    for_kind(kind)
}

/// Returns the advice for a scrape failure.
pub const fn for_scrape(kind: FailureKind) -> Option<&'static str> {
    let advice = match kind {
        FailureKind::NoResponse => {
            "The target did not respond in time. Check that the host is up and that no firewall drops \
             packets, or raise scrape_timeout."
        }
        FailureKind::SlowResponse => {
            "The target responds too slowly. Raise scrape_timeout, or reduce the metrics that it exposes."
        }
        FailureKind::Yielded => MEMORY,
        FailureKind::LimitExceeded => SCRAPE_LIMIT,
        FailureKind::Unparsable => {
            "The response is not in a metrics format. Check metrics_path and the port, or fix the quoted \
             line at the target."
        }
        FailureKind::Transport(ErrorKind::NotTls) => "The target does not use TLS. Set scheme to http.",
        FailureKind::Transport(kind) => return for_kind(kind),
        FailureKind::Status(400) => {
            "The target rejected the request. If this port uses TLS, set scheme to https, or else check \
             params."
        }
        FailureKind::Status(404) => "The path does not exist on the target. Check metrics_path.",
        FailureKind::Status(429) => "The target is rate limiting its clients. Raise scrape_interval.",
        FailureKind::Status(500..=599) => "The target reports an error of its own. Check its log.",
        FailureKind::Status(status) => return for_kind(ErrorKind::of_status(status)),
    };

    Some(advice)
}

/// Returns the advice for any other error.
pub const fn for_kind(kind: ErrorKind) -> Option<&'static str> {
    let advice = match kind {
        ErrorKind::ConnectionRefused => {
            "Connection refused. Check that the service is running on this address and port."
        }
        ErrorKind::HostUnreachable => {
            "The host is unreachable. Check its address and any firewalls in between."
        }
        ErrorKind::Dns => {
            "The host name does not resolve. Check its spelling and this machine's DNS configuration."
        }
        ErrorKind::ClientCertificate => {
            "The server requires a client certificate that it trusts. Check cert_file and key_file in \
             tls_config."
        }
        ErrorKind::ConnectionClosed | ErrorKind::WrongProtocol => {
            "The server sent no HTTP response. If this port uses TLS, set the scheme to https. Otherwise, \
             check the server's log."
        }
        ErrorKind::Certificate => {
            "Certificate verification failed. Check ca_file and server_name in tls_config, and the expiry \
             date."
        }
        ErrorKind::Timeout => "The request timed out. Check the server's load, or raise the timeout.",
        ErrorKind::Unauthorized => {
            "The server rejected the credentials. Check basic_auth, authorization, oauth2 or bearer_token."
        }
        ErrorKind::Forbidden => "The credentials lack permission. Check their access rights and the tenant.",
        ErrorKind::RemoteWriteDisabled => {
            "Prometheus does not accept remote write. Start it with --web.enable-remote-write-receiver."
        }
        ErrorKind::PathNotFound => "The path does not exist on the server. Check the URL.",
        ErrorKind::RateLimited => {
            "This tenant has reached a limit of the backend. Raise the limit that the error names, or send \
             less data or fewer series or streams."
        }
        ErrorKind::DiskFull => "The disk is full. Free up space, or move --storage.path.",
        ErrorKind::PermissionDenied => "Permission denied. Check the access rights of the collector's user.",
        // The message of the handshake error already names the setting.
        ErrorKind::NotTls => return None,
        ErrorKind::Configuration(_) | ErrorKind::FileNotFound | ErrorKind::Other => return None,
    };

    Some(advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_tenant_is_not_blamed_on_the_credentials() {
        let kind = ErrorKind::Unauthorized;

        assert!(for_error(kind, "status 401: no org id").unwrap().contains("X-Scope-OrgID"));
        assert_eq!(for_error(kind, "status 401: invalid token"), for_kind(kind));
    }

    #[test]
    fn target_advice_falls_back_to_the_general_advice() {
        let refused = ErrorKind::ConnectionRefused;

        assert_eq!(for_scrape(FailureKind::Transport(refused)), for_kind(refused));
        assert_eq!(for_scrape(FailureKind::Status(403)), for_kind(ErrorKind::Forbidden));
        assert!(for_scrape(FailureKind::Status(404)).unwrap().contains("metrics_path"));
        assert_eq!(for_scrape(FailureKind::Status(418)), None);
    }
}
