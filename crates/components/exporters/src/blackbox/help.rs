//! The help texts of probe metrics.

/// Returns the help text of a metric.
pub(super) fn text(name: &str) -> &'static str {
    match name {
        "probe_dns_additional_rrs" => "Number of records in the additional section of the DNS response.",
        "probe_dns_answer_rrs" => "Number of records in the answer section of the DNS response.",
        "probe_dns_authority_rrs" => "Number of records in the authority section of the DNS response.",
        "probe_dns_duration_seconds" => "Duration of each phase of the DNS query in seconds.",
        "probe_dns_lookup_time_seconds" => "Time to resolve the target's host name in seconds.",
        "probe_dns_query_succeeded" => "Whether the DNS server responded to the query.",
        "probe_dns_serial" => "Serial number in the zone's SOA record.",
        "probe_failed_due_to_regex" => "Whether a regular expression check failed the probe.",
        "probe_grpc_duration_seconds" => "Duration of each phase of the gRPC health check in seconds.",
        "probe_grpc_healthcheck_response" => "Whether the health check returned this serving status.",
        "probe_grpc_ssl" => "Whether the gRPC connection used TLS.",
        "probe_grpc_status_code" => "Status code of the gRPC response.",
        "probe_http_content_length" => "Content length of the HTTP response in bytes, or -1 if unknown.",
        "probe_http_duration_seconds" => "Duration of each HTTP phase in seconds, including redirects.",
        "probe_http_last_modified_timestamp_seconds" => "Last-Modified header as a Unix timestamp.",
        "probe_http_redirects" => "Number of HTTP redirects.",
        "probe_http_ssl" => "Whether the last HTTP request used TLS.",
        "probe_http_status_code" => "Status code of the HTTP response.",
        "probe_http_uncompressed_body_length" => "Size of the decompressed response body in bytes.",
        "probe_http_version" => "HTTP version of the response.",
        "probe_icmp_duration_seconds" => "Duration of each phase of the ICMP probe in seconds.",
        "probe_icmp_reply_hop_limit" => "Hop limit (IPv6) or TTL (IPv4) of the echo reply.",
        "probe_ip_addr_hash" => "Hash of the target's IP address, for detecting address changes.",
        "probe_ip_protocol" => "IP version of the target's address: 4 or 6.",
        "probe_ssl_earliest_cert_expiry" => {
            "Earliest expiry of the server's certificates as a Unix timestamp."
        }
        "probe_ssl_last_chain_expiry_timestamp_seconds" => {
            "Expiry of the longest-lived verified chain as a Unix timestamp."
        }
        "probe_ssl_last_chain_info" => "Details of the server's leaf certificate.",
        "probe_tls_version_info" => "Negotiated TLS version.",
        _ => "Result of the probe.",
    }
}
