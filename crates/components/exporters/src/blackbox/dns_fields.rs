//! Converts DNS record data from the wire format to the zone file text that probe rules match.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hickory_proto::rr::Name;
use hickory_proto::serialize::binary::{BinDecodable as _, BinDecoder};

use super::certificate::hex;
use super::dns::{quote, type_name};

/// A field of a record. The variants from `Strings` on consume the rest of the data.
#[derive(Clone, Copy)]
enum Field {
    /// An unsigned integer with this number of bytes.
    Number(usize),
    Type,
    Time,
    Domain,
    Salt,
    Strings,
    Quoted,
    LowerHex,
    UpperHex,
    DashedHex,
    Base64,
    TypeBitmap,
}

/// Returns the fields of a record type (<https://www.iana.org/assignments/dns-parameters>).
fn fields(code: u16) -> Option<&'static [Field]> {
    use Field::{
        Base64, DashedHex, Domain, LowerHex, Number, Quoted, Salt, Strings, Time, Type, TypeBitmap, UpperHex,
    };
    let fields: &'static [Field] = match code {
        // MINFO, RP
        14 | 17 => &[Domain, Domain],
        // AFSDB, KX
        18 | 36 => &[Number(2), Domain],
        // DNAME
        39 => &[Domain],
        // DS, CDS, DLV
        43 | 59 | 32769 => &[Number(2), Number(1), Number(1), UpperHex],
        // SSHFP
        44 => &[Number(1), Number(1), UpperHex],
        // RRSIG
        46 => &[Type, Number(1), Number(1), Number(4), Time, Time, Number(2), Domain, Base64],
        // NSEC
        47 => &[Domain, TypeBitmap],
        // KEY, DNSKEY, CDNSKEY
        25 | 48 | 60 => &[Number(2), Number(1), Number(1), Base64],
        // DHCID, OPENPGPKEY
        49 | 61 => &[Base64],
        // NSEC3PARAM
        51 => &[Number(1), Number(1), Number(2), Salt],
        // SMIMEA
        53 => &[Number(1), Number(1), Number(1), LowerHex],
        // CSYNC
        62 => &[Number(4), Number(2), TypeBitmap],
        // ZONEMD
        63 => &[Number(4), Number(1), Number(1), LowerHex],
        // SPF
        99 => &[Strings],
        // EUI48, EUI64
        108 | 109 => &[DashedHex],
        // URI
        256 => &[Number(2), Number(2), Quoted],
        _ => return None,
    };
    Some(fields)
}

/// Formats record data. Returns `None` for other types, truncated data and compressed names.
pub(super) fn format(code: u16, mut data: &[u8]) -> Option<String> {
    let mut parts = Vec::new();
    for field in fields(code)? {
        read(*field, &mut data, &mut parts)?;
    }
    Some(parts.join(" "))
}

/// Removes a field from the start of `data` and appends its text to `parts`.
fn read(field: Field, data: &mut &[u8], parts: &mut Vec<String>) -> Option<()> {
    match field {
        Field::Number(length) => parts.push(number(data, length)?.to_string()),
        Field::Type => parts.push(type_name(u16::try_from(number(data, 2)?).ok()?)),
        Field::Time => {
            let time = jiff::Timestamp::from_second(i64::from(number(data, 4)?)).ok()?;
            parts.push(time.strftime("%Y%m%d%H%M%S").to_string());
        }
        Field::Domain => {
            let start: &[u8] = data;
            let mut decoder = BinDecoder::new(start);
            parts.push(Name::read(&mut decoder).ok()?.to_ascii());
            let length = decoder.index();
            take(data, length)?;
        }
        Field::Salt => {
            let salt = hex(prefixed(data)?).to_ascii_uppercase();
            parts.push(if salt.is_empty() { "-".to_owned() } else { salt });
        }
        Field::Strings => {
            while !data.is_empty() {
                parts.push(quote(prefixed(data)?));
            }
        }
        Field::Quoted => parts.push(quote(data)),
        Field::LowerHex => parts.push(hex(data)),
        Field::UpperHex => parts.push(hex(data).to_ascii_uppercase()),
        Field::DashedHex => parts.push(data.chunks(1).map(hex).collect::<Vec<_>>().join("-")),
        Field::Base64 => parts.push(STANDARD.encode(*data)),
        Field::TypeBitmap => {
            // Each window has one bit for each of 256 types (RFC 4034, 4.1.2).
            while !data.is_empty() {
                let window = *take(data, 1)?.first()?;
                let bitmap = prefixed(data)?;
                for bit in 0..=u8::MAX {
                    let byte = bitmap.get(usize::from(bit / 8)).copied().unwrap_or_default();
                    if byte & (0x80 >> (bit % 8)) != 0 {
                        parts.push(type_name(u16::from_be_bytes([window, bit])));
                    }
                }
            }
        }
    }
    Some(())
}

fn take<'a>(data: &mut &'a [u8], length: usize) -> Option<&'a [u8]> {
    let all: &'a [u8] = data;
    let (taken, rest) = all.split_at_checked(length)?;
    *data = rest;
    Some(taken)
}

/// Removes a length byte and that number of bytes.
fn prefixed<'a>(data: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = *take(data, 1)?.first()?;
    take(data, usize::from(length))
}

fn number(data: &mut &[u8], length: usize) -> Option<u32> {
    Some(take(data, length)?.iter().fold(0_u32, |value, byte| (value << 8) | u32::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_formatted_as_in_zone_files() {
        let signature = b"\0\x01\x0d\x02\0\0\0\x3c\x65\x53\xf1\0\0\0\0\0\0\x07\x01a\0key";
        let expected = "A 13 2 60 20231114221320 19700101000000 7 a. a2V5";
        assert_eq!(format(46, signature).as_deref(), Some(expected));
        assert_eq!(format(47, b"\x01a\0\0\x02\x40\x01\x01\x01\x40").as_deref(), Some("a. A MX CAA"));
        assert_eq!(format(51, b"\x01\0\0\x05\0").as_deref(), Some("1 0 5 -"));
        assert_eq!(format(108, b"\0\0\x5e\0\x53\x2a").as_deref(), Some("00-00-5e-00-53-2a"));
        assert_eq!(format(256, b"\0\x0a\0\x01ftp://a").as_deref(), Some("10 1 \"ftp://a\""));
        assert_eq!(format(46, b"\0\x01\x0d"), None);
    }
}
