//! Fast field lookup in validated messages. Conditions look up fields for every record, so preceding fields
//! are skipped without decoding.

/// Returns the rest of the message, starting at the next field with this number.
#[inline(always)]
pub(crate) fn seek(mut rest: &[u8], number: u32) -> Option<&[u8]> {
    loop {
        let (tag, after) = varint(rest)?;
        if tag >> 3 == u64::from(number) {
            return Some(rest);
        }
        rest = match tag & 7 {
            0 => varint(after)?.1,
            1 => after.get(8..)?,
            5 => after.get(4..)?,
            _ => {
                let (len, after) = varint(after)?;
                after.get(usize::try_from(len).ok()?..)?
            }
        };
    }
}

/// Splits off the payload of the length-delimited field at the start of `bytes`, and returns it with the
/// remainder.
#[inline]
pub(crate) fn split_payload(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (tag, after) = varint(bytes)?;
    let (len, after) = varint(after)?;
    if tag & 7 == 2 { after.split_at_checked(usize::try_from(len).ok()?) } else { None }
}

#[inline(always)]
fn varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    match bytes {
        [byte, rest @ ..] if *byte < 0x80 => Some((u64::from(*byte), rest)),
        _ => multi_byte_varint(bytes),
    }
}

#[cold]
fn multi_byte_varint(bytes: &[u8]) -> Option<(u64, &[u8])> {
    let mut value = 0;
    for (at, byte) in bytes.iter().take(10).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Some((value, &bytes[at + 1..]));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use proto::write;

    use super::*;

    #[test]
    fn seek_skips_fields_of_every_wire_type() {
        let mut message = Vec::new();
        write::number(1, 300, &mut message);
        write::fixed64(2, 7, &mut message);
        write::fixed32(3, 8, &mut message);
        write::bytes(4, &[9; 200], &mut message);
        write::bytes(16, b"found", &mut message);
        write::bytes(16, b"again", &mut message);
        let (first, rest) = seek(&message, 16).and_then(split_payload).unwrap();
        let (second, rest) = seek(rest, 16).and_then(split_payload).unwrap();
        assert_eq!((first, second, seek(rest, 16)), (&b"found"[..], &b"again"[..], None));
        assert_eq!((seek(&message, 5), seek(&[0x0a, 5, 1], 2), seek(&[0xff; 20], 1)), (None, None, None));
        assert_eq!(split_payload(&message), None);
    }
}
