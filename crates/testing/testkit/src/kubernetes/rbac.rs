//! Authorizes requests against the stored roles and bindings.

use serde_json::Value;

use super::kinds::Kind;
use super::store::Store;

/// A service account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Account {
    pub namespace: String,
    pub name: String,
}

/// The attributes of a request that are authorized.
pub(super) struct Wish<'a> {
    pub verb: &'a str,
    pub kind: &'a Kind,
    /// With the subresource, if there is one: `pods/log`.
    pub resource: &'a str,
    /// Empty for all namespaces.
    pub namespace: &'a str,
    pub name: &'a str,
}

const GROUP: &str = "rbac.authorization.k8s.io";

pub(super) fn allows(store: &Store, account: &Account, wish: &Wish<'_>) -> bool {
    let cluster = bindings(store, "clusterrolebindings", "", account);
    if cluster.iter().any(|binding| role_allows(store, binding, "", wish)) {
        return true;
    }
    !wish.namespace.is_empty()
        && bindings(store, "rolebindings", wish.namespace, account)
            .iter()
            .any(|binding| role_allows(store, binding, wish.namespace, wish))
}

/// The bindings that name the account.
fn bindings(store: &Store, resource: &str, namespace: &str, account: &Account) -> Vec<Value> {
    let names = |binding: &Value| {
        let subjects = binding["subjects"].as_array().map_or(&[][..], Vec::as_slice);
        let is_it = |subject: &Value| {
            let home = subject["namespace"].as_str().unwrap_or(namespace);
            subject["kind"] == "ServiceAccount"
                && subject["name"] == *account.name
                && home == account.namespace
        };
        subjects.iter().any(is_it)
    };
    let resource = format!("{GROUP}/{resource}");
    let found = store.list(&resource, namespace, None).map(|(_, binding)| (**binding).clone());
    found.filter(names).collect()
}

fn role_allows(store: &Store, binding: &Value, namespace: &str, wish: &Wish<'_>) -> bool {
    let (resource, home) =
        if binding["roleRef"]["kind"] == "Role" { ("roles", namespace) } else { ("clusterroles", "") };
    let name = binding["roleRef"]["name"].as_str().unwrap_or_default();
    let role = store.get(&(format!("{GROUP}/{resource}"), home.to_owned(), name.to_owned()));
    let rules = role.and_then(|role| role["rules"].as_array().cloned()).unwrap_or_default();
    rules.iter().any(|rule| rule_allows(rule, wish))
}

fn rule_allows(rule: &Value, wish: &Wish<'_>) -> bool {
    let has = |field: &str, wanted: &str| {
        let list = rule[field].as_array().map_or(&[][..], Vec::as_slice);
        list.iter().any(|one| one == "*" || one == wanted)
    };
    let names_fit =
        rule["resourceNames"].as_array().is_none_or(|names| names.iter().any(|name| name == wish.name));
    has("apiGroups", &wish.kind.group)
        && has("resources", wish.resource)
        && has("verbs", wish.verb)
        && names_fit
}
