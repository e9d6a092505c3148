//! The `foreach` block: its arguments and the items that it produces.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::{Arc, LazyLock};

use component::ErasedArguments;
use regex::Regex;
use syntax::ast::{self, Stmt};
use syntax::{Block, Diagnostics, FromValue, Number, Scope, Shape, ToValue, Value, ValueError};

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
    collection: Collection,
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

/// The items of a block. They are counted first, because converting a list of targets stores all its labels.
#[derive(Clone, Debug, Default, PartialEq)]
struct Collection(Vec<Value>);

impl FromValue for Collection {
    fn from_value(value: &Value) -> Result<Self, ValueError> {
        match value {
            Value::Array(items) if items.len() > MAX_ITEMS => Err(ValueError::custom(format!(
                "has {} items, which exceeds the limit of {MAX_ITEMS}",
                items.len()
            ))),
            _ => Vec::from_value(value).map(Self),
        }
    }

    fn type_name() -> String {
        Vec::<Value>::type_name()
    }

    fn shape() -> Shape {
        Vec::<Value>::shape()
    }

    fn placeholder() -> Option<Self> {
        Vec::placeholder().map(Self)
    }
}

impl ToValue for Collection {
    fn to_value(&self) -> Value {
        self.0.to_value()
    }
}

impl Foreach {
    fn check(&self) -> Result<(), String> {
        if !syntax::is_identifier(&self.var) {
            return Err(format!("var {:?} must be a valid identifier", self.var));
        }
        Ok(())
    }

    /// Returns the value that identifies an item: its `id` field, or else the whole item.
    fn identity(&self, item: &Value) -> Value {
        let field = item.to_object().and_then(|item| item.get(&self.id).cloned());
        field.filter(|_| !self.id.is_empty()).unwrap_or_else(|| item.clone())
    }

    /// Returns an item's name, without the counter that distinguishes duplicates.
    fn name(&self, item: &Value, has_secrets: bool) -> String {
        // A word such as the name of a tenant stays readable, although headers have the type of secrets.
        let is_secret = |text: &str| has_secrets && self.id.is_empty() && syntax::is_token(text);

        match &self.identity(item) {
            Value::String(text) if self.hash_string_id || is_secret(text) => sha256(text.as_bytes()),
            Value::String(text) => sanitize(&syntax::redact_credentials(text), is_letter_or_digit),
            Value::Number(Number::Float(number)) => format!("{number:.6}").replace(['.', '-'], "_"),
            Value::Number(number) => number.to_i64().to_string(),
            Value::Bool(flag) => flag.to_string(),
            Value::Null => sha256("<nil>"),
            other => sha256(go_syntax(other).unwrap_or_else(|| other.to_string())),
        }
    }
}

/// Replaces the characters that `keep` rejects with underscores.
fn sanitize(text: &str, keep: fn(char) -> bool) -> String {
    text.chars().map(|character| if keep(character) { character } else { '_' }).collect()
}

/// Go's definition. `char::is_alphanumeric` also accepts some marks and symbols.
fn is_letter_or_digit(character: char) -> bool {
    static CLASS: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"[\p{L}\p{Nd}]").ok());
    if character.is_ascii() {
        return character.is_ascii_alphanumeric();
    }
    CLASS.as_ref().is_some_and(|class| class.is_match(character.encode_utf8(&mut [0; 4])))
}

/// Formats a value like Go's `%#v`, which is the text that Alloy hashes. Returns `None` if the value contains
/// a capsule, secret or function, whose text depends on Alloy's internal representation.
fn go_syntax(value: &Value) -> Option<String> {
    Some(match value {
        Value::Null => "interface {}(nil)".to_owned(),
        Value::Bool(flag) => flag.to_string(),
        Value::String(text) => syntax::quoted_minimally(text),
        Value::Number(Number::Int(number)) => number.to_string(),
        Value::Number(Number::Uint(number)) if i64::try_from(*number).is_ok() => number.to_string(),
        Value::Number(Number::Uint(number)) => format!("{number:#x}"),
        // Go writes `+Inf`, but released versions hash `inf`.
        Value::Number(Number::Float(number)) if number.is_infinite() => number.to_string(),
        Value::Number(Number::Float(number)) => go_compat::float::general(*number),
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(go_syntax).collect::<Option<_>>()?;
            format!("[]interface {{}}{{{}}}", items.join(", "))
        }
        Value::Object(object) => {
            // Objects are sorted by name, like Go's output.
            let mut entries = Vec::with_capacity(object.len());
            for (name, field) in object.iter() {
                entries.push(format!("{}:{}", syntax::quoted_minimally(name), go_syntax(field)?));
            }
            format!("map[string]interface {{}}{{{}}}", entries.join(", "))
        }
        _ => return None,
    })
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

/// Returns the last path segment, the variable name and the value of each item. `has_secrets` means that the
/// template uses the items in secret arguments.
pub(crate) fn items(arguments: &dyn ErasedArguments, has_secrets: bool) -> Vec<(String, Arc<str>, Value)> {
    let Some(foreach) = arguments.as_any_ref().downcast_ref::<Foreach>() else { return Vec::new() };
    let variable: Arc<str> = foreach.var.as_str().into();
    let mut name_counts: HashMap<String, usize> = HashMap::with_capacity(foreach.collection.0.len());
    let item = |item: &Value| {
        let name = foreach.name(item, has_secrets);
        let prefix = ["foreach_", &name, "_"].concat();
        let count = name_counts.entry(name).or_default();
        *count += 1;
        (prefix + &count.to_string(), variable.clone(), item.clone())
    };
    foreach.collection.0.iter().map(item).collect()
}

