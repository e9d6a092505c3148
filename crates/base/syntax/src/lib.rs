//! Alloy's configuration language: parsing, formatting, evaluation, decoding into Rust structs, and
//! diagnostics.
//!
//! The crate is independent of components, telemetry and asynchronous runtimes. The language follows Alloy
//! (commit 66ebea85), and each deviation is documented on the affected item. A [`Diagnostic`] has a remedy
//! and, where the correction is known, a [`Fix`].
//!
//! # From text to struct
//!
//! ```
//! use std::time::Duration;
//! use syntax::{Block as _, Scope, Secret, StdlibOptions, Value, stdlib};
//!
//! /// Fetches a page periodically.
//! #[derive(syntax::Block, Clone, Debug, PartialEq)]
//! struct Arguments {
//!     /// The URL to fetch.
//!     #[syntax(required)]
//!     url: String,
//!     /// The interval between fetches.
//!     #[syntax(default = Duration::from_secs(60))]
//!     interval: Duration,
//!     #[syntax(block)]
//!     basic_auth: Option<BasicAuth>,
//! }
//!
//! #[derive(syntax::Block, Clone, Debug, PartialEq)]
//! #[syntax(validate = "BasicAuth::check")]
//! struct BasicAuth {
//!     #[syntax(required)]
//!     username: String,
//!     password: Secret,
//! }
//!
//! impl BasicAuth {
//!     fn check(&self) -> Result<(), String> {
//!         if self.username.is_empty() { Err("username must not be empty".to_owned()) } else { Ok(()) }
//!     }
//! }
//!
//! let source = r#"fetch "page" { url = "http://" + host }"#;
//! let (file, diagnostics) = syntax::parse("config.alloy", source);
//! assert!(!diagnostics.has_errors());
//! let Some(block) = file.body.blocks().next() else { unreachable!() };
//! assert_eq!(syntax::references_in_body(&block.body)[0].dotted(), "host");
//! assert!(syntax::check(Arguments::schema(), &block.body).is_empty());
//!
//! let scope = stdlib::root(&StdlibOptions::default()).child();
//! let scope = scope.with("host", Value::String("localhost".into()));
//! let arguments = Arguments::decode_component(block, &scope)?;
//! assert_eq!(arguments.url, "http://localhost");
//! assert_eq!(syntax::json::statements(&arguments.to_body())[0]["value"]["value"], "http://localhost");
//! # Ok::<(), syntax::Diagnostics>(())
//! ```
//!
//! # The derives
//!
//! `#[derive(syntax::Block)]` applies to a struct with named fields. The struct needs no other traits, and
//! attribute types need [`FromValue`] and [`ToValue`]. Doc comments become the text of the reference.
//!
//! | on a field | meaning |
//! |---|---|
//! | nothing, or `attr` | an optional attribute whose default is `Default::default()` |
//! | `required` | the attribute or block must be present |
//! | `default = EXPR` | the default of an attribute or block; a string literal is converted with `Into` |
//! | `name = "…"` | the name in the language, if it is not the field's |
//! | `block` | a nested block: `Option<T>`; `Vec<T>` for several, in source order; `T`, which has its own defaults when absent and is required if it has none. `BTreeMap<String, V>` takes any attributes |
//! | `blocks` | `Vec<E>` of differently named blocks in source order, where `E` derives [`BlockEnum`](derive@BlockEnum) |
//! | `squash` | the fields of another block as if they were written here |
//! | `label` | the block's label |
//! | `ignored` | no effect, and the output is the same; reported as a note |
//! | `unsupported` | the collector always behaves as with the default; another value is reported as a warning |
//! | `unsupported = EXPR` | the collector always behaves as with this value; the default is also reported |
//!
//! [`check_block_effects`] reports the last three, with the field's doc comment as the help text. A mark on a
//! block or a squash covers all its fields.
//!
//! `#[syntax(validate = "path::to::fn")]` on the struct names a `fn(&Self) -> Result<(), String>` that runs
//! after all fields have been decoded. It may return a `ClassifiedError` instead, whose kind the diagnostic
//! keeps. `#[syntax(warnings = "path::to::fn")]` names a
//! `fn(&Self) -> Vec<(&'static str, String)>` that returns warnings about valid values, each with the name of
//! its attribute. They are recorded in the scope's [`Warnings`].
//!
//! `#[derive(syntax::BlockEnum)]` applies to an enum whose variants each hold one block: `Variant(T)` or
//! `Variant(Box<T>)`. The block name is `#[syntax(name = "…")]`, or else the variant's name in snake case,
//! preceded by the enum's `#[syntax(prefix = "stage")]` and a dot.
//!
//! `#[derive(syntax::Object)]` implements [`FromValue`] and [`ToValue`] for a struct that is written as an
//! object, `{ key = value }`. It supports `required`, `default` and `name` as above.
//!
//! For types that are written as strings, see [`text_enum!`] and [`impl_text_value!`]. For capsules, such as
//! receivers and targets, see [`Capsule`] and [`capsule_from_value`].

extern crate self as syntax;

pub mod ast;
mod block;
mod convert;
#[doc(hidden)]
pub mod derived;
mod diagnostics;
mod encoding;
mod eval;
mod excerpt;
mod fix;
mod foreign;
mod format;
mod interpolation;
pub mod json;
mod lexer;
mod literal;
mod mask;
mod parser;
mod position;
mod references;
mod scope;
mod source;
pub mod stdlib;
mod suggest;
pub mod text_table;
mod token;
mod value;
mod yaml;

pub use block::{
    Block, BlockEnum, Decoder, Effect, Field, FieldKind, Presence, Schema, Statement, check, check_block,
    check_block_effects, check_effects, decode_str, example_value, unset_variables,
};
pub use convert::{
    ByteSize, Choice, FromValue, PathSegment, Shape, ToValue, TypeInfo, ValueError, capsule_from_value,
    go_duration, parse_duration, text_from_value,
};
pub use diagnostics::{Diagnostic, Diagnostics, Severity, Sources};
pub use encoding::{EncodingError, decode_text, read_text};
pub use error_kind::Mistake;
pub use eval::{Budget, eval};
pub use fix::{Edit, Fix};
pub use format::{expression_text, format};
pub use go_compat::duration::format as format_duration;
pub use interpolation::interpolated;
pub use lexer::{is_identifier, string_value};
pub use literal::{is_display_control, quoted, quoted_minimally};
pub use mask::known::{
    KnownSecrets, RegisteredSecrets, is_known_parameter, is_known_secret, is_token, known_url_secrets,
    mask_known_secrets,
};
pub use mask::{
    is_secret_name, is_secret_parameter, is_secret_replacement, mask_passwords, masked, may_hold_secret,
    redact_credentials, redact_urls, redacted, with_fixed_masks,
};
pub use parser::parse;
pub use position::{Position, Span};
pub use references::{Reference, references, references_in_body};
pub use scope::{Scope, Warnings};
pub use source::{MAX_SOURCE_BYTES, source_from_bytes};
pub use stdlib::{Stability, StdlibOptions};
pub use suggest::{closest, closest_dotted, nearest};
pub use syntax_derive::{Block, BlockEnum, Object};
pub use value::{
    Array, CallError, Capsule, Function, LazyItems, Number, Object, OptionalSecret, Secret, Segment, Value,
};
pub use yaml::{Untyped, from_yaml, from_yaml_config};
