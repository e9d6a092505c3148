//! `flatten`: moves the values of nested maps and lists to the top level, keyed by their path.

use std::borrow::Cow;

use otlp::{Entry, Value};

use super::Takes::{Place, Switch, Whole, Word};
use super::{Arguments, Row, edits, may, need};
use crate::datum::{Datum, Pairs};
use crate::error::RunError;
use crate::place::View;
use crate::scratch::Scratch;

pub(super) const ROWS: &[Row] = &[edits(
    "flatten",
    &[need("target", Place), may("prefix", Word), may("depth", Whole), may("resolve_conflicts", Switch)],
    flatten,
)
.checked(|arguments| match arguments.whole(2) {
    Some(depth) if depth < 1 => Err("`depth` must be at least 1".to_owned()),
    _ => Ok(()),
})];

fn flatten(arguments: &Arguments, entry: &mut Entry<'_>, scratch: &mut Scratch) -> Result<(), RunError> {
    let place = arguments.place(0)?;
    let pairs = place.read(View { entry, scratch })?.into_map()?;
    let depth = arguments.whole(2).unwrap_or(i64::MAX);
    let mut flat = Flat { pairs: Vec::new(), counts: Vec::new(), numbers: arguments.switch(3) == Some(true) };
    let prefix = arguments.word(1).filter(|prefix| !prefix.is_empty());
    for (key, value) in pairs {
        let key = prefix.map_or(key.clone(), |prefix| format!("{prefix}.{key}").into());
        flat.put(key, value, depth, None);
    }
    place.write(entry, scratch, Datum::Plain(Value::Map(flat.pairs)))
}

struct Flat<'v> {
    pairs: Pairs<'v>,
    /// The conflicting keys, each with its last suffix.
    counts: Vec<(String, usize)>,
    /// Whether conflicting keys get a numeric suffix. Otherwise the last value wins.
    numbers: bool,
}

impl<'v> Flat<'v> {
    /// Flattens up to `depth` levels. `list` is the key of the list that contains the value. When conflicts
    /// are resolved, scalar elements use that key.
    fn put(&mut self, key: Cow<'v, str>, value: Value<'v>, depth: i64, list: Option<&str>) {
        match value {
            Value::Map(pairs) if depth > 0 => {
                for (inner, value) in pairs {
                    self.put(format!("{key}.{inner}").into(), value, depth - 1, None);
                }
            }
            Value::List(values) if depth > 0 => {
                for (at, value) in values.into_iter().enumerate() {
                    self.put(format!("{key}.{at}").into(), value, depth - 1, Some(&key));
                }
            }
            plain => {
                let key = if self.numbers { list.map_or(key, |list| list.to_owned().into()) } else { key };
                self.add(key, plain);
            }
        }
    }

    fn add(&mut self, mut key: Cow<'v, str>, value: Value<'v>) {
        if let Some(at) = self.pairs.iter().position(|(other, _)| *other == key) {
            if !self.numbers {
                self.pairs[at].1 = value;
                return;
            }
            let count = match self.counts.iter_mut().find(|(other, _)| *other == key) {
                Some((_, count)) => {
                    *count += 1;
                    *count
                }
                None => {
                    self.counts.push((key.to_string(), 0));
                    0
                }
            };
            key = format!("{key}.{count}").into();
        }
        self.pairs.push((key, value));
    }
}