/// Renames the items' data directories in `directory` that earlier releases named differently, so that
/// disk queues and file positions survive an upgrade.
pub(crate) fn migrate_directories(arguments: &dyn ErasedArguments, has_secrets: bool, directory: &Path) {
    let Some(foreach) = arguments.as_any_ref().downcast_ref::<Foreach>() else { return };
    if !directory.is_dir() {
        return;
    }
    let items = items(arguments, has_secrets);
    let current_names: HashSet<&str> = items.iter().map(|(name, ..)| name.as_str()).collect();
    let mut name_counts: HashMap<String, usize> = HashMap::new();
    for (name, _, item) in &items {
        let old_name = match foreach.identity(item) {
            Value::String(text) if !foreach.hash_string_id => {
                sanitize(&text, |character| character.is_ascii_alphanumeric())
            }
            identity @ (Value::Null | Value::Array(_) | Value::Object(_)) => sha256(identity.to_string()),
            _ => foreach.name(item, has_secrets),
        };
        let count = name_counts.entry(old_name.clone()).or_default();
        *count += 1;
        let old_name = format!("foreach_{old_name}_{count}");
        if current_names.contains(old_name.as_str()) {
            continue;
        }
        let (old, new) = (directory.join(old_name), directory.join(name));
        if old.is_dir()
            && !new.exists()
            && let Err(error) = std::fs::rename(&old, &new)
        {
            tracing::warn!(from = %old.display(), to = %new.display(), %error, "failed to rename the data directory of a foreach item");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(body: &str) -> Vec<String> {
        names_with(body, false)
    }

    fn names_with(body: &str, has_secrets: bool) -> Vec<String> {
        let (file, diagnostics) = syntax::parse("t", &format!("foreach \"f\" {{\n{body}\nvar = \"x\"\n}}"));
        assert!(!diagnostics.has_errors(), "{diagnostics}");
        let arguments = decode(file.body.blocks().next().unwrap(), &Scope::new()).unwrap();
        items(&*arguments, has_secrets).into_iter().map(|(name, ..)| name).collect()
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

    #[test]
    fn token_that_the_template_uses_as_a_secret_is_hashed() {
        let names = names_with("collection = [\"shop\", \"t0kent0ken\"]", true);
        assert_eq!(names, ["foreach_shop_1".to_owned(), format!("foreach_{}_1", sha256("t0kent0ken"))]);
    }

    #[test]
    fn name_of_a_url_has_no_credentials() {
        let [name] = &names("collection = [\"postgres://app:hunter2@db/shop?apikey=sesame\"]")[..] else {
            panic!()
        };
        assert!(name.contains("db_shop") && !name.contains("hunter2") && !name.contains("sesame"), "{name}");
    }

    #[test]
    fn objects_and_lists_are_hashed_as_in_alloy() {
        for (item, go) in [
            (r#"{b = "x", a = "1"}"#, r#"map[string]interface {}{"a":"1", "b":"x"}"#),
            ("[1, 1.5, 2e6, true, null]", "[]interface {}{1, 1.5, 2e+06, true, interface {}(nil)}"),
        ] {
            assert_eq!(names(&format!("collection = [{item}]")), [format!("foreach_{}_1", sha256(go))]);
        }
    }

    #[test]
    fn directories_of_earlier_releases_are_renamed() {
        let (file, _) = syntax::parse("t", "foreach \"f\" {\ncollection = [{a = 1}]\nvar = \"x\"\n}");
        let arguments = decode(file.body.blocks().next().unwrap(), &Scope::new()).unwrap();
        let (name, _, item) = items(&*arguments, false).remove(0);
        let storage = tempfile::tempdir().unwrap();
        let old = storage.path().join(format!("foreach_{}_1", sha256(item.to_string())));
        std::fs::create_dir_all(old.join("queue")).unwrap();
        migrate_directories(&*arguments, false, storage.path());
        assert!(storage.path().join(name).join("queue").is_dir() && !old.exists());
    }

    #[test]
    fn directory_of_an_item_with_non_ascii_letters_is_renamed() {
        let (file, _) = syntax::parse("t", "foreach \"f\" {\ncollection = [\"é²\"]\nvar = \"x\"\n}");
        let arguments = decode(file.body.blocks().next().unwrap(), &Scope::new()).unwrap();
        let storage = tempfile::tempdir().unwrap();
        std::fs::create_dir(storage.path().join("foreach____1")).unwrap();
        migrate_directories(&*arguments, false, storage.path());
        assert!(storage.path().join("foreach_é__1").is_dir());
    }

    #[test]
    fn oversized_collection_is_rejected_before_its_labels_are_stored() {
        let source: Arc<dyn model::labels::LabelSource> =
            Arc::new(vec![model::Labels::empty(); MAX_ITEMS + 1]);
        let targets = component::Targets(model::LazyLabels::all_of(&source).collect());

        let error = Collection::from_value(&targets.to_value()).unwrap_err();

        assert!(error.to_string().contains("has 10001 items"), "{error}");
        assert_eq!(targets.0.unstored_len(), MAX_ITEMS + 1);
    }
}
