//! Functions with random results.

use gotmpl::Value;
use rand::seq::SliceRandom as _;

use super::Parameter::{Any, Typed};
use super::{Arguments, Function, Outcome, exec_error, text};

pub(super) const FUNCTIONS: &[Function] = &[
    (&["randAlphaNum"], &[Typed], |a| random_text(a, char::is_ascii_alphanumeric)),
    (&["randAlpha"], &[Typed], |a| random_text(a, char::is_ascii_alphabetic)),
    (&["randNumeric"], &[Typed], |a| random_text(a, char::is_ascii_digit)),
    (&["randAscii"], &[Typed], |a| random_text(a, char::is_ascii)),
    (&["randBytes"], &[Typed], |a| {
        let bytes: Vec<u8> = std::iter::repeat_with(rand::random::<u8>).take(a.size(0, 0)).collect();
        text(data_encoding::BASE64.encode(&bytes))
    }),
    (&["randInt"], &[Typed], |a| {
        let range = a.number(0)..a.number(1);
        if range.is_empty() {
            return Err(exec_error("randInt: the maximum must exceed the minimum"));
        }
        Ok(Value::Int(rand::random_range(range)))
    }),
    (&["shuffle"], &[Typed], |a| {
        let mut chars: Vec<char> = a.text(0).chars().collect();
        chars.shuffle(&mut rand::rng());
        text(chars.into_iter().collect::<String>())
    }),
    (&["uuidv4"], &[Any], |_| text(uuid::Uuid::new_v4().to_string())),
];

fn random_text(a: &Arguments<'_>, is_allowed: fn(&char) -> bool) -> Outcome {
    let printable = std::iter::repeat_with(|| char::from(rand::random_range::<u8, _>(b' '..=b'~')));
    text(printable.filter(is_allowed).take(a.size(0, 0)).collect::<String>())
}
