//! Google Cloud tokens from a credentials file or the metadata server.

mod federation;
mod id_token;
mod impersonation;
mod jwt;

use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use error_kind::ClassifiedError;
use http::header::AUTHORIZATION;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Request};
use http_body_util::Full;
use serde_json::Value;

use crate::auth::aws::MetadataClient;
use crate::auth::token::{self, Token, TokenResponse, credentials_error, form_request, send_request};
use crate::client::lease::{Issuer, Lease};
use crate::client::{Client, ClientOptions};
use crate::config::{GoogleIamConfig, GoogleTokenOptions, HttpClientConfig, ProxyConfig};
use crate::environment::Environment;
use crate::error::{ConfigError, StepError};
use crate::file;

/// The prefix of error messages.
const ERROR_PREFIX: &str = "google_iam";
/// The scope that a token needs to be exchanged for another token.
const PLATFORM_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// The token URL to use if the credentials file has none.
const TOKEN_URL: &str = "https://oauth2.googleapis.com/token";
const METADATA_HOST: &str = "169.254.169.254";
/// Kept short, because the metadata address does not respond outside Google Cloud.
const METADATA_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The metadata server issues a new token 4 minutes before expiry. Go requests it 15 seconds after that.
const METADATA_RENEWAL_MARGIN: Duration = Duration::from_secs(225);
/// The header that names the project billed for a request.
const QUOTA_PROJECT: HeaderName = HeaderName::from_static("x-goog-user-project");
/// The header that names the project that receives telemetry.
const PROJECT: HeaderName = HeaderName::from_static("x-goog-project-id");

/// Fetches access tokens.
pub(crate) struct GoogleTokens {
    credentials_file: String,
    /// Scopes, separated by spaces.
    scope: String,
    options: GoogleTokenOptions,
    client: Client,
    /// The client for the metadata server, which bypasses proxies.
    metadata_client: Client,
    /// The client for federated AWS identities.
    aws: MetadataClient,
    environment: Environment,
}

/// The headers that are added to each request.
#[derive(Clone)]
pub(crate) struct Headers {
    authorization: HeaderValue,
    quota_project: Option<HeaderValue>,
    project: Option<HeaderValue>,
}

impl Headers {
    /// Adds the headers to a request, replacing any `Authorization` header.
    pub(crate) fn add_to(self, request: &mut Parts) {
        request.headers.insert(AUTHORIZATION, self.authorization);
        request.headers.extend(self.quota_project.map(|project| (QUOTA_PROJECT, project)));
        request.headers.extend(self.project.map(|project| (PROJECT, project)));
    }
}

impl Issuer for GoogleTokens {
    type Value = Headers;

    async fn issue(&self) -> Result<Lease<Headers>, StepError> {
        self.fetch().await
    }
}

