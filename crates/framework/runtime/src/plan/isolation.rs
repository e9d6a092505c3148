//! Validation for editors, which depends only on the given texts.
//!
//! An editor validates whatever file is opened, on every keystroke. It must therefore not read the
//! environment or other files, whose content could appear in messages, and its work must stay small.

use std::sync::Arc;

use syntax::ast::Block;
use syntax::{
    Budget, CallError, Diagnostic, Diagnostics, Function, Scope, Severity, Stability, Value, stdlib,
};

use super::pattern_budget::PatternBudget;
use super::{Kind, PlanContext, PlanRules};
use crate::Families;
use crate::source::Source;

/// The functions that are evaluated. They do not read the environment, and one call takes time and memory in
/// proportion to its input, so the [`Budget`] bounds them. The results of all other functions are unknown.
const EVALUATED_FUNCTIONS: [&str; 15] = [
    "array.concat",
    "coalesce",
    "convert.nonsensitive",
    "encoding.from_URLbase64",
    "encoding.from_base64",
    "encoding.from_json",
    "encoding.url_decode",
    "file.path_join",
    "string.split",
    "string.to_lower",
    "string.to_upper",
    "string.trim",
    "string.trim_prefix",
    "string.trim_space",
    "string.trim_suffix",
];

/// The number of items of a `foreach` that are checked. Further items rarely have other errors.
pub(super) const MAX_FOREACH_ITEMS: usize = 8;
/// The number of blocks after which no further module is expanded.
pub(super) const MAX_NODES: usize = 10_000;
/// The amount of module text after which no further module is expanded. Each instance copies its syntax tree.
pub(super) const MAX_EXPANDED_BYTES: usize = 4 << 20;
/// The depth below which modules are not expanded.
pub(super) const MAX_DEPTH: usize = 8;

/// The options of [`validate_isolated`].
#[derive(Clone, Copy)]
pub struct Isolation {
    /// Returns whether the validation hooks of the component with this name depend only on its arguments.
    /// For other components, only names and types are checked.
    pub has_pure_validation: fn(&str) -> bool,
}

impl Isolation {
    /// Returns the scope in which a block of this kind is checked.
    pub(super) fn restrict(
        self,
        scope: Scope,
        kind: Kind,
        block: &Block,
        budget: &mut PatternBudget,
    ) -> Scope {
        let Kind::Component(registration) = kind else { return scope };

        let runs_hooks =
            (self.has_pure_validation)(registration.name) && budget.try_spend(&block.body, &scope);
        if runs_hooks { scope } else { scope.without_validation() }
    }
}

fn unevaluated_functions() -> impl Iterator<Item = &'static str> {
    let names = stdlib::function_names().chain(stdlib::deprecated_names());
    names.filter(|name| !EVALUATED_FUNCTIONS.contains(&stdlib::replacement(name).unwrap_or(name)))
}

/// Returns the names whose values are unknown in isolation, like those of component exports.
pub(super) fn unknown_names() -> Vec<Arc<str>> {
    unevaluated_functions().map(Arc::from).collect()
}

/// Like [`crate::validate`] for files with these names and texts, but reads no environment variable and no
/// other file. Values from the environment and the definitions of imports are treated as unknown.
#[must_use]
pub fn validate_isolated(
    files: Vec<(String, String)>,
    families: Families,
    stability: Stability,
    isolation: Isolation,
) -> Diagnostics {
    let mut rules = PlanRules::new(families, stability, "");
    let budget = Budget::default();
    rules.stdlib = rules.stdlib.with_budget(&budget);

    // The arguments of modules and of `foreach` are evaluated during expansion, where a failure means that
    // the value is known only at run time.
    let unknown = Function::new("unknown", |_| Err(CallError::Other("is not evaluated in an editor".into())));
    for name in unevaluated_functions() {
        let path: Vec<&str> = name.split('.').collect();
        rules.stdlib.insert_path(&path, Value::Function(unknown.clone()));
    }

    let context = PlanContext { isolation: Some(isolation), ..PlanContext::for_validation() };
    let diagnostics = super::validate_with(&Source::unhashed(files), &rules, &context).diagnostics;

    match budget.exhaustion() {
        Some(error) => with_exhaustion_warning(diagnostics, error),
        None => diagnostics,
    }
}

/// Replaces the errors of an exhausted budget with one warning, because the configuration may well be valid.
fn with_exhaustion_warning(diagnostics: Diagnostics, error: &Diagnostic) -> Diagnostics {
    let help = "the remaining arguments are not checked in the editor; run `collector validate`";
    let warning = Diagnostic { severity: Severity::Warning, ..error.clone() }.with_help(Some(help));

    let others =
        diagnostics.into_iter().filter(|found| (&found.file, found.span) != (&error.file, error.span));
    others.chain([warning]).collect()
}
