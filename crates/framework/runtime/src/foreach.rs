//! The `foreach` block: its arguments and the items that it produces.

use std::collections::HashMap;
use std::sync::Arc;

use component::ErasedArguments;
use syntax::ast::{self, Stmt};
use syntax::{Block, Diagnostics, Number, Scope, Value};

use crate::setting::decode_erased;

use crate::source::sha256;

/// The maximum number of items per block.
const MAX_ITEMS: usize = 10_000;

/// Runs the components in the `template` block once for each item of a collection.
#[derive(Clone, Debug, PartialEq, Block)]
#[syntax(validate = "Foreach::check")]
pub(crate) struct Foreach {
    /// Items to iterate over, at most 10,000.
    #[syntax(required)]
    collection: Vec<Value>,
    /// Name of the variable that holds the current item in `template`. Must be a valid identifier.
    #[syntax(required)]
    var: String,
    /// Field that identifies an item, if the items are objects. If empty, the whole item is used.
    id: String,
    /// Whether component IDs contain a hash of a string item instead of its text.
    hash_string_id: bool,
    /// Whether to expose the metrics of the components in `template`.
    enable_metrics: bool,
}

impl Foreach {
    fn check(&self) -> Result<(), String> {
        if !syntax::is_identifier(&self.var) {
            return Err(format!("var {:?} must be a valid identifier", self.var));
        }
        if self.collection.len() > MAX_ITEMS {
            return Err(format!(
                "collection has {} items, which exceeds the limit of {MAX_ITEMS}",
                self.collection.len()
            ));
        }
        Ok(())
    }

    /// Returns an item's name, without the counter that distinguishes duplicates.
    fn name(&self, item: &Value) -> String {
        let field = item.to_object().and_then(|item| item.get(&self.id).cloned());
        match field.as_ref().filter(|_| !self.id.is_empty()).unwrap_or(item) {
            Value::String(text) if self.hash_string_id => sha256(text.as_bytes()),
            Value::String(text) => text
                .chars()
                .map(|character| if character.is_ascii_alphanumeric() { character } else { '_' })
                .collect(),
            Value::Number(Number::Float(number)) => format!("{number:.6}").replace(['.', '-'], "_"),
            Value::Number(number) => number.to_i64().to_string(),
            Value::Bool(flag) => flag.to_string(),
            other => sha256(other.to_string()),
        }
    }
}

/// Splits a `foreach` block into its arguments and its template.
pub(crate) fn split(mut block: ast::Block) -> (ast::Block, Option<Arc<ast::Block>>) {
    let is_template =
        |statement: &Stmt| matches!(statement, Stmt::Block(block) if block.full_name() == "template");
    let template = block.body.blocks().find(|block| block.full_name() == "template").cloned();
    block.body.statements.retain(|statement| !is_template(statement));
    (block, template.map(Arc::new))
}

/// Evaluates the block without its template.
///
/// # Errors
/// Returns all errors in the block.
pub(crate) fn decode(block: &ast::Block, scope: &Scope) -> Result<Arc<dyn ErasedArguments>, Diagnostics> {
    decode_erased::<Foreach>(block, scope)
}

/// Whether the metrics of the components in the items are exposed.
pub(crate) fn exposes_metrics(arguments: &dyn ErasedArguments) -> bool {
    arguments.as_any_ref().downcast_ref::<Foreach>().is_some_and(|foreach| foreach.enable_metrics)
}

/// Returns the last path segment, the variable name and the value of each item.
pub(crate) fn items(arguments: &dyn ErasedArguments) -> Vec<(String, Arc<str>, Value)> {
    let Some(foreach) = arguments.as_any_ref().downcast_ref::<Foreach>() else { return Vec::new() };
    let variable: Arc<str> = foreach.var.as_str().into();
    let mut name_counts: HashMap<String, usize> = HashMap::with_capacity(foreach.collection.len());
    let item = |item: &Value| {
        let name = foreach.name(item);
        let prefix = ["foreach_", &name, "_"].concat();
        let count = name_counts.entry(name).or_default();
        *count += 1;
        (prefix + &count.to_string(), variable.clone(), item.clone())
    };
    foreach.collection.iter().map(item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(body: &str) -> Vec<String> {
        let (file, diagnostics) = syntax::parse("t", &format!("foreach \"f\" {{\n{body}\nvar = \"x\"\n}}"));
        assert!(!diagnostics.has_errors(), "{diagnostics}");
        let arguments = decode(file.body.blocks().next().unwrap(), &Scope::new()).unwrap();
        items(&*arguments).into_iter().map(|(name, ..)| name).collect()
    }

    #[test]
    fn items_are_named_by_value_with_a_duplicate_counter() {
        assert_eq!(
            names("collection = [\"a-b\", \"a_b\", 7, true, 1.5]"),
            ["foreach_a_b_1", "foreach_a_b_2", "foreach_7_1", "foreach_true_1", "foreach_1_500000_1"]
        );
        assert_eq!(names("collection = [{name = \"db\", port = 1}]\nid = \"name\""), ["foreach_db_1"]);
        assert_eq!(names("collection = [{port = 1}]\nid = \"name\"")[0].len(), "foreach__1".len() + 64);
        assert_eq!(names("collection = [\"a\"]\nhash_string_id = true")[0].len(), "foreach__1".len() + 64);
    }
}