impl GoogleTokens {
    /// Creates the token source without reading files or sending requests.
    ///
    /// # Errors
    /// Fails if the HTTP client for the token server cannot be built.
    pub(crate) fn new(config: &GoogleIamConfig, options: &ClientOptions) -> Result<Self, ConfigError> {
        let http = HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
        let direct = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };
        let options =
            ClientOptions { timeout: Some(token::TIMEOUT), round_robin_dns: false, ..options.clone() };
        Ok(Self {
            credentials_file: config.credentials_file.clone(),
            scope: options.google_scope.to_owned(),
            options: GoogleTokenOptions::default(),
            client: Client::new(&http, options.clone())?,
            aws: MetadataClient::new(&options)?,
            metadata_client: Client::new(
                &direct,
                ClientOptions { connect_timeout: METADATA_CONNECT_TIMEOUT, ..options.clone() },
            )?,
            environment: options.environment,
        })
    }

    /// Applies the options of `otelcol.auth.google`.
    pub(crate) fn with_options(mut self, options: &GoogleTokenOptions) -> Self {
        if !options.scopes.is_empty() {
            self.scope = options.scopes.join(" ");
        }
        self.options = options.clone();
        self
    }

    async fn fetch(&self) -> Result<Lease<Headers>, StepError> {
        let Some((argument, path)) = self.file() else {
            let token = self.metadata_token().await?;
            let project = self.metadata_project().await?;
            return Ok(self.lease(token, METADATA_RENEWAL_MARGIN, project.as_deref(), None));
        };
        let file_error = |cause: String| {
            credentials_error(ERROR_PREFIX, format!("{argument}: {}: {cause}", path.display()))
        };
        let (_, content) = file::read(&path).map_err(|error| {
            credentials_error(ERROR_PREFIX, format!("{argument}: {error}")).with_kind(error.kind)
        })?;
        let content: Value =
            serde_json::from_str(&content).map_err(|error| file_error(format!("invalid JSON: {error}")))?;
        let token = if self.options.audience.is_empty() {
            self.token_from_file(&content, &self.scope).await
        } else {
            self.id_token_from_file(&content).await
        };
        let token = token.map_err(|failure| match failure {
            TokenError::File(cause) => file_error(cause.message).with_kind(cause.kind),
            TokenError::Step(error) => error,
        })?;
        Ok(self.lease(
            token,
            token::RENEWAL_MARGIN,
            field(&content, "project_id"),
            content["quota_project_id"].as_str(),
        ))
    }

    /// Builds the headers. The options override the projects of the credentials.
    fn lease(
        &self,
        token: Token,
        renewal_margin: Duration,
        project: Option<&str>,
        quota_project: Option<&str>,
    ) -> Lease<Headers> {
        let quota_project = Some(self.options.quota_project.clone())
            .filter(|project| !project.is_empty())
            .or_else(|| self.environment.get("GOOGLE_CLOUD_QUOTA_PROJECT"))
            .or_else(|| quota_project.map(str::to_owned));
        let project = match self.options.project.as_deref() {
            Some("") => project,
            configured => configured,
        };
        let headers = Headers {
            authorization: token.header,
            quota_project: quota_project.and_then(|project| HeaderValue::from_bytes(project.as_bytes()).ok()),
            project: project.and_then(|project| HeaderValue::from_bytes(project.as_bytes()).ok()),
        };
        Lease::new(headers, token.lifetime, renewal_margin)
    }

    /// Returns the setting that selects the credentials file, and its path. The `gcloud` file is used only if
    /// it exists.
    fn file(&self) -> Option<(&'static str, PathBuf)> {
        if !self.credentials_file.is_empty() {
            return Some(("credentials_file", PathBuf::from(&self.credentials_file)));
        }
        if let Some(path) = self.environment.get("GOOGLE_APPLICATION_CREDENTIALS") {
            return Some(("GOOGLE_APPLICATION_CREDENTIALS", path.into()));
        }
        let (variable, directory) =
            if cfg!(windows) { ("APPDATA", "gcloud") } else { ("HOME", ".config/gcloud") };
        let base = self.environment.get(variable)?;
        let path = Path::new(&base).join(directory).join("application_default_credentials.json");
        path.exists().then_some(("application default credentials", path))
    }

    /// Fetches a token for the identity in a credentials file. The future is boxed because impersonation
    /// credentials are nested.
    fn token_from_file<'a>(
        &'a self,
        file: &'a Value,
        scope: &'a str,
    ) -> Pin<Box<dyn Future<Output = Result<Token, TokenError>> + Send + 'a>> {
        Box::pin(async move {
            match file["type"].as_str().unwrap_or_default() {
                "service_account" => self.service_account_token(file, scope).await,
                "authorized_user" => self.user_token(file).await,
                "external_account" => self.external_account_token(file, scope).await,
                "impersonated_service_account" => self.impersonated_token(file, scope).await,
                other => {
                    let supported = "use service_account, authorized_user, external_account or \
                         impersonated_service_account";
                    Err(format!("credentials of type {other:?} are not supported; {supported}").into())
                }
            }
        })
    }

    /// Exchanges a JWT signed with the account's key for a token (RFC 7523 §2.1).
    async fn service_account_token(&self, file: &Value, scope: &str) -> Result<Token, TokenError> {
        Ok(self.send_assertion(file, ("scope", scope)).await?.token()?)
    }

    /// Sends an assertion with `claim`, which selects the kind of token.
    async fn send_assertion(&self, file: &Value, claim: (&str, &str)) -> Result<TokenResponse, TokenError> {
        let url = field(file, "token_uri").unwrap_or(TOKEN_URL);
        let account = jwt::Account {
            email: required_field(file, "client_email")?,
            key: required_field(file, "private_key")?,
            key_id: field(file, "private_key_id"),
        };
        let assertion = account.assertion(url, claim, std::time::SystemTime::now())?;
        let fields = [
            ("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer"),
            ("assertion", assertion.as_str()),
        ];
        let request = form_request(ERROR_PREFIX, url, &fields)?;
        Ok(send_request(&self.client, ERROR_PREFIX, request).await?)
    }

    /// Exchanges a user's refresh token for an access token (RFC 6749 §6).
    async fn user_token(&self, file: &Value) -> Result<Token, TokenError> {
        let url = field(file, "token_uri").unwrap_or(TOKEN_URL);
        let required = |name: &'static str| required_field(file, name).map(|value| (name, value));
        let fields = [
            ("grant_type", "refresh_token"),
            required("client_id")?,
            required("client_secret")?,
            required("refresh_token")?,
        ];
        Ok(self.exchange(url, &fields).await?)
    }

    async fn exchange(&self, url: &str, fields: &[(&str, &str)]) -> Result<Token, StepError> {
        send_request(&self.client, ERROR_PREFIX, form_request(ERROR_PREFIX, url, fields)?).await?.token()
    }

    async fn metadata_token(&self) -> Result<Token, StepError> {
        let encode = |text: &str| url::form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
        let account = "instance/service-accounts/default";
        if self.options.audience.is_empty() {
            let path = format!("{account}/token?scopes={}", encode(&self.scope.replace(' ', ",")));
            return self.metadata(&path).await?.token();
        }
        let path = format!("{account}/identity?audience={}&format=full", encode(&self.options.audience));
        let response = self.metadata(&path).await?;
        id_token::parse(&response, &String::from_utf8_lossy(&response.body))
    }

    /// Returns the machine's project, if requests need it.
    async fn metadata_project(&self) -> Result<Option<String>, StepError> {
        if self.options.project.as_deref() != Some("") {
            return Ok(None);
        }
        let response = self.metadata("project/project-id").await?;
        Ok(response.status.is_success().then(|| String::from_utf8_lossy(&response.body).trim().to_owned()))
    }

    async fn metadata(&self, path: &str) -> Result<TokenResponse, StepError> {
        let host = self.environment.get("GCE_METADATA_HOST").unwrap_or_else(|| METADATA_HOST.to_owned());
        let url = format!("http://{host}/computeMetadata/v1/{path}");
        let request: Request<Full<Bytes>> = Request::get(url)
            .header("metadata-flavor", "Google")
            .body(Full::default())
            .map_err(|error| credentials_error(ERROR_PREFIX, error))?;
        send_request(&self.metadata_client, ERROR_PREFIX, request).await.map_err(|error| {
            let cause = error.cause.strip_prefix("google_iam: ").unwrap_or(&error.cause).to_owned();
            credentials_error(
                ERROR_PREFIX,
                format!("no credentials file is configured, and the metadata server request failed: {cause}"),
            )
            .with_kind(error.kind)
        })
    }
}

/// An error in the credentials file or in a request based on it.
enum TokenError {
    File(ClassifiedError),
    Step(StepError),
}

impl From<String> for TokenError {
    fn from(cause: String) -> Self {
        Self::File(cause.into())
    }
}

impl From<StepError> for TokenError {
    fn from(error: StepError) -> Self {
        Self::Step(error)
    }
}

fn required_field<'a>(file: &'a Value, name: &str) -> Result<&'a str, String> {
    field(file, name).ok_or_else(|| format!("missing field {name}"))
}

fn field<'a>(file: &'a Value, name: &str) -> Option<&'a str> {
    file[name].as_str().filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests;
