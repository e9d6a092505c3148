//! The schema of a block, shared by decoding, the static check, the reference pages and the UI.

use crate::convert::{FromValue, Shape, ToValue, TypeInfo, ValueError};

use super::Block;
use crate::value::Value;

/// The attributes and blocks that a block may contain.
#[derive(Clone, Debug, Default)]
pub struct Schema {
    /// The struct's doc comment.
    pub doc: &'static str,
    /// The fields in declaration order, with squashed fields inlined.
    pub fields: Vec<Field>,
    /// For a body that is a map, the type of its values. Any attribute is then allowed, and blocks are
    /// rejected.
    pub map_of: Option<TypeInfo>,
}

impl Schema {
    /// The field that statements of this name belong to.
    #[must_use]
    pub fn field(&self, name: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.name == name && field.kind != FieldKind::Label)
    }

    /// Returns a placeholder for the object that a reference to this block yields, before its value is known.
    /// Fields whose type has no placeholder are null.
    #[must_use]
    pub fn placeholder(&self) -> Value {
        let fields = self.fields.iter().filter(|field| field.kind != FieldKind::Label);
        Value::object(
            fields.map(|field| (field.name.as_str(), (field.placeholder)().unwrap_or_default())).collect(),
        )
    }

    /// The field that takes the block's label.
    #[must_use]
    pub fn label(&self) -> Option<&Field> {
        self.fields.iter().find(|field| field.kind == FieldKind::Label)
    }
}

/// One attribute, kind of block, or the label.
#[derive(Clone, Debug)]
pub struct Field {
    /// The name in the configuration, such as `scrape_interval` or `stage.json`.
    pub name: String,
    /// The kind of field.
    pub kind: FieldKind,
    /// `string`, `duration`, `list(string)`; for blocks `block` or `list(block)`.
    pub type_name: String,
    /// Whether the field is required.
    pub required: bool,
    /// For optional attributes, the default in source syntax. `None` if the default is `null`.
    pub default: Option<String>,
    /// The field's doc comment.
    pub doc: &'static str,
    /// For blocks, whether the block may be repeated.
    pub repeated: bool,
    /// For blocks, the nested schema.
    pub nested: Option<fn() -> &'static Schema>,
    /// For attributes, the type of the value.
    pub type_info: Option<TypeInfo>,
    /// For attributes, a placeholder value if the type has one ([`FromValue::placeholder`]).
    pub placeholder: fn() -> Option<Value>,
    /// Whether setting the field has an effect.
    pub effect: Effect,
    /// For an unsupported attribute, the value that the collector behaves by, in source syntax. `None` if
    /// that is the default.
    pub actual: Option<String>,
    /// For attributes, converts a value to the field's type and renders it like `default`.
    render: Option<Render>,
}

/// Renders a value in the canonical form of a type, such as `"1m0s"` for `"60s"`.
type Render = fn(&Value) -> Result<Option<String>, ValueError>;

/// The effect of setting a field, in ascending order of severity.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The field takes effect.
    Applied,
    /// The field has no effect, and the data that users receive is the same.
    Ignored,
    /// The field has no effect, and the outcome differs.
    Unsupported,
}

/// The kinds of fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldKind {
    /// `name = value`
    Attribute,
    /// `name { … }`
    Block,
    /// The text in quotes between a block's name and its body.
    Label,
}

impl Field {
    /// Returns the doc comment. A block without one uses that of its type.
    #[must_use]
    pub fn description(&self) -> &'static str {
        match self.nested {
            Some(nested) if self.doc.is_empty() => nested().doc,
            _ => self.doc,
        }
    }

    /// Returns the first paragraph of the description on one line.
    pub(super) fn summary(&self) -> String {
        self.description().split("\n\n").next().unwrap_or_default().replace('\n', " ")
    }

    /// Returns a statement that shows how the field is written, such as `timeout = "30s"`.
    pub(super) fn example(&self) -> String {
        match &self.type_info {
            Some(info) => format!("{} = {}", self.name, example_of(info)),
            None => format!("{} {{ … }}", self.name),
        }
    }
}

