//! Converts an entry of a ScrapeConfig's discovery list to the arguments of a `discovery.*` component.

use std::sync::Arc;
use std::time::Duration;

use component::{ErasedArguments, Registration};
use kubernetes::ClientArguments;
use net::{HttpClientConfig, OptionalUrl, ProxyConfig};
use serde_json::Value as Json;
use syntax::json::from_json;
use syntax::{Block, FieldKind, Object, Schema, Scope, Secret, Stability, ToValue, Value};

use super::DiscoveryConfig;
use super::mechanisms::{Client, Conversion, Mechanism, Setting};
use crate::operator::http::{client, reject_files};
use crate::operator::job::{JobBuilder, deserialize, parse_duration};
use crate::operator::secrets::DataKind;
use crate::operator::spec::Http;

/// The default refresh interval of HTTP discovery, as in Alloy.
const DEFAULT_HTTP_INTERVAL: Duration = Duration::from_secs(30);
/// The minimum refresh interval, so that a resource cannot make the collector flood a service.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// The variable through which the generated block refers to its values.
const VALUES: &str = "entry";

impl Mechanism {
    /// Converts and validates the entry at `index` of a ScrapeConfig in `namespace`.
    pub(in crate::operator) fn config(
        &self,
        index: usize,
        entry: &Json,
        namespace: &str,
        builder: &JobBuilder<'_>,
    ) -> Result<DiscoveryConfig, String> {
        let location = format!("{}[{index}]", self.field);
        let registration =
            builder.discovery.0.iter().find(|registration| registration.name == self.component);
        let registration =
            registration.ok_or_else(|| format!("{location}: {} is not available", self.component))?;

        let arguments = Converter { namespace, builder }
            .entry(self, entry)
            .and_then(|values| decode(registration, values))
            .map_err(|error| format!("{location}: {error}"))?;

        Ok(DiscoveryConfig { location, registration, arguments })
    }
}

struct Converter<'a> {
    namespace: &'a str,
    builder: &'a JobBuilder<'a>,
}

impl Converter<'_> {
    /// Returns the values of the component's arguments by name.
    fn entry(&self, mechanism: &Mechanism, entry: &Json) -> Result<Object, String> {
        let mut values = self.object(mechanism.settings, entry)?;

        if mechanism.reads("refreshInterval") {
            let configured = duration("refreshInterval", &entry["refreshInterval"])?;
            if let Some(interval) = configured.or(mechanism.is_http().then_some(DEFAULT_HTTP_INTERVAL)) {
                values.insert("refresh_interval", interval.max(MIN_REFRESH_INTERVAL).to_value());
            }
        }

        if !mechanism.has_client() {
            return Ok(values);
        }
        let http: Http = deserialize(entry)?;
        reject_files(&http)?;
        let http = client(&http, self.namespace, self.builder.secrets)?;

        match mechanism.client {
            Client::Kubernetes if values.get("api_server").is_none() => {
                add_own_client(&mut values, &http, &self.builder.options.client)?;
            }
            Client::Azure => {
                group_azure_credentials(&mut values)?;
                add_client(&mut values, &http);
            }
            _ => add_client(&mut values, &http),
        }
        Ok(values)
    }

    fn object(&self, settings: &[Setting], fields: &Json) -> Result<Object, String> {
        if !fields.is_object() {
            return Err("expected an object".to_owned());
        }

        let mut values = Object::new();
        for setting in settings.iter().filter(|setting| !fields[setting.field].is_null()) {
            values.insert(setting.argument, self.value(setting, &fields[setting.field])?);
        }
        Ok(values)
    }

    fn value(&self, setting: &Setting, json: &Json) -> Result<Value, String> {
        let Setting { field, conversion, .. } = setting;

        match (conversion, json) {
            (Conversion::Lowercase, Json::String(text)) => Ok(text.to_lowercase().to_value()),
            (Conversion::Renamed(names), Json::String(text)) => {
                let renamed = names.iter().find(|(name, _)| name == text);
                Ok(renamed.map_or(text.as_str(), |(_, renamed)| renamed).to_value())
            }
            (Conversion::Duration, _) => Ok(duration(field, json)?.to_value()),
            (Conversion::Secret, _) => Ok(self.secret(field, json)?.to_value()),
            (Conversion::ExposedSecret, _) => Ok(self.secret(field, json)?.expose().to_value()),
            (Conversion::Files, _) => self.local_path(field, json),
            (Conversion::Server, Json::String(address)) if is_socket(address) => self.local_path(field, json),
            (Conversion::Block(settings), Json::Array(items)) => {
                let blocks = items.iter().map(|item| self.object(settings, item).map(Value::object));
                let blocks: Result<Vec<Value>, String> = blocks.collect();
                blocks.map(Value::array).map_err(|error| format!("{field}: {error}"))
            }
            (Conversion::Block(settings), _) => {
                self.object(settings, json).map(Value::object).map_err(|error| format!("{field}: {error}"))
            }
            // Decoding rejects a value of the wrong type.
            _ => Ok(from_json(json)),
        }
    }

    fn secret(&self, field: &str, reference: &Json) -> Result<Secret, String> {
        let key = deserialize(reference).map_err(|error| format!("{field}: {error}"))?;
        self.builder.secrets.value(DataKind::Secret, self.namespace, &key)
    }

    fn local_path(&self, field: &str, json: &Json) -> Result<Value, String> {
        if !self.builder.options.allow_arbitrary_file_access {
            return Err(format!(
                "{field} refers to the collector's file system; set allow_arbitrary_file_access = true to \
                 allow that"
            ));
        }
        Ok(from_json(json))
    }
}

