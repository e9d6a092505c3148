//! The AWS Security Token Service (STS), which exchanges keys or an identity token for a role's temporary
//! credentials.

use http::StatusCode;
use jiff::Timestamp;
use syntax::Secret;

use super::sign::{Scope, sign};
use super::{ERROR_PREFIX, Keys, body_bytes};
use crate::auth::token::{TokenResponse, credentials_error, form_request, send_request};
use crate::client::lease::Lease;
use crate::client::{Client, ClientOptions};
use crate::config::{HttpClientConfig, ProxyConfig};
use crate::environment::Environment;
use crate::error::{ConfigError, StepError};

const API_VERSION: &str = "2011-06-15";
/// The default lifetime of role credentials in seconds. It is the minimum allowed, and the default of the AWS
/// SDK for Go.
const DEFAULT_DURATION_SECONDS: u32 = 900;
/// The maximum number of characters of an STS error that are included in messages.
const MAX_ERROR_CHARS: usize = 300;

/// An STS client.
pub(super) struct Sts {
    client: Client,
    environment: Environment,
    use_fips: bool,
}

/// A role to assume.
pub(super) struct Role<'a> {
    pub(super) arn: &'a str,
    pub(super) external_id: Option<&'a str>,
    /// The session name that appears in AWS logs.
    pub(super) session: Option<&'a str>,
    /// The requested lifetime of the credentials.
    pub(super) seconds: Option<u32>,
}

impl Sts {
    pub(super) fn new(use_fips: bool, options: &ClientOptions) -> Result<Self, ConfigError> {
        let http = HttpClientConfig { proxy: ProxyConfig::from_environment(), ..HttpClientConfig::default() };
        let options = ClientOptions { round_robin_dns: false, timeout: None, ..options.clone() };
        Ok(Self { environment: options.environment.clone(), client: Client::new(&http, options)?, use_fips })
    }

    /// Assumes a role, authenticating with `keys`.
    pub(super) async fn assume_role(
        &self,
        keys: &Keys,
        role: &Role<'_>,
        region: &str,
    ) -> Result<Lease<Keys>, StepError> {
        let seconds = role.seconds.unwrap_or(DEFAULT_DURATION_SECONDS).to_string();
        let session = session_name(role);
        let mut fields = vec![
            ("Action", "AssumeRole"),
            ("Version", API_VERSION),
            ("RoleArn", role.arn),
            ("RoleSessionName", &session),
        ];
        fields.push(("DurationSeconds", &seconds));
        fields.extend(role.external_id.map(|id| ("ExternalId", id)));
        let (mut parts, body) = form_request(ERROR_PREFIX, &self.endpoint(region), &fields)?.into_parts();
        let scope = Scope { region, service: "sts", time: Timestamp::now() };
        sign(&mut parts, &body_bytes(&body).await, keys, &scope)
            .map_err(|cause| credentials_error(ERROR_PREFIX, cause))?;
        let request = http::Request::from_parts(parts, body);
        let response = send_request(&self.client, ERROR_PREFIX, request).await?;
        parse_response(role.arn, &response)
    }

    /// Assumes a role with a web identity token. The request is not signed.
    pub(super) async fn assume_role_with_web_identity(
        &self,
        token: &str,
        role: &Role<'_>,
        region: &str,
    ) -> Result<Lease<Keys>, StepError> {
        let session = session_name(role);
        let seconds = role.seconds.map(|seconds| seconds.to_string());
        let mut fields =
            vec![("Action", "AssumeRoleWithWebIdentity"), ("Version", API_VERSION), ("RoleArn", role.arn)];
        fields.extend([("RoleSessionName", session.as_str()), ("WebIdentityToken", token)]);
        fields.extend(seconds.as_deref().map(|seconds| ("DurationSeconds", seconds)));
        let request = form_request(ERROR_PREFIX, &self.endpoint(region), &fields)?;
        let response = send_request(&self.client, ERROR_PREFIX, request).await?;
        parse_response(role.arn, &response)
    }

