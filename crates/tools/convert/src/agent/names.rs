//! Generates the Agent's names for unnamed endpoints, which appear in metric labels. A name is the instance's
//! name and a prefix of the MD5 hash of Prometheus' struct in Go's JSON encoding (`getHash` in
//! <https://github.com/grafana/alloy/blob/main/internal/static/metrics/instance/instance.go>).

use data_encoding::HEXLOWER;
use md5::{Digest as _, Md5};

use super::super::block::with_authorization;
use super::super::untyped;
use super::super::yaml::{Node, Section, Value};

/// The structs of Prometheus 3.13, by YAML key. A field is written `Name:key=absent`: its JSON name if that
/// differs from its key, and its JSON value when unset, unless it is then omitted. The key `.` refers to the
/// same section. Only the Agent enables exemplars and retries on 429 by default.
const STRUCTS: &[(&str, &str)] = &[
    (
        "remote_write",
        r#"URL:url=null RemoteTimeout:remote_timeout="30s" Headers:headers=null
        WriteRelabelConfigs:write_relabel_configs=null Name:name="" SendExemplars:send_exemplars=true
        SendNativeHistograms:send_native_histograms=false RoundRobinDNS:round_robin_dns=false
        ProtobufMessage:protobuf_message="prometheus.WriteRequest" HTTPClientConfig:.
        QueueConfig:queue_config={} MetadataConfig:metadata_config={} SigV4Config:sigv4=null
        AzureADConfig:azuread=null GoogleIAMConfig:google_iam=null"#,
    ),
    (
        ".",
        "basic_auth authorization oauth2 tls_config={} follow_redirects=true enable_http2=false proxy_url=null
        no_proxy proxy_from_environment proxy_connect_header http_headers",
    ),
    (
        "write_relabel_configs",
        r#"source_labels separator=";" regex="(.*)" modulus target_label replacement="$1" action="replace""#,
    ),
    ("basic_auth", "username username_file password password_file"),
    ("authorization", r#"type="Bearer" credentials credentials_file"#),
    (
        "oauth2",
        "client_id client_secret client_secret_file client_certificate_key_id client_certificate_key
        client_certificate_key_file grant_type signature_algorithm iss audience claims scopes token_url
        endpoint_params TLSConfig:tls_config={} proxy_url=null no_proxy proxy_from_environment
        proxy_connect_header",
    ),
    (
        "tls_config",
        "ca cert key ca_file cert_file key_file server_name insecure_skip_verify=false min_version max_version",
    ),
    ("http_header", "values secrets files"),
    (
        "queue_config",
        r#"Capacity:capacity=10000 MaxShards:max_shards=50 MinShards:min_shards=1
        MaxSamplesPerSend:max_samples_per_send=2000 BatchSendDeadline:batch_send_deadline="5s"
        MinBackoff:min_backoff="30ms" MaxBackoff:max_backoff="5s" RetryOnRateLimit:retry_on_http_429=true
        SampleAgeLimit:sample_age_limit="0s""#,
    ),
    (
        "metadata_config",
        r#"Send:send=true SendInterval:send_interval="1m" MaxSamplesPerSend:max_samples_per_send=2000"#,
    ),
    (
        "sigv4",
        r#"Region:region="" AccessKey:access_key="" SecretKey:secret_key="" Profile:profile=""
        RoleARN:role_arn="" ExternalID:external_id="" UseFIPSSTSEndpoint:use_fips_sts_endpoint=false
        ServiceName:service_name="""#,
    ),
    (
        "azuread",
        r#"ManagedIdentity:managed_identity=null WorkloadIdentity:workload_identity=null OAuth:oauth=null
        SDK:sdk=null Certificate:certificate=null Cloud:cloud="AzurePublic" Scope:scope="""#,
    ),
    ("managed_identity", r#"ClientID:client_id="""#),
    (
        "workload_identity",
        r#"ClientID:client_id="" TenantID:tenant_id=""
        TokenFilePath:token_file_path="/var/run/secrets/azure/tokens/azure-identity-token""#,
    ),
    ("oauth", r#"ClientID:client_id="" ClientSecret:client_secret="" TenantID:tenant_id="""#),
    ("sdk", r#"TenantID:tenant_id="""#),
    ("google_iam", r#"CredentialsFile:credentials_file="""#),
];

/// Keys whose values are redacted before hashing.
const SECRET_KEYS: [&str; 8] = [
    "client_certificate_key",
    "client_secret",
    "credentials",
    "key",
    "password",
    "proxy_connect_header",
    "secret_key",
    "secrets",
];

/// Names the unnamed endpoints of a list.
pub fn assign_names(endpoints: &mut Node, instance: &str) {
    let Value::List(items) = &mut endpoints.value else { return };
    for item in items {
        let Value::Map(endpoint) = &mut item.value else { continue };
        if endpoint.get("name").is_none_or(|name| name.clone().text().as_deref() == Some("")) {
            drop(endpoint.take("name"));
            let digest = Md5::digest(encode_struct("remote_write", &with_authorization(endpoint.clone())));
            let digest = HEXLOWER.encode(&digest[..3]);
            endpoint.put("name", Value::text(format!("{instance}-{digest}")));
        }
    }
}

fn struct_fields(key: &str) -> Option<&'static str> {
    STRUCTS.iter().find(|(name, _)| *name == key).map(|(_, fields)| *fields)
}

fn encode_struct(key: &str, section: &Section) -> String {
    let field = |field: &str| {
        let (names, default_json) = field.split_once('=').unwrap_or((field, ""));
        let (name, key) = names.split_once(':').unwrap_or((names, names));
        let json = match section.get(key) {
            _ if key == "." => encode_struct(key, section),
            Some(node) => encode_value(key, node, default_json),
            None if default_json == "{}" => encode_struct(key, &Section::default()),
            None => default_json.to_owned(),
        };
        let is_zero = ["", "\"\"", "0", "false", "[]"].contains(&&*json);
        let is_omitted = is_zero && (default_json.is_empty() || ["separator", "replacement"].contains(&name));
        (!is_omitted).then(|| format!("\"{name}\":{json}"))
    };
    let fields: Vec<String> =
        struct_fields(key).unwrap_or_default().split_whitespace().filter_map(field).collect();
    format!("{{{}}}", fields.join(","))
}

/// Encodes a value as JSON. Its type is inferred from its key or its default.
fn encode_value(key: &str, node: &Node, default_json: &str) -> String {
    // The Agent hashes the values of variables.
    if let Some(value) = node.as_expression().and_then(untyped::evaluate) {
        return encode_value(key, &Value::text(value.as_str().unwrap_or_default()).node(), default_json);
    }

    match &node.value {
        Value::List(items) => {
            let items: Vec<String> = items.iter().map(|item| encode_value(key, item, "")).collect();
            format!("[{}]", items.join(","))
        }
        Value::Map(section) if struct_fields(key).is_some() => encode_struct(key, section),
        Value::Map(section) => {
            let inner = if key == "http_headers" { "http_header" } else { key };
            let mut pairs: Vec<&(String, Node)> = section.0.iter().collect();
            pairs.sort_by_key(|(name, _)| name.clone());
            let pair =
                |(name, node): &(String, Node)| format!("{}:{}", quoted(name), encode_value(inner, node, ""));
            format!("{{{}}}", pairs.into_iter().map(pair).collect::<Vec<_>>().join(","))
        }
        Value::Scalar(text, _) | Value::Expression(text) | Value::Substitution(text) => {
            let is_number = |text: &str| text.starts_with(|first: char| first.is_ascii_digit());
            match key {
                _ if SECRET_KEYS.contains(&key) && !text.is_empty() => quoted("<secret>"),
                _ if key == "proxy_from_environment" || ["true", "false"].contains(&default_json) => {
                    node.as_bool().unwrap_or_default().to_string()
                }
                _ if key == "modulus" || is_number(default_json) => text.clone(),
                _ if default_json.strip_prefix('"').is_some_and(is_number) => {
                    quoted(&model::duration::format(model::duration::parse(text).unwrap_or_default()))
                }
                "action" => quoted(&text.to_lowercase()),
                _ => quoted(text),
            }
        }
    }
}

/// Quotes a string as Go's JSON encoder does, with HTML characters escaped.
fn quoted(text: &str) -> String {
    let json = serde_json::Value::from(text).to_string();
    go_compat::json::escape_html(&json)
}
