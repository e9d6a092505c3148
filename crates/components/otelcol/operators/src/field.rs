//! References to a part of an entry, such as `body.message` or `attributes["log.file.path"]`.

use std::fmt;

use crate::entry::{Entry, Value, child, child_or_insert, merge, remove_child};

/// The part of an entry at which a field starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Root {
    Body,
    Attributes,
    Resource,
}

impl Root {
    pub fn for_name(name: &str) -> Option<Self> {
        [Self::Body, Self::Attributes, Self::Resource].into_iter().find(|root| root.name() == name)
    }

    fn name(self) -> &'static str {
        match self {
            Self::Body => "body",
            Self::Attributes => "attributes",
            Self::Resource => "resource",
        }
    }

    pub fn of<'e, 'a>(self, entry: &'e Entry<'a>) -> &'e Value<'a> {
        match self {
            Self::Body => &entry.body,
            Self::Attributes => &entry.attributes,
            Self::Resource => &entry.resource,
        }
    }

    fn of_mut<'e, 'a>(self, entry: &'e mut Entry<'a>) -> &'e mut Value<'a> {
        match self {
            Self::Body => &mut entry.body,
            Self::Attributes => &mut entry.attributes,
            Self::Resource => &mut entry.resource,
        }
    }
}

/// A root and the keys of nested maps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Field {
    pub root: Root,
    pub keys: Vec<String>,
}

impl Field {
    pub fn new(root: Root, keys: &[&str]) -> Self {
        Self { root, keys: keys.iter().map(|key| (*key).to_owned()).collect() }
    }

    pub fn parse(text: &str) -> Result<Self, String> {
        let invalid =
            || format!("{text:?} is not a field; write for example body.a, resource.a or attributes['a.b']");
        let (mut keys, mut rest) = (Vec::new(), text);
        while !rest.is_empty() {
            let (key, after) = if let Some(quoted) = rest.strip_prefix('[') {
                let quote = quoted.chars().next().filter(|quote| matches!(quote, '"' | '\''));
                let (key, after) =
                    quote.and_then(|quote| quoted[1..].split_once(quote)).ok_or_else(invalid)?;
                (key, after.strip_prefix(']').ok_or_else(invalid)?)
            } else {
                let name = if keys.is_empty() { rest } else { rest.strip_prefix('.').ok_or_else(invalid)? };
                name.split_at(name.find(['.', '[']).unwrap_or(name.len()))
            };
            keys.push(key);
            rest = after;
        }
        let root = keys.first().and_then(|name| Root::for_name(name)).ok_or_else(invalid)?;
        Ok(Self::new(root, &keys[1..]))
    }

    /// Rejects `attributes` and `resource` as a whole.
    pub fn require_key(self) -> Result<Self, String> {
        if self.keys.is_empty() && self.root != Root::Body {
            return Err(format!("`{self}` needs a key, as in {self}.name"));
        }
        Ok(self)
    }

    pub fn get<'e, 'a>(&self, entry: &'e Entry<'a>) -> Option<&'e Value<'a>> {
        self.keys.iter().try_fold(self.root.of(entry), |parent, key| child(parent, key))
    }

    /// Like [`Field::get`], with an error if the field is missing.
    pub fn require<'e, 'a>(&self, entry: &'e Entry<'a>) -> Result<&'e Value<'a>, String> {
        self.get(entry).ok_or_else(|| self.missing())
    }

    /// Returns the error for an entry without this field.
    pub fn missing(&self) -> String {
        format!("the entry has no field {self}")
    }

    /// Returns the value for writing. Missing parents are created.
    pub fn slot<'e, 'a>(&self, entry: &'e mut Entry<'a>) -> &'e mut Value<'a> {
        self.keys.iter().fold(self.root.of_mut(entry), |parent, key| child_or_insert(parent, key))
    }

    /// Sets the field. A map is merged into an existing map.
    pub fn set<'a>(&self, entry: &mut Entry<'a>, value: Value<'a>) -> Result<(), String> {
        match value {
            Value::Map(pairs) => merge(self.slot(entry), pairs.into_iter()),
            _ if self.keys.is_empty() && self.root != Root::Body => {
                return Err(format!("only a map can be written to `{self}`; add a key, as in {self}.name"));
            }
            value => *self.slot(entry) = value,
        }
        Ok(())
    }

    pub fn remove<'a>(&self, entry: &mut Entry<'a>) -> Option<Value<'a>> {
        let mut parent = self.root.of_mut(entry);
        let Some((last, keys)) = self.keys.split_last() else {
            let empty = if self.root == Root::Body { Value::Empty } else { Value::Map(Vec::new()) };
            return Some(std::mem::replace(parent, empty));
        };
        for key in keys {
            let Value::Map(pairs) = parent else { return None };
            parent = &mut pairs.iter_mut().find(|(other, _)| other == key)?.1;
        }
        remove_child(parent, last)
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.root.name())?;
        self.keys.iter().try_for_each(|key| write!(f, "['{key}']"))
    }
}
