//! Signs requests for AWS, with credentials from the same sources that the AWS tools use.

mod chain;
mod instance;
mod process;
mod profile;
mod sdk;
mod sign;
mod transport;

use std::time::Duration;

use bytes::Bytes;
use error_kind::ClassifiedError;
use futures_util::future::BoxFuture;
use http::Request;
use http::request::Parts;
use http_body_util::Full;
use jiff::Timestamp;
use syntax::Secret;

use crate::auth::token::{RENEWAL_MARGIN, body_bytes, credentials_error};
use crate::client::ClientOptions;
use crate::client::lease::{Issuer as _, Lease, LeaseCache};
use crate::config::{HttpClientConfig, SigV4Config};
use crate::error::{ConfigError, StepError};
use chain::Chain;
pub(crate) use instance::MetadataClient;
pub(crate) use sign::{Scope, host, sign};

/// The prefix of error messages.
pub(crate) const ERROR_PREFIX: &str = "sigv4";
/// The default service name in signatures: Amazon Managed Service for Prometheus.
const DEFAULT_SERVICE: &str = "aps";

/// AWS credentials for signing.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Keys {
    pub(crate) id: String,
    pub(crate) secret: Secret,
    /// The session token of temporary credentials.
    pub(crate) session_token: Option<Secret>,
}

impl Keys {
    /// Creates a lease on these keys that ends at `expiry`.
    fn into_lease(self, expiry: Option<Timestamp>) -> Result<Lease<Self>, StepError> {
        let Some(expiry) = expiry else { return Ok(Lease::new(self, None, RENEWAL_MARGIN)) };
        let remaining = Duration::try_from(expiry.duration_since(Timestamp::now())).unwrap_or_default();
        if remaining.is_zero() {
            return Err(credentials_error(ERROR_PREFIX, format!("the credentials expired at {expiry}")));
        }
        Ok(Lease::new(self, Some(remaining), RENEWAL_MARGIN))
    }
}

/// Returns the URL of a service such as `monitoring` or `ec2`. As in the AWS tools, `AWS_ENDPOINT_URL`
/// overrides it (<https://docs.aws.amazon.com/sdkref/latest/guide/feature-ss-endpoints.html>).
#[must_use]
pub fn endpoint(service: &str, region: &str) -> String {
    let configured = std::env::var("AWS_ENDPOINT_URL").ok().filter(|url| !url.is_empty());
    // <https://docs.aws.amazon.com/general/latest/gr/rande.html>
    let suffix = if region.starts_with("cn-") { ".cn" } else { "" };
    // IAM has one global endpoint, whose requests are signed for the partition's first region.
    let region_label = if service == "iam" { String::new() } else { format!(".{region}") };
    configured.unwrap_or_else(|| format!("https://{service}{region_label}.amazonaws.com{suffix}/"))
}

/// Resolves the region from the configuration, the environment, the profile or the instance metadata.
///
/// # Errors
/// Fails if none of them provides a region.
pub fn region(config: &SigV4Config) -> BoxFuture<'_, Result<String, ClassifiedError>> {
    Box::pin(async move {
        let chain = Chain::new(config, &HttpClientConfig::default(), &ClientOptions::default())
            .map_err(|error| error.to_string())?;
        match chain.region() {
            Ok(region) => Ok(region),
            Err(_) => chain
                .instance_region()
                .await
                .map_err(|error| error.into_cause().context("no region is configured")),
        }
    })
}

/// Signs a request that this process does not send itself, such as a proof of identity that another server
/// forwards to AWS. Unlike a client with `sigv4`, this does not cache credentials.
///
/// # Errors
/// Fails if the credentials or the region are missing or currently unavailable.
pub fn sign_request<'a>(
    request: Request<Full<Bytes>>,
    config: &'a SigV4Config,
    options: &'a ClientOptions,
) -> BoxFuture<'a, Result<Request<Full<Bytes>>, ClassifiedError>> {
    Box::pin(async move {
        let signer =
            Signer::new(config, &HttpClientConfig::default(), options).map_err(|error| error.to_string())?;
        let (mut parts, body) = request.into_parts();
        signer.sign(&mut parts, &body).await.map_err(StepError::into_cause)?;
        Ok(Request::from_parts(parts, body))
    })
}

/// The access key ID, the secret key and the session token.
pub type AccessKeys = (String, Secret, Option<Secret>);

/// Returns the credentials from the default sources, for protocols other than HTTP. They are not cached.
///
/// # Errors
/// Fails if the credentials are missing or currently unavailable.
pub fn credentials(region: &str) -> BoxFuture<'_, Result<AccessKeys, ClassifiedError>> {
    Box::pin(async move {
        let config = SigV4Config {
            region: region.to_owned(),
            access_key: String::new(),
            secret_key: Secret::default(),
            profile: String::new(),
            role_arn: String::new(),
            external_id: String::new(),
            session_name: String::new(),
            tags: Default::default(),
            use_fips_sts_endpoint: false,
            service_name: String::new(),
        };
        let chain = Chain::new(&config, &HttpClientConfig::default(), &ClientOptions::default())
            .map_err(|error| error.to_string())?;
        let keys = chain.issue().await.map_err(StepError::into_cause)?.value;
        Ok((keys.id, keys.secret, keys.session_token))
    })
}

/// Signs the requests of a client.
pub(crate) struct Signer {
    service: String,
    keys: LeaseCache<Chain>,
}

impl Signer {
    /// Creates the signer for a client with the settings `client`, without reading files or sending requests.
    ///
    /// # Errors
    /// Fails if the HTTP clients for the AWS credential services cannot be built.
    pub(crate) fn new(
        config: &SigV4Config,
        client: &HttpClientConfig,
        options: &ClientOptions,
    ) -> Result<Self, ConfigError> {
        let service = if config.service_name.is_empty() { DEFAULT_SERVICE } else { &config.service_name };
        Ok(Self { service: service.to_owned(), keys: LeaseCache::new(Chain::new(config, client, options)?) })
    }

    /// See [`LeaseCache::renew_rejected`].
    pub(crate) fn renew_rejected(&self) {
        self.keys.renew_rejected();
    }

    /// Signs a request. The path is normalized first, because the signature covers the normalized path.
    ///
    /// # Errors
    /// Fails if the credentials or the region are missing or currently unavailable.
    pub(crate) async fn sign(&self, request: &mut Parts, body: &Full<Bytes>) -> Result<(), StepError> {
        let region = self.keys.issuer().region()?;
        let keys = self.keys.get().await?;
        let scope = Scope { region: &region, service: &self.service, time: Timestamp::now() };
        sign(request, &body_bytes(body).await, &keys, &scope)
            .map_err(|cause| credentials_error(ERROR_PREFIX, cause))
    }
}
