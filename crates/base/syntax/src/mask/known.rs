//! The secrets that cannot be recognized by their names, such as a token in the path of a URL. The runtime
//! registers them before a component receives them, and all masking functions look them up.
//!
//! The registry is global, because log lines and errors are formatted in every crate.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{PoisonError, RwLock};

use percent_encoding::percent_decode_str;

use super::replace_with_placeholders;

/// The number of registrations of each entry. Its size is proportional to that of the configuration.
static REGISTRY: RwLock<BTreeMap<Entry, usize>> = RwLock::new(BTreeMap::new());

/// Each segment of a path is looked up with those before it, so their number is limited. Real paths are far
/// shorter.
const MAX_SEGMENTS: usize = 64;
/// The default path of a scrape, which is no secret even if a variable contains it.
const METRICS_PATH: &str = "/metrics";

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    /// The whole value of an argument.
    Value(String),
    /// A word that is masked in any text.
    Token(String),
    /// A part of the URLs of one host, or of all hosts.
    Url(Option<String>, UrlPart),
}

/// A part of a URL, without percent-encoding.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum UrlPart {
    /// The last segment of this path.
    Segment(String),
    /// The name and value of a parameter.
    Parameter(String, String),
}

impl UrlPart {
    fn parameter(name: &str, value: &str) -> Self {
        // A query encodes a space in either form.
        Self::Parameter(name.to_owned(), value.trim().replace('+', " "))
    }
}

/// A set of secrets, which are masked after [`KnownSecrets::register`].
#[derive(Default, PartialEq, Eq)]
pub struct KnownSecrets(BTreeSet<Entry>);

impl KnownSecrets {
    /// Whether the set is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a value that is masked where it is a whole argument or export.
    pub fn add_value(&mut self, value: &str) {
        if !value.trim().is_empty() {
            self.0.insert(Entry::Value(value.trim().to_owned()));
        }
    }

    /// Like [`Self::add_value`], and also masks the value within any text if it [is a token](is_token).
    pub fn add_credential(&mut self, value: &str) {
        self.add_value(value);

        // An address or a document also contains names, which must stay readable.
        if !value.trim().contains([' ', '\n', ':', '@']) {
            self.0.extend(tokens(value).map(|token| Entry::Token(value[token].to_owned())));
        }
    }

    /// Adds the path segments and parameters of `url` that contain one of `texts`, or part of one. Returns
    /// whether there are any.
    pub fn add_url(&mut self, url: &str, texts: &[&str]) -> bool {
        // URL parsers ignore line breaks, such as the one at the end of a file.
        let url = url.trim().replace(['\r', '\n'], "");
        let Some((scheme, rest)) = url.split_once("://") else { return false };
        let (host, target) = split_host(rest);
        if host.is_empty() || !scheme.chars().all(|character| is_in_word(character) || character == '.') {
            return false;
        }

        self.add_parts(Some(&host), &url, url.len() - target.len(), texts)
    }

    /// Like [`Self::add_url`], for a path that is requested from any host.
    pub fn add_path(&mut self, path: &str, texts: &[&str]) -> bool {
        let absolute = format!("/{}", path.trim().trim_start_matches('/'));
        let is_added = absolute != METRICS_PATH && self.add_parts(None, &absolute, 0, texts);
        if is_added && !path.starts_with('/') {
            self.add_value(path);
        }
        is_added
    }

    /// Adds a parameter that is sent to any host.
    pub fn add_parameter(&mut self, name: &str, value: &str) {
        self.add_value(value);
        self.0.insert(Entry::Url(None, UrlPart::parameter(name, value)));
    }

    /// `start` is the offset of the path in `url`.
    fn add_parts(&mut self, host: Option<&str>, url: &str, start: usize, texts: &[&str]) -> bool {
        let secrets: Vec<Range<usize>> =
            texts.iter().flat_map(|text| occurrences(url, text.trim())).collect();

        let mut is_added = false;
        for (range, part) in url_parts(&url[start..]) {
            if secrets
                .iter()
                .any(|secret| secret.start < start + range.end && start + range.start < secret.end)
            {
                self.0.insert(Entry::Url(host.map(str::to_owned), part));
                is_added = true;
            }
        }
        is_added
    }

    /// Masks these secrets in all output of the process, until the result is dropped.
    #[must_use]
    pub fn register(self) -> RegisteredSecrets {
        let mut registry = REGISTRY.write().unwrap_or_else(PoisonError::into_inner);
        self.0.iter().for_each(|entry| *registry.entry(entry.clone()).or_default() += 1);
        RegisteredSecrets(self)
    }
}

/// Keeps a set of secrets masked.
#[derive(PartialEq, Eq)]
pub struct RegisteredSecrets(KnownSecrets);

