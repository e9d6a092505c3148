//! Parses `--cluster.discover-peers`: space-separated `key=value` pairs. A key or value with spaces, quotes
//! or backslashes is double-quoted with Go's escapes. Errors identify a pair by position, never by content.

use anyhow::Result;
use go_compat::string::{split_literal, unescape};

/// The pairs, in the order in which they were written.
pub struct Pairs(Vec<(String, String)>);

impl Pairs {
    /// Parses the flag.
    ///
    /// # Errors
    /// The flag is malformed or repeats a key.
    pub fn parse(flag: &str) -> Result<Self> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        let mut rest = flag.trim();
        while !rest.is_empty() {
            let number = pairs.len() + 1;
            let invalid =
                |problem: &str| anyhow::anyhow!("--cluster.discover-peers: pair {number} {problem}");
            let (key, after) = split_word(rest).map_err(invalid)?;
            if key.is_empty() {
                return Err(invalid("has no key; double-quote values that contain ="));
            }
            let Some(after) = after.trim_start_matches(' ').strip_prefix('=') else {
                return Err(invalid("has no = after its key; double-quote values that contain spaces"));
            };
            let after = after.trim_start_matches(' ');
            let (value, after) = split_word(after).map_err(invalid)?;
            if after.starts_with('=') {
                return Err(invalid("has a second =; double-quote its value"));
            }
            if pairs.iter().any(|(existing, _)| *existing == key) {
                return Err(invalid("has a duplicate key"));
            }
            pairs.push((key, value));
            rest = after.trim_start_matches(' ');
        }
        Ok(Self(pairs))
    }

    /// The value of a key; empty if it is not given.
    pub fn get(&self, key: &str) -> &str {
        self.0.iter().find(|(name, _)| name == key).map_or("", |(_, value)| value)
    }

    /// Rejects unknown keys.
    ///
    /// # Errors
    /// A key is not in `valid_keys`. The message has its position and the known keys.
    pub fn reject_unknown_keys(&self, valid_keys: &[&str]) -> Result<()> {
        match self.0.iter().position(|(key, _)| !valid_keys.contains(&key.as_str())) {
            None => Ok(()),
            Some(index) => anyhow::bail!(
                "--cluster.discover-peers: pair {} has an unknown key; valid keys: {}",
                index + 1,
                valid_keys.join(", ")
            ),
        }
    }
}

/// Splits off the first word, which may be quoted.
fn split_word(text: &str) -> Result<(String, &str), &'static str> {
    if !text.starts_with('"') {
        let end = text.find([' ', '=']).unwrap_or(text.len());
        return Ok((text[..end].to_owned(), &text[end..]));
    }

    let (literal, rest) = split_literal(text).ok_or("has an unterminated quote")?;
    let word = unescape(&literal[1..literal.len() - 1])
        .map_err(|_| "has an invalid escape; write a backslash as \\\\")?;
    Ok((word, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(flag: &str) -> Vec<(String, String)> {
        Pairs::parse(flag).unwrap().0
    }

    fn owned(pairs: &[(&str, &str)]) -> Vec<(String, String)> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn parses_pairs_like_go_discover() {
        let expected = owned(&[("provider", "k8s"), ("namespace", "monitoring")]);
        assert_eq!(pairs("provider=k8s namespace=monitoring"), expected);
        assert_eq!(pairs("  provider = k8s   namespace= \"monitoring\" "), expected);
        let selector = owned(&[("provider", "k8s"), ("label_selector", "app=a, component in (x, \"y\")")]);
        assert_eq!(pairs(r#"provider=k8s label_selector="app=a, component in (x, \"y\")""#), selector);
        assert_eq!(pairs(r#""some key"="some \\ value""#), owned(&[("some key", "some \\ value")]));
    }

    #[test]
    fn malformed_pairs_are_reported_by_position_only() {
        for (flag, expected_text) in [
            ("hunter2", "pair 1 has no ="),
            ("a=b hunter2", "pair 2 has no ="),
            ("a=b =hunter2", "pair 2 has no key"),
            ("a=hunter2=b", "pair 1 has a second ="),
            ("a=\"hunter2", "pair 1 has an unterminated quote"),
            ("a=\"hunter2\\x\"", "pair 1 has an invalid escape"),
            ("a=hunter2 a=hunter2", "pair 2 has a duplicate key"),
        ] {
            let error = Pairs::parse(flag).err().unwrap().to_string();
            assert!(error.contains(expected_text) && !error.contains("hunter2"), "{flag}: {error}");
        }
    }
}
