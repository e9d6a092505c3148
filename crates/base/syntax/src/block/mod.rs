//! Blocks as Rust structs. One derive provides decoding, the schema and rendering.
//!
//! `#[derive(syntax::Block)]` implements [`Block`]. The other items in this module support the generated
//! code.

mod check;
mod correction;
mod decoder;
mod effects;
mod map;
mod pending;
mod placement;
mod schema;
mod statement;
mod structure;
mod unset;

use std::sync::Arc;

pub use check::{check, check_block};
pub use decoder::Decoder;
pub use effects::{check_block_effects, check_effects};
pub use pending::example_value;
pub use schema::{Effect, Field, FieldKind, Presence, Schema};
pub use statement::Statement;
pub use unset::unset_variables;

use crate::ast;
use crate::diagnostics::Diagnostics;
use crate::scope::Scope;
use crate::value::{Object, Value};

/// A struct that a block's body decodes into. Derive it; see the crate's documentation for the attributes.
pub trait Block: Sized {
    /// Returns the schema, including squashed fields.
    fn schema() -> &'static Schema;

    /// Decodes the fields from a decoder that has checked the statements against [`Block::schema`]. Returns
    /// `None` if a field is invalid; the decoder records the error.
    fn decode_fields(decoder: &mut Decoder<'_>) -> Option<Self>;

    /// Returns the value of an absent block, or `None` if the block has required fields.
    fn defaults() -> Option<Self>;

    /// Appends the fields to `body` as statements. Optional fields are omitted if they equal their default.
    fn write_statements(&self, body: &mut Vec<Statement>);

    /// Adds all fields to an object, leaving capsules as they are.
    fn write_object(&self, object: &mut Object);

    /// Decodes a body. Errors about the whole body refer to its start.
    ///
    /// # Errors
    /// Returns all errors in this order: those of statements in source order, missing fields, then the error
    /// of the validation hook.
    fn decode(body: &ast::Body, scope: &Scope) -> Result<Self, Diagnostics> {
        Decoder::new(Self::schema(), body, scope).run()
    }

    /// Decodes the body of a block whose label the caller handles, such as a component or a service. Errors
    /// about the whole block refer to its header.
    ///
    /// # Errors
    /// See [`Block::decode`].
    fn decode_component(block: &ast::Block, scope: &Scope) -> Result<Self, Diagnostics> {
        Decoder::new(Self::schema(), &block.body, scope).with_header(block).run()
    }

    /// Decodes a nested block. It must have a label if and only if the struct has a label field.
    ///
    /// # Errors
    /// See [`Block::decode`].
    fn decode_block(block: &ast::Block, scope: &Scope) -> Result<Self, Diagnostics> {
        Decoder::new(Self::schema(), &block.body, scope)
            .with_header(block)
            .with_label(Self::schema(), block)
            .run()
    }

    /// Returns the body for the UI and the converters, omitting optional fields that equal their default.
    fn to_body(&self) -> Vec<Statement> {
        let mut body = Vec::new();
        self.write_statements(&mut body);
        body
    }

    /// Returns the block as an object, which is the value of a reference to a component's exports.
    fn to_value(&self) -> Value {
        let mut object = Object::new();
        self.write_object(&mut object);
        Value::object(object)
    }

    /// The label field's text, if the struct has one.
    fn label_text(&self) -> Option<String> {
        None
    }
}

/// An enum whose variants each hold one [`Block`], for lists of differently named blocks (`stage.*`) that
/// keep their order. Derive it with `#[derive(syntax::BlockEnum)]`.
pub trait BlockEnum: Sized {
    /// One repeated block field per variant.
    fn variants() -> Vec<Field>;

    /// Decodes the variant that is named like the block; `None` if there is none.
    fn decode_variant(name: &str, block: &ast::Block, scope: &Scope) -> Option<Result<Self, Diagnostics>>;

    /// The block statement.
    fn to_statement(&self) -> Statement;

    /// The variant's block name and its object value.
    fn to_named_value(&self) -> (&'static str, Value);
}

/// Decodes source text as the body of a `T`. Intended for tests and small internal configurations.
///
/// # Errors
/// Returns the parse or decode errors. Warnings alone do not fail.
///
/// ```
/// # use std::time::Duration;
/// #[derive(syntax::Block, Debug)]
/// struct Arguments {
///     #[syntax(default = Duration::from_secs(60))]
///     scrape_interval: Duration,
/// }
/// let scope = syntax::Scope::new();
/// let arguments: Arguments = syntax::decode_str(r#"scrape_interval = "15s""#, &scope)?;
/// assert_eq!(arguments.scrape_interval, Duration::from_secs(15));
/// # Ok::<(), syntax::Diagnostics>(())
/// ```
pub fn decode_str<T: Block>(source: &str, scope: &Scope) -> Result<T, Diagnostics> {
    let (file, diagnostics) = crate::parse("", source);
    if diagnostics.has_errors() {
        return Err(diagnostics);
    }
    T::decode(&file.body, scope)
}

/// Boxing allows recursive blocks.
impl<T: Block> Block for Box<T> {
    fn schema() -> &'static Schema {
        T::schema()
    }

    fn decode_fields(decoder: &mut Decoder<'_>) -> Option<Self> {
        T::decode_fields(decoder).map(Self::new)
    }

    fn defaults() -> Option<Self> {
        T::defaults().map(Self::new)
    }

    fn write_statements(&self, body: &mut Vec<Statement>) {
        (**self).write_statements(body);
    }

    fn write_object(&self, object: &mut Object) {
        (**self).write_object(object);
    }

    fn label_text(&self) -> Option<String> {
        (**self).label_text()
    }
}

/// Delegates to `T`, as for `Box`.
impl<T: Block> Block for Arc<T> {
    fn schema() -> &'static Schema {
        T::schema()
    }

    fn decode_fields(decoder: &mut Decoder<'_>) -> Option<Self> {
        T::decode_fields(decoder).map(Self::new)
    }

    fn defaults() -> Option<Self> {
        T::defaults().map(Self::new)
    }

    fn write_statements(&self, body: &mut Vec<Statement>) {
        (**self).write_statements(body);
    }

    fn write_object(&self, object: &mut Object) {
        (**self).write_object(object);
    }

    fn label_text(&self) -> Option<String> {
        (**self).label_text()
    }
}

/// Implements [`Block`] without fields for a type that implements `Default`. Such a type can be squashed into
/// another block to hold settings that only code sets.
#[macro_export]
macro_rules! impl_empty_block {
    ($type:ty) => {
        impl $crate::Block for $type {
            fn schema() -> &'static $crate::Schema {
                static EMPTY: $crate::Schema = $crate::Schema { doc: "", fields: Vec::new(), map_of: None };
                &EMPTY
            }

            fn decode_fields(_: &mut $crate::Decoder<'_>) -> Option<Self> {
                <Self as $crate::Block>::defaults()
            }

            fn defaults() -> Option<Self> {
                Some(Default::default())
            }

            fn write_statements(&self, _: &mut Vec<$crate::Statement>) {}

            fn write_object(&self, _: &mut $crate::Object) {}
        }
    };
}

/// An empty block, for components without exports.
impl Block for () {
    fn schema() -> &'static Schema {
        static EMPTY: Schema = Schema { doc: "", fields: Vec::new(), map_of: None };
        &EMPTY
    }

    fn decode_fields(_: &mut Decoder<'_>) -> Option<Self> {
        Some(())
    }

    fn defaults() -> Option<Self> {
        Some(())
    }

    fn write_statements(&self, _: &mut Vec<Statement>) {}

    fn write_object(&self, _: &mut Object) {}
}
