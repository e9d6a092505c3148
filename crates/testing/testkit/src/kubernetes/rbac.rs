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
pub(super) struct AccessRequest<'a> {
    pub verb: &'a str,
    pub kind: &'a Kind,
    /// With the subresource, if there is one: `pods/log`.
    pub resource: &'a str,
    /// Empty for all namespaces.
    pub namespace: &'a str,
    pub name: &'a str,
}

const GROUP: &str = "rbac.authorization.k8s.io";

pub(super) fn allows(store: &Store, account: &Account, request: &AccessRequest<'_>) -> bool {
    let cluster = bindings(store, "clusterrolebindings", "", account);
    if cluster.iter().any(|binding| role_allows(store, binding, "", request)) {
        return true;
    }
    !request.namespace.is_empty()
        && bindings(store, "rolebindings", request.namespace, account)
            .iter()
            .any(|binding| role_allows(store, binding, request.namespace, request))
}

/// The bindings that name the account.
fn bindings(store: &Store, resource: &str, namespace: &str, account: &Account) -> Vec<Value> {
    let names_account = |binding: &Value| {
        let subjects = binding["subjects"].as_array().map_or(&[][..], Vec::as_slice);
        let is_match = |subject: &Value| {
            let object_namespace = subject["namespace"].as_str().unwrap_or(namespace);
            subject["kind"] == "ServiceAccount"
                && subject["name"] == *account.name
                && object_namespace == account.namespace
        };
        subjects.iter().any(is_match)
    };
    let resource = format!("{GROUP}/{resource}");
    let all_bindings = store.list(&resource, namespace, None).map(|(_, binding)| (**binding).clone());
    all_bindings.filter(names_account).collect()
}

fn role_allows(store: &Store, binding: &Value, namespace: &str, request: &AccessRequest<'_>) -> bool {
    let (resource, object_namespace) =
        if binding["roleRef"]["kind"] == "Role" { ("roles", namespace) } else { ("clusterroles", "") };
    let name = binding["roleRef"]["name"].as_str().unwrap_or_default();
    let role = store.get(&(format!("{GROUP}/{resource}"), object_namespace.to_owned(), name.to_owned()));
    let rules = role.and_then(|role| role["rules"].as_array().cloned()).unwrap_or_default();
    rules.iter().any(|rule| rule_allows(rule, request))
}

fn rule_allows(rule: &Value, request: &AccessRequest<'_>) -> bool {
    let field_allows = |field: &str, expected: &str| {
        let list = rule[field].as_array().map_or(&[][..], Vec::as_slice);
        list.iter().any(|entry| entry == "*" || entry == expected)
    };
    let name_matches = rule["resourceNames"]
        .as_array()
        .is_none_or(|names_account| names_account.iter().any(|name| name == request.name));
    field_allows("apiGroups", &request.kind.group)
        && field_allows("resources", request.resource)
        && field_allows("verbs", request.verb)
        && name_matches
}