impl Drop for RegisteredSecrets {
    fn drop(&mut self) {
        let mut registry = REGISTRY.write().unwrap_or_else(PoisonError::into_inner);
        for entry in &self.0.0 {
            match registry.get_mut(entry) {
                Some(count) if *count > 1 => *count -= 1,
                _ => drop(registry.remove(entry)),
            }
        }
    }
}

fn is_registered(entry: impl FnOnce() -> Entry) -> bool {
    let registry = REGISTRY.read().unwrap_or_else(PoisonError::into_inner);
    !registry.is_empty() && registry.contains_key(&entry())
}

/// Returns whether `value` as a whole is a registered secret.
#[must_use]
pub fn is_known_secret(value: &str) -> bool {
    is_registered(|| Entry::Value(value.trim().to_owned()))
}

/// Returns whether a parameter with this decoded value is a registered secret for all hosts.
#[must_use]
pub fn is_known_parameter(name: &str, value: &str) -> bool {
    is_registered(|| Entry::Url(None, UrlPart::parameter(name, value)))
}

/// Returns the ranges of the registered secrets in `target`, the path and query of a request to `authority`.
#[must_use]
pub fn known_url_secrets(authority: &str, target: &str) -> Vec<Range<usize>> {
    let registry = REGISTRY.read().unwrap_or_else(PoisonError::into_inner);
    // The entries of URLs sort last.
    if !matches!(registry.last_key_value(), Some((Entry::Url(..), _))) {
        return Vec::new();
    }

    let hosts = [None, Some(split_host(authority).0)];
    let is_secret = |part: &UrlPart| {
        hosts.iter().any(|host| registry.contains_key(&Entry::Url(host.clone(), part.clone())))
    };
    url_parts(target).into_iter().filter(|(_, part)| is_secret(part)).map(|(range, _)| range).collect()
}

/// Replaces each registered secret in `text` with `xxxxx`. The text can be a message, a URL or a path.
#[must_use]
pub fn mask_known_secrets(text: &str) -> Cow<'_, str> {
    let is_secret = |token: &Range<usize>| is_registered(|| Entry::Token(text[token.clone()].to_owned()));
    let mut secrets: Vec<Range<usize>> = tokens(text).filter(is_secret).collect();

    let urls = text.match_indices("://").map(|(offset, separator)| offset + separator.len());
    for start in text.starts_with('/').then_some(0).into_iter().chain(urls) {
        let ends_url = |character: char| character.is_whitespace() || "\"`<>\\".contains(character);
        let url = text[start..].split(ends_url).next().unwrap_or_default();
        let (authority, target) = url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()));

        // Trailing punctuation can belong to the URL or to the message around it.
        let trimmed = target.trim_end_matches([':', ',', ';', '.', ')', ']', '\'']);
        let offset = start + authority.len();
        for target in std::iter::once(target).chain((trimmed != target).then_some(trimmed)) {
            for secret in known_url_secrets(authority, target) {
                let secret = offset + secret.start..offset + secret.end;
                match secrets.last_mut() {
                    // Consecutive segments share one mask.
                    Some(last) if text.get(last.end..secret.start) == Some("/") => last.end = secret.end,
                    _ => secrets.push(secret),
                }
            }
        }
    }

    replace_with_placeholders(text, secrets)
}

/// Returns whether a secret is unlike an ordinary word. Masking a password such as `postgres` in all text would
/// make messages unreadable, and would reveal it.
#[must_use]
pub fn is_token(word: &str) -> bool {
    let has = |class: fn(&u8) -> bool| word.as_bytes().iter().any(class);
    word.len() >= 16 || word.len() >= 8 && has(u8::is_ascii_digit) && has(u8::is_ascii_alphabetic)
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '-' | '_' | '+')
}

/// Iterates over the ranges of the words that are [tokens](is_token).
fn tokens(text: &str) -> impl Iterator<Item = Range<usize>> {
    let mut end = 0;
    text.split_inclusive(|character| !is_in_word(character)).filter_map(move |piece| {
        let start = end;
        end += piece.len();
        let word = piece.trim_end_matches(|character| !is_in_word(character));
        is_token(word).then(|| start..start + word.len())
    })
}

/// Returns the ranges of `text` in `url`. A short text also occurs by chance, so whole words take precedence.
fn occurrences(url: &str, text: &str) -> Vec<Range<usize>> {
    if text.is_empty() {
        return Vec::new();
    }

    let ranges = url.match_indices(text).map(|(start, _)| start..start + text.len());
    let (words, others): (Vec<_>, Vec<_>) = ranges.partition(|range| {
        !url[..range.start].ends_with(char::is_alphanumeric)
            && !url[range.end..].starts_with(char::is_alphanumeric)
    });
    if words.is_empty() || is_token(text) { [words, others].concat() } else { words }
}

