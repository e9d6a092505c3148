//! Generates random messages for a schema, encoded as a typed encoder would.

use otlp::schema::{Field, FieldType, Message};
use proto::write;

/// A small generator (xorshift), so that a seed always gives the same message.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % end
    }

    fn text(&mut self) -> String {
        let len = self.below(12);
        (0..=len).map(|_| ['a', 'b', 'ä', '.', '"', '\n', '🦀', '0'][self.below(8) as usize]).collect()
    }

    /// Generates a message with its fields in numeric order, no default values, and at most one member of
    /// each `oneof`.
    pub fn message(&mut self, message: &'static Message, depth: u32) -> Vec<u8> {
        let mut out = Vec::new();
        let mut fields: Vec<&Field> = message.fields.iter().collect();
        fields.sort_by_key(|field| field.number);
        let one_of = self.below(fields.len() as u64) as usize;
        let picked = fields.get(one_of).map(|field| field.number);
        for field in fields {
            let is_exclusive = is_one_of(message, field);
            let count = match (field.repeated, is_exclusive) {
                (true, _) => self.below(4),
                (false, true) => u64::from(picked == Some(field.number)),
                (false, false) => self.below(3).min(1),
            };
            let is_packed = field.repeated
                && matches!(field.field_type, FieldType::Fixed64 | FieldType::Double | FieldType::Int64);
            if is_packed && count > 0 {
                write::message(field.number, &mut out, |out| {
                    (0..count).for_each(|_| match field.field_type {
                        FieldType::Int64 => write::varint(self.below(1 << 40), out),
                        _ => out.extend_from_slice(&self.below(1 << 40).to_le_bytes()),
                    });
                });
            } else {
                (0..count).for_each(|_| self.field(field, depth, &mut out));
            }
        }
        out
    }

    fn field(&mut self, field: &Field, depth: u32, out: &mut Vec<u8>) {
        let number = field.number;
        match field.field_type {
            FieldType::Text => write::bytes(number, self.text().as_bytes(), out),
            FieldType::Bytes => write::bytes(number, &[1, 2, 255], out),
            FieldType::Id(len) => write::bytes(number, &vec![self.below(255) as u8 + 1; len], out),
            FieldType::Bool => write::number(number, 1, out),
            FieldType::Int32 => write::number(number, 1 + self.below(1000), out),
            FieldType::Int64 => write::number(number, 1 + self.below(u64::MAX - 1), out),
            FieldType::SInt32 => write::number(number, 1 + self.below(1000), out),
            FieldType::Enum(_, names) => write::number(number, 1 + self.below(names.len() as u64 - 1), out),
            FieldType::Fixed32 => write::fixed32(number, 1 + self.below(1000) as u32, out),
            FieldType::Fixed64 | FieldType::SignedFixed64 => {
                write::fixed64(number, 1 + self.below(u64::MAX - 1), out)
            }
            FieldType::Double => write::fixed64(number, (1.5 + self.below(1000) as f64).to_bits(), out),
            FieldType::Message(_) if depth == 0 => {}
            FieldType::Message(message) => {
                let content = self.message(message, depth - 1);
                write::bytes(number, &content, out);
            }
        }
    }
}

/// Whether a field is in a `oneof`.
fn is_one_of(message: &Message, field: &Field) -> bool {
    let is_value = message.fields.iter().any(|field| field.name == "kvlistValue");
    let is_metric = message.fields.iter().any(|field| field.name == "summary");
    is_value
        || field.name.starts_with("as")
        || is_metric && matches!(field.field_type, FieldType::Message(_)) && !field.repeated
}
