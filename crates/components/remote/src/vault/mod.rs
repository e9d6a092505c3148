//! `remote.vault`: reads a secret from a KV version 2 engine of HashiCorp Vault or OpenBao.

mod cloud_auth;
mod login;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use component::remote::Remote;
use component::{ClassifiedError, ErrorKind, Setup};
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl, TlsConfig};
use percent_encoding::utf8_percent_encode;
use prometheus::IntCounter;
use serde_json::Value;
use syntax::{Block, Secret};
use tokio::time::{Instant, sleep, timeout};

use cloud_auth::CloudProviders;
pub use login::AuthBlock;

/// The maximum response size. Vault accepts secrets of up to 1 MiB
/// (<https://developer.hashicorp.com/vault/docs/internals/limits>).
const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// The fraction of a token's lifetime after which it is renewed, as in Vault's own clients.
const RENEWAL_FRACTION: f64 = 2.0 / 3.0;
/// The minimum time between renewals.
const MIN_RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// Reads a secret from a KV version 2 engine of HashiCorp Vault or OpenBao and exports its values. The
/// component renews its token and can reread the secret periodically.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// URL of the Vault server.
    #[syntax(required)]
    pub server: HttpUrl,
    /// Vault namespace for all requests. If empty, `VAULT_NAMESPACE` is used.
    pub namespace: String,
    /// Location of the secret, as `MOUNT/SECRET`. If `key` is set, this is only the engine's mount path.
    #[syntax(required)]
    pub path: String,
    /// Path of the secret within the engine. Set this if the mount path contains a `/`.
    pub key: String,
    /// How often to reread the secret. With `0s`, it is reread only when the token is renewed.
    pub reread_frequency: Duration,
    /// Timeout and retry settings for requests to Vault.
    #[syntax(block)]
    pub client_options: VaultClient,
    /// Authentication method. Exactly one `auth.*` block must be set.
    #[syntax(blocks)]
    pub auth: Vec<AuthBlock>,
}

/// Timeout and retry settings for requests to Vault.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct VaultClient {
    /// Minimum delay before a request is retried.
    #[syntax(default = Duration::from_millis(1000))]
    pub min_retry_wait: Duration,
    /// Maximum delay before a request is retried.
    #[syntax(default = Duration::from_millis(1500))]
    pub max_retry_wait: Duration,
    /// Maximum number of retries after a connection error, a timeout, or a 5xx or 412 response.
    #[syntax(default = 2_u32)]
    pub max_retries: u32,
    /// Timeout for each attempt of a request. Must be greater than 0.
    #[syntax(default = Duration::from_secs(60))]
    pub timeout: Duration,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.auth.len() != 1 {
            let found = if self.auth.is_empty() { "none".to_owned() } else { self.auth.len().to_string() };
            return Err(format!("exactly one auth.* block must be specified; found {found}"));
        }
        if self.client_options.timeout.is_zero() {
            return Err("client_options.timeout must be greater than 0".to_owned());
        }
        self.mount_and_path().map(drop)
    }

    /// Returns the engine's mount path and the secret's path.
    fn mount_and_path(&self) -> Result<(&str, &str), String> {
        if !self.key.is_empty() {
            return Ok((&self.path, &self.key));
        }
        self.path.split_once('/').ok_or_else(|| {
            format!(
                "missing mount path in {:?}; use MOUNT/SECRET, or set `key` to the secret's path",
                self.path
            )
        })
    }
}

/// The data of the secret.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// The secret's values by key. Values that are not strings are omitted.
    #[syntax(attr, required)]
    pub data: BTreeMap<String, Secret>,
}

/// The `remote.vault` implementation.
pub struct Vault {
    arguments: Arguments,
    client: Client,
    clouds: CloudProviders,
    token: Option<Token>,
    logins: IntCounter,
    renewals: IntCounter,
    reads: IntCounter,
}

/// The Vault token that authenticates requests.
struct Token {
    secret: Secret,
    /// When to renew the token, or `None` if it does not expire.
    renew_at: Option<Instant>,
}

