//! `flatten`: moves the values of nested maps and lists to the top level, keyed by their path.

use std::borrow::Cow;
use std::collections::BTreeMap;

use model::key_index::KeyIndex;
use otlp::{Entry, Value};

use super::ParameterType::{BoolLiteral, IntLiteral, Path, TextLiteral};
use super::{Arguments, FunctionDef, editor, optional, required};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::path::EvalContext;
use crate::scratch::Scratch;

pub(super) const FUNCTIONS: &[FunctionDef] = &[editor(
    "flatten",
    &[
        required("target", Path),
        optional("prefix", TextLiteral),
        optional("depth", IntLiteral),
        optional("resolve_conflicts", BoolLiteral),
    ],
    flatten,
)
.with_check(|arguments| match arguments.int_literal(2) {
    Some(depth) if depth < 1 => Err("`depth` must be at least 1".to_owned()),
    _ => Ok(()),
})];

fn flatten(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let path = arguments.path(0)?;
    let pairs = path.read(EvalContext { entry, scratch })?.into_map()?;
    let depth = arguments.int_literal(2).unwrap_or(i64::MAX);
    let mut flattener = Flattener {
        pairs: Vec::new(),
        index: KeyIndex::default(),
        counts: BTreeMap::new(),
        resolve_conflicts: arguments.bool_literal(3) == Some(true),
    };
    let prefix = arguments.text_literal(1).filter(|prefix| !prefix.is_empty());
    for (key, value) in pairs {
        let key = prefix.map_or(key.clone(), |prefix| format!("{prefix}.{key}").into());
        flattener.put(key, value, depth, None);
    }
    path.write(entry, scratch, Datum::Plain(Value::Map(flattener.pairs)))
}

struct Flattener<'v> {
    pairs: Pairs<'v>,
    index: KeyIndex,
    /// The conflicting keys, each with its last suffix.
    counts: BTreeMap<String, usize>,
    /// Whether conflicting keys get a numeric suffix. Otherwise the last value wins.
    resolve_conflicts: bool,
}

impl<'v> Flattener<'v> {
    /// Flattens up to `depth` levels. `list_key` is the key of the list that contains the value. When
    /// conflicts are resolved, scalar elements use that key.
    fn put(&mut self, key: Cow<'v, str>, value: Value<'v>, depth: i64, list_key: Option<&str>) {
        match value {
            Value::Map(pairs) if depth > 0 => {
                for (inner, value) in pairs {
                    let path = if key.is_empty() { inner } else { format!("{key}.{inner}").into() };
                    self.put(path, value, depth - 1, None);
                }
            }
            Value::List(values) if depth > 0 => {
                for (at, value) in values.into_iter().enumerate() {
                    self.put(format!("{key}.{at}").into(), value, depth - 1, Some(&key));
                }
            }
            scalar => {
                let key = if self.resolve_conflicts {
                    list_key.map_or(key, |list_key| list_key.to_owned().into())
                } else {
                    key
                };
                self.add(key, scalar);
            }
        }
    }

    fn add(&mut self, mut key: Cow<'v, str>, value: Value<'v>) {
        if let Some(at) = self.index.position(self.pairs.as_slice(), &key) {
            if !self.resolve_conflicts {
                self.pairs[at].1 = value;
                return;
            }
            let count = *self.counts.entry(key.to_string()).and_modify(|count| *count += 1).or_insert(0);
            key = format!("{key}.{count}").into();
            if let Some(at) = self.index.position(self.pairs.as_slice(), &key) {
                self.pairs.remove(at);
                self.index = KeyIndex::default();
            }
        }
        self.pairs.push((key, value));
    }
}
