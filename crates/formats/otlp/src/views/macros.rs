//! Generates the view and the writer of a message from one list of its fields.

/// Defines a view and a writer. Each field has the form `number: type => getter, setter;`, and the writer's
/// method has the getter's name. [`field!`] lists the types.
macro_rules! message {
    (
        $(#[$doc:meta])*
        $view:ident, $writer:ident {
            $($number:literal: $kind:ident $(($($parameter:ident),+))? => $($method:ident),+;)+
        }
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, Default)]
        pub struct $view<'a>(pub(crate) $crate::message::Message<'a>);

        impl<'a> $view<'a> {
            /// Wraps an encoded message of this type.
            #[inline]
            #[must_use]
            pub fn new(content: &'a [u8]) -> Self {
                Self($crate::message::Message::new(content))
            }

            /// Returns the original bytes, without edits.
            #[inline]
            #[must_use]
            pub fn content(&self) -> &'a [u8] {
                self.0.content()
            }

            /// Appends the encoded fields, with all edits.
            pub fn write(&self, out: &mut Vec<u8>) {
                self.0.write(out);
            }

            /// Encodes the message, with all edits.
            #[must_use]
            pub fn encode(&self) -> $crate::Encoded<'static, $view<'static>> {
                $crate::Encoded::from_bytes(self.0.to_vec().into())
            }
        }

        writer! {
            #[doc = concat!("Appends the fields of a [`", stringify!($view), "`] to a buffer.")]
            $writer
        }

        impl $writer<'_> {
            /// Appends all fields of an existing message.
            pub fn copy(&mut self, message: &$view<'_>) {
                message.write(self.0);
            }
        }

        $(field!($view, $writer, $number: $kind $(($($parameter),+))? => $($method),+);)+
    };
}

/// Defines a writer without fields.
macro_rules! writer {
    ($(#[$doc:meta])* $writer:ident) => {
        $(#[$doc])*
        #[derive(Debug)]
        pub struct $writer<'o>(pub(crate) &'o mut Vec<u8>);

        impl<'o> $writer<'o> {
            /// Creates a writer that appends to `out`.
            #[inline]
            pub fn new(out: &'o mut Vec<u8>) -> Self {
                Self(out)
            }

            /// Appends the output of another writer of this type.
            #[inline]
            pub fn append(&mut self, fields: &[u8]) {
                self.0.extend_from_slice(fields);
            }

            /// Returns the length of the whole buffer, for size limits.
            #[must_use]
            pub fn buffer_len(&self) -> usize {
                self.0.len()
            }
        }
    };
}

/// Defines the method with which a writer appends a nested message.
macro_rules! nested_writer {
    ($writer:ident, $number:literal => $method:ident($nested:ident)) => {
        impl $writer<'_> {
            #[doc = concat!("Appends the message that `fields` writes to a [`", stringify!($nested), "`].")]
            pub fn $method<T>(&mut self, fields: impl FnOnce(&mut $nested<'_>) -> T) -> T {
                proto::write::message($number, self.0, |out| fields(&mut $nested(out)))
            }
        }
    };
}

/// Defines the getter, the setter and the writer's method of a field that is not a message. Each is given as
/// its signature and an expression on the untyped message or the buffer.
macro_rules! accessors {
    (
        $view:ident<$a:lifetime>, $writer:ident, |$message:ident, $out:ident, $value:ident|
        $get:ident() -> $output:ty = $read:expr;
        $set:ident($input:ty) = $edit:expr;
        write($written:ty) = $write:expr;
    ) => {
        impl<$a> $view<$a> {
            #[doc = concat!("Returns the field `", stringify!($get), "`.")]
            #[inline]
            #[must_use]
            pub fn $get(&self) -> $output {
                let $message = &self.0;
                $read
            }

            #[doc = concat!("Sets the field `", stringify!($get), "`.")]
            pub fn $set(&mut self, $value: $input) {
                let $message = &mut self.0;
                $edit;
            }
        }

        impl $writer<'_> {
            #[doc = concat!("Appends the field `", stringify!($get), "`.")]
            #[inline]
            pub fn $get(&mut self, $value: $written) {
                let $out = &mut *self.0;
                $write;
            }
        }
    };
}