impl Remote for Vault {
    const NAME: &'static str = "remote.vault";
    const VALUE_DESCRIPTION: &'static str = "secret";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(mut arguments: Arguments, setup: &Setup) -> Result<Self, ClassifiedError> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(|error| error.to_string());
        // These are the environment variables that Vault's own clients use.
        let env_var = |name| std::env::var(name).unwrap_or_default();
        if arguments.namespace.is_empty() {
            arguments.namespace = env_var("VAULT_NAMESPACE");
        }
        let tls_config = TlsConfig {
            ca_file: env_var("VAULT_CACERT"),
            cert_file: env_var("VAULT_CLIENT_CERT"),
            key_file: env_var("VAULT_CLIENT_KEY"),
            server_name: env_var("VAULT_TLS_SERVER_NAME"),
            insecure_skip_verify: ["1", "t", "true"].contains(&&*env_var("VAULT_SKIP_VERIFY").to_lowercase()),
            ..TlsConfig::default()
        };
        let proxy = net::ProxyConfig::from_environment();
        let config = HttpClientConfig { tls_config, proxy, ..HttpClientConfig::default() };
        Ok(Self {
            client: Client::new(&config, ClientOptions::default()).map_err(|error| error.to_string())?,
            arguments,
            clouds: CloudProviders::new(setup.data_path().to_owned()),
            token: None,
            logins: counter(
                "remote_vault_auth_total",
                "Total number of times this component authenticated to Vault",
            )?,
            renewals: counter(
                "remote_vault_auth_lease_renewal_total",
                "Total number of times this component renewed its auth token lease",
            )?,
            reads: counter(
                "remote_vault_secret_reads_total",
                "Total number of times the secret was read from Vault",
            )?,
        })
    }

    fn interval(&self) -> Option<Duration> {
        let reread = Some(self.arguments.reread_frequency).filter(|interval| !interval.is_zero());
        let renewal = self.token.as_ref().and_then(|token| token.renew_at);
        let renewal =
            renewal.map(|at| at.saturating_duration_since(Instant::now()).max(MIN_RENEWAL_INTERVAL));
        reread.into_iter().chain(renewal).min()
    }

    async fn read(&mut self) -> Result<Option<Exports>, ClassifiedError> {
        let token = self.token().await?;
        let (mount, secret) = self.arguments.mount_and_path()?;
        let path = format!("{}/data/{}", mount.trim_matches('/'), secret.trim_matches('/'));
        let response = match self.request(Method::GET, &path, None, Some(&token)).await {
            Ok(response) => response,
            Err(error) => {
                // The token may have been revoked. Other errors, such as a missing secret, need no new login.
                if error.status == Some(StatusCode::FORBIDDEN) {
                    self.token = None;
                }
                return Err(error.into());
            }
        };
        self.reads.inc();
        let data = response["data"]["data"]
            .as_object()
            .ok_or_else(|| format!("the response for {path} contains no secret data"))?;
        let text = |(name, value): (&String, &Value)| Some((name.clone(), Secret::new(value.as_str()?)));
        Ok(Some(Exports { data: data.iter().filter_map(text).collect() }))
    }
}

impl Vault {
    /// Returns the token, renewing it if that is due. Logs in if there is no token or the renewal fails.
    async fn token(&mut self) -> Result<Secret, ClassifiedError> {
        if let Some(Token { secret: text, renew_at }) = self.token.take() {
            if renew_at.is_none_or(|at| Instant::now() < at) {
                self.token = Some(Token { secret: text.clone(), renew_at });
                return Ok(text);
            }
            if let Ok(response) = self.request(Method::POST, "auth/token/renew-self", None, Some(&text)).await
            {
                self.renewals.inc();
                return Ok(self.store_token(text, &response));
            }
        }
        let [auth] = self.arguments.auth.as_slice() else {
            return Err("no auth block is configured".into());
        };
        let auth = auth.clone();
        let (text, response) = auth.log_in(self).await?;
        self.logins.inc();
        Ok(self.store_token(text, &response))
    }

