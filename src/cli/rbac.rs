//! `collector rbac`: prints the minimal Kubernetes roles and bindings that a configuration needs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Args;
use component::{Permission, PermissionScope};
use runtime::ComponentPermissions;
use serde_json::json;
use syntax::Stability;

use super::run::use_color;
use crate::registry;

#[derive(Args)]
pub struct Rbac {
    /// Configuration file, or directory of *.alloy files; `-` for standard input
    #[arg(value_name = "FILE|DIR")]
    config: PathBuf,
    /// The namespace that the collector runs in
    #[arg(long, value_name = "NAME", default_value = "monitoring")]
    namespace: String,
    /// The service account that it runs as
    #[arg(long, value_name = "NAME", default_value = "collector")]
    service_account: String,
}

/// The rules of a role: maps an API group, verbs and resource names to the resources and the components that
/// need them.
type Rules = BTreeMap<
    (&'static str, &'static [&'static str], Vec<String>),
    (BTreeSet<&'static str>, BTreeSet<String>),
>;

impl Rbac {
    pub fn execute(self) -> Result<ExitCode> {
        let source = runtime::Source::read(&self.config)?;
        let required =
            runtime::permissions(&source, registry::families(), Stability::Experimental, super::VERSION);
        let required = match required {
            Ok(required) => required,
            Err(diagnostics) => {
                eprintln!("{}", diagnostics.render(use_color()));
                return Ok(ExitCode::FAILURE);
            }
        };
        let mut roles: BTreeMap<Option<String>, Rules> = BTreeMap::new();
        for ComponentPermissions { id, permissions, is_exact } in required {
            let component = if is_exact || permissions.is_empty() {
                id.to_string()
            } else {
                eprintln!(
                    "{id}: its arguments depend on run-time values, so it is granted every permission \
                     that it may need. Set the environment variables that it uses, or narrow the roles."
                );
                format!("{id} (exact permissions are known only at run time)")
            };
            for Permission { group, resource, verbs, scope, names, note } in permissions {
                let namespace = match scope {
                    PermissionScope::Cluster => None,
                    PermissionScope::OwnNamespace => Some(self.namespace.clone()),
                    PermissionScope::Namespace(name) => Some(name),
                };
                let rules = roles.entry(namespace).or_default();
                let (resources, components) = rules.entry((group, verbs, names)).or_default();
                resources.insert(resource);
                let note = if note.is_empty() { String::new() } else { format!(" ({note})") };
                components.insert(format!("{component}{note}"));
            }
        }
        if roles.is_empty() {
            println!("# This configuration needs no Kubernetes permissions.");
        }
        let documents: Vec<String> =
            roles.iter().map(|(namespace, rules)| self.role(namespace.as_deref(), rules)).collect();
        print!("{}", documents.join("---\n"));
        Ok(ExitCode::SUCCESS)
    }

    /// A role and its binding.
    fn role(&self, namespace: Option<&str>, rules: &Rules) -> String {
        let Self { namespace: own_namespace, service_account, .. } = self;
        let (kind, name) = match namespace {
            None => ("ClusterRole", format!("{own_namespace}-{service_account}")),
            Some(_) => ("Role", service_account.clone()),
        };
        // JSON strings are valid YAML.
        let namespace_line =
            namespace.map(|name| format!("\n  namespace: {}", json!(name))).unwrap_or_default();
        let header = |kind: &str| {
            let name = json!(name);
            format!(
                "apiVersion: rbac.authorization.k8s.io/v1\nkind: {kind}\nmetadata:\n  name: {name}{namespace_line}\n"
            )
        };
        let mut text = header(kind);
        text.push_str("rules:\n");
        for ((group, verbs, names), (resources, components)) in rules {
            let components: Vec<&str> = components.iter().map(String::as_str).collect();
            let _ = writeln!(text, "  # {}", components.join(", "));
            let _ = writeln!(text, "  - apiGroups: {}\n    resources: {}", json!([group]), json!(resources));
            if !names.is_empty() {
                let _ = writeln!(text, "    resourceNames: {}", json!(names));
            }
            let _ = writeln!(text, "    verbs: {}", json!(verbs));
        }
        let _ = writeln!(text, "---\n{}roleRef:", header(&format!("{kind}Binding")));
        let _ =
            writeln!(text, "  apiGroup: rbac.authorization.k8s.io\n  kind: {kind}\n  name: {}", json!(name));
        let _ = writeln!(text, "subjects:\n  - kind: ServiceAccount\n    name: {}", json!(service_account));
        let _ = writeln!(text, "    namespace: {}", json!(own_namespace));
        text
    }
}
