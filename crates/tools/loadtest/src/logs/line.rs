//! Self-describing log lines: the content is derived from the line number, so the receiver can verify it.

use std::fmt::Write as _;

/// The prefix before the line number.
const PREFIX: &str = "level=info line=";

/// Writes a line of about 150 bytes.
pub fn write(line: &mut String, number: usize) {
    line.clear();
    let mixed = number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let _ = write!(
        line,
        "{PREFIX}{number} trace={mixed:016x} msg=\"GET /api/v1/items/{} took {} ms\" status={} agent=\"Mozilla/5.0 (X11; Linux x86_64)\"",
        mixed % 100_000,
        mixed % 977,
        [200, 200, 200, 404][mixed % 4],
    );
}

/// Returns the number of a line, or `None` if the line is unknown or was modified.
pub fn number(line: &str, scratch: &mut String) -> Option<usize> {
    let number = line.strip_prefix(PREFIX)?.split(' ').next()?.parse().ok()?;
    write(scratch, number);
    (line == scratch).then_some(number)
}
