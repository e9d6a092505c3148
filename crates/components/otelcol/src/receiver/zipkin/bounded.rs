//! The lists and maps of a JSON span, which hold at most [`MAX_PER_SPAN`] elements.
//!
//! The error of a deserializer can carry only text. An oversized collection is therefore a value, and the
//! caller converts it to [`SpanError::TooManyFields`].

use std::borrow::Cow;
use std::fmt;
use std::marker::PhantomData;

use otlp::Value;
use serde::de::{Deserialize, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::receiver::spans::{MAX_PER_SPAN, SpanError};

/// A list of bounded length.
pub(super) enum BoundedList<T> {
    Items(Vec<T>),
    /// The list exceeds the limit, and its elements were discarded.
    TooLong,
}

impl<T> BoundedList<T> {
    /// Returns the elements of a list, which a span may omit.
    pub(super) fn into_items(list: Option<Self>) -> Result<Vec<T>, SpanError> {
        match list {
            None => Ok(Vec::new()),
            Some(Self::Items(items)) => Ok(items),
            Some(Self::TooLong) => Err(SpanError::TooManyFields),
        }
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for BoundedList<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(ListVisitor(PhantomData))
    }
}

struct ListVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for ListVisitor<T> {
    type Value = BoundedList<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list of up to {MAX_PER_SPAN} elements")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<BoundedList<T>, A::Error> {
        let mut items = Vec::new();

        while let Some(item) = list.next_element()? {
            if items.len() == MAX_PER_SPAN {
                // The deserializer fails unless the whole list is consumed.
                IgnoredAny.visit_seq(list)?;
                return Ok(BoundedList::TooLong);
            }
            items.push(item);
        }

        Ok(BoundedList::Items(items))
    }
}

/// The name and the value of a tag.
type Tag<'a> = (Cow<'a, str>, Value<'a>);

/// Tags in their original order.
pub(super) struct Tags<'a>(BoundedList<Tag<'a>>);

impl<'a> Tags<'a> {
    /// Returns the attributes for the tags, which a span may omit.
    pub(super) fn into_attributes(tags: Option<Self>) -> Result<Vec<Tag<'a>>, SpanError> {
        BoundedList::into_items(tags.map(|tags| tags.0))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Tags<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(TagsVisitor)
    }
}

struct TagsVisitor;

impl<'de> Visitor<'de> for TagsVisitor {
    type Value = Tags<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "up to {MAX_PER_SPAN} tags with string values")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Tags<'de>, A::Error> {
        let mut tags = Vec::new();

        while let Some((Text(name), value)) = map.next_entry::<Text<'de>, Option<Text<'de>>>()? {
            if tags.len() == MAX_PER_SPAN {
                // The deserializer fails unless the whole map is consumed.
                IgnoredAny.visit_map(map)?;
                return Ok(Tags(BoundedList::TooLong));
            }
            tags.push((name, Value::Text(value.map(|text| text.0).unwrap_or_default())));
        }

        Ok(Tags(BoundedList::Items(tags)))
    }
}

/// A string that is borrowed if it has no escape sequences.
#[derive(serde::Deserialize)]
#[serde(transparent)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_collections_are_consumed_and_reported() {
        let list = format!("[{}]", vec!["1"; MAX_PER_SPAN + 2].join(","));
        let list: BoundedList<u8> = serde_json::from_str(&list).unwrap();
        assert!(matches!(BoundedList::into_items(Some(list)), Err(SpanError::TooManyFields)));

        let map = format!("{{{}}}", vec![r#""a":"b""#; MAX_PER_SPAN + 2].join(","));
        let tags: Tags<'_> = serde_json::from_str(&map).unwrap();
        assert!(matches!(Tags::into_attributes(Some(tags)), Err(SpanError::TooManyFields)));
    }
}