fn example_of(info: &TypeInfo) -> String {
    let example = match (info.name.as_str(), info.shape) {
        (_, Shape::Array(element)) => return format!("[{}]", example_of(&element())),
        (name, _) if name.starts_with("map(") => "{ key = \"…\" }",
        ("bool", _) => "true",
        ("number", _) => "10",
        ("duration", _) => "\"30s\"",
        (_, Shape::Scalar) => {
            return format!("{:?}", (info.choices)().first().map_or("…", |choice| choice.name));
        }
        _ => "…",
    };
    example.to_owned()
}

/// Whether a configuration must contain an attribute or a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// Its absence is an error.
    Required,
    /// It may be omitted.
    Optional,
}

/// The constructors that the derive uses.
impl Field {
    /// An attribute.
    #[must_use]
    pub fn attribute<T: FromValue + ToValue>(name: &str, default: Option<T>, doc: &'static str) -> Self {
        Self {
            name: name.to_owned(),
            kind: FieldKind::Attribute,
            type_name: T::type_name(),
            required: default.is_none(),
            default: default.as_ref().map(ToValue::to_value).and_then(render_default),
            doc,
            repeated: false,
            nested: None,
            type_info: Some(TypeInfo::of::<T>()),
            placeholder: || T::placeholder().map(|example| example.to_value()),
            effect: Effect::Applied,
            actual: None,
            render: Some(render_as::<T>),
        }
    }

    /// A block that may occur once.
    #[must_use]
    pub fn block<T: Block>(name: &str, presence: Presence, doc: &'static str) -> Self {
        Self {
            name: name.to_owned(),
            kind: FieldKind::Block,
            type_name: "block".to_owned(),
            required: presence == Presence::Required,
            default: None,
            doc,
            repeated: false,
            nested: Some(T::schema),
            type_info: None,
            placeholder: || None,
            effect: Effect::Applied,
            actual: None,
            render: None,
        }
    }

    /// A block that may occur several times.
    #[must_use]
    pub fn blocks<T: Block>(name: &str, presence: Presence, doc: &'static str) -> Self {
        Self { type_name: "list(block)".to_owned(), repeated: true, ..Self::block::<T>(name, presence, doc) }
    }

    /// The label.
    #[must_use]
    pub fn label<T: FromValue>(doc: &'static str) -> Self {
        Self {
            name: "label".to_owned(),
            kind: FieldKind::Label,
            type_name: T::type_name(),
            required: true,
            default: None,
            doc,
            repeated: false,
            nested: None,
            type_info: Some(TypeInfo::of::<T>()),
            placeholder: || None,
            effect: Effect::Applied,
            actual: None,
            render: None,
        }
    }

    /// Marks the field as having no effect. A non-empty `reason` replaces the doc comment of an unmarked
    /// field, because that of a squashed field describes an effect that it does not have here.
    pub fn mark(&mut self, effect: Effect, reason: &'static str) {
        if self.effect == Effect::Applied && !reason.is_empty() {
            self.doc = reason;
        }
        self.effect = self.effect.max(effect);
    }

    /// Declares the value that the collector behaves by, for an unsupported attribute.
    pub fn behaves_as(&mut self, value: Value) {
        self.actual = render_default(value).filter(|actual| Some(actual) != self.default.as_ref());
    }

    /// Returns whether `value` is equivalent to the one that the collector behaves by.
    pub(super) fn is_actual(&self, value: &Value) -> bool {
        let Some(Ok(rendered)) = self.render.map(|render| render(value)) else { return false };
        match &self.actual {
            Some(actual) => rendered.as_ref() == Some(actual),
            None => !self.required && rendered == self.default,
        }
    }
}

fn render_as<T: FromValue + ToValue>(value: &Value) -> Result<Option<String>, ValueError> {
    Ok(render_default(T::from_value(value)?.to_value()))
}

fn render_default(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        // An empty secret has nothing to hide.
        Value::Secret(secret) if secret.is_empty() => Some("\"\"".to_owned()),
        other => Some(other.to_string()),
    }
}
