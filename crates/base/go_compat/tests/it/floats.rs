//! Formatting and parsing of floats.

use go_compat::float::{self, Decimal, Verb};
use go_compat::json::Encoder;

use crate::table;

#[test]
fn shortest_formats_match_go() {
    for [input, general, decimal, json, ..] in table::<6>("floats") {
        let number: f64 = input.parse().unwrap();
        assert_eq!(float::general_ties_to_even(number), general);

        // The other formats deviate on a tie, which has a 5 after its last shortest digit and nothing else.
        let shortest = format!("{number:e}");
        let exact = format!("{number:.40e}");
        let exact = exact.split('e').next().unwrap().trim_end_matches('0');
        if exact.len() > 17 && exact.ends_with('5') && shortest.find('e') == Some(exact.len() - 1) {
            assert_eq!(float::general(number).parse(), Ok(number));
            continue;
        }

        assert_eq!(float::general(number), general);
        assert_eq!(Decimal(number).to_string(), decimal);
        if number.is_finite() {
            assert_eq!(Encoder::Standard.float(number), json);
        }
    }
}

#[test]
fn iterator_floats_match_go() {
    for [input, expected] in table("iterator_floats") {
        assert_eq!(Encoder::Iterator.float(input.parse().unwrap()), expected);
    }
}

#[test]
fn ties_keep_their_released_digits() {
    assert_eq!(float::general(1.5 + 2_f64.powi(-17)), "1.5000076293945313");
}

#[test]
fn verbs_match_go() {
    for [input, .., format, expected] in table::<6>("floats") {
        let number: f64 = input.parse().unwrap();
        let verb = Verb {
            letter: format.chars().last().unwrap(),
            precision: format.trim_matches(|character: char| !character.is_ascii_digit()).parse().ok(),
            is_sharp: format.contains('#'),
        };

        if number.is_finite() {
            assert_eq!(verb.format_magnitude(number), expected, "{format} of {input}");
        }
    }
}

#[test]
fn parsing_matches_go() {
    for [input, expected] in table("parse_float") {
        let parsed = float::parse(&input).map(float::general_ties_to_even);
        assert_eq!(parsed.unwrap_or_default(), expected, "{input}");
    }
}
