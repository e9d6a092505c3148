//! "Did you mean …?" suggestions.

/// Returns the known name that is most similar to `name`, if at most a third of the letters differ.
#[must_use]
pub fn closest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let candidates = known.into_iter().filter_map(|known| Some((similarity(name, known)?, known)));
    candidates.min().map(|(_, known)| known)
}

/// Like [`closest`], for names with dots. Only the segments that differ count, because names of one family
/// would all be similar otherwise.
#[must_use]
pub fn closest_dotted<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let candidates = known.into_iter().filter_map(|known| {
        let (written, candidate) = without_common_segments(name, known);
        Some((similarity(written, candidate)?, known))
    });
    candidates.min().map(|(_, known)| known)
}

fn without_common_segments<'a, 'b>(mut a: &'a str, mut b: &'b str) -> (&'a str, &'b str) {
    while let (Some((a_first, a_rest)), Some((b_first, b_rest))) = (a.split_once('.'), b.split_once('.'))
        && a_first == b_first
    {
        (a, b) = (a_rest, b_rest);
    }
    while let (Some((a_rest, a_last)), Some((b_rest, b_last))) = (a.rsplit_once('.'), b.rsplit_once('.'))
        && a_last == b_last
    {
        (a, b) = (a_rest, b_rest);
    }
    (a, b)
}

/// Suggests the known name from the closest of several (written, known) pairs, if at most a third of the
/// letters differ. Ties are broken alphabetically, so that messages are deterministic.
#[must_use]
pub fn nearest<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let candidates = pairs.into_iter().filter_map(|(input, known)| Some((similarity(input, known)?, known)));
    candidates.min().map(|(_, known)| format!("did you mean `{known}`?"))
}

/// The maximum length of names to compare. No name in the language is longer.
const MAX_NAME_CHARS: usize = 100;

/// Returns the edit distance between different names, if it is small enough for a misspelling.
fn similarity(written: &str, known: &str) -> Option<usize> {
    if written.eq_ignore_ascii_case(known) {
        return (written != known).then_some(0);
    }

    let length = written.chars().count();
    let limit = (length / 3).max(1);
    if length > MAX_NAME_CHARS || length.abs_diff(known.chars().count()) > limit {
        return None;
    }
    Some(strsim::osa_distance(written, known)).filter(|distance| *distance <= limit)
}

#[cfg(test)]
mod tests {
    use super::{closest, closest_dotted, nearest, similarity};

    #[test]
    fn each_edit_or_transposition_counts_once() {
        for misspelled in ["ab", "xabc", "axc", "acb"] {
            assert_eq!(similarity("abc", misspelled), Some(1), "{misspelled}");
            assert_eq!(similarity(misspelled, "abc"), Some(1), "{misspelled}");
        }
    }

    #[test]
    fn common_family_does_not_make_names_similar() {
        let known = ["otelcol.receiver.prometheus"];
        assert_eq!(closest_dotted("otelcol.receiver.hostmetrics", known), None);
        assert_eq!(closest_dotted("otelcol.reciever.prometheus", known), Some(known[0]));
    }

    #[test]
    fn suggests_only_similar_names() {
        let known = ["scrape_interval", "scrape_timeout", "job"];
        assert_eq!(closest("scrape_intervall", known), Some("scrape_interval"));
        assert_eq!(closest("jbo", known), Some("job"));
        assert_eq!(closest("JOB", known), Some("job"));
        assert_eq!(closest("targets", known), None);
        assert_eq!(closest("x", []), None);
        let pairs = |input| ["local.file", "local.fild"].map(|name| (input, name));
        assert_eq!(
            nearest(pairs("local.fil")).as_deref(),
            Some("did you mean `local.fild`?"),
            "ties are broken alphabetically"
        );
        assert_eq!(
            nearest(pairs("local.file")).as_deref(),
            Some("did you mean `local.fild`?"),
            "the name itself is not suggested"
        );
        assert_eq!(closest(&"j".repeat(10_000), known), None);
    }
}
