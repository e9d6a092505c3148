//! Metrics about a server's TLS certificates.

use component::exporter::Families;
use net::{Dialer, TlsInfo};
use ring::digest::{SHA256, digest};
use x509_parser::prelude::{FromDer as _, GeneralName, X509Certificate, X509Name};

use super::gauge;

/// Go's zero time, which blackbox_exporter reports if there is no verified chain.
const NO_EXPIRY: i64 = -62_135_596_800;

/// Writes the metrics of the presented certificates and the expiry of the longest-lived verified chain.
pub fn write_metrics(tls_info: &TlsInfo, dialer: &Dialer, out: &mut Families) {
    let chains = dialer.verified_chains(tls_info);
    let last = chains.iter().map(|chain| earliest_expiry(chain)).max().unwrap_or(NO_EXPIRY);
    gauge(out, "probe_ssl_last_chain_expiry_timestamp_seconds", &[], last as f64);
    write_presented(tls_info, out);
}

/// Fails if no verified chain has a root that is currently valid. The handshake does not check this.
pub fn check_root(tls_info: &TlsInfo, dialer: &Dialer) -> Result<(), String> {
    let chains = dialer.verified_chains(tls_info);
    let has_valid_root = chains
        .iter()
        .filter_map(|chain| chain.last())
        .any(|root| X509Certificate::from_der(root).ok().is_none_or(|(_, root)| root.validity().is_valid()));
    if chains.is_empty() || has_valid_root {
        return Ok(());
    }
    Err("the trusted root certificate has expired or is not valid yet".to_owned())
}

fn earliest_expiry(chain: &[impl AsRef<[u8]>]) -> i64 {
    let parsed = chain.iter().filter_map(|der| X509Certificate::from_der(der.as_ref()).ok());
    parsed.map(|(_, certificate)| certificate.validity().not_after.timestamp()).min().unwrap_or(NO_EXPIRY)
}

/// Encodes bytes in lowercase hexadecimal.
pub fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

/// Writes the metrics of the TLS version and of the certificates that the server presented.
pub fn write_presented(tls_info: &TlsInfo, out: &mut Families) {
    gauge(out, "probe_ssl_earliest_cert_expiry", &[], earliest_expiry(&tls_info.chain) as f64);
    gauge(out, "probe_tls_version_info", &[("version", tls_info.version)], 1.0);
    let Some(der) = tls_info.chain.first() else { return };
    let Ok((_, leaf)) = X509Certificate::from_der(der) else { return };
    let fingerprint = hex(digest(&SHA256, der).as_ref());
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
        let text = attribute.as_str().unwrap_or_default();
        let Some(index) = ATTRIBUTE_NAMES.iter().position(|(oid, _)| *oid == id) else {
            others.push(format!("{id}=#{}", hex(&encode_string(text))));
            continue;
        };
        let mut value = String::new();
        for (offset, character) in text.char_indices() {
            let is_special = match character {
                ' ' => offset == 0 || offset + 1 == text.len(),
                '#' => offset == 0,
                _ => matches!(character, ',' | '+' | '"' | '\\' | '<' | '>' | ';'),
            };
            if is_special {
                value.push('\\');
            }
            value.push(character);
        }
        let label = ATTRIBUTE_NAMES[index].1;
        // Go keeps only the last value of these attributes.
        if matches!(label, "SERIALNUMBER" | "CN") {
            known[index].clear();
        }
        known[index].push(format!("{label}={value}"));
    }
    let known = known.iter().filter(|values| !values.is_empty()).map(|values| values.join("+"));
    known.chain(others.into_iter().rev()).collect::<Vec<_>>().join(",")
}

/// Encodes text in DER as a PrintableString if possible, or else as a UTF8String.
fn encode_string(text: &str) -> Vec<u8> {
    let is_printable =
        text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" '()+,-./:=?".contains(&byte));
    let mut der = vec![if is_printable { 0x13 } else { 0x0c }];
    let length: Vec<u8> = text.len().to_be_bytes().into_iter().skip_while(|byte| *byte == 0).collect();
    if text.len() < 0x80 {
        der.push(text.len() as u8);
    } else {
        der.push(0x80 | length.len() as u8);
        der.extend(length);
    }
    der.extend_from_slice(text.as_bytes());
    der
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