    fn endpoint(&self, region: &str) -> String {
        let is_ignored = self
            .environment
            .get("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS")
            .is_some_and(|value| value.eq_ignore_ascii_case("true"));
        match self.environment.first(&["AWS_ENDPOINT_URL_STS", "AWS_ENDPOINT_URL"]) {
            Some(configured) if !is_ignored => configured,
            _ => endpoint(region, self.use_fips),
        }
    }
}

/// Returns the regional STS endpoint in the region's partition.
fn endpoint(region: &str, use_fips: bool) -> String {
    const PARTITIONS: [(&str, &str); 6] = [
        ("cn-", "amazonaws.com.cn"),
        ("us-iso-", "c2s.ic.gov"),
        ("us-isob-", "sc2s.sgov.gov"),
        ("us-isof-", "csp.hci.ic.gov"),
        ("eu-isoe-", "cloud.adc-e.uk"),
        ("eusc-", "amazonaws.eu"),
    ];
    let domain = PARTITIONS
        .iter()
        .find(|(prefix, _)| region.starts_with(prefix))
        .map_or("amazonaws.com", |(_, domain)| domain);
    // In the GovCloud regions, all endpoints are FIPS endpoints.
    let name = if use_fips && !region.starts_with("us-gov-") { "sts-fips" } else { "sts" };
    format!("https://{name}.{region}.{domain}/")
}

fn session_name(role: &Role<'_>) -> String {
    role.session.map_or_else(|| format!("collector-{}", Timestamp::now().as_millisecond()), str::to_owned)
}

fn parse_response(arn: &str, response: &TokenResponse) -> Result<Lease<Keys>, StepError> {
    let text = String::from_utf8_lossy(&response.body);
    if response.status != StatusCode::OK {
        let code = element(&text, "Code").unwrap_or_else(|| "no reason given".to_owned());
        // The messages of other errors can echo parts of the request, including the session token.
        let details = match element(&text, "Message") {
            Some(message) if code == "AccessDenied" => format!("{code}: {message}"),
            _ => code,
        };
        let cause: String = details.chars().take(MAX_ERROR_CHARS).collect();
        return Err(credentials_error(
            ERROR_PREFIX,
            format!("cannot assume role {arn}: {}: {cause}", response.status),
        ));
    }
    let required_element = |name: &str| {
        element(&text, name).ok_or_else(|| {
            credentials_error(ERROR_PREFIX, format!("the response for role {arn} has no {name}"))
        })
    };
    let keys = Keys {
        id: required_element("AccessKeyId")?,
        secret: Secret::new(required_element("SecretAccessKey")?),
        session_token: Some(Secret::new(required_element("SessionToken")?)),
    };
    keys.into_lease(Some(&required_element("Expiration")?))
}

/// Returns the text of the first element with this name. A full XML parser is not needed, because these
/// elements have no attributes, comments or children.
fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (text, _) = rest.split_once(&format!("</{name}>"))?;
    let entities = [
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&quot;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&#xD;", "\r"),
        ("&amp;", "&"),
    ];
    Some(
        entities
            .into_iter()
            .fold(text.trim().to_owned(), |text, (entity, plain)| text.replace(entity, plain)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn endpoint_depends_on_region_partition() {
        for (region, use_fips, url) in [
            ("eu-central-1", false, "https://sts.eu-central-1.amazonaws.com/"),
            ("us-east-1", true, "https://sts-fips.us-east-1.amazonaws.com/"),
            ("us-gov-west-1", true, "https://sts.us-gov-west-1.amazonaws.com/"),
            ("cn-north-1", false, "https://sts.cn-north-1.amazonaws.com.cn/"),
            ("us-isob-east-1", false, "https://sts.us-isob-east-1.sc2s.sgov.gov/"),
        ] {
            assert_eq!(endpoint(region, use_fips), url);
        }
    }

    #[test]
    fn extracts_element_text_from_xml() {
        assert_eq!(element("<a><B>x &amp;lt; y</B><B>z</B></a>", "B").as_deref(), Some("x &lt; y"));
        assert_eq!(element("<a></a>", "B"), None);
        assert_eq!(element("<B>cut off", "B"), None);
    }
}
