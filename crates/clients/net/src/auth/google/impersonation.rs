//! Service account impersonation with `generateAccessToken` of Google's IAM Service Account Credentials API.

use std::time::Duration;

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request};
use http_body_util::Full;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::{ERROR_PREFIX, GoogleTokens, PLATFORM_SCOPE, TokenError, required_field};
use crate::auth::token::{Token, credentials_error, send_request};
use crate::client::headers::sensitive;
use crate::error::StepError;

/// The default token lifetime, which is the maximum without a change to the organization policy.
const DEFAULT_LIFETIME_SECONDS: u64 = 3600;

impl GoogleTokens {
    /// Fetches a token for a file that contains source credentials and an impersonation URL.
    pub(super) async fn impersonated_token(&self, file: &Value, scope: &str) -> Result<Token, TokenError> {
        let url = required_field(file, "service_account_impersonation_url")?;
        let source =
            self.token_from_file(&file["source_credentials"], PLATFORM_SCOPE).await.map_err(|error| {
                match error {
                    TokenError::File(cause) => TokenError::File(cause.context("source_credentials")),
                    step => step,
                }
            })?;
        Ok(self.impersonate(url, source.header, &file["delegates"], DEFAULT_LIFETIME_SECONDS, scope).await?)
    }

    /// Exchanges the token of an authorized principal for a token of the service account at `url`.
    pub(super) async fn impersonate(
        &self,
        url: &str,
        source: HeaderValue,
        delegates: &Value,
        seconds: u64,
        scope: &str,
    ) -> Result<Token, StepError> {
        let scopes: Vec<&str> = scope.split(' ').collect();
        let mut body = json!({ "scope": scopes, "lifetime": format!("{seconds}s") });
        if delegates.is_array() {
            body["delegates"] = delegates.clone();
        }
        let request =
            Request::post(url).header(CONTENT_TYPE, "application/json").header(AUTHORIZATION, source);
        let request = request
            .body(Full::new(Bytes::from(body.to_string())))
            .map_err(|error| credentials_error(ERROR_PREFIX, error))?;
        let response = send_request(&self.client, ERROR_PREFIX, request).await?;
        if !response.status.is_success() {
            return Err(response.denial("cannot impersonate the service account"));
        }

        let response = response.json();
        let token = response["accessToken"].as_str().and_then(|token| sensitive(&format!("Bearer {token}")));
        let header = token.ok_or_else(|| {
            credentials_error(ERROR_PREFIX, "the impersonation response has no accessToken")
        })?;
        let expiry =
            response["expireTime"].as_str().and_then(|timestamp| timestamp.parse::<Timestamp>().ok());
        let expiry = expiry
            .ok_or_else(|| credentials_error(ERROR_PREFIX, "the impersonation response has no expireTime"))?;
        let lifetime = Duration::try_from(expiry.duration_since(Timestamp::now())).unwrap_or_default();
        Ok(Token { header, lifetime: Some(lifetime) })
    }
}
