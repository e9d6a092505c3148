//! `otelcol.auth.oauth2`: a token that a server hands out for client credentials.

use std::collections::BTreeMap;
use std::time::Duration;

use net::{HttpClientConfig, OAuth2Config, OptionalUrl};
use syntax::{Block, Secret};

use super::{Authenticate, Check, Client};
use crate::client::ClientTls;
use crate::output::DebugMetrics;

/// Authenticates with a token for client credentials.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// The client's ID.
    pub client_id: String,
    /// File with the client's ID; goes before `client_id`.
    pub client_id_file: String,
    /// The client's secret.
    pub client_secret: Secret,
    /// File with the secret; goes before `client_secret`. It is read again when it changes.
    pub client_secret_file: String,
    /// Must be `client_credentials`.
    #[syntax(default = "client_credentials")]
    pub grant_type: String,
    /// Who hands out tokens.
    #[syntax(required)]
    pub token_url: OptionalUrl,
    /// Further parameters of the request for a token, each with one value.
    pub endpoint_params: BTreeMap<String, Vec<String>>,
    /// What the token is to be good for.
    pub scopes: Vec<String>,
    /// TLS on the way to `token_url`.
    #[syntax(block)]
    pub tls: ClientTls,
    /// Has no effect: a request takes 30 seconds at most.
    pub timeout: Duration,
    /// Has no effect: tokens are renewed 10 seconds before they expire.
    pub expiry_buffer: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if self.grant_type != "client_credentials" {
            return Err(format!(
                "grant_type {:?} is not supported; use \"client_credentials\"",
                self.grant_type
            ));
        }
        if let Some((name, _)) = self.endpoint_params.iter().find(|(_, values)| values.len() > 1) {
            return Err(format!("endpoint_params: {name:?} has several values, of which one is possible"));
        }
        if self.client_id.is_empty() && self.client_id_file.is_empty() {
            return Err("client_id or client_id_file must be given".to_owned());
        }
        if self.client_secret.is_empty() && self.client_secret_file.is_empty() {
            return Err("client_secret or client_secret_file must be given".to_owned());
        }
        Ok(())
    }
}

/// See the module.
pub struct OAuth2;

impl Authenticate for OAuth2 {
    const NAME: &'static str = "otelcol.auth.oauth2";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, String> {
        let file = &arguments.client_id_file;
        let client_id = match file.is_empty() {
            true => arguments.client_id.clone(),
            false => {
                std::fs::read_to_string(file).map_err(|error| format!("{file}: {error}"))?.trim().to_owned()
            }
        };
        let has_file = !arguments.client_secret_file.is_empty();
        let (http, _) = arguments.tls.http_client(None, &BTreeMap::new())?;
        let first = |(name, values): (&String, &Vec<String>)| Some((name.clone(), values.first()?.clone()));
        let oauth2 = OAuth2Config {
            client_id,
            client_secret: if has_file { Secret::default() } else { arguments.client_secret.clone() },
            client_secret_file: arguments.client_secret_file.clone(),
            scopes: arguments.scopes.clone(),
            token_url: arguments.token_url.clone(),
            endpoint_params: arguments.endpoint_params.iter().filter_map(first).collect(),
            tls_config: http.tls_config,
            proxy: net::ProxyConfig::of_environment(),
            ..OAuth2Config::default()
        };
        Ok(Client {
            http: HttpClientConfig { oauth2: Some(oauth2), ..HttpClientConfig::default() },
            ..Client::default()
        })
    }

    fn server(_: &Arguments) -> Result<Box<dyn Check>, String> {
        Err("it is for exporters; receivers can use otelcol.auth.basic or otelcol.auth.bearer".to_owned())
    }
}
