//! Metrics about a server's TLS certificates.

use std::fmt::Write as _;

use component::exporter::Families;
use net::TlsInfo;
use ring::digest::{SHA256, digest};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509Name};

use super::gauge;

pub fn write_metrics(tls_info: &TlsInfo, out: &mut Families) {
    let parsed: Vec<X509Certificate<'_>> =
        tls_info.chain.iter().filter_map(|der| Some(X509Certificate::from_der(der).ok()?.1)).collect();
    let expiry_times = parsed.iter().map(|certificate| certificate.validity().not_after.timestamp() as f64);
    let earliest = expiry_times.fold(f64::INFINITY, f64::min);
    gauge(out, "probe_ssl_earliest_cert_expiry", &[], earliest);
    gauge(out, "probe_ssl_last_chain_expiry_timestamp_seconds", &[], earliest);
    gauge(out, "probe_tls_version_info", &[("version", tls_info.version)], 1.0);
    let (Some(leaf), Some(der)) = (parsed.first(), tls_info.chain.first()) else { return };
    let fingerprint = digest(&SHA256, der).as_ref().iter().fold(String::new(), |mut text, byte| {
        let _ = write!(text, "{byte:02x}");
        text
    });
    let names = leaf.subject_alternative_name().ok().flatten();
    let names = names.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(*name),
        _ => None,
    });
    let labels = [
        ("fingerprint_sha256", &*fingerprint),
        ("subject", &*format_distinguished_name(leaf.subject())),
        ("issuer", &*format_distinguished_name(leaf.issuer())),
        ("subjectalternative", &*names.collect::<Vec<_>>().join(",")),
    ];
    gauge(out, "probe_ssl_last_chain_info", &labels, 1.0);
}

/// Formats a distinguished name in reverse order, as Go does (RFC 2253): `CN=example.org,O=Example`.
fn format_distinguished_name(name: &X509Name<'_>) -> String {
    const ATTRIBUTE_NAMES: [(&str, &str); 9] = [
        ("2.5.4.3", "CN"),
        ("2.5.4.5", "SERIALNUMBER"),
        ("2.5.4.6", "C"),
        ("2.5.4.7", "L"),
        ("2.5.4.8", "ST"),
        ("2.5.4.9", "STREET"),
        ("2.5.4.10", "O"),
        ("2.5.4.11", "OU"),
        ("2.5.4.17", "POSTALCODE"),
    ];
    let parts: Vec<String> = name
        .iter_attributes()
        .map(|attribute| {
            let id = attribute.attr_type().to_id_string();
            let kind = ATTRIBUTE_NAMES.iter().find(|(oid, _)| *oid == id).map_or(&*id, |(_, kind)| kind);
            let text = attribute.as_str().unwrap_or_default();
            let mut value = String::new();
            for character in text.chars() {
                if matches!(character, ',' | '+' | '"' | '\\' | '<' | '>' | ';') {
                    value.push('\\');
                }
                value.push(character);
            }
            format!("{kind}={value}")
        })
        .collect();
    parts.into_iter().rev().collect::<Vec<_>>().join(",")
}
