//! A serde adapter that omits the entries whose value is null, so that their fields get their defaults.
//!
//! A field is committed as soon as serde reads its key, which is before the value is known. The adapter
//! therefore looks ahead in an untyped copy of the document. That copy cannot be deserialized instead: it has
//! no line numbers, and has turned text such as `1.10` into numbers.

use std::{fmt, iter};

use serde::de::value::MapDeserializer;
use serde::de::{
    DeserializeSeed, Deserializer, EnumAccess, Error, IgnoredAny, IntoDeserializer, MapAccess, SeqAccess,
    Visitor,
};
use serde_json::Value;

/// The part of the untyped document that is being deserialized.
#[derive(Clone, Copy)]
pub(super) struct Lookahead<'a> {
    value: &'a Value,
    /// The keys of the mappings whose null entries are kept.
    kept_in: &'a [&'a str],
    /// Whether `value` is such a mapping.
    keeps_nulls: bool,
}

impl<'a> Lookahead<'a> {
    pub(super) const fn new(document: &'a Value, kept_in: &'a [&'a str]) -> Self {
        Self { value: document, kept_in, keeps_nulls: false }
    }

    /// Adapts a deserializer, or one of the objects that serde passes to or from it.
    pub(super) const fn adapt<T>(self, inner: T) -> WithoutNulls<'a, T> {
        WithoutNulls { inner, lookahead: self }
    }

    fn entry(self, key: &str) -> Self {
        Self { value: &self.value[key], keeps_nulls: self.kept_in.contains(&key), ..self }
    }

    fn item(self, index: usize) -> Self {
        Self { value: &self.value[index], keeps_nulls: false, ..self }
    }

    fn omits(self, key: &str) -> bool {
        // In `{a:b}` and `{a b}`, a typo has made a key of the whole entry, which must be reported.
        !self.keeps_nulls && self.value[key].is_null() && !key.contains([':', ' '])
    }

    fn is_collection(self) -> bool {
        self.value.is_object() || self.value.is_array()
    }
}

/// Wraps a deserializer, seed or visitor of a collection, or of a null that is kept.
pub(super) struct WithoutNulls<'a, T> {
    inner: T,
    lookahead: Lookahead<'a>,
}

macro_rules! forward {
    ($($method:ident($($argument:ident: $kind:ty),*))*) => {$(
        fn $method<V: Visitor<'de>>(self, $($argument: $kind,)* visitor: V) -> Result<V::Value, D::Error> {
            self.inner.$method($($argument,)* self.lookahead.adapt(visitor))
        }
    )*};
}

impl<'de, D: Deserializer<'de>> Deserializer<'de> for WithoutNulls<'_, D> {
    type Error = D::Error;

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, D::Error> {
        if self.lookahead.value.is_null() {
            self.inner.deserialize_ignored_any(IgnoredAny)?;
            return visitor.visit_str("");
        }
        self.inner.deserialize_string(visitor)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, D::Error> {
        if self.lookahead.value.is_null() {
            self.inner.deserialize_ignored_any(IgnoredAny)?;
            return visitor.visit_map(MapDeserializer::<_, D::Error>::new(iter::empty::<((), ())>()));
        }
        self.inner.deserialize_struct(name, fields, self.lookahead.adapt(visitor))
    }

    forward! {
        deserialize_any() deserialize_ignored_any() deserialize_option() deserialize_seq() deserialize_map()
        deserialize_enum(name: &'static str, variants: &'static [&'static str])
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str bytes byte_buf unit unit_struct newtype_struct
        tuple tuple_struct identifier
    }
}

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for WithoutNulls<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<S::Value, D::Error> {
        self.inner.deserialize(self.lookahead.adapt(deserializer))
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for WithoutNulls<'_, V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_none<E: Error>(self) -> Result<V::Value, E> {
        self.inner.visit_none()
    }

    fn visit_unit<E: Error>(self) -> Result<V::Value, E> {
        self.inner.visit_unit()
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<V::Value, D::Error> {
        self.inner.visit_some(self.lookahead.adapt(deserializer))
    }

    fn visit_enum<A: EnumAccess<'de>>(self, data: A) -> Result<V::Value, A::Error> {
        self.inner.visit_enum(data)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Items { items, list: self.lookahead, index: 0 })
    }

    fn visit_map<A: MapAccess<'de>>(self, entries: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Entries { entries, mapping: self.lookahead, current: self.lookahead })
    }
}

struct Items<'a, A> {
    items: A,
    list: Lookahead<'a>,
    index: usize,
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Items<'_, A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let item = self.list.item(self.index);
        self.index += 1;

        if item.is_collection() {
            self.items.next_element_seed(item.adapt(seed))
        } else {
            self.items.next_element_seed(seed)
        }
    }
}

struct Entries<'a, A> {
    entries: A,
    mapping: Lookahead<'a>,
    /// The value of the key that was read last.
    current: Lookahead<'a>,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Entries<'_, A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        while let Some(key) = self.entries.next_key::<String>()? {
            if !self.mapping.omits(&key) {
                self.current = self.mapping.entry(&key);
                return seed.deserialize(key.into_deserializer()).map(Some);
            }
            self.entries.next_value::<IgnoredAny>()?;
        }
        Ok(None)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        if self.current.is_collection() || self.mapping.keeps_nulls && self.current.value.is_null() {
            self.entries.next_value_seed(self.current.adapt(seed))
        } else {
            self.entries.next_value_seed(seed)
        }
    }
}
