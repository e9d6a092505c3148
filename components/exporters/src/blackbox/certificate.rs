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

/// Formats a distinguished name as Go does: `CN=example.org,O=Example`. Well-known attributes have a fixed
/// order, and the others follow in reverse order (RFC 2253).
fn format_distinguished_name(name: &X509Name<'_>) -> String {
    const ATTRIBUTE_NAMES: [(&str, &str); 9] = [
        ("2.5.4.5", "SERIALNUMBER"),
        ("2.5.4.3", "CN"),
        ("2.5.4.11", "OU"),
        ("2.5.4.10", "O"),
        ("2.5.4.17", "POSTALCODE"),
        ("2.5.4.9", "STREET"),
        ("2.5.4.7", "L"),
        ("2.5.4.8", "ST"),
        ("2.5.4.6", "C"),
    ];
    let mut known: [Vec<String>; 9] = Default::default();
    let mut others = Vec::new();
    for attribute in name.iter_attributes() {
        let id = attribute.attr_type().to_id_string();
        let mut value = String::new();
        for character in attribute.as_str().unwrap_or_default().chars() {
            if matches!(character, ',' | '+' | '"' | '\\' | '<' | '>' | ';') {
                value.push('\\');
            }
            value.push(character);
        }
        match ATTRIBUTE_NAMES.iter().position(|(oid, _)| *oid == id) {
            Some(index) => known[index].push(format!("{}={value}", ATTRIBUTE_NAMES[index].1)),
            None => others.push(format!("{id}={value}")),
        }
    }
    let known = known.iter().filter(|values| !values.is_empty()).map(|values| values.join("+"));
    known.chain(others.into_iter().rev()).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use x509_parser::prelude::{FromDer as _, X509Name};

    use super::format_distinguished_name;

    #[test]
    fn attributes_have_a_fixed_order() {
        let mut der: Vec<u8> = vec![0x30, 48];
        // CN, OU, O and OU, each with a value of one letter.
        for (kind, letter) in [(3, b'a'), (11, b'b'), (10, b'c'), (11, b'd')] {
            der.extend([0x31, 10, 0x30, 8, 6, 3, 0x55, 4, kind, 0x0c, 1, letter]);
        }
        let (_, name) = X509Name::from_der(&der).unwrap();
        assert_eq!(format_distinguished_name(&name), "CN=a,OU=b+OU=d,O=c");
    }
}