/// Defines the methods of one field. There is one rule for each type.
macro_rules! field {
    ($view:ident, $writer:ident, $number:literal: string => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> std::borrow::Cow<'a, str> = message.text($number);
            $set(impl Into<String>) = message.set_bytes($number, value.into().into_bytes());
            write(&str) = proto::write::bytes($number, value.as_bytes(), out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: bytes => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> std::borrow::Cow<'a, [u8]> = message.bytes($number);
            $set(impl Into<Vec<u8>>) = message.set_bytes($number, value.into());
            write(&[u8]) = proto::write::bytes($number, value, out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: uint32 => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> u32 = message.number($number) as u32;
            $set(u32) = message.set_varint($number, value.into());
            write(u32) = proto::write::number($number, value.into(), out);
        }
    };
    // The value is an `i64`, because callers calculate with bucket indexes near the limits of an `i32`.
    ($view:ident, $writer:ident, $number:literal: sint32 => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> i64 = proto::wire::signed(message.number($number));
            $set(i64) = message.set_varint($number, proto::write::zigzag(value));
            write(i64) = proto::write::number($number, proto::write::zigzag(value), out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: enumeration($name:ident) => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> $name = $name(message.number($number));
            $set($name) = message.set_varint($number, value.0);
            write($name) = proto::write::number($number, value.0, out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: fixed32 => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> u32 = message.number($number) as u32;
            $set(u32) = message.set($number, $crate::message::FieldValue::Fixed32(value));
            write(u32) = proto::write::fixed32($number, value, out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: fixed64 => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> u64 = message.number($number);
            $set(u64) = message.set($number, $crate::message::FieldValue::Fixed64(value));
            write(u64) = proto::write::fixed64($number, value, out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: double => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> f64 = f64::from_bits(message.number($number));
            $set(f64) = message.set($number, $crate::message::FieldValue::Fixed64(value.to_bits()));
            write(f64) = proto::write::fixed64($number, value.to_bits(), out);
        }
    };
    // An optional field distinguishes 0 from a missing value, so its setter keeps 0.
    ($view:ident, $writer:ident, $number:literal: optional_double => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> Option<f64> = message.fixed64($number).map(f64::from_bits);
            $set(Option<f64>) = message.replace_fixed64($number, value.map(f64::to_bits));
            write(f64) = proto::write::fixed64($number, value.to_bits(), out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: optional_sfixed64 => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> Option<i64> = message.fixed64($number).map(u64::cast_signed);
            $set(Option<i64>) = message.replace_fixed64($number, value.map(i64::cast_unsigned));
            write(i64) = proto::write::fixed64($number, value.cast_unsigned(), out);
        }
    };
    ($view:ident, $writer:ident, $number:literal: packed($item:ident, $decode:ident, $encode:ident)
        => $get:ident, $set:ident) => {
        accessors! { $view<'a>, $writer, |message, out, values|
            $get() -> Vec<$item> = message.$decode($number);
            $set(impl IntoIterator<Item = $item>) = {
                let mut packed = Vec::new();
                $crate::packed::$encode(values, &mut packed);
                message.set_bytes($number, packed)
            };
            write(impl IntoIterator<Item = $item>) =
                proto::write::message($number, out, |out| $crate::packed::$encode(values, out));
        }
    };
    ($view:ident, $writer:ident, $number:literal: repeated_fixed64 => $get:ident, $set:ident) => {
        field!($view, $writer, $number: packed(u64, fixed64s, write_fixed64s) => $get, $set);
    };
    ($view:ident, $writer:ident, $number:literal: repeated_double => $get:ident, $set:ident) => {
        field!($view, $writer, $number: packed(f64, doubles, write_doubles) => $get, $set);
    };
    ($view:ident, $writer:ident, $number:literal: repeated_uint64 => $get:ident, $set:ident) => {
        field!($view, $writer, $number: packed(u64, varints, write_varints) => $get, $set);
    };
    ($view:ident, $writer:ident, $number:literal: any_value => $get:ident, $set:ident, $stream:ident) => {
        accessors! { $view<'a>, $writer, |message, out, value|
            $get() -> Option<$crate::Value<'a>> = message.value($number);
            $set(&$crate::Value<'_>) = message.set_value($number, value);
            write(&$crate::Value<'_>) = proto::write::message($number, out, |out| value.write(out));
        }
        nested_writer!($writer, $number => $stream(ValueWriter));
    };
    ($view:ident, $writer:ident, $number:literal: key_values => $get:ident, $get_mut:ident) => {
        impl<'a> $view<'a> {
            #[doc = concat!("Returns the field `", stringify!($get), "`.")]
            #[inline]
            #[must_use]
            pub fn $get(&self) -> $crate::Attributes<'_, 'a> {
                $crate::Attributes::new(&self.0, $number)
            }

            #[doc = concat!("Returns the field `", stringify!($get), "` for editing.")]
            #[inline]
            pub fn $get_mut(&mut self) -> $crate::AttributesMut<'_, 'a> {
                $crate::AttributesMut::new(&mut self.0, $number)
            }
        }

        impl $writer<'_> {
            #[doc = concat!("Appends a pair to the field `", stringify!($get), "`.")]
            #[inline]
            pub fn attribute(&mut self, key: &str, value: &$crate::Value<'_>) {
                proto::write::message($number, self.0, |out| $crate::value::write_pair(key, value, out));
            }

            /// Like [`Self::attribute`], for a value that `value` writes piece by piece.
            pub fn attribute_with<T>(
                &mut self,
                key: &str,
                value: impl FnOnce(&mut $crate::ValueWriter<'_>) -> T,
            ) -> T {
                super::values::write_pair_with($number, key, self.0, value)
            }

            /// Like [`Self::attribute`], for pairs that are already encoded.
            pub fn encoded_attributes(&mut self, pairs: &$crate::encode::EncodedAttributes) {
                pairs.write($number, self.0);
            }
        }
    };
    ($view:ident, $writer:ident, $number:literal: message($nested:ident, $nested_writer:ident)
        => $get:ident, $set:ident, $get_encoded:ident) => {
        impl<'a> $view<'a> {
            #[doc = concat!("Returns the field `", stringify!($get), "`, which is empty if it is missing.")]
            #[must_use]
            pub fn $get(&self) -> $nested<'_> {
                $nested::new(self.0.payloads($number).last().unwrap_or_default())
            }

            #[doc = concat!("Sets or removes the field `", stringify!($get), "`.")]
            pub fn $set(&mut self, message: Option<$crate::Encoded<'a, $nested<'static>>>) {
                self.0.replace_messages($number, message);
            }

            #[doc = concat!("Returns the field `", stringify!($get), "` for copying.")]
            #[must_use]
            pub fn $get_encoded(&self) -> Option<$crate::Encoded<'a, $nested<'static>>> {
                self.0.messages($number).pop()
            }
        }
        nested_writer!($writer, $number => $get($nested_writer));
    };
    ($view:ident, $writer:ident, $number:literal: repeated($nested:ident, $nested_writer:ident)
        => $get:ident, $set:ident, $get_encoded:ident, $add:ident) => {
        impl<'a> $view<'a> {
            #[doc = concat!("Iterates over the field `", stringify!($get), "`.")]
            pub fn $get(&self) -> impl Iterator<Item = $nested<'_>> {
                self.0.payloads($number).map($nested::new)
            }

            #[doc = concat!("Replaces the field `", stringify!($get), "`.")]
            pub fn $set(&mut self, messages: Vec<$crate::Encoded<'a, $nested<'static>>>) {
                self.0.replace_messages($number, messages);
            }

            #[doc = concat!("Returns the field `", stringify!($get), "` for copying.")]
            #[must_use]
            pub fn $get_encoded(&self) -> Vec<$crate::Encoded<'a, $nested<'static>>> {
                self.0.messages($number)
            }
        }
        nested_writer!($writer, $number => $add($nested_writer));
    };
}
