//! Writes an `AnyValue` piece by piece, for converters that do not build a [`Value`] first.

use proto::write;

use crate::value::Value;

writer! {
    /// Writes one `AnyValue`. The caller must keep its depth within [`crate::MAX_VALUE_DEPTH`].
    ValueWriter
}
nested_writer!(ValueWriter, 5 => list(ListWriter));
nested_writer!(ValueWriter, 6 => map(MapWriter));

impl ValueWriter<'_> {
    /// Writes a complete value.
    pub fn value(&mut self, value: &Value<'_>) {
        value.write(self.0);
    }
}

writer! {
    /// Appends the items of a list.
    ListWriter
}
nested_writer!(ListWriter, 1 => item(ValueWriter));

writer! {
    /// Appends the pairs of a map.
    MapWriter
}

impl MapWriter<'_> {
    /// Appends a pair whose value `value` writes.
    pub fn pair<T>(&mut self, key: &str, value: impl FnOnce(&mut ValueWriter<'_>) -> T) -> T {
        write_pair_with(1, key, self.0, value)
    }
}

/// Writes a `KeyValue` as the field `number`.
pub(super) fn write_pair_with<T>(
    number: u32,
    key: &str,
    out: &mut Vec<u8>,
    value: impl FnOnce(&mut ValueWriter<'_>) -> T,
) -> T {
    write::message(number, out, |out| {
        write::bytes(1, key.as_bytes(), out);
        write::message(2, out, |out| value(&mut ValueWriter(out)))
    })
}
