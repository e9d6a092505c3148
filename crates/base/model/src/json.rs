//! Repairs JSON from other programs, so that one string truncated within a character does not invalidate the
//! whole document.

/// Replaces invalid UTF-8 and unpaired `\u` surrogates, which JavaScript can emit, with U+FFFD.
#[must_use]
pub fn repair_json(json: &[u8]) -> Vec<u8> {
    let mut json = String::from_utf8_lossy(json).into_owned().into_bytes();
    let code_unit_at = |json: &[u8], offset: usize| {
        let digits = json.get(offset..offset + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut offset = 0;
    while offset < json.len() {
        offset += match code_unit_at(&json, offset) {
            Some(0xd800..=0xdbff) if matches!(code_unit_at(&json, offset + 6), Some(0xdc00..=0xdfff)) => 12,
            Some(0xd800..=0xdfff) => {
                json[offset..offset + 6].copy_from_slice(b"\\ufffd");
                6
            }
            _ => 1 + usize::from(json[offset] == b'\\'),
        };
    }
    json
}
