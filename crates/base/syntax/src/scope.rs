//! The names that expressions can refer to.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError};

use crate::ast::Expr;
use crate::diagnostics::{Diagnostic, Diagnostics};
use crate::eval::Budget;
use crate::references::references;
use crate::value::{Object, Value};

/// A map from names to values, with an optional parent for names that it does not define. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    names: Arc<HashMap<Arc<str>, Entry>>,
    parent: Option<Arc<Scope>>,
    warnings: Option<Warnings>,
    pending: Option<Arc<HashSet<Arc<str>>>>,
    skips_validation: bool,
    budget: Option<Budget>,
}

#[derive(Clone, Debug)]
struct Entry {
    value: Value,
    /// The replacement for a deprecated name.
    replacement: Option<&'static str>,
}

impl Scope {
    /// Creates an empty scope without a parent. Most callers start from [`crate::stdlib::root`] instead.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty child of this scope.
    #[must_use]
    pub fn child(&self) -> Self {
        Self { parent: Some(Arc::new(self.clone())), budget: self.budget.clone(), ..Self::default() }
    }

    /// Charges all evaluations in this scope and its later children to `budget`.
    #[must_use]
    pub fn with_budget(mut self, budget: &Budget) -> Self {
        self.budget = Some(budget.clone());
        self
    }

    /// Returns the budget that limits the evaluations in this scope.
    #[must_use]
    pub const fn budget(&self) -> Option<&Budget> {
        self.budget.as_ref()
    }

    /// Marks dotted names, such as `prometheus.remote_write.default`, as pending: their values are not known
    /// yet.
    ///
    /// Blocks can still be decoded; see [`crate::FromValue::placeholder`]. The scope's value for a pending
    /// name is only a placeholder that conveys its type, or null if there is none
    /// ([`crate::Schema::placeholder`]).
    #[must_use]
    pub fn with_pending(mut self, names: impl IntoIterator<Item = Arc<str>>) -> Self {
        self.pending = Some(Arc::new(names.into_iter().collect()));
        self
    }

    /// Makes decoding check only the structure and the types of a block, and never yield a result. No
    /// validation hook runs, so none can read a file or the environment.
    #[must_use]
    pub fn without_validation(mut self) -> Self {
        self.skips_validation = true;
        self
    }

    pub(crate) fn skips_validation(&self) -> bool {
        self.skips_validation || self.parent.as_ref().is_some_and(|parent| parent.skips_validation())
    }

    /// Returns whether an expression depends on a pending value.
    pub(crate) fn depends_on_pending(&self, expr: &Expr) -> bool {
        let Some(pending) = &self.pending else {
            return self.parent.as_ref().is_some_and(|parent| parent.depends_on_pending(expr));
        };
        references(expr).iter().any(|reference| {
            let dotted = reference.dotted();
            let ends = dotted.match_indices('.').map(|(end, _)| end).chain([dotted.len()]);
            ends.into_iter().any(|end| pending.contains(&dotted[..end]))
        })
    }

    /// Returns whether exactly this name is pending, as opposed to a prefix of it.
    pub(crate) fn is_pending(&self, dotted: &str) -> bool {
        match &self.pending {
            Some(pending) => pending.contains(dotted),
            None => self.parent.as_ref().is_some_and(|parent| parent.is_pending(dotted)),
        }
    }

    /// Adds or replaces a name.
    #[must_use]
    pub fn with(mut self, name: impl Into<Arc<str>>, value: Value) -> Self {
        self.insert(name, value);
        self
    }

    /// Adds or replaces a name.
    pub fn insert(&mut self, name: impl Into<Arc<str>>, value: Value) {
        self.insert_entry(name.into(), Entry { value, replacement: None });
    }

    /// Inserts a value at a path, so that the exports of `prometheus.remote_write.default` become a nested
    /// object. Intermediate objects are extended, and other intermediate values are replaced. An empty path
    /// does nothing.
    pub fn insert_path(&mut self, path: &[&str], value: Value) {
        let Some((head, rest)) = path.split_first() else { return };
        // Remove the value instead of cloning it, so that an unshared object is extended in place.
        let old = Arc::make_mut(&mut self.names).remove(*head).map_or(Value::Null, |entry| entry.value);
        self.insert(*head, insert_nested(old, rest, value));
    }

    pub(crate) fn insert_deprecated(&mut self, name: &'static str, value: Value, replacement: &'static str) {
        self.insert_entry(name.into(), Entry { value, replacement: Some(replacement) });
    }

    fn insert_entry(&mut self, name: Arc<str>, entry: Entry) {
        Arc::make_mut(&mut self.names).insert(name, entry);
    }

    /// The value of a name, here or in a parent.
    #[must_use]
    pub fn lookup(&self, name: &str) -> Option<&Value> {
        self.entry(name).map(|entry| &entry.value)
    }

    /// Returns the replacement for a deprecated name of the standard library.
    #[must_use]
    pub fn replacement(&self, name: &str) -> Option<&'static str> {
        self.entry(name)?.replacement
    }

    fn entry(&self, name: &str) -> Option<&Entry> {
        self.names.get(name).or_else(|| self.parent.as_ref()?.entry(name))
    }

    /// All visible names, for suggestions.
    pub(crate) fn names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self.names.keys().map(|name| &**name).collect();
        if let Some(parent) = &self.parent {
            names.extend(parent.names());
        }
        names
    }

    /// Collects the warnings of evaluations in this scope and its children in `warnings`.
    #[must_use]
    pub fn with_warnings(mut self, warnings: &Warnings) -> Self {
        self.warnings = Some(warnings.clone());
        self
    }

    pub(crate) fn warn(&self, diagnostic: Diagnostic) {
        match (&self.warnings, &self.parent) {
            (Some(warnings), _) => warnings.push(diagnostic),
            (None, Some(parent)) => parent.warn(diagnostic),
            (None, None) => {}
        }
    }
}

/// Returns `old` with `value` inserted at `path`.
fn insert_nested(old: Value, path: &[&str], value: Value) -> Value {
    let Some((head, rest)) = path.split_first() else { return value };
    let mut object = match old {
        Value::Object(object) => Arc::unwrap_or_clone(object),
        _ => Object::new(),
    };
    let inner = object.remove(head).unwrap_or_default();
    object.insert(*head, insert_nested(inner, rest, value));
    Value::object(object)
}

/// The maximum number of stored warnings. Evaluations repeat for as long as the process runs.
const MAX_WARNINGS: usize = 1000;

/// A collector for evaluation warnings, such as those for deprecated names. Clones share one list.
#[derive(Clone, Debug, Default)]
pub struct Warnings(Arc<Mutex<Diagnostics>>);

impl Warnings {
    /// An empty list.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn push(&self, diagnostic: Diagnostic) {
        let mut warnings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if warnings.len() < MAX_WARNINGS {
            warnings.push(diagnostic);
        }
    }

    /// Takes what has been collected so far.
    #[must_use]
    pub fn take(&self) -> Diagnostics {
        std::mem::take(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}
