//! The `dimension` blocks, which select the span attributes that are added to generated series.

use go_compat::glob::{Dialect, Wildcard};
use otlp::encode::EncodedAttributes;
use otlp::{Attributes, Value};
use syntax::Block;

/// A span or resource attribute that is added to generated series.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Dimension::validate")]
pub struct Dimension {
    /// Attribute key. Set exactly one of `name` and `glob`.
    pub name: String,
    /// Value to use if the attribute in `name` is missing. If unset, the series omits the attribute.
    pub default: Option<String>,
    /// Pattern that selects all matching attribute keys. `*` matches any text and `?` matches one character.
    pub glob: String,
}

impl Dimension {
    fn validate(&self) -> Result<(), String> {
        if self.name.is_empty() == self.glob.is_empty() {
            return Err("exactly one of `name` and `glob` must be set".to_owned());
        }
        self.glob().map(drop)
    }

    fn glob(&self) -> Result<Option<Wildcard>, String> {
        if self.glob.is_empty() {
            return Ok(None);
        }
        Ok(Some(Wildcard::new(&self.glob, Dialect::Simple)?))
    }
}

/// Dimensions with their compiled globs.
#[derive(Debug, Default)]
pub(super) struct Dimensions(Vec<(Dimension, Option<Wildcard>)>);

impl Dimensions {
    pub fn new(blocks: &[Dimension]) -> Result<Self, String> {
        blocks.iter().map(|block| Ok((block.clone(), block.glob()?))).collect::<Result<_, _>>().map(Self)
    }

    /// Appends the dimensions found in `sources` to `pairs`. Earlier sources take precedence.
    pub fn write(&self, sources: &[Attributes<'_, '_>], pairs: &mut EncodedAttributes) {
        for (dimension, glob) in &self.0 {
            if let Some(glob) = glob {
                let attributes = sources.iter().rev().flat_map(|source| source.to_vec());
                let found: std::collections::BTreeMap<_, _> = attributes
                    .filter(|(name, _)| glob.is_match(name))
                    .collect::<Vec<_>>()
                    .into_iter()
                    .map(|(name, value)| (name.into_owned(), value))
                    .collect();
                found.iter().for_each(|(name, value)| pairs.push(name, value));
                continue;
            }
            let found = sources.iter().find_map(|source| source.get(&dimension.name));
            let default = || dimension.default.as_deref().map(Value::from);
            if let Some(value) = found.or_else(default) {
                pairs.push(&dimension.name, &value);
            }
        }
    }
}
