//! Counts the lines that Loki rejected. Loki responds with 400 if any line is invalid, and stores the others.

/// Separates a count from an error in the distributor's list (`GroupedErrors` in Loki's
/// `pkg/util/errors/errors.go`). A single error has no count.
const GROUP_SEPARATOR: &str = " errors like: ";
/// Precedes the ingester's total, which covers one stream only (`errorForFailedEntries` in
/// `pkg/ingester/stream.go`).
const TOTAL_PREFIX: &str = "total ignored: ";

/// Parses the number of rejected lines from the response to a request with `entries` lines. Returns `None` if
/// the text is inconclusive.
pub(super) fn rejected_lines(text: &str, entries: usize) -> Option<usize> {
    // Text without a final newline may be truncated.
    let text = text.strip_suffix('\n')?;
    if let Some((_, sum)) = text.rsplit_once(TOTAL_PREFIX) {
        let (count, rest) = sum.split_once(" out of ")?;
        let total: usize = rest.split(' ').next()?.parse().ok()?;
        return count.parse::<usize>().ok().filter(|count| total == entries && *count <= entries);
    }
    let parts: Vec<&str> = text.split(GROUP_SEPARATOR).collect();
    if parts.len() == 1 {
        return is_line_error(text).then_some(1);
    }
    let mut count = 0_usize;
    for (before, error) in parts.iter().zip(&parts[1..]) {
        let repetitions: usize = before.rsplit(' ').next()?.parse().ok()?;
        if !is_line_error(error) {
            return None;
        }
        count = count.checked_add(repetitions)?;
    }
    (count <= entries).then_some(count)
}

/// Whether an error refers to one line. Others are reported once per stream (`pkg/validation/validate.go`).
fn is_line_error(error: &str) -> bool {
    ["' has timestamp too ", "' while adding an entry with length '"]
        .iter()
        .any(|pattern| error.contains(pattern))
}

/// Returns whether the text rejects a whole stream, not single lines of it.
pub(super) fn is_stream_error(text: &str) -> bool {
    let errors = [
        "' has label ",
        "' has duplicate label",
        " label names; limit ",
        "error parsing labels",
        "active stream limit",
    ];
    errors.iter().any(|error| text.contains(error))
}

/// Returns whether a 429 is for a request above the tenant's rate per second. Such a request may exceed the
/// burst size too, which the text does not include, and would then never be accepted.
pub(super) fn may_exceed_burst(text: &str) -> bool {
    let number = |before: &str| -> Option<u64> {
        text.split_once(before)?.1.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
    };
    number("(limit: ").zip(number("lines totaling '")).is_some_and(|(rate, bytes)| bytes > rate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_request_above_the_rate_may_exceed_the_burst() {
        let text = |bytes: u32| {
            format!(
                "rate limit exceeded (limit: 200 bytes/sec) while attempting to ingest '9' lines totaling '{bytes}' bytes"
            )
        };
        assert!(may_exceed_burst(&text(201)));
        assert!(!may_exceed_burst(&text(200)));
        assert!(!may_exceed_burst("too many requests"));
    }

    #[test]
    fn rejected_lines_are_counted_only_from_complete_errors() {
        let old = "entry for stream '{a=\"b\"}' has timestamp too old: 2020-01-01T00:00:00Z";
        let label = "stream '{a=\"b\"}' has label value too long: 'b'";
        for (text, expected) in [
            (format!("{old}\n"), Some(1)),
            (format!("3 errors like: {old}; 12 errors like: {old}\n"), Some(15)),
            (format!("3 errors like: {old}"), None),
            (format!("300 errors like: {old}\n"), None),
            (format!("3 errors like: {old}; 1 errors like: {label}\n"), None),
            (format!("{label}\n"), None),
            ("user 'a', total ignored: 2 out of 100 for stream: {}\n".to_owned(), Some(2)),
            ("user 'a', total ignored: 2 out of 7 for stream: {}\n".to_owned(), None),
        ] {
            assert_eq!(rejected_lines(&text, 100), expected, "{text}");
        }
    }
}
