//! Label selectors in requests.

use aggregate::Selector;
use model::MatchOperator;
use model::labels::sanitized;

/// The maximum length of a selector, which bounds the cost of matching it.
const MAX_BYTES: usize = 2_000;

/// Parses a PromQL selector. Braces are optional, and so are the quotes, which a shell removes.
pub fn parse(text: &str) -> Result<Selector, String> {
    if text.len() > MAX_BYTES {
        return Err(format!("the selector is longer than {MAX_BYTES} bytes; shorten it"));
    }

    let with_quotes = || {
        let matchers = text.trim_start_matches('{').trim_end_matches('}').split(',').map(quote);
        let matchers: Vec<String> = matchers.collect::<Option<_>>()?;
        Selector::parse(&format!("{{{}}}", matchers.join(","))).ok()
    };

    let parsed = if text.trim_end().ends_with('}') {
        Selector::parse(text)
    } else {
        Selector::parse(&format!("{{{text}}}"))
    };
    parsed.or_else(|error| {
        with_quotes().ok_or_else(|| format!("invalid selector: {error}; write it like namespace=\"shop\""))
    })
}

/// Formats matchers so that [`parse`] reads them back.
pub fn format<'a>(matchers: impl Iterator<Item = (&'a str, MatchOperator, &'a str)>) -> String {
    let matchers = matchers.map(|(name, operator, value)| {
        let name = if sanitized(name) == name { name.to_owned() } else { syntax::quoted(name) };
        format!("{name}{}{}", operator.as_str(), syntax::quoted(value))
    });
    format!("{{{}}}", matchers.collect::<Vec<_>>().join(", "))
}

/// Converts a matcher as kubectl accepts it, such as `app.kubernetes.io/name=web`.
fn quote(matcher: &str) -> Option<String> {
    let (name, rest) = matcher.split_at(matcher.find(['=', '!'])?);
    let (operator, value) = MatchOperator::split(rest)?;
    let value = value.trim_start_matches('=').trim();

    (!matcher.contains(['"', '\'', '`', '{']))
        .then(|| format!("{}{}`{value}`", sanitized(name.trim()), operator.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn braces_and_quotes_are_optional() {
        for text in [r#"{a_b="x"}"#, r#"a_b="x""#, "a_b=x", "a.b==x, c!=y", "{a_b=~x|y}"] {
            let selector = parse(text).unwrap();

            assert!(selector.matches(|name| (name == "a_b").then_some("x")), "{text}");
            assert!(!selector.matches(|_| Some("z")), "{text}");
        }
        for text in ["a", "a=\"x", "=x", "a=~("] {
            assert!(parse(text).is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn unquoted_value_matches_itself(value in "[a-zé0-9:/._-]{1,12}", noise in "[a=!~{},\"` é]{0,10}") {
            let selector = parse(&format!("a={value}")).unwrap();

            assert!(selector.matches(|_| Some(value.as_str())));
            assert!(parse(&noise).err().is_none_or(|error| error.starts_with("invalid selector")));
        }
    }
}
