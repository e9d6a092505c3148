//! `discovery.puppetdb`: discovers PuppetDB resources, with the same labels as Prometheus.

use std::time::Duration;

use component::discovery::check_interval;
use component::{ClassifiedError, Target};
use http::Request;
use http::header::{ACCEPT, CONTENT_TYPE};
use model::labels::sanitized;
use net::{Api, HttpClientConfig, HttpUrl};
use serde_json::{Value, json};
use syntax::Block;

use crate::polled::{PollResult, Polled, api, request_timeout};
use crate::target_builder::{TargetBuilder, string_at, strings_at, text};

/// Discovers targets from the resources that a PuppetDB query returns.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the PuppetDB server.
    #[syntax(required)]
    pub url: HttpUrl,
    /// Puppet Query Language query that selects the resources, such as `resources { type = "Class" and title
    /// = "apache" }`. Must not be empty.
    #[syntax(required)]
    pub query: String,
    /// Whether to add resource parameters as labels. Parameters may contain secrets, which are then visible
    /// to anyone who can view the targets.
    pub include_parameters: bool,
    /// Port to use in the address of each target.
    #[syntax(default = 80)]
    pub port: u16,
    /// How often to refresh the targets. Must be greater than 0.
    #[syntax(default = Duration::from_secs(30))]
    pub refresh_interval: Duration,
    /// HTTP client settings for requests to the server.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.query.trim().is_empty() {
            return Err("query must not be empty".to_owned());
        }
        check_interval(self.refresh_interval)
    }
}

/// The `discovery.puppetdb` implementation.
pub struct PuppetDb {
    arguments: Arguments,
    api: Api,
}

impl Polled for PuppetDb {
    const NAME: &'static str = "discovery.puppetdb";
    type Arguments = Arguments;

    fn new(arguments: Arguments) -> Result<Self, ClassifiedError> {
        Ok(Self { api: api(&arguments.client, arguments.url.as_written())?, arguments })
    }

    fn interval(&self) -> Duration {
        self.arguments.refresh_interval
    }

    fn source(&self) -> String {
        self.arguments.url.to_string()
    }

    /// <https://help.puppet.com/pdb/current/topics/api_query_v4_entities.htm>
    async fn find(&mut self) -> PollResult {
        let url = self.api.url_for(&["pdb", "query", "v4"], "");
        let request = Request::post(url.as_str()).header(ACCEPT, "application/json");
        let request = request.header(CONTENT_TYPE, "application/json");
        let body = json!({"query": self.arguments.query}).to_string().into();
        let response = self.api.client.fetch(request.body(body)?, request_timeout(self.interval())).await?;
        let resources: Vec<Value> = serde_json::from_slice(&response.body)
            .map_err(|error| format!("the response is not a list of resources: {error}"))?;
        Ok(resources.iter().map(|resource| self.target(resource)).collect())
    }
}

impl PuppetDb {
    fn target(&self, resource: &Value) -> Target {
        let mut builder = TargetBuilder::new("__meta_puppetdb_");
        builder.set("query", &self.arguments.query);
        builder.set_from_json(
            resource,
            &[
                ("certname", "/certname"),
                ("resource", "/resource"),
                ("type", "/type"),
                ("title", "/title"),
                ("file", "/file"),
                ("environment", "/environment"),
            ],
        );
        builder.set("exported", if resource["exported"] == true { "true" } else { "false" });
        builder.set_list("tags", strings_at(resource, "/tags"), ",");
        if self.arguments.include_parameters {
            add_parameters("parameter_", &resource["parameters"], &mut builder);
        }
        builder.build(&string_at(resource, "/certname"), self.arguments.port)
    }
}

/// Adds parameters as labels. Nested names are joined with `_`, and list items with commas.
fn add_parameters(prefix: &str, parameters: &Value, builder: &mut TargetBuilder) {
    for (name, value) in parameters.as_object().into_iter().flatten() {
        let name = format!("{prefix}{}", sanitized(name));
        let value = match value {
            Value::Object(_) => {
                add_parameters(&format!("{name}_"), value, builder);
                continue;
            }
            Value::Array(items) => items.iter().map(scalar).collect::<Vec<_>>().join(","),
            value => scalar(value),
        };
        builder.set(&name, &value);
    }
}

/// Formats a parameter as Prometheus does: numbers like Go's `%g`, and nested collections as empty strings.
fn scalar(value: &Value) -> String {
    if value.is_array() || value.is_object() {
        return String::new();
    }
    value.as_f64().map_or_else(|| text(value), go_compat::float::general)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_support::{arguments, formatted, mock_service};

    #[tokio::test]
    async fn discovers_resources_with_parameters() {
        let server = mock_service(|path| match path {
            "/db/pdb/query/v4" => json!([{"certname": "web.example", "type": "Class", "title": "Apache", "exported": false, "tags": ["a", "b"],
                "parameters": {"port": 80, "mod::ssl": {"on": true}, "names": ["x", "y"], "none": null}}]),
            _ => Value::Null,
        })
        .await;
        let text = format!(
            "url = \"{}\"\nquery = \"resources {{}}\"\ninclude_parameters = true",
            server.url("/db/")
        );
        assert_eq!(
            formatted(PuppetDb::new(arguments(&text)).unwrap().find().await),
            [
                r#"{__address__="web.example:80", __meta_puppetdb_certname="web.example", __meta_puppetdb_exported="false", __meta_puppetdb_parameter_mod__ssl_on="true", __meta_puppetdb_parameter_names="x,y", __meta_puppetdb_parameter_port="80", __meta_puppetdb_query="resources {}", __meta_puppetdb_tags=",a,b,", __meta_puppetdb_title="Apache", __meta_puppetdb_type="Class"}"#
            ]
        );
        assert_eq!(server.take()[0].body(), r#"{"query":"resources {}"}"#);
    }
}
