//! Evaluates a configuration as another process would, for `collector plan`.

use std::collections::BTreeMap;
use std::sync::Arc;

use syntax::{Diagnostic, Diagnostics, Function, Scope, Severity, Value};

/// A service that makes a controller use the variables and the host name of another process.
///
/// Some values of that process are unknown, so a block that fails to evaluate does not fail the load. It has
/// no arguments, and placeholders as its exports.
#[derive(Clone, Default)]
pub struct Preview {
    /// The results of `sys.env`. Any other variable is empty.
    pub variables: BTreeMap<String, String>,
    /// The value of `constants.hostname`.
    pub hostname: String,
}

impl Preview {
    /// Replaces the members of the standard library that depend on the process.
    pub(crate) fn apply(self: Arc<Self>, stdlib: &mut Scope) {
        stdlib.insert_path(&["constants", "hostname"], Value::String(self.hostname.as_str().into()));

        let function = Value::Function(Function::new("sys.env", move |arguments| {
            let value = arguments.first().and_then(Value::as_str).and_then(|name| self.variables.get(name));
            Ok(Value::String(value.map_or("", String::as_str).into()))
        }));
        stdlib.insert_path(&["sys", "env"], function.clone());
        stdlib.insert("env", function);
    }

    /// Converts the errors of an evaluation to warnings.
    pub(crate) fn tolerate(&self, findings: Diagnostics) -> Diagnostics {
        findings
            .into_iter()
            .map(|diagnostic| Diagnostic { severity: Severity::Warning, ..diagnostic })
            .collect()
    }
}
