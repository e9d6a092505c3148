//! Decodes typed fields from a body and collects all errors.

use std::collections::BTreeMap;
use std::sync::Arc;

use error_kind::ClassifiedError;

use super::check::literal_error;
use super::structure::{Structure, label_error, missing_field_error};
use super::{Block, BlockEnum, Field, Presence, Schema, correction, pending, unset};
use crate::ast;
use crate::convert::{FromValue, TypeInfo, ValueError};
use crate::diagnostics::{Diagnostic, Diagnostics};
use crate::eval;
use crate::position::Span;
use crate::scope::Scope;
use crate::value::Value;

/// Decodes typed fields from a body. Only generated code needs to call it.
pub struct Decoder<'a> {
    schema: &'a Schema,
    structure: Structure<'a>,
    body: &'a ast::Body,
    scope: &'a Scope,
    label: Option<&'a ast::Ident>,
    file: &'a Arc<str>,
    /// The span for errors about the whole block.
    header: Span,
    /// Errors for missing fields and from validation, which are reported after those of statements.
    deferred_errors: Vec<Diagnostic>,
    /// Errors from inside of nested blocks, in the order of the blocks.
    nested: Vec<(u32, Diagnostics)>,
    /// Whether a field depends on a pending value, or validation hooks must not run. There is then no result,
    /// although there may be no error.
    undetermined: bool,
}

impl<'a> Decoder<'a> {
    /// Checks the statements of a body against a schema.
    pub(super) fn new(schema: &'a Schema, body: &'a ast::Body, scope: &'a Scope) -> Self {
        Self {
            schema,
            structure: Structure::new(schema, body),
            body,
            scope,
            label: None,
            file: &body.file,
            header: Span::new(body.span.start, body.span.start),
            deferred_errors: Vec::new(),
            nested: Vec::new(),
            undetermined: scope.skips_validation(),
        }
    }

    pub(super) fn with_header(mut self, block: &'a ast::Block) -> Self {
        self.header = block.header_span();
        self
    }

    /// Also checks the label.
    pub(super) fn with_label(mut self, schema: &Schema, block: &'a ast::Block) -> Self {
        self.label = block.label.as_ref();
        self.structure.errors.extend(label_error(schema, block));
        self
    }

    pub(super) fn run<T: Block>(mut self) -> Result<T, Diagnostics> {
        let decoded = T::decode_fields(&mut self);
        let failed = self.failed();
        match decoded {
            Some(value) if !failed => Ok(value),
            _ => Err(self.into_diagnostics()),
        }
    }

    /// Returns whether there is an error so far, or the result is undetermined.
    #[must_use]
    pub fn failed(&self) -> bool {
        self.undetermined
            || !(self.structure.errors.is_empty()
                && self.deferred_errors.is_empty()
                && self.nested.is_empty())
    }

    /// Returns the errors of statements and nested blocks in source order, then the deferred errors.
    fn into_diagnostics(self) -> Diagnostics {
        let mut groups = self.nested;
        groups.extend(self.structure.errors.into_iter().map(|error| (error.span.start.offset, error.into())));
        groups.sort_by_key(|(offset, _)| *offset);
        groups.into_iter().flat_map(|(_, group)| group).chain(self.deferred_errors).collect()
    }

    /// Decodes an optional attribute. Returns `None` if it is absent, invalid, or null for a type without a
    /// zero value.
    pub fn attribute<T: FromValue>(&mut self, name: &str) -> Option<T> {
        let attribute = self.find(name)?;
        self.convert(attribute, Presence::Optional)
    }

    /// Decodes a required attribute.
    pub fn required_attribute<T: FromValue>(&mut self, name: &str) -> Option<T> {
        match self.find(name) {
            Some(attribute) => self.convert(attribute, Presence::Required),
            None => {
                self.report_missing(name);
                None
            }
        }
    }

    /// Decodes all attributes of a body that is a map.
    pub(super) fn all_attributes<T: FromValue>(&mut self) -> Option<BTreeMap<String, T>> {
        let attributes = self.structure.attributes.clone();
        let decoded: Vec<Option<(String, T)>> = attributes
            .into_iter()
            .map(|attribute| {
                Some((attribute.name.name.to_string(), self.convert(attribute, Presence::Required)?))
            })
            .collect();
        decoded.into_iter().collect()
    }

