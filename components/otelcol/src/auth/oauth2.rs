//! `otelcol.auth.oauth2`: a token that a server hands out for client credentials or for a signed assertion.

use std::collections::BTreeMap;
use std::time::Duration;

use net::jwt::Algorithm;
use net::{Assertion, Grant, JWT_BEARER, OAuth2Config, OptionalUrl};
use serde_json::{Map, Value as Json};
use syntax::{Block, FromValue as _, Number, Secret, Value};

use super::{Authenticate, Check, Client};
use crate::client::ClientTls;
use crate::output::DebugMetrics;

/// Authenticates with a token for client credentials, or for an assertion that is signed with a key.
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
    /// `client_credentials`, or `urn:ietf:params:oauth:grant-type:jwt-bearer` for an assertion.
    #[syntax(default = "client_credentials")]
    pub grant_type: String,
    /// The RSA key that signs the assertion, as PEM.
    pub client_certificate_key: Secret,
    /// File with that key; goes before `client_certificate_key`. It is read again when it changes.
    pub client_certificate_key_file: String,
    /// By what the server finds the key.
    pub client_certificate_key_id: String,
    /// How the assertion is signed: `RS256`, `RS384` or `RS512`.
    #[syntax(default = Algorithm::Rs256)]
    pub signature_algorithm: Algorithm,
    /// Who issues the assertion; by default, the client.
    pub iss: String,
    /// Whom the assertion is for; by default, `token_url`.
    pub audience: String,
    /// Further claims of the assertion; they replace those of the same name.
    pub claims: BTreeMap<String, Value>,
    /// Who hands out tokens.
    #[syntax(required)]
    pub token_url: OptionalUrl,
    /// Further parameters of the request for a token.
    pub endpoint_params: BTreeMap<String, Vec<String>>,
    /// What the token is to be good for.
    pub scopes: Vec<String>,
    /// TLS on the way to `token_url`.
    #[syntax(block)]
    pub tls: ClientTls,
    /// How long a request for a token may take; 30 seconds at most, and at 0.
    pub timeout: Duration,
    /// How long before it expires a token is renewed: at least 10 seconds, and else at most half of its life.
    #[syntax(default = Duration::from_secs(300))]
    pub expiry_buffer: Duration,
    /// Has no effect.
    #[syntax(block)]
    pub debug_metrics: DebugMetrics,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        if !matches!(&*self.grant_type, "" | "client_credentials" | JWT_BEARER) {
            return Err(format!(
                "grant_type {:?} must be \"client_credentials\" or {JWT_BEARER:?}",
                self.grant_type
            ));
        }
        if self.client_id.is_empty() && self.client_id_file.is_empty() {
            return Err("client_id or client_id_file must be given".to_owned());
        }
        let (name, secret, file) = self.secret();
        if secret.is_empty() && file.is_empty() {
            return Err(format!("{name} or {name}_file must be given"));
        }
        self.assertion("").map(drop)
    }

    /// What the grant needs: the name of the argument, its value, and its file.
    fn secret(&self) -> (&'static str, &Secret, &str) {
        match &*self.grant_type {
            JWT_BEARER => {
                ("client_certificate_key", &self.client_certificate_key, &self.client_certificate_key_file)
            }
            _ => ("client_secret", &self.client_secret, &self.client_secret_file),
        }
    }

    /// With the claims of OpenTelemetry's `oauth2clientauthextension`, if the grant has one.
    fn assertion(&self, client_id: &str) -> Result<Option<Assertion>, String> {
        if self.grant_type != JWT_BEARER {
            return Ok(None);
        }
        let given = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        let token_url = self.token_url.0.as_ref().map(|url| url.as_written().to_owned());
        let usual = [
            ("iss", given(&self.iss).or_else(|| given(client_id))),
            ("sub", given(client_id)),
            ("aud", given(&self.audience).or(token_url)),
            ("scope", given(&self.scopes.join(" "))),
        ];
        let mut claims: Map<String, Json> =
            usual.into_iter().filter_map(|(name, text)| Some((name.to_owned(), text?.into()))).collect();
        for (name, value) in &self.claims {
            claims.insert(name.clone(), json(value).map_err(|error| format!("claims: {name:?}: {error}"))?);
        }
        Ok(Some(Assertion {
            algorithm: self.signature_algorithm,
            key_id: given(&self.client_certificate_key_id),
            claims,
        }))
    }
}

fn json(value: &Value) -> Result<Json, syntax::ValueError> {
    Ok(match value {
        Value::Null => Json::Null,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(Number::Int(number)) => (*number).into(),
        Value::Number(Number::Uint(number)) => (*number).into(),
        Value::Number(Number::Float(number)) => (*number).into(),
        Value::Array(items) => items.iter().map(json).collect::<Result<_, _>>()?,
        Value::Object(fields) => {
            let pairs = fields.iter().map(|(name, field)| json(field).map(|field| (name.to_string(), field)));
            Json::Object(pairs.collect::<Result<_, _>>()?)
        }
        text => String::from_value(text)?.into(),
    })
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
            false => net::secret_in(file)?.expose().to_owned(),
        };
        let (_, secret, file) = arguments.secret();
        let (http, mut client) = arguments.tls.http_client(None, &BTreeMap::new())?;
        client.http.further.grant = Grant {
            system_roots_too: http.further.system_roots_too,
            parameters: arguments.endpoint_params.clone(),
            timeout: Some(arguments.timeout).filter(|timeout| !timeout.is_zero()),
            early: arguments.expiry_buffer,
            assertion: arguments.assertion(&client_id)?,
        };
        client.http.oauth2 = Some(OAuth2Config {
            client_id,
            client_secret: if file.is_empty() { secret.clone() } else { Secret::default() },
            client_secret_file: file.to_owned(),
            scopes: arguments.scopes.clone(),
            token_url: arguments.token_url.clone(),
            tls_config: http.tls_config,
            proxy: net::ProxyConfig::of_environment(),
            ..OAuth2Config::default()
        });
        Ok(client)
    }

    fn server(_: &Arguments) -> Result<Box<dyn Check>, String> {
        Err("it is for exporters; receivers can use otelcol.auth.basic or otelcol.auth.bearer".to_owned())
    }
}

#[cfg(test)]
mod tests;
