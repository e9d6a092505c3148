//! JSON helpers for the API's convention that a null field equals a missing one.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

use model::labels::Pairs;
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};

/// Deserializes null as the default value.
///
/// # Errors
/// Fails if the value has the wrong type.
pub fn nullable<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Default + Deserialize<'de>,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

/// Like [`nullable`], for a list in an allocation of its exact size. When a vector shrinks by half or less,
/// the allocator keeps the whole block.
pub(super) fn exact_list<'de, D, T>(deserializer: D) -> Result<Box<[T]>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let mut items: Vec<T> = nullable(deserializer)?;
    let mut exact = Vec::with_capacity(items.len());

    exact.append(&mut items);
    Ok(exact.into())
}

/// Deserializes an object with string values, such as labels and annotations.
pub(crate) fn pairs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Pairs, D::Error> {
    struct PairsVisitor;
    impl<'de> Visitor<'de> for PairsVisitor {
        type Value = Pairs;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object with string values")
        }

        fn visit_unit<E>(self) -> Result<Pairs, E> {
            Ok(Pairs::default())
        }

        fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs, A::Error> {
            let mut pairs: Vec<(Text<'de>, Text<'de>)> = Vec::new();
            while let Some((name, value)) = map.next_entry::<Text<'de>, Option<Text<'de>>>()? {
                pairs.push((name, value.unwrap_or_default()));
            }
            Ok(pairs.into_iter().map(|(name, value)| (name.0, value.0)).collect())
        }
    }
    deserializer.deserialize_any(PairsVisitor)
}

/// A string that is copied only if it contains escapes.
#[derive(Default, serde::Deserialize)]
pub(super) struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

impl Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}
