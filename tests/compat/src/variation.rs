//! Generates cases from the component schemas: each argument at zero or empty, omitted, and at another value.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result, ensure};
use compare::edit::{Edits, attribute};
use regex::Regex;
use serde::{Deserialize, Serialize};
use syntax::ast::{Block, Body};

/// Arguments that select a peer or a listening address. Their defaults lie outside the case's own address.
const ADDRESS_ARGUMENTS: &str = r"(^|_)(address(es)?|addr|port|url|uris?|endpoint|host(name)?s?|server|proxy|listen|source_names?|socket)($|_)";

/// The attributes and blocks of a block, as `collector tools schema` prints them.
pub type Schema = BTreeMap<String, Field>;

#[derive(Debug, Deserialize)]
pub struct Field {
    #[serde(rename = "type")]
    type_name: String,
    required: bool,
    default: Option<String>,
    choices: Vec<String>,
    fields: Option<Schema>,
}

/// One changed argument.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub struct Variation {
    /// The component's ID, the nested blocks and the attribute, separated by ` > `. The first block of each
    /// name is used.
    pub path: String,
    /// The new expression, or `None` to omit the attribute.
    pub value: Option<String>,
}

impl fmt::Display for Variation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{} = {}]", self.path, self.value.as_deref().unwrap_or("omitted"))
    }
}

impl Variation {
    /// Returns the changed configuration.
    pub fn apply(&self, config: &str) -> Result<String> {
        let body = parse(config)?;
        let (blocks, name) = self.path.rsplit_once(" > ").context("the path has no attribute")?;
        let mut block: Option<&Block> = None;
        for id in blocks.split(" > ") {
            let parent = block.map_or(&body, |block| &block.body);
            block = Some(
                parent.blocks().find(|block| block.id() == id).with_context(|| format!("no block {id}"))?,
            );
        }
        let (block, mut edits) = (block.context("the path has no block")?, Edits::default());
        match &self.value {
            Some(value) => edits.set(block, name, value),
            None => edits.remove(block, |other| other == name),
        }
        Ok(edits.apply(config))
    }
}

fn parse(config: &str) -> Result<Body> {
    let (file, diagnostics) = syntax::parse("config", config);
    ensure!(
        !diagnostics.has_errors(),
        "a varied configuration can use variables only in strings: {diagnostics}"
    );
    Ok(file.body)
}

/// Returns the variations of the named components, in all blocks that the configuration contains.
pub fn generate(
    config: &str,
    components: &[String],
    except: &[String],
    schemas: &BTreeMap<String, Schema>,
) -> Result<Vec<Variation>> {
    let body = parse(config)?;
    let mut variations = Vec::new();
    for name in components {
        let block = body.blocks().find(|block| block.full_name() == *name || block.id() == *name);
        let block = block.with_context(|| format!("the configuration has no {name}"))?;
        let schema = schemas.get(&block.full_name()).with_context(|| format!("{name} is not a component"))?;
        visit(config, block, schema, &block.id(), &mut variations);
    }
    let addresses = Regex::new(ADDRESS_ARGUMENTS)?;
    variations
        .retain(|variation| !addresses.is_match(variation.path.rsplit(" > ").next().unwrap_or_default()));
    for pattern in except {
        let pattern = Regex::new(pattern)?;
        variations.retain(|variation| !pattern.is_match(&variation.to_string()));
    }
    Ok(variations)
}

fn visit(config: &str, block: &Block, schema: &Schema, path: &str, variations: &mut Vec<Variation>) {
    for (name, field) in schema {
        if let Some(nested_schema) = &field.fields {
            if let Some(nested) = block.body.blocks().find(|nested| nested.full_name() == *name) {
                visit(config, nested, nested_schema, &format!("{path} > {}", nested.id()), variations);
            }
            continue;
        }
        let written = attribute(block, name).map(|attribute| &config[attribute.value.span.range()]);
        let current = written.or(field.default.as_deref());
        let is_wiring =
            |text: &str| text.contains("${") && !text.contains("${1") || text.contains(".receiver");
        if written.is_some_and(is_wiring) || field.type_name.contains("capsule") {
            continue;
        }
        let values = values(name, field, written.is_some())
            .into_iter()
            .filter(|value| Some(value.as_str()) != current);
        let omitted = (written.is_some() && !field.required).then_some(None);
        let path = format!("{path} > {name}");
        variations
            .extend(values.map(Some).chain(omitted).map(|value| Variation { path: path.clone(), value }));
    }
}

/// Returns the zero value of a field's type, and another value unless the case already sets one.
fn values(name: &str, field: &Field, is_set: bool) -> Vec<String> {
    let (zero, other) = match field.type_name.as_str() {
        _ if !field.choices.is_empty() && !field.type_name.contains('(') => {
            return field.choices.iter().map(String::as_str).chain([""]).map(syntax::quoted).collect();
        }
        "bool" => return vec!["false".to_owned(), "true".to_owned()],
        // The schemas do not distinguish sizes from counts. The reference rejects the wrong kind.
        "number" if !is_set && (name.ends_with("_size") || name.ends_with("size_limit")) => {
            return ["0", "3", "\"64KiB\""].map(str::to_owned).to_vec();
        }
        "number" => ("0", Some("3")),
        "duration" => ("\"0s\"", Some("\"700ms\"")),
        "string" | "secret" | "regex" => ("\"\"", Some("\"other\"")),
        "list(string)" => ("[]", Some("[\"other\"]")),
        "map(string)" => ("{}", Some("{other = \"x\"}")),
        kind if kind.starts_with("list(") => ("[]", None),
        kind if kind.starts_with("map(") => ("{}", None),
        _ => return Vec::new(),
    };
    [Some(zero), other.filter(|_| !is_set)].into_iter().flatten().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_zeroed_omitted_and_changed_except_addresses() {
        let field =
            |kind: &str| serde_json::json!({"type": kind, "required": false, "choices": [], "default": "0"});
        let schemas = serde_json::json!({"a.b": {"size": field("number"), "wait": field("duration"), "url": field("string")}});
        let config = "a.b \"c\" { wait = \"1s\" }";
        let variations =
            generate(config, &["a.b".into()], &[], &serde_json::from_value(schemas).unwrap()).unwrap();
        let configs: Vec<_> = variations.iter().map(|variation| variation.apply(config).unwrap()).collect();
        assert_eq!(
            configs,
            ["a.b \"c\" {\nsize = 3\n wait = \"1s\" }", "a.b \"c\" { wait = \"0s\" }", "a.b \"c\" {  }"]
        );
    }
}
