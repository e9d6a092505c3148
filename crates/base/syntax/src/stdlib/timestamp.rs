//! Normalizes dates in YAML. Go's decoder parses an unquoted `2020-01-01` as a time, which Alloy then formats
//! as `2020-01-01T00:00:00Z`. The same pass rewrites invalid octal numbers such as `08`, which Go reads
//! as floats.

use std::borrow::Cow;

use serde_saphyr::granit_parser::{Event, Parser, ScalarStyle};

/// Rewrites each unquoted date in the format that Alloy produces, and each invalid octal number as a float.
pub(super) fn normalize_scalars(yaml: &str) -> Cow<'_, str> {
    let mut replacements = Vec::new();
    // For each open collection that is a mapping, whether its last node was a key.
    let mut open: Vec<Option<bool>> = Vec::new();
    for event in Parser::new_from_str(yaml) {
        let starts_node = matches!(
            event,
            Ok((
                Event::Scalar { .. }
                    | Event::Alias { .. }
                    | Event::SequenceStart { .. }
                    | Event::MappingStart { .. },
                _
            ))
        );
        if starts_node && let Some(Some(is_key)) = open.last_mut() {
            *is_key = !*is_key;
        }

        match event {
            Ok((Event::Scalar { value, style: ScalarStyle::Plain { .. }, tag: None, .. }, span)) => {
                let is_value = open.last() != Some(&Some(true));
                let normalized = to_rfc3339(&value).or_else(|| to_float(&value).filter(|_| is_value));
                replacements.extend(span.byte_range().zip(normalized));
            }
            Ok((Event::MappingStart { .. }, _)) => open.push(Some(false)),
            Ok((Event::SequenceStart { .. }, _)) => open.push(None),
            Ok((Event::MappingEnd { .. } | Event::SequenceEnd { .. }, _)) => {
                open.pop();
            }
            // Later documents are ignored, and the caller's parser reports syntax errors.
            Ok((Event::DocumentEnd { .. }, _)) | Err(_) => break,
            Ok(_) => {}
        }
    }
    let mut text = Cow::Borrowed(yaml);
    for (range, normalized) in replacements.into_iter().rev() {
        text.to_mut().replace_range(range, &normalized);
    }
    text
}

/// Returns the float for an integer that has a leading zero but is not octal.
fn to_float(text: &str) -> Option<String> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text).strip_prefix('0')?;
    let is_invalid_octal = digits.contains(['8', '9']) && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_invalid_octal.then(|| format!("{text}.0"))
}

/// The formats are those of `parseTimestamp` in `gopkg.in/yaml.v3` (resolve.go).
fn to_rfc3339(text: &str) -> Option<String> {
    let (year, rest) = text.split_once('-').filter(|(year, _)| year.len() == 4)?;
    let (month, rest) = rest.split_once('-')?;
    let (day, time) = rest.split_at(rest.find(['T', 't', ' ']).unwrap_or(rest.len()));
    let (year, month, day) = (parse_number(year, 4)?, parse_number(month, 2)?, parse_number(day, 2)?);
    if !(1..=12).contains(&month) || !(1..=days_in_month(year, month)).contains(&day) {
        return None;
    }
    let time = if time.is_empty() { "00:00:00Z".to_owned() } else { normalize_time(time)? };
    Some(format!("{year:04}-{month:02}-{day:02}T{time}"))
}

/// ` 3:4:5.60` without a zone, `T3:4:5Z` and `t3:4:5-05:00` with one.
fn normalize_time(text: &str) -> Option<String> {
    let (clock, zone) = match text.strip_prefix(' ') {
        Some(clock) => (clock, "Z"),
        None => text.get(1..)?.split_at_checked(text.find(['Z', '+', '-'])? - 1)?,
    };
    let offset = zone.strip_prefix(['+', '-']).map(|offset| offset.split_once(':'));
    let is_zone = match offset {
        None => zone == "Z",
        Some(offset) => offset.is_some_and(|(hours, minutes)| {
            hours.len() == 2
                && parse_number(hours, 2) < Some(24)
                && minutes.len() == 2
                && parse_number(minutes, 2) < Some(60)
        }),
    };
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let parts: Vec<u32> = clock.split(':').map(|part| parse_number(part, 2)).collect::<Option<_>>()?;
    let &[hour, minute, second] = parts.as_slice() else { return None };
    if !is_zone
        || hour > 23
        || minute > 59
        || second > 59
        || !fraction.bytes().all(|digit| digit.is_ascii_digit())
    {
        return None;
    }
    let fraction = fraction.trim_end_matches('0');
    let dot = if fraction.is_empty() { "" } else { "." };
    let zone = if zone.ends_with("00:00") { "Z" } else { zone };
    Some(format!("{hour:02}:{minute:02}:{second:02}{dot}{fraction}{zone}"))
}

fn parse_number(digits: &str, max_digits: usize) -> Option<u32> {
    let is_valid =
        (1..=max_digits).contains(&digits.len()) && digits.bytes().all(|digit| digit.is_ascii_digit());
    if is_valid { digits.parse().ok() } else { None }
}

const fn days_in_month(year: u32, month: u32) -> u32 {
    match month {
        4 | 6 | 9 | 11 => 30,
        2 if year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400)) => 29,
        2 => 28,
        _ => 31,
    }
}

#[cfg(test)]
mod tests {
    use super::{normalize_scalars, to_rfc3339};

    #[test]
    fn normalizes_valid_dates_and_rejects_others() {
        for (text, date) in [
            ("2020-01-01", "2020-01-01T00:00:00Z"),
            ("2020-1-2 3:4:5.60", "2020-01-02T03:04:05.6Z"),
            ("2001-12-14t21:59:43.10-05:00", "2001-12-14T21:59:43.1-05:00"),
            ("2024-02-29T00:00:00+00:00", "2024-02-29T00:00:00Z"),
        ] {
            assert_eq!(to_rfc3339(text).as_deref(), Some(date), "{text}");
        }
        for text in [
            "2001-13-14",
            "2023-02-29",
            "20-01-01",
            "2020-01",
            "2020-01-01T",
            "2020-01-01T1:2:3",
            "2020-01-01 25:00:00",
            "2020-01-01x",
            "é020-01-01",
            "2020-01-01Té",
        ] {
            assert_eq!(to_rfc3339(text), None, "{text}");
        }
    }

    #[test]
    fn only_unquoted_dates_are_normalized() {
        let yaml = "é: 2020-01-01 # 2020-01-01\nb: [\"2020-01-01\", 2020-01-02]\nc: !!str 2020-01-03\n";
        let expected = "é: 2020-01-01T00:00:00Z # 2020-01-01\nb: [\"2020-01-01\", 2020-01-02T00:00:00Z]\nc: !!str 2020-01-03\n";
        assert_eq!(normalize_scalars(yaml), expected);
        assert_eq!(normalize_scalars("a: 1\n---\nb: 2020-01-01"), "a: 1\n---\nb: 2020-01-01");
    }
}
