//! Case conversion and abbreviation, matching Sprig's functions
//! (<https://masterminds.github.io/sprig/strings.html>).

/// Splits a string into words at non-alphanumeric characters and case changes.
fn words(text: &str) -> Vec<String> {
    let chars: Vec<char> = text.chars().collect();
    let mut words = vec![String::new()];
    for (index, char) in chars.iter().enumerate() {
        if !char.is_alphanumeric() {
            words.push(String::new());
            continue;
        }
        let previous = index.checked_sub(1).map(|index| chars[index]);
        let is_after_lowercase =
            previous.is_some_and(|previous| previous.is_lowercase() || previous.is_ascii_digit());
        // In `HTTPServer` the second word begins at the S.
        let ends_capitals = previous.is_some_and(char::is_uppercase)
            && chars.get(index + 1).is_some_and(|next| next.is_lowercase());
        if char.is_uppercase() && (is_after_lowercase || ends_capitals) {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut() {
            word.push(*char);
        }
    }
    words.retain(|word| !word.is_empty());
    words
}

/// `FirstName` → `first_name`, with `separator` as the separator.
pub(super) fn join_lowercase(text: &str, separator: &str) -> String {
    words(text).iter().map(|word| word.to_lowercase()).collect::<Vec<_>>().join(separator)
}

/// `http_server` → `HttpServer`
pub(super) fn camel_case(text: &str) -> String {
    let word = |word: &String| {
        let mut chars = word.chars();
        let first = chars.next().into_iter().flat_map(char::to_uppercase);
        first.chain(chars.flat_map(char::to_lowercase)).collect::<String>()
    };
    words(text).iter().map(word).collect()
}

/// `Hello` → `hELLO`
pub(super) fn swap_case(text: &str) -> String {
    let swap = |char: char| -> String {
        if char.is_uppercase() { char.to_lowercase().collect() } else { char.to_uppercase().collect() }
    };
    text.chars().map(swap).collect()
}

/// `First Try` → `FT`
pub(super) fn initials(text: &str) -> String {
    text.split_whitespace().filter_map(|word| word.chars().next()).collect()
}

/// Truncates a string to `length` characters, including a trailing ellipsis.
pub(super) fn abbreviate(text: &str, length: i64) -> String {
    let length = usize::try_from(length).unwrap_or_default();
    if length < 4 || text.chars().count() <= length {
        return text.to_owned();
    }
    text.chars().take(length - 3).chain("...".chars()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn case_conversions_match_sprig() {
        assert_eq!(
            ["FirstName", "HTTPServer", "a b-c"].map(|text| join_lowercase(text, "_")),
            ["first_name", "http_server", "a_b_c"]
        );
        assert_eq!(
            (join_lowercase("FirstName", "-"), camel_case("http_server")),
            ("first-name".into(), "HttpServer".into())
        );
        assert_eq!((swap_case("This Is"), initials("First Try")), ("tHIS iS".into(), "FT".into()));
        assert_eq!([abbreviate("hello world", 5), abbreviate("hello", 5)], ["he...", "hello"]);
    }
}