fn is_socket(address: &str) -> bool {
    address.trim_start().split_once(':').is_some_and(|(scheme, _)| scheme.eq_ignore_ascii_case("unix"))
}

fn duration(field: &str, json: &Json) -> Result<Option<Duration>, String> {
    let text: Option<String> = deserialize(json).map_err(|error| format!("{field}: {error}"))?;
    text.map_or(Ok(None), |text| parse_duration(field, &text))
}

/// Adds the client settings that differ from the defaults, because not every component has all of them.
fn add_client(values: &mut Object, client: &HttpClientConfig) {
    let mut defaults = Object::new();
    HttpClientConfig::default().write_object(&mut defaults);

    let mut settings = Object::new();
    client.write_object(&mut settings);

    // The value of a URL hides its password.
    restore_proxy_url(&mut settings, &client.proxy);
    if let Some(oauth2) = &client.oauth2 {
        let mut nested = Object::new();
        oauth2.write_object(&mut nested);
        nested.insert("token_url", url_value(&oauth2.token_url));
        restore_proxy_url(&mut nested, &oauth2.proxy);
        settings.insert("oauth2", Value::object(nested));
    }

    for (name, value) in settings.iter().filter(|(name, value)| defaults.get(name) != Some(value)) {
        values.insert(name.clone(), value.clone());
    }
}

fn restore_proxy_url(settings: &mut Object, proxy: &ProxyConfig) {
    if let Some(url) = proxy.proxy_url.parsed() {
        settings.insert("proxy_url", url.as_str().to_value());
    }
}

fn url_value(url: &OptionalUrl) -> Value {
    url.0.as_ref().map_or("", |url| url.as_written()).to_value()
}

/// Adds the component's own connection to the API server, for an entry without `apiServer`.
fn add_own_client(
    values: &mut Object,
    entry: &HttpClientConfig,
    own: &ClientArguments,
) -> Result<(), String> {
    // A resource must not route the component's credentials through its own proxy or trust settings.
    if (HttpClientConfig { enable_http2: None, ..entry.clone() }) != HttpClientConfig::default() {
        return Err("HTTP client settings require apiServer".to_owned());
    }

    values.insert("api_server", url_value(&own.api_server));
    values.insert("kubeconfig_file", own.kubeconfig_file.to_value());
    add_client(values, &own.client);
    Ok(())
}

/// Moves the credentials into the block of their method, as `discovery.azure` expects them.
fn group_azure_credentials(values: &mut Object) -> Result<(), String> {
    let method = values.remove("authentication_method");
    let (block, used): (&str, &[&str]) = match method.as_ref().map_or(Some("OAuth"), Value::as_str) {
        Some("OAuth") => ("oauth", &["client_id", "client_secret", "tenant_id"]),
        Some("ManagedIdentity") => ("managed_identity", &["client_id"]),
        Some("SDK") => ("sdk_auth", &["tenant_id"]),
        Some("WorkloadIdentity") => ("workload_identity", &[]),
        _ => {
            return Err(
                "authenticationMethod must be OAuth, ManagedIdentity, SDK or WorkloadIdentity".to_owned()
            );
        }
    };

    // Like Prometheus, each method ignores the credentials of the others.
    let mut credentials = Object::new();
    for name in ["client_id", "client_secret", "tenant_id"] {
        let value = values.remove(name).unwrap_or_else(|| "".to_value());
        if used.contains(&name) {
            credentials.insert(name, value);
        }
    }

    values.insert(block, Value::object(credentials));
    Ok(())
}

/// Decodes and validates the arguments as if a configuration had set them.
fn decode(registration: &Registration, values: Object) -> Result<Arc<dyn ErasedArguments>, String> {
    let body = block_body((registration.arguments)(), &values, VALUES)?;
    let (file, _) = syntax::parse("", &format!("arguments {{\n{body}}}\n"));
    let block = file.body.blocks().next().ok_or("the entry cannot be converted")?;

    let scope = Scope::new().with(VALUES, Value::object(values));
    registration.decode(block, &scope, Stability::GenerallyAvailable).map_err(|errors| {
        // The positions are in generated text, which the user never sees.
        let messages: Vec<&str> = errors.iter().map(|error| error.message.as_str()).collect();
        format!("invalid for {}: {}", registration.name, messages.join("; "))
    })
}

/// Returns statements that refer to `values` by their `path`. No text of the resource becomes source text.
fn block_body(schema: &Schema, values: &Object, path: &str) -> Result<String, String> {
    let mut body = String::new();

    for (name, value) in values.iter().filter(|(_, value)| !value.is_null()) {
        let field = schema.fields.iter().find(|field| *field.name == **name);
        let field = field.ok_or_else(|| format!("this mechanism has no setting {name}"))?;
        let Some(nested) = field.nested.filter(|_| field.kind == FieldKind::Block) else {
            body += &format!("{name} = {path}.{name}\n");
            continue;
        };

        let blocks: Vec<(String, &Value)> = match value.as_array() {
            Some(items) => items
                .iter()
                .enumerate()
                .map(|(index, item)| (format!("{path}.{name}[{index}]"), item))
                .collect(),
            None => vec![(format!("{path}.{name}"), value)],
        };
        for (path, block) in blocks {
            let block = block.to_object().ok_or_else(|| format!("{name} must be an object"))?;
            body += &format!("{name} {{\n{}}}\n", block_body(nested(), &block, &path)?);
        }
    }

    Ok(body)
}
