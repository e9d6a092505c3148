//! Compiled paths, which statements read and write.

use std::borrow::Cow;

use otlp::{Entry, Value};

use crate::context::{Context, PathPrefix};
use crate::datum::Datum;
use crate::error::{CompileError, RunError, with_suggestion};
use crate::expression::{Compiler, Expression};
use crate::fields::{Access, EditAttributes, GetAttributes};
use crate::request::{self, RequestField};
use crate::scratch::Scratch;
use crate::tree::{Node, NodeKind, Path};

/// The data that an expression can read.
#[derive(Clone, Copy)]
pub(crate) struct EvalContext<'e, 'v> {
    pub entry: &'e Entry<'v>,
    pub scratch: &'e Scratch,
}

/// A resolved path.
#[derive(Debug)]
pub(crate) struct ResolvedPath {
    /// `None` refers to the cache.
    pub access: Option<Access>,
    pub keys: Vec<Key>,
    /// The field's name.
    pub name: &'static str,
}

/// A key or index in brackets.
#[derive(Debug)]
pub(crate) enum Key {
    Name(Box<str>),
    Index(i64),
    Computed(Expression),
}

/// The `otelcol.*` paths. They do not read a message of the entry.
const REQUEST: PathPrefix = (request::PREFIX, request::FIELDS);

impl ResolvedPath {
    pub(crate) fn compile(path: &Path, compiler: Compiler) -> Result<Self, CompileError> {
        let groups = compiler.context.prefixes();
        let first = &path.fields[0];
        let group =
            groups.iter().chain([&REQUEST]).find(|(name, ..)| *name == first.name && path.fields.len() > 1);
        let skipped = usize::from(group.is_some());
        let (group, fields) = *group.unwrap_or(&groups[0]);
        let rest = &path.fields[skipped..];
        let name = path.name();
        let name = if skipped > 0 { &name[first.name.len() + 1..] } else { &name };
        let last = rest.last().unwrap_or(first);
        if let Some(field) = path.fields.iter().rev().skip(1).find(|field| !field.keys.is_empty()) {
            return Err(CompileError::new(field.keys[0].at, "keys are allowed only at the end of a path"));
        }
        let keys = last.keys.iter().map(|key| Key::compile(key, compiler)).collect::<Result<Vec<_>, _>>()?;
        if name == "cache" {
            if group != groups[0].0 {
                let message = format!(
                    "only the cache of the current context is available: write `cache`, not `{group}.cache`"
                );
                return Err(CompileError::new(path.at, message));
            }
            return Ok(Self { access: None, keys, name: "cache" });
        }
        let Some((name, access)) = fields.iter().find(|(candidate, _)| *candidate == name) else {
            return Err(unknown_path_error(path, name, group, compiler.context));
        };
        match access {
            Access::Attributes(..) | Access::Body | Access::TraceState => {}
            Access::Request(field) if *field != RequestField::Address => {}
            _ if keys.is_empty() => {}
            _ => return Err(CompileError::new(last.keys[0].at, format!("`{name}` cannot be indexed"))),
        }
        if matches!(access, Access::TraceState) && !matches!(keys.as_slice(), [] | [Key::Name(_)]) {
            return Err(CompileError::new(
                last.keys[0].at,
                "`trace_state` takes one string literal as its key",
            ));
        }
        Ok(Self { access: Some(*access), keys, name })
    }

    /// Returns the accessors if the path refers to a whole attribute map, which can be edited in place.
    pub(crate) fn attribute_map(&self) -> Option<(GetAttributes, EditAttributes)> {
        match self.access {
            Some(Access::Attributes(get, edit)) if self.keys.is_empty() => Some((get, edit)),
            _ => None,
        }
    }
}

fn unknown_path_error(path: &Path, name: &str, group: &str, context: Context) -> CompileError {
    let first = &path.fields[0];
    if group == request::PREFIX {
        let names: Vec<&str> = request::FIELDS.iter().map(|(name, _)| *name).collect();
        let message = format!("`{group}` has no field `{name}`; expected one of {}", names.join(", "));
        return CompileError::new(path.at, message);
    }
    let groups = context.prefixes();
    let is_context_name = Context::ALL.iter().any(|other| other.name() == first.name);
    if path.fields.len() > 1 && is_context_name && first.name != group {
        let available: Vec<String> = groups.iter().map(|(name, ..)| format!("`{name}`")).collect();
        let message = format!(
            "`{}` is not available in the context `{}`; expected one of {}",
            first.name,
            context.name(),
            available.join(", ")
        );
        return CompileError::new(path.at, message);
    }
    if let Some((map, key)) = name.split_once('.').filter(|(map, _)| matches!(*map, "attributes" | "cache")) {
        return CompileError::new(
            path.at,
            format!("keys require brackets: write `{map}[\"{key}\"]`, not `{map}.{key}`"),
        );
    }
    let message = format!("`{group}` has no field `{name}`");
    let fields = groups.iter().find(|(name, ..)| *name == group).map_or(&[][..], |(.., fields)| fields);
    let prefixes = groups.iter().map(|(name, ..)| *name).filter(|_| path.fields.len() > 1);
    let field_pairs = fields.iter().map(|(candidate, _)| (name, *candidate));
    let pairs = field_pairs.chain(prefixes.map(|start| (first.name.as_str(), start)));
    let message = match syntax::nearest(pairs) {
        Some(suggestion) => format!("{message}; {suggestion}"),
        None => with_suggestion(message, name, ["cache"]),
    };
    CompileError::new(path.at, message)
}