    fn store_token(&mut self, text: Secret, response: &Value) -> Secret {
        let lease_seconds = response["auth"]["lease_duration"].as_f64().filter(|seconds| *seconds > 0.0);
        let renew_at =
            lease_seconds.map(|seconds| Instant::now() + Duration::from_secs_f64(seconds * RENEWAL_FRACTION));
        self.token = Some(Token { secret: text.clone(), renew_at });
        text
    }

    /// Sends a request in the component's namespace.
    async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
        token: Option<&Secret>,
    ) -> Result<Value, RequestError> {
        self.request_in(&self.arguments.namespace, method, path, body, token).await
    }

    /// Sends a request to a path under `/v1/`, retrying transient failures.
    async fn request_in(
        &self,
        namespace: &str,
        method: Method,
        path: &str,
        body: Option<Value>,
        token: Option<&Secret>,
    ) -> Result<Value, RequestError> {
        let VaultClient { min_retry_wait, max_retry_wait, max_retries, timeout: request_timeout } =
            self.arguments.client_options;
        let mut attempt = 0;
        loop {
            let result =
                timeout(request_timeout, self.request_once(namespace, &method, path, body.as_ref(), token))
                    .await;
            let result = result.unwrap_or_else(|_| {
                Err(RequestError::transient(
                    ErrorKind::Timeout.error(format!("no response within {request_timeout:?}")),
                ))
            });
            match result {
                Ok(response) => return Ok(response),
                Err(error) if error.is_retryable && attempt < max_retries => {
                    sleep(rand::random_range(min_retry_wait..=max_retry_wait.max(min_retry_wait))).await;
                    attempt += 1;
                }
                Err(error) => {
                    let cause = error.cause.context(format_args!("{} {path}", self.arguments.server));
                    return Err(RequestError { cause, ..error });
                }
            }
        }
    }

    /// Sends a request once.
    async fn request_once(
        &self,
        namespace: &str,
        method: &Method,
        path: &str,
        body: Option<&Value>,
        token: Option<&Secret>,
    ) -> Result<Value, RequestError> {
        let server = self.arguments.server.as_written().trim_end_matches('/');
        // As in Vault's own clients, mounts, names and secret paths may contain any character.
        let path = utf8_percent_encode(path, crate::PATH_ENCODE_SET);
        let mut request = Request::builder().method(method).uri(format!("{server}/v1/{path}"));
        request = request.header("x-vault-request", "true");
        if let Some(token) = token {
            request = request.header("x-vault-token", token.expose().as_bytes());
        }
        if !namespace.is_empty() {
            request = request.header("x-vault-namespace", namespace.as_bytes());
        }
        let body = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let request =
            request.body(Full::new(body)).map_err(|error| RequestError::permanent(error.to_string()))?;
        let response = self.client.send(request).await.map_err(RequestError::transient)?;
        let status = response.status();
        let body = net::read_body(response, MAX_RESPONSE_BYTES)
            .await
            .map_err(|error| RequestError::permanent(net::classified(error)))?;
        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        if status.is_success() {
            return Ok(response);
        }
        // An error body looks like `{"errors": ["permission denied"]}`.
        let errors = response["errors"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let details = errors.collect::<Vec<_>>().join("; ");
        let details = if details.is_empty() { String::new() } else { format!(": {}", details.trim()) };
        // 412 means that a replica has not caught up yet, and clients are expected to retry.
        let is_retryable = status.is_server_error() || status == StatusCode::PRECONDITION_FAILED;
        let cause = ErrorKind::of_status(status.as_u16()).error(format!("{status}{details}"));
        Err(RequestError { status: Some(status), is_retryable, cause })
    }
}

/// A failed request to Vault.
struct RequestError {
    /// The status of the response, if Vault rejected the request.
    status: Option<StatusCode>,
    is_retryable: bool,
    cause: ClassifiedError,
}

impl RequestError {
    fn permanent(error: impl Into<ClassifiedError>) -> Self {
        Self { status: None, is_retryable: false, cause: error.into() }
    }

    fn transient(error: impl Into<ClassifiedError>) -> Self {
        Self { is_retryable: true, ..Self::permanent(error) }
    }
}

impl From<RequestError> for ClassifiedError {
    fn from(error: RequestError) -> Self {
        error.cause
    }
}
