//! `remote.vault`: a secret that HashiCorp Vault or OpenBao keeps in a key-value store of version 2.

mod clouds;
mod login;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use component::Setup;
use component::remote::Remote;
use http::{Method, Request, StatusCode};
use http_body_util::Full;
use net::{Client, ClientOptions, HttpClientConfig, HttpUrl, TlsConfig};
use percent_encoding::utf8_percent_encode;
use prometheus::IntCounter;
use serde_json::Value;
use syntax::{Block, Secret};
use tokio::time::{Instant, sleep, timeout};

use clouds::Clouds;
pub use login::AuthBlock;

/// The largest answer that is read. Vault takes secrets of up to 1 MiB
/// (<https://developer.hashicorp.com/vault/docs/internals/limits>).
const MAX_ANSWER: usize = 4 << 20;
/// A token is renewed when two thirds of its time are over, as Vault's own clients do it.
const RENEWED_AFTER: f64 = 2.0 / 3.0;
/// The status of requests with a token that is not good, or not good for this.
const REFUSED: &str = "403 Forbidden";
/// Renewals are at least this far apart.
const MIN_RENEWAL: Duration = Duration::from_secs(1);

/// Reads a secret of Vault, again if that is wanted, and renews the login.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// The server's URL.
    #[syntax(required)]
    pub server: HttpUrl,
    /// The namespace to ask in; by default, that of `VAULT_NAMESPACE`.
    pub namespace: String,
    /// Where the secret is: the store's path, `/`, and the secret's own path. With `key`, the store's path.
    #[syntax(required)]
    pub path: String,
    /// The secret's path, for stores whose own path has a `/`.
    pub key: String,
    /// How often to read the secret again; `0s` for never.
    pub reread_frequency: Duration,
    /// Timeouts and retries.
    #[syntax(block)]
    pub client_options: VaultClient,
    /// How to log in: exactly one.
    #[syntax(blocks)]
    pub auth: Vec<AuthBlock>,
}

/// Timeouts and retries.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct VaultClient {
    /// How long to wait at least before a request is sent again.
    #[syntax(default = Duration::from_millis(1000))]
    pub min_retry_wait: Duration,
    /// How long to wait at most.
    #[syntax(default = Duration::from_millis(1500))]
    pub max_retry_wait: Duration,
    /// How often a request is sent again if the server does not answer, or says that the fault is its own.
    #[syntax(default = 2_u32)]
    pub max_retries: u32,
    /// How long a request may take.
    #[syntax(default = Duration::from_secs(60))]
    pub timeout: Duration,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.auth.len() != 1 {
            let found = if self.auth.is_empty() { "none".to_owned() } else { self.auth.len().to_string() };
            return Err(format!("exactly one auth.* block must be specified; found {found}"));
        }
        if self.client_options.timeout.is_zero() {
            return Err("client_options.timeout must be greater than 0".to_owned());
        }
        self.place().map(drop)
    }

    /// The store's path and the secret's.
    fn place(&self) -> Result<(&str, &str), String> {
        if !self.key.is_empty() {
            return Ok((&self.path, &self.key));
        }
        self.path.split_once('/').ok_or_else(|| {
            format!(
                "missing mount path in {:?}; write STORE/SECRET, or give the secret's path as `key`",
                self.path
            )
        })
    }
}

/// The secret.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Exports {
    /// Its texts by name. What is no text is left out.
    #[syntax(attr, required)]
    pub data: BTreeMap<String, Secret>,
}

/// The component.
pub struct Vault {
    arguments: Arguments,
    client: Client,
    clouds: Clouds,
    token: Option<Token>,
    logins: IntCounter,
    renewals: IntCounter,
    reads: IntCounter,
}

/// As whom requests are made.
struct Token {
    text: Secret,
    /// When it should be renewed, if it ends.
    renew_at: Option<Instant>,
}

impl Remote for Vault {
    const NAME: &'static str = "remote.vault";
    const WHAT: &'static str = "secret";
    type Arguments = Arguments;
    type Exports = Exports;