impl Key {
    pub(crate) fn compile(key: &Node, compiler: Compiler) -> Result<Self, CompileError> {
        Ok(match &key.kind {
            NodeKind::Text(name) => Self::Name(name.as_str().into()),
            NodeKind::Int(index) => Self::Index(*index),
            NodeKind::Double(_) => {
                return Err(CompileError::new(key.at, "a key must be a string or an integer"));
            }
            _ => Self::Computed(compiler.expression(key)?),
        })
    }

    /// Evaluates the key as a map key.
    pub(crate) fn name<'v>(&'v self, eval_context: EvalContext<'_, 'v>) -> Result<Cow<'v, str>, RunError> {
        match self {
            Self::Name(name) => Ok(Cow::Borrowed(name)),
            Self::Index(_) => Err("a map key must be a string, not a number".into()),
            Self::Computed(key) => key.eval(eval_context)?.into_text(),
        }
    }

    /// Evaluates the key as an index into a list of length `len`.
    pub(crate) fn index<'v>(
        &'v self,
        len: usize,
        eval_context: EvalContext<'_, 'v>,
    ) -> Result<usize, RunError> {
        let index = match self {
            Self::Name(_) => return Err("a list index must be a number, not a string".into()),
            Self::Index(index) => *index,
            Self::Computed(key) => key.eval(eval_context)?.into_int()?,
        };
        let index = usize::try_from(index).ok().filter(|index| *index < len);
        index.ok_or_else(|| format!("index out of bounds for a list of length {len}").into())
    }
}

/// Follows `keys` into a nested value. A missing map key yields `nil`.
pub(crate) fn descend<'v>(
    mut value: Value<'v>,
    keys: &'v [Key],
    eval_context: EvalContext<'_, 'v>,
) -> Result<Datum<'v>, RunError> {
    for key in keys {
        value = match value {
            Value::Map(pairs) => {
                let name = key.name(eval_context)?;
                match pairs.into_iter().find(|(other, _)| *other == name) {
                    Some((_, value)) => value,
                    None => return Ok(crate::datum::NIL),
                }
            }
            Value::List(mut values) => {
                let index = key.index(values.len(), eval_context)?;
                values.swap_remove(index)
            }
            other => return Err(format!("{} cannot be indexed", crate::datum::type_name(&other)).into()),
        };
    }
    Ok(Datum::Plain(value))
}

/// The maximum length of a list that is created by assigning to an index. A larger index is probably a
/// mistake.
const MAX_NEW_LIST: i64 = 10_000;

/// Stores a value at `keys` below `root`, creating missing maps and lists.
pub(crate) fn store_at<'v>(
    mut root: &mut Value<'v>,
    keys: &'v [Key],
    value: Value<'v>,
    eval_context: EvalContext<'_, 'v>,
) -> Result<(), RunError> {
    for key in keys {
        if *root == Value::Empty {
            *root = new_container(key, eval_context)?;
        }
        root = match root {
            Value::Map(pairs) => {
                let name = key.name(eval_context)?;
                let at = pairs.iter().position(|(other, _)| *other == name).unwrap_or(pairs.len());
                if at == pairs.len() {
                    pairs.push((name, Value::Empty));
                }
                &mut pairs[at].1
            }
            Value::List(values) => {
                let index = key.index(values.len(), eval_context)?;
                &mut values[index]
            }
            other => return Err(format!("{} cannot be indexed", crate::datum::type_name(other)).into()),
        };
    }
    *root = value;
    Ok(())
}

/// Creates an empty map or list that `key` can index.
fn new_container<'v>(key: &'v Key, eval_context: EvalContext<'_, 'v>) -> Result<Value<'v>, RunError> {
    let index = match key {
        Key::Name(_) => return Ok(Value::Map(Vec::new())),
        Key::Index(index) => *index,
        Key::Computed(key) => match key.eval(eval_context)? {
            Datum::Plain(Value::Text(_)) => return Ok(Value::Map(Vec::new())),
            other => other.into_int()?,
        },
    };
    if !(0..MAX_NEW_LIST).contains(&index) {
        return Err(format!("index {index} is out of range for a new list").into());
    }
    Ok(Value::List(vec![Value::Empty; index as usize + 1]))
}
