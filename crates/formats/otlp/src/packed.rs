//! Reads and writes repeated numeric fields. Decoders must accept both the packed and the unpacked encoding
//! (<https://protobuf.dev/programming-guides/encoding/#packed>).

use proto::wire::Reader;
use proto::write;

use crate::message::{FieldValue, Message};

/// Writes the content of a packed `repeated fixed64`.
pub(crate) fn write_fixed64s(values: impl IntoIterator<Item = u64>, out: &mut Vec<u8>) {
    out.extend(values.into_iter().flat_map(u64::to_le_bytes));
}

/// Writes the content of a packed `repeated double`.
pub(crate) fn write_doubles(values: impl IntoIterator<Item = f64>, out: &mut Vec<u8>) {
    write_fixed64s(values.into_iter().map(f64::to_bits), out);
}

/// Writes the content of a packed `repeated uint64`.
pub(crate) fn write_varints(values: impl IntoIterator<Item = u64>, out: &mut Vec<u8>) {
    for value in values {
        write::varint(value, out);
    }
}

impl Message<'_> {
    /// The values of a `repeated fixed64`.
    pub(crate) fn fixed64s(&self, number: u32) -> Vec<u64> {
        self.numbers(number, |packed| packed.double().ok().map(f64::to_bits))
    }

    /// The values of a `repeated double`.
    pub(crate) fn doubles(&self, number: u32) -> Vec<f64> {
        self.fixed64s(number).into_iter().map(f64::from_bits).collect()
    }

    /// The values of a `repeated uint64`.
    pub(crate) fn varints(&self, number: u32) -> Vec<u64> {
        self.numbers(number, |packed| packed.varint().ok())
    }

    fn numbers(&self, number: u32, next: impl Fn(&mut Reader<'_>) -> Option<u64>) -> Vec<u64> {
        let mut values = Vec::new();
        self.for_each_field(
            |other| other == number,
            |_, value| match value {
                FieldValue::Number(value) | FieldValue::Fixed64(value) => values.push(value),
                FieldValue::Fixed32(_) => {}
                FieldValue::Bytes(packed) => {
                    let mut packed = Reader::new(&packed);
                    values.extend(std::iter::from_fn(|| next(&mut packed)));
                }
            },
        );
        values
    }
}
