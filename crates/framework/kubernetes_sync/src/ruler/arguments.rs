//! The arguments that all rulers have in common.

use std::collections::BTreeMap;
use std::time::Duration;

use kubernetes::{ClientArguments, Selector};
use net::HttpClientConfig;
use syntax::Block;

use crate::service::address;

/// The connection to the ruler, and the selection of rules to sync to it.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Common::check")]
pub struct Common {
    /// URL of the ruler. An address without a scheme, such as `host:port`, uses `http://`.
    #[syntax(required)]
    pub address: String,
    /// Tenant that owns the rules, sent in the `X-Scope-OrgID` header. If empty, the header is omitted.
    pub tenant_id: String,
    /// Whether to use the ruler's legacy API path, `/api/v1/rules`.
    pub use_legacy_routes: bool,
    /// Labels to add to every rule. They replace rule and group labels with the same name.
    pub external_labels: BTreeMap<String, String>,
    /// HTTP client settings for requests to the ruler.
    #[syntax(squash)]
    pub http_client: HttpClientConfig,
    /// Connection to the Kubernetes API server. If omitted, the collector uses the kubeconfig from
    /// `KUBECONFIG` or `~/.kube/config`, or else the in-cluster API server.
    #[syntax(block)]
    pub client: Option<ClientArguments>,
    /// Label matchers to add to every selector in the rules' queries.
    #[syntax(block)]
    pub extra_query_matchers: ExtraQueryMatchers,
    /// Selects PrometheusRule objects by their labels. By default, all are selected.
    #[syntax(block)]
    pub rule_selector: Selector,
    /// Selects the namespaces of PrometheusRule objects by the namespaces' labels. By default, all namespaces
    /// are selected.
    #[syntax(block)]
    pub rule_namespace_selector: Selector,
}

/// Label matchers to add to every selector in the rules' queries.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ExtraQueryMatchers {
    /// A label matcher to add to each selector. It replaces any existing matcher for the same label.
    #[syntax(block)]
    pub matcher: Vec<Matcher>,
}

/// A label matcher to add to each selector. It replaces any existing matcher for the same label.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Matcher::check")]
pub struct Matcher {
    /// Name of the label to match.
    #[syntax(required)]
    pub name: String,
    /// Match operator: `=`, `!=`, `=~` or `!~`.
    #[syntax(required)]
    pub match_type: String,
    /// Value to match, or a regular expression for `=~` and `!~`. Set exactly one of `value` and
    /// `value_from_label`.
    pub value: String,
    /// Name of the PrometheusRule label that provides the value to match. The groups of a PrometheusRule
    /// without this label are not synced, and are reported as errors. Set exactly one of `value` and
    /// `value_from_label`.
    pub value_from_label: String,
}

impl Common {
    fn check(&self) -> Result<(), String> {
        address(&self.address).map(drop)
    }
}

impl Matcher {
    fn check(&self) -> Result<(), String> {
        if !["=", "!=", "=~", "!~"].contains(&self.match_type.as_str()) {
            return Err(format!("invalid match_type {:?}: expected =, !=, =~ or !~", self.match_type));
        }
        if self.value.is_empty() == self.value_from_label.is_empty() {
            return Err(format!(
                "the matcher for {} must set exactly one of value and value_from_label",
                self.name
            ));
        }
        Ok(())
    }
}

/// Validates the sync interval, and the prefix and separator of ruler namespaces.
///
/// # Errors
/// Names the invalid argument.
pub fn check(sync_interval: Duration, prefix: &str, separator: &str) -> Result<(), String> {
    if sync_interval.is_zero() {
        return Err("sync_interval must be greater than 0".to_owned());
    }
    if prefix.is_empty() || separator.is_empty() {
        return Err("the namespace prefix and separator must not be empty".to_owned());
    }
    Ok(())
}
