//! JSON as others write it: a text that was cut within a character must not cost all that comes with it.

/// JSON with U+FFFD for what is no UTF-8, and for halves of pairs of `\u`, which JavaScript writes.
#[must_use]
pub fn mended_json(json: &[u8]) -> Vec<u8> {
    let mut json = String::from_utf8_lossy(json).into_owned().into_bytes();
    let unit = |json: &[u8], at: usize| {
        let digits = json.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    let mut at = 0;
    while at < json.len() {
        at += match unit(&json, at) {
            Some(0xd800..=0xdbff) if matches!(unit(&json, at + 6), Some(0xdc00..=0xdfff)) => 12,
            Some(0xd800..=0xdfff) => {
                json[at..at + 6].copy_from_slice(b"\\ufffd");
                6
            }
            _ => 1 + usize::from(json[at] == b'\\'),
        };
    }
    json
}
