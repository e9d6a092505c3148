//! Removes secrets from the messages and help of diagnostics.
//!
//! The code that creates a diagnostic often sees only a value, and not the name that makes it a secret. This
//! module therefore finds the secrets in the source, and removes them from the finished text.

use std::ops::Range;

use super::known::mask_known_secrets;
use super::{PLACEHOLDER, find_line_secrets, secret_ranges};
use crate::diagnostics::{Diagnostic, Diagnostics, Sources};

/// A shorter secret can also be a word of the message, so it is masked only next to a quote.
const MIN_UNQUOTED_BYTES: usize = 4;

/// How much of a span is searched for passwords in URLs. It is far above the length of a URL.
const MAX_SCANNED_BYTES: usize = 16 * 1024;

impl Diagnostics {
    /// Masks the secrets of `sources` and the [registered secrets](crate::KnownSecrets) that the messages and
    /// help quote. Fixes keep their text.
    #[must_use]
    pub fn redacted(self, sources: &Sources) -> Self {
        let mut diagnostics: Vec<Diagnostic> = self.into_iter().collect();

        for Diagnostic { message, help, .. } in &mut diagnostics {
            for text in std::iter::once(message).chain(help) {
                *text = mask_known_secrets(text).into_owned();
            }
        }

        for (name, source) in sources.iter() {
            let mut in_file = diagnostics.iter_mut().filter(|found| &*found.file == name).peekable();
            if in_file.peek().is_none() {
                continue;
            }

            let (file, _) = crate::parse(name, source);
            let secrets = secret_ranges(&file.body, source);
            in_file.for_each(|diagnostic| redact_diagnostic(diagnostic, source, &secrets));
        }

        diagnostics.into_iter().collect()
    }
}

/// Masks the secrets in the span of a diagnostic. `secrets` are the [`secret_ranges`] of `source`.
pub(crate) fn redact_diagnostic(diagnostic: &mut Diagnostic, source: &str, secrets: &[Range<usize>]) {
    let span = diagnostic.span.range();
    let overlapping = secrets.iter().filter(|secret| secret.start < span.end && span.start < secret.end);
    let mut texts: Vec<&str> = overlapping.filter_map(|secret| source.get(secret.clone())).collect();

    let spanned = source.get(span.clone()).filter(|text| text.len() <= MAX_SCANNED_BYTES);
    for line in spanned.unwrap_or_default().lines() {
        // Addresses without a scheme are recognized only in double quotes.
        let ranges = [find_line_secrets(line), find_line_secrets(&line.replace('\'', "\""))].concat();
        texts.extend(ranges.into_iter().filter_map(|range| line.get(range)));
    }

    // One secret can contain another.
    texts.sort_by_key(|text| std::cmp::Reverse(text.len()));
    for secret in texts {
        mask_occurrences(&mut diagnostic.message, secret);
        if let Some(help) = &mut diagnostic.help {
            mask_occurrences(help, secret);
        }
    }
}

/// Masks `secret` wherever it is not part of a longer word. Backslashes are ignored, because a message may
/// escape the secret differently from the source.
fn mask_occurrences(text: &mut String, secret: &str) {
    let secret = secret.replace('\\', "");
    if secret.is_empty() {
        return;
    }

    let unescaped = text.replace('\\', "");
    let kept_bytes = text.bytes().enumerate().filter(|(_, byte)| *byte != b'\\');
    let original_offsets: Vec<usize> = kept_bytes.map(|(offset, _)| offset).collect();

    let is_in_word = |character: char| character == '_' || character.is_alphanumeric();
    for (start, _) in unescaped.rmatch_indices(&secret) {
        let end = start + secret.len();
        let before = &unescaped[..start];
        let after = &unescaped[end..];

        let is_whole = !before.ends_with(is_in_word) && !after.starts_with(is_in_word);
        let is_delimited = before.ends_with(['"', '\'', '`', ':', '=']) || after.starts_with(['"', '@']);
        if is_whole && (is_delimited || secret.len() >= MIN_UNQUOTED_BYTES) {
            text.replace_range(original_offsets[start]..=original_offsets[end - 1], PLACEHOLDER);
        }
    }
}
