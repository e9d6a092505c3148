//! Validates exemplars. Prometheus scrapes exemplars that it then does not store (`tsdb/agent`:
//! `validateExemplar`); this module drops those during parsing.

use model::{Exemplar, Labels};

/// The maximum total number of characters in an exemplar's label names and values (Prometheus:
/// `ExemplarMaxLabelSetLength`).
pub const MAX_EXEMPLAR_CHARS: usize = 128;

/// The reason why an exemplar is dropped. This does not make the body invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum RejectedExemplar {
    /// The labels are too long.
    #[error("exemplar labels have more than {MAX_EXEMPLAR_CHARS} characters")]
    TooLong,
    /// A label name occurs more than once with non-empty values.
    #[error("duplicate exemplar label")]
    DuplicateLabel,
    /// A label has a value but an empty name.
    #[error("exemplar label has an empty name")]
    NoName,
    /// A quoted label name is not valid UTF-8.
    #[error("exemplar label is not valid UTF-8")]
    NotUtf8,
}

/// Builds an exemplar from labels in any order, omitting those with an empty value. `timestamp` is in
/// milliseconds since the epoch.
///
/// # Errors
/// Returns [`RejectedExemplar`] if Prometheus would not store the exemplar.
pub fn build_exemplar<'a>(
    labels: impl IntoIterator<Item = (&'a str, &'a str)>,
    value: f64,
    timestamp: Option<i64>,
) -> Result<Exemplar, RejectedExemplar> {
    let (mut label_count, mut chars) = (0, 0);
    let non_empty = labels.into_iter().filter(|(_, value)| !value.is_empty());
    let labels: Labels = non_empty
        .inspect(|(name, value)| {
            label_count += 1;
            chars += name.chars().count() + value.chars().count();
        })
        .collect();
    if labels.len() < label_count {
        return Err(RejectedExemplar::DuplicateLabel);
    }
    if labels.get("").is_some() {
        return Err(RejectedExemplar::NoName);
    }
    if chars > MAX_EXEMPLAR_CHARS {
        return Err(RejectedExemplar::TooLong);
    }
    Ok(Exemplar { labels, value, timestamp })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_sorted_and_empty_values_dropped() {
        let exemplar = build_exemplar([("b", "2"), ("c", ""), ("a", "1"), ("b", "")], 0.5, Some(7)).unwrap();
        assert_eq!(exemplar.labels.to_string(), r#"{a="1", b="2"}"#);
        assert_eq!((exemplar.value, exemplar.timestamp), (0.5, Some(7)));
        assert!(build_exemplar([], 1.0, None).unwrap().labels.is_empty());
    }

    #[test]
    fn rejects_exemplars_prometheus_would_not_store() {
        assert_eq!(
            build_exemplar([("a", "1"), ("a", "1")], 1.0, None),
            Err(RejectedExemplar::DuplicateLabel)
        );
        assert_eq!(build_exemplar([("", "1")], 1.0, None), Err(RejectedExemplar::NoName));
        assert!(build_exemplar([("", "")], 1.0, None).is_ok());
        let longest = "ü".repeat(MAX_EXEMPLAR_CHARS - 2);
        assert!(build_exemplar([("äb", longest.as_str())], 1.0, None).is_ok());
        assert_eq!(build_exemplar([("äbc", longest.as_str())], 1.0, None), Err(RejectedExemplar::TooLong));
    }
}
