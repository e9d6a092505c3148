//! Parses arbitrary JSON, such as a log line, into a [`Value`].

use std::borrow::Cow;
use std::fmt;

use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

use crate::unique_keys::UniqueKeys;
use crate::value::Value;

/// The initial capacity of the outermost map, which is enough for most log lines.
const TYPICAL_KEYS: usize = 16;

/// How JSON numbers are converted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JsonNumbers {
    /// All numbers become doubles, as in the OpenTelemetry Collector.
    Doubles,
    /// Integers that fit in 64 bits remain integers.
    KeepIntegers,
}

impl<'a> Value<'a> {
    /// Parses JSON. Strings without escapes borrow from it. Keys keep their order, and the last value of a
    /// repeated key wins.
    ///
    /// # Errors
    /// Returns an error if the JSON is invalid, has 128 or more levels, or has a number beyond a double's range.
    pub fn parse_json(json: &'a str, numbers: JsonNumbers) -> Result<Self, serde_json::Error> {
        let mut deserializer = serde_json::Deserializer::from_str(json);
        let value = ValueSeed { numbers, map_capacity: TYPICAL_KEYS }.deserialize(&mut deserializer)?;
        deserializer.end().map(|()| value)
    }
}

#[derive(Clone, Copy)]
struct ValueSeed {
    numbers: JsonNumbers,
    map_capacity: usize,
}

impl ValueSeed {
    /// Nested maps reserve nothing, so that a list of empty ones does not multiply the size of the input.
    fn nested(self) -> Self {
        Self { map_capacity: 0, ..self }
    }
}

impl<'a> DeserializeSeed<'a> for ValueSeed {
    type Value = Value<'a>;

    #[inline]
    fn deserialize<D: Deserializer<'a>>(self, deserializer: D) -> Result<Value<'a>, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'a> Visitor<'a> for ValueSeed {
    type Value = Value<'a>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value<'a>, E> {
        Ok(Value::Empty)
    }

    fn visit_bool<E: de::Error>(self, flag: bool) -> Result<Value<'a>, E> {
        Ok(Value::Bool(flag))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Value<'a>, E> {
        Ok(match self.numbers {
            JsonNumbers::Doubles => Value::Double(number as f64),
            JsonNumbers::KeepIntegers => Value::Int(number),
        })
    }

    fn visit_u64<E: de::Error>(self, number: u64) -> Result<Value<'a>, E> {
        i64::try_from(number).map_or(Ok(Value::Double(number as f64)), |number| self.visit_i64(number))
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Value<'a>, E> {
        Ok(Value::Double(number))
    }

    fn visit_borrowed_str<E: de::Error>(self, text: &'a str) -> Result<Value<'a>, E> {
        Ok(text.into())
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value<'a>, E> {
        Ok(text.to_owned().into())
    }

    fn visit_seq<S: SeqAccess<'a>>(self, mut list: S) -> Result<Value<'a>, S::Error> {
        let mut values = Vec::new();
        while let Some(value) = list.next_element_seed(self.nested())? {
            values.push(value);
        }
        Ok(Value::List(values))
    }

    fn visit_map<M: MapAccess<'a>>(self, mut map: M) -> Result<Value<'a>, M::Error> {
        let (mut pairs, mut keys) = (Vec::with_capacity(self.map_capacity), UniqueKeys::default());
        while let Some(Key(key)) = map.next_key()? {
            keys.upsert(&mut pairs, key, map.next_value_seed(self.nested())?);
        }
        Ok(Value::Map(pairs))
    }
}

/// A key, which is borrowed unless it has escapes.
#[derive(serde::Deserialize)]
#[serde(transparent)]
struct Key<'a>(#[serde(borrow)] Cow<'a, str>);

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Generates JSON with escapes, repeated keys and numbers of any magnitude.
    fn documents() -> impl Strategy<Value = String> {
        const STRING: &str = r#""([abü]|\\n|\\u0061|\\ud83d\\ude00){0,2}""#;
        const SCALAR: &str = r"null|true|false|-?[1-9][0-9]{0,24}(\.[0-9]{1,20})?(e-?[0-9]{1,2})?";

        prop_oneof![STRING, SCALAR].prop_recursive(3, 64, 8, |inner| {
            let pair = (STRING, inner.clone()).prop_map(|(key, value)| format!("{key}:{value}"));
            prop_oneof![
                proptest::collection::vec(inner, 0..8).prop_map(|values| format!("[{}]", values.join(","))),
                proptest::collection::vec(pair, 0..8).prop_map(|pairs| format!("{{{}}}", pairs.join(","))),
            ]
        })
    }

    fn from_tree(tree: serde_json::Value) -> Value<'static> {
        match tree {
            serde_json::Value::Null => Value::Empty,
            serde_json::Value::Bool(flag) => Value::Bool(flag),
            serde_json::Value::Number(number) => Value::Double(number.as_f64().unwrap()),
            serde_json::Value::String(text) => Value::from(text),
            serde_json::Value::Array(values) => Value::List(values.into_iter().map(from_tree).collect()),
            serde_json::Value::Object(pairs) => Value::Map(
                pairs.into_iter().map(|(key, value)| (Cow::Owned(key), from_tree(value))).collect(),
            ),
        }
    }

    proptest! {
        #[test]
        fn values_match_the_tree_of_serde_json(json in documents()) {
            let expected = from_tree(serde_json::from_str(&json).unwrap());

            let actual = parse(&json).unwrap();

            prop_assert!(expected.is_equivalent(&actual), "{:?}", actual);
        }
    }

    fn parse(json: &str) -> Option<Value<'_>> {
        Value::parse_json(json, JsonNumbers::Doubles).ok()
    }

    #[test]
    fn json_numbers_keep_full_precision() {
        for number in [0.214_285_714_285_714_27, 1_712_345_678.123_456_7, 985.690_694_632_869_5, -1e-300] {
            let json = format!("[ {number:?} , null]");
            assert_eq!(parse(&json), Some(Value::List(vec![Value::Double(number), Value::Empty])));
        }
    }

    #[test]
    fn excessive_json_depth_and_magnitude_are_rejected() {
        let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
        assert!(parse(&nested(100)).is_some());
        assert!(parse(&nested(10_000)).is_none());
        assert!(parse("[1e999]").is_none());
    }

    #[test]
    fn only_integers_of_64_bits_are_kept() {
        let json = "[-9223372036854775808, 9223372036854775808, 1.0]";
        let expected = [Value::Int(i64::MIN), Value::Double(2_f64.powi(63)), Value::Double(1.0)];

        assert_eq!(Value::parse_json(json, JsonNumbers::KeepIntegers).unwrap(), Value::List(expected.into()));
    }

    #[test]
    fn keys_keep_their_order_and_their_last_value() {
        let Some(Value::Map(pairs)) = parse(r#"{"b":1,"a\n":"\t","b":"x"}"#) else { panic!() };

        assert_eq!(pairs, [("b".into(), "x".into()), ("a\n".into(), "\t".into())]);
        assert!(matches!(pairs[0], (Cow::Borrowed(_), Value::Text(Cow::Borrowed(_)))));
    }
}