    fn new(mut arguments: Arguments, setup: &Setup) -> Result<Self, String> {
        let counter = |name, help| setup.metrics().counter(name, help).map_err(|error| error.to_string());
        // The variables of Vault's own clients.
        let variable = |name| std::env::var(name).unwrap_or_default();
        if arguments.namespace.is_empty() {
            arguments.namespace = variable("VAULT_NAMESPACE");
        }
        let tls_config = TlsConfig {
            ca_file: variable("VAULT_CACERT"),
            cert_file: variable("VAULT_CLIENT_CERT"),
            key_file: variable("VAULT_CLIENT_KEY"),
            server_name: variable("VAULT_TLS_SERVER_NAME"),
            insecure_skip_verify: ["1", "t", "true"]
                .contains(&&*variable("VAULT_SKIP_VERIFY").to_lowercase()),
            ..TlsConfig::default()
        };
        let proxy = net::ProxyConfig::of_environment();
        let config = HttpClientConfig { tls_config, proxy, ..HttpClientConfig::default() };
        Ok(Self {
            client: Client::new(&config, ClientOptions::default()).map_err(|error| error.to_string())?,
            arguments,
            clouds: Clouds::new(setup.data_path().to_owned()),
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
        let reread = Some(self.arguments.reread_frequency).filter(|every| !every.is_zero());
        let renewal = self.token.as_ref().and_then(|token| token.renew_at);
        let renewal = renewal.map(|at| at.saturating_duration_since(Instant::now()).max(MIN_RENEWAL));
        reread.into_iter().chain(renewal).min()
    }

    async fn read(&mut self) -> Result<Option<Exports>, String> {
        let token = self.token().await?;
        let (store, secret) = self.arguments.place()?;
        let path = format!("{}/data/{}", store.trim_matches('/'), secret.trim_matches('/'));
        let answer = match self.ask(Method::GET, &path, None, Some(&token)).await {
            Ok(answer) => answer,
            Err(error) => {
                // The token may have been revoked. A secret that is not there is no reason to log in again.
                if error.contains(REFUSED) {
                    self.token = None;
                }
                return Err(error);
            }
        };
        self.reads.inc();
        let data = answer["data"]["data"].as_object().ok_or_else(|| format!("{path} holds no secret"))?;
        let text = |(name, value): (&String, &Value)| Some((name.clone(), Secret::new(value.as_str()?)));
        Ok(Some(Exports { data: data.iter().filter_map(text).collect() }))
    }
}

impl Vault {
    /// The token, renewed if it is time; another one if that is refused.
    async fn token(&mut self) -> Result<Secret, String> {
        if let Some(Token { text, renew_at }) = self.token.take() {
            if renew_at.is_none_or(|at| Instant::now() < at) {
                self.token = Some(Token { text: text.clone(), renew_at });
                return Ok(text);
            }
            if let Ok(answer) = self.ask(Method::POST, "auth/token/renew-self", None, Some(&text)).await {
                self.renewals.inc();
                return Ok(self.keep(text, &answer));
            }
        }
        let [auth] = self.arguments.auth.as_slice() else { return Err("there is no auth block".to_owned()) };
        let auth = auth.clone();
        let (text, answer) = auth.log_in(self).await?;
        self.logins.inc();
        Ok(self.keep(text, &answer))
    }

    fn keep(&mut self, text: Secret, answer: &Value) -> Secret {
        let lasts = answer["auth"]["lease_duration"].as_f64().filter(|seconds| *seconds > 0.0);
        let renew_at = lasts.map(|seconds| Instant::now() + Duration::from_secs_f64(seconds * RENEWED_AFTER));
        self.token = Some(Token { text: text.clone(), renew_at });
        text
    }

    /// Asks below `/v1/`, again if the server does not answer.
    async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
        token: Option<&Secret>,
    ) -> Result<Value, String> {
        let VaultClient { min_retry_wait, max_retry_wait, max_retries, timeout: limit } =
            self.arguments.client_options;
        let mut attempt = 0;
        loop {
            let asked = timeout(limit, self.once(&method, path, body.as_ref(), token)).await;
            let asked = asked.unwrap_or_else(|_| Err((true, format!("no answer within {limit:?}"))));
            match asked {
                Ok(answer) => return Ok(answer),
                Err((true, _)) if attempt < max_retries => {
                    sleep(rand::random_range(min_retry_wait..=max_retry_wait.max(min_retry_wait))).await;
                    attempt += 1;
                }
                Err((_, error)) => return Err(format!("{} {path}: {error}", self.arguments.server)),
            }
        }
    }

    /// The error says whether it is worth trying again.
    async fn once(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
        token: Option<&Secret>,
    ) -> Result<Value, (bool, String)> {
        let wrong = |error: &dyn std::fmt::Display| (false, error.to_string());
        let server = self.arguments.server.as_written().trim_end_matches('/');
        // Mounts, names and secrets may have any character, as in Vault's own clients.
        let path = utf8_percent_encode(path, crate::IN_PATH);
        let mut request = Request::builder().method(method).uri(format!("{server}/v1/{path}"));
        request = request.header("x-vault-request", "true");
        if let Some(token) = token {
            request = request.header("x-vault-token", token.expose());
        }
        if !self.arguments.namespace.is_empty() {
            request = request.header("x-vault-namespace", &self.arguments.namespace);
        }
        let body = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let request = request.body(Full::new(body)).map_err(|error| wrong(&error))?;
        let response = self.client.send(request).await.map_err(|error| (true, error.to_string()))?;
        let status = response.status();
        let body = net::read_body(response, MAX_ANSWER).await.map_err(|error| wrong(&error))?;
        let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
        if status.is_success() {
            return Ok(answer);
        }
        // `{"errors": ["permission denied"]}`
        let errors = answer["errors"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let told = errors.collect::<Vec<_>>().join("; ");
        let told = if told.is_empty() { String::new() } else { format!(": {}", told.trim()) };
        // 412: a replica has not caught up yet, which clients are to wait for.
        let is_passing = status.is_server_error() || status == StatusCode::PRECONDITION_FAILED;
        Err((is_passing, format!("{status}{told}")))
    }
}