/// Splits a URL without its scheme into the normalized host, and the path with the query.
fn split_host(url: &str) -> (String, &str) {
    let (authority, target) = url.split_at(url.find(['/', '?', '#']).unwrap_or(url.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    let host = host.strip_suffix(":80").or_else(|| host.strip_suffix(":443")).unwrap_or(host);
    (host.to_ascii_lowercase(), target)
}

/// Returns the non-empty path segments and parameter values of a URL's path and query, with their ranges.
fn url_parts(target: &str) -> Vec<(Range<usize>, UrlPart)> {
    let decode = |text| percent_decode_str(text).decode_utf8_lossy();
    let (path, query) = target.split_once(['?', '#']).unwrap_or((target, ""));
    let mut parts = Vec::new();

    let mut start = 0;
    for segment in path.splitn(MAX_SEGMENTS, '/') {
        let end = start + segment.len();
        parts.push((start..end, UrlPart::Segment(decode(&path[..end]).into_owned())));
        start = end + 1;
    }

    for pair in query.split(['&', '#']) {
        let end = start + pair.len();
        // A token without a name can end with the padding of Base64.
        let named = pair.split_once('=').filter(|(_, value)| !value.trim_matches('=').is_empty());
        let (name, value) = named.unwrap_or(("", pair));
        parts.push((end - value.len()..end, UrlPart::parameter(&decode(name), &decode(value))));
        start = end + 1;
    }

    parts.retain(|(range, _)| !range.is_empty());
    parts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{mask_passwords, redact_credentials, redact_urls};

    fn registered(add: impl FnOnce(&mut KnownSecrets)) -> RegisteredSecrets {
        let mut secrets = KnownSecrets::default();
        add(&mut secrets);
        secrets.register()
    }

    #[test]
    fn registered_parts_of_a_url_are_masked_in_any_spelling() {
        let url = "https://Hooks:443/v1/botsé\n/push?code=a+b&db=1a";
        let _secrets = registered(|secrets| assert!(secrets.add_url(url, &["sé\n", "a+b"])));

        for (text, expected) in [
            ("https://hooks/v1/botsé/push?code=a+b&db=1a", "https://hooks/v1/xxxxx/push?code=xxxxx&db=1a"),
            ("GET http://me@hooks/v1/bots%C3%A9: refused", "GET http://me@hooks/v1/xxxxx: refused"),
            ("(https://hooks/?db=1&code=a%2Bb)", "(https://hooks/?db=1&code=xxxxx)"),
            ("https://other/v1/botsé?code=a+b", "https://other/v1/botsé?code=a+b"),
        ] {
            assert_eq!(mask_known_secrets(text), expected);
        }
    }

    #[test]
    fn whole_url_keeps_its_host_and_its_identity() {
        let url = "http://whole:9/a/b?c=d&YQ==";
        let _secrets = registered(|secrets| assert!(secrets.add_url(url, &[url])));

        assert_eq!(redact_urls(url), "http://whole:9/xxxxx?c=xxxxx&xxxxx");
        assert_eq!(mask_passwords("http://me:pw@whole:9/a/b/v1"), "http://me:xx@whole:9/xxxxx/v1");
        assert_eq!(redact_credentials(url), url);
    }

    #[test]
    fn hosts_sockets_and_the_default_path_are_no_secrets() {
        let mut secrets = KnownSecrets::default();

        assert!(!secrets.add_url("http://a:1/api/v1", &["a", "1", ""]));
        assert!(!secrets.add_url("unix:///run/docker.sock", &["unix:///run/docker.sock"]));
        assert!(!secrets.add_path("/metrics", &["/metrics"]));
        assert!(secrets.is_empty());
    }

    #[test]
    fn paths_and_parameters_of_scrapes_are_masked_for_all_hosts() {
        let _secrets = registered(|secrets| {
            secrets.add_path("/hidden/metrics", &["hidden"]);
            secrets.add_parameter("auth", "open sesame\n");
        });

        assert_eq!(mask_known_secrets("/hidden/metrics"), "/xxxxx/metrics");
        assert_eq!(mask_known_secrets("http://a/hidden?auth=open+sesame"), "http://a/xxxxx?auth=xxxxx");
        assert!(is_known_parameter("auth", "open sesame") && !is_known_parameter("auth", "public"));
    }

    #[test]
    fn only_tokens_are_masked_within_text() {
        let _secrets = registered(|secrets| {
            for value in ["postgres", "k3yk3yk3y\n", "me:pw@db-prod-01"] {
                secrets.add_credential(value);
            }
        });

        assert_eq!(redact_urls("postgres at db-prod-01: «k3yk3yk3y»"), "postgres at db-prod-01: «xxxxx»");
        assert!(is_known_secret("postgres") && is_known_secret("k3yk3yk3y"));
    }

    #[test]
    fn secret_is_masked_until_its_last_registration_ends() {
        let [first, second] = [(); 2].map(|()| registered(|secrets| secrets.add_value("shared")));

        drop(first);
        assert!(is_known_secret("shared"));
        drop(second);
        assert!(!is_known_secret("shared"));
    }
}
