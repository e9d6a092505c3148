//! Formats values and OID indexes as strings according to their MIB types (RFC 2578 §7.7, RFC 2579, RFC
//! 4001).

use async_snmp::Value;
use data_encoding::HEXUPPER;

use super::config::EnumNames;

/// Converts a value to a number. Large counters wrap at the point where a float loses integer precision.
pub fn number(value: &Value) -> f64 {
    value
        .as_f64_wrapped()
        .or_else(|| value.as_opaque_float().map(f64::from))
        .or_else(|| value.as_opaque_double())
        .unwrap_or_default()
}

/// Formats a value as the MIB type `kind`.
pub fn value(value: &Value, kind: &str) -> String {
    match value {
        Value::Integer(number) => number.to_string(),
        Value::Counter32(number)
        | Value::Gauge32(number)
        | Value::TimeTicks(number)
        | Value::UInteger32(number) => number.to_string(),
        Value::Counter64(number) => number.to_string(),
        Value::ObjectIdentifier(oid) => oid.to_string(),
        Value::IpAddress([a, b, c, d]) => format!("{a}.{b}.{c}.{d}"),
        Value::OctetString(bytes) | Value::Nsap(bytes) => {
            let numbers: Vec<u32> = bytes.iter().map(|byte| u32::from(*byte)).collect();
            let kind = if kind.is_empty() || kind == "Bits" { "OctetString" } else { kind };
            IndexPart { kind, size: bytes.len(), is_implied: true, names: &EnumNames::new() }.read(&numbers).0
        }
        Value::Opaque(_) => match value.as_opaque_float() {
            Some(number) => number.to_string(),
            None => value.as_opaque_double().map_or(String::new(), |number| number.to_string()),
        },
        _ => String::new(),
    }
}

/// For a type that depends on a preceding discriminator, returns the concrete type for each discriminator
/// value.
pub fn concrete_types(kind: &str) -> Option<&'static [(u32, &'static str)]> {
    match kind {
        "InetAddress" | "InetAddressMissingSize" => Some(&[(1, "InetAddressIPv4"), (2, "InetAddressIPv6")]),
        "LldpPortId" => Some(&[
            (1, "DisplayString"),
            (2, "DisplayString"),
            (3, "PhysAddress48"),
            (5, "DisplayString"),
            (7, "DisplayString"),
        ]),
        _ => None,
    }
}

/// The definition of one component of an OID index.
pub struct IndexPart<'a> {
    pub kind: &'a str,
    /// The fixed length in sub-identifiers, or 0 if the first sub-identifier holds the length.
    pub size: usize,
    /// Whether the component extends to the end of the OID.
    pub is_implied: bool,
    pub names: &'a EnumNames,
}

impl IndexPart<'_> {
    /// Returns the formatted component and the number of sub-identifiers consumed. Missing ones count as 0,
    /// because some devices omit trailing zeros.
    pub fn read(&self, numbers: &[u32]) -> (String, usize) {
        let sub_id_at = |index: usize| numbers.get(index).copied().unwrap_or_default();
        if let Some(types) = concrete_types(self.kind) {
            let header_len = if self.kind == "InetAddressMissingSize" { 1 } else { 2 };
            let concrete_type = types.iter().find(|(number, _)| *number == sub_id_at(0));
            let (kind, skipped, size, is_implied) = match concrete_type {
                Some((_, kind)) => (*kind, header_len, 0, false),
                None if header_len == 1 => ("OctetString", 0, 0, true),
                None => ("OctetString", 0, sub_id_at(1) as usize + 2, false),
            };
            let rest = numbers.get(skipped..).unwrap_or_default();
            let (text, consumed) = IndexPart { kind, size, is_implied, names: self.names }.read(rest);
            return (text, consumed + skipped);
        }
        match self.kind {
            "PhysAddress48" => {
                ((0..6).map(|i| format!("{:02X}", sub_id_at(i))).collect::<Vec<_>>().join(":"), 6)
            }
            "InetAddressIPv4" => ((0..4).map(|i| sub_id_at(i).to_string()).collect::<Vec<_>>().join("."), 4),
            "InetAddressIPv6" => {
                let pair = |i: usize| format!("{:02X}{:02X}", sub_id_at(2 * i), sub_id_at(2 * i + 1));
                ((0..8).map(pair).collect::<Vec<_>>().join(":"), 16)
            }
            "OctetString" | "DisplayString" => {
                let (skipped, size) = match (self.is_implied, self.size) {
                    (true, _) => (0, numbers.len()),
                    (_, 0) => (1, sub_id_at(0) as usize),
                    (_, size) => (0, size),
                };
                // The device controls the length, so limit it.
                let size = size.min(u16::MAX.into());
                let bytes: Vec<u8> = (skipped..skipped + size).map(|i| sub_id_at(i) as u8).collect();
                let text = match (self.kind, &*bytes) {
                    ("DisplayString", bytes) => String::from_utf8_lossy(bytes).into_owned(),
                    (_, []) => String::new(),
                    (_, bytes) => {
                        format!("0x{}", HEXUPPER.encode_display(bytes))
                    }
                };
                (text, skipped + size)
            }
            "EnumAsInfo" => {
                let name = self.names.get(&i64::from(sub_id_at(0))).cloned();
                (name.unwrap_or_else(|| sub_id_at(0).to_string()), 1)
            }
            // Integer32, Integer, gauge and counter.
            _ => (sub_id_at(0).to_string(), 1),
        }
    }
}
