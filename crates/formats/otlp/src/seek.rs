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
        rest = split_value(tag, after)?.1;
    }
}

/// Returns the number and the payload of the field at the start of `bytes`, and the remainder.
#[inline(always)]
pub(crate) fn split_field(bytes: &[u8]) -> Option<(u32, &[u8], &[u8])> {
    let (tag, after) = varint(bytes)?;
    let (payload, rest) = split_value(tag, after)?;
    Some(((tag >> 3) as u32, payload, rest))
}

/// Splits off the value that follows `tag`, without its length prefix.
#[inline(always)]
fn split_value(tag: u64, bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    if tag & 7 == 2 {
        let (len, after) = varint(bytes)?;
        return after.split_at_checked(usize::try_from(len).ok()?);
    }
    let len = match tag & 7 {
        0 => bytes.len() - varint(bytes)?.1.len(),
        1 => 8,
        _ => 4,
    };
    bytes.split_at_checked(len)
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
        [low, high, rest @ ..] if *high < 0x80 => {
            Some((u64::from(*low & 0x7f) | u64::from(*high) << 7, rest))
        }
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
