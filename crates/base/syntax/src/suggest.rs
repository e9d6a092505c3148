//! "Did you mean …?" suggestions.

/// Suggests the known name that is closest to `name`, if at most a third of the letters differ.
pub(crate) fn did_you_mean<'a>(name: &'a str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    nearest(known.into_iter().map(|known| (name, known)))
}

/// Suggests the known name from the closest of several (written, known) pairs, if at most a third of the
/// letters differ. Ties are broken alphabetically, so that messages are deterministic.
#[must_use]
pub fn nearest<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<String> {
    let candidates = pairs.into_iter().filter_map(|(input, known)| {
        let distance = distance(input, known);
        let limit = (input.chars().count() / 3).max(1);
        (distance <= limit && distance > 0).then_some((distance, known))
    });
    candidates.min().map(|(_, known)| format!("did you mean `{known}`?"))
}

/// The maximum length of names to compare. No name in the language is longer.
const MAX_NAME_CHARS: usize = 100;

/// Returns the edit distance, counting insertions, deletions, substitutions and adjacent transpositions.
pub(crate) fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    if a.len().max(b.len()) > MAX_NAME_CHARS {
        return usize::MAX;
    }
    let mut second_last_row: Vec<usize> = Vec::new();
    let mut previous_row: Vec<usize> = (0..=b.len()).collect();
    for i in 1..=a.len() {
        let mut row = vec![i];
        for j in 1..=b.len() {
            let substitution_cost = previous_row[j - 1] + usize::from(a[i - 1] != b[j - 1]);
            let mut best = substitution_cost.min(previous_row[j] + 1).min(row[j - 1] + 1);
            if i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1] {
                best = best.min(second_last_row[j - 2] + 1);
            }
            row.push(best);
        }
        second_last_row = std::mem::replace(&mut previous_row, row);
    }
    previous_row.last().copied().unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use super::{did_you_mean, distance, nearest};

    #[test]
    fn each_edit_or_transposition_counts_once() {
        for (a, b, expected) in [
            ("", "", 0),
            ("abc", "abc", 0),
            ("abc", "ab", 1),
            ("abc", "xabc", 1),
            ("abc", "axc", 1),
            ("abc", "acb", 1),
            ("abc", "", 3),
        ] {
            assert_eq!(distance(a, b), expected, "{a} {b}");
            assert_eq!(distance(b, a), expected, "{b} {a}");
        }
    }

    #[test]
    fn suggests_only_similar_names() {
        let known = ["scrape_interval", "scrape_timeout", "job"];
        assert_eq!(
            did_you_mean("scrape_intervall", known).as_deref(),
            Some("did you mean `scrape_interval`?")
        );
        assert_eq!(did_you_mean("jbo", known).as_deref(), Some("did you mean `job`?"));
        assert_eq!(did_you_mean("targets", known), None);
        assert_eq!(did_you_mean("x", []), None);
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
        assert_eq!(did_you_mean(&"j".repeat(10_000), known), None);
    }
}