    fn find(&self, name: &str) -> Option<&'a ast::Attribute> {
        self.structure.attributes.iter().find(|attribute| &*attribute.name.name == name).copied()
    }

    fn convert<T: FromValue>(&mut self, attribute: &ast::Attribute, presence: Presence) -> Option<T> {
        if self.scope.depends_on_pending(&attribute.value) {
            return self.placeholder(attribute);
        }
        self.evaluate_attribute(attribute, presence).unwrap_or_else(|error| {
            self.reject(attribute, error);
            None
        })
    }

    /// Evaluates and converts an attribute. Returns `Ok(None)` if an optional attribute is null and its type
    /// has no zero value.
    fn evaluate_attribute<T: FromValue>(
        &self,
        attribute: &ast::Attribute,
        presence: Presence,
    ) -> Result<Option<T>, Diagnostic> {
        let mut converted = None;
        let mut convert = |value: &Value| T::from_value(value).map(|value| converted = Some(value));

        self.evaluate_with(attribute, presence, TypeInfo::of::<T>, &mut convert)?;
        Ok(converted)
    }

    /// The part of [`Decoder::evaluate_attribute`] that is compiled only once.
    fn evaluate_with(
        &self,
        attribute: &ast::Attribute,
        presence: Presence,
        type_info: fn() -> TypeInfo,
        convert: &mut dyn FnMut(&Value) -> Result<(), ValueError>,
    ) -> Result<(), Diagnostic> {
        let value = eval::evaluate(&attribute.value, self.scope).map_err(|diagnostic| *diagnostic)?;

        let Err(error) = convert(&value) else { return Ok(()) };
        if value.is_null() && presence == Presence::Optional {
            return Ok(());
        }

        let info = type_info();
        let diagnostic = match info.is_secret() {
            true => eval::secret_error(&attribute.name.name, &attribute.value, &error),
            false => eval::conversion_error(&attribute.value, &error),
        };
        Err(correction::explain(diagnostic, attribute, &info, self.schema.field(&attribute.name.name)))
    }

    /// Records an attribute's error. If unset environment variables caused it, they are recorded as warnings
    /// instead.
    fn reject(&mut self, attribute: &ast::Attribute, error: Diagnostic) {
        let mut unset = unset::variable_warnings(&attribute.value, self.scope);
        unset.retain(|variable| variable.span.overlaps(error.span));
        match unset.is_empty() {
            true => self.structure.errors.push(error),
            false => self.structure.errors.extend(unset),
        }
    }

    /// Handles an attribute whose value is pending. Checks its literals and the types of its references, and
    /// returns a placeholder.
    fn placeholder<T: FromValue>(&mut self, attribute: &ast::Attribute) -> Option<T> {
        let info = TypeInfo::of::<T>();
        if let Some(error) = literal_error(attribute, &info, self.schema.field(&attribute.name.name)) {
            self.structure.errors.push(error);
        } else if pending::has_known_type(&attribute.value, self.scope) {
            match self.evaluate_attribute(attribute, Presence::Required) {
                Ok(example) => return T::placeholder().or(example),
                Err(error) => {
                    let corrected = pending::suggest_fix(&attribute.value, self.scope, &info);
                    self.reject(
                        attribute,
                        error.with_replacement(attribute.value.span, corrected.as_deref()),
                    );
                }
            }
        }
        let placeholder = T::placeholder();
        self.undetermined |= placeholder.is_none();
        placeholder
    }

    fn report_missing(&mut self, name: &str) {
        if !self.structure.intended.iter().any(|intended| intended == name) {
            self.deferred_errors.push(missing_field_error(self.schema, name, self.body, self.header));
        }
    }

    /// Decodes a single block. An absent block has its defaults, or is an error if it has none.
    pub fn block<T: Block>(&mut self, name: &str, presence: Presence) -> Option<T> {
        match self.optional_block(name)? {
            Some(block) => Some(block),
            None => {
                let defaults = match presence {
                    Presence::Required => None,
                    Presence::Optional => T::defaults(),
                };
                if defaults.is_none() {
                    self.report_missing(name);
                }
                defaults
            }
        }
    }

    /// Decodes an optional single block. Returns `Some(None)` if it is absent, and `None` if it is invalid.
    pub fn optional_block<T: Block>(&mut self, name: &str) -> Option<Option<T>> {
        match self.blocks_named(name).first() {
            Some(block) => self.nested(block, T::decode_block).map(Some),
            None => Some(None),
        }
    }

    /// Decodes all blocks with one name, in source order.
    pub fn repeated_block<T: Block>(&mut self, name: &str, presence: Presence) -> Option<Vec<T>> {
        let blocks = self.blocks_named(name);
        if blocks.is_empty() && presence == Presence::Required {
            self.report_missing(name);
            return None;
        }
        let decoded: Vec<Option<T>> =
            blocks.into_iter().map(|block| self.nested(block, T::decode_block)).collect();
        decoded.into_iter().collect()
    }

    /// Returns the blocks with one name, in source order.
    fn blocks_named(&self, name: &str) -> Vec<&'a ast::Block> {
        let matching = self.structure.blocks.iter().filter(|(block_name, _)| block_name == name);
        matching.map(|(_, block)| *block).collect()
    }

    /// Decodes the blocks of an enum, in source order.
    pub fn enum_blocks<T: BlockEnum>(&mut self) -> Option<Vec<T>> {
        let mut decoded = Vec::new();
        for (name, block) in self.structure.blocks.clone() {
            if let Some(result) = T::decode_variant(&name, block, self.scope) {
                decoded.push(self.record_nested(block, result));
            }
        }
        decoded.into_iter().collect()
    }

    fn nested<T>(
        &mut self,
        block: &ast::Block,
        decode: impl Fn(&ast::Block, &Scope) -> Result<T, Diagnostics>,
    ) -> Option<T> {
        let result = decode(block, self.scope);
        self.record_nested(block, result)
    }

    fn record_nested<T>(&mut self, block: &ast::Block, result: Result<T, Diagnostics>) -> Option<T> {
        match result {
            Ok(value) => Some(value),
            Err(errors) => {
                self.nested.push((block.span().start.offset, errors));
                None
            }
        }
    }

    /// Decodes the label.
    pub fn label<T: FromValue>(&mut self) -> Option<T> {
        let label = self.label?;
        match T::from_value(&Value::String(label.name.clone())) {
            Ok(value) => Some(value),
            Err(error) => {
                let message = format!("label {error}");
                let help = self.schema.label().map(Field::summary).filter(|summary| !summary.is_empty());
                self.structure.errors.push(Diagnostic::error(self.file, label.span, message).with_help(help));
                None
            }
        }
    }

    /// Records the result of a warnings hook: messages, each with the name of its attribute.
    pub fn warn(&self, warnings: Vec<(&'static str, String)>) {
        for (name, message) in warnings {
            let span = self.find(name).map_or(self.header, |attribute| attribute.name.span);
            self.scope.warn(Diagnostic::warning(self.file, span, message));
        }
    }

    /// Records the result of a validation hook. A hook returns a `String`, or a [`ClassifiedError`] if its
    /// error can have advice.
    pub fn validated<T>(&mut self, value: T, result: Result<(), impl Into<ClassifiedError>>) -> Option<T> {
        match result {
            Ok(()) => Some(value),
            Err(cause) => {
                self.report_hook_error(cause.into());
                None
            }
        }
    }

    /// Reports the error of a validation hook, or else the unset variables that explain it.
    fn report_hook_error(&mut self, cause: ClassifiedError) {
        let unset = unset::variables_mentioned_in(&cause.message, self.body, self.scope);
        if !unset.is_empty() {
            self.deferred_errors.extend(unset);
            return;
        }

        let error = Diagnostic::caused_by(self.file, self.header, cause);
        self.deferred_errors.push(correction::explain_rejection(error, self.schema, self.body));
    }
}
