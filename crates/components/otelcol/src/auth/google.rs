//! `otelcol.auth.google`: Google Cloud access tokens and ID tokens.

use component::ClassifiedError;
use http::HeaderValue;
use net::{GoogleIamConfig, GoogleTokenOptions};
use syntax::{Block, Stability};

use super::{Authenticate, Client, RequestAuthenticator};
use crate::output::DebugMetrics;

/// Authenticates exporters with Google's Application Default Credentials: the file named by
/// `GOOGLE_APPLICATION_CREDENTIALS`, the `gcloud` credentials or the machine's service account. Receivers
/// cannot use this component.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Project that receives the telemetry. Defaults to the project of the credentials.
    pub project: String,
    /// Project that is charged for quota and billing. Defaults to `GOOGLE_CLOUD_QUOTA_PROJECT`, then to the
    /// quota project of the credentials.
    pub quota_project: String,
    /// Type of the token: `access_token` or `id_token`.
    #[syntax(default = "access_token")]
    pub token_type: String,
    /// Audience claim of ID tokens. Required if `token_type` is `id_token`.
    pub audience: String,
    /// OAuth 2.0 scopes of access tokens.
    #[syntax(default = default_scopes())]
    pub scopes: Vec<String>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

fn default_scopes() -> Vec<String> {
    let scopes = ["cloud-platform", "logging.write", "monitoring.write", "trace.append"];
    scopes.iter().map(|scope| format!("https://www.googleapis.com/auth/{scope}")).collect()
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        for (name, project) in [("project", &self.project), ("quota_project", &self.quota_project)] {
            if HeaderValue::from_bytes(project.as_bytes()).is_err() {
                return Err(format!("{name} contains control characters; set it to a project ID"));
            }
        }
        match self.token_type.as_str() {
            "id_token" if self.audience.is_empty() => {
                Err("`audience` is required if token_type is \"id_token\"".to_owned())
            }
            "access_token" | "id_token" => Ok(()),
            other => Err(format!("token_type {other:?} must be \"access_token\" or \"id_token\"")),
        }
    }
}

/// The `otelcol.auth.google` component.
pub struct Google;

impl Authenticate for Google {
    const NAME: &'static str = "otelcol.auth.google";
    const STABILITY: Stability = Stability::PublicPreview;
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let is_id_token = arguments.token_type == "id_token";
        let mut client = Client::default();
        client.cloud.google_iam = Some(GoogleIamConfig::default());
        client.http.further.google = GoogleTokenOptions {
            scopes: if arguments.scopes.is_empty() { default_scopes() } else { arguments.scopes.clone() },
            audience: if is_id_token { arguments.audience.clone() } else { String::new() },
            project: Some(arguments.project.clone()),
            quota_project: arguments.quota_project.clone(),
        };
        Ok(client)
    }

    fn server(_: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        Err("this handler supports only exporters; receivers can use otelcol.auth.basic or \
             otelcol.auth.bearer"
            .into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audience_applies_only_to_id_tokens() {
        for (text, audience) in [
            ("audience = \"a\"", Some("")),
            ("audience = \"a\"\ntoken_type = \"id_token\"", Some("a")),
            ("token_type = \"id_token\"", None),
            ("token_type = \"jwt\"", None),
        ] {
            let arguments: Option<Arguments> = syntax::decode_str(text, &syntax::Scope::new()).ok();
            let options = arguments.map(|arguments| Google::client(&arguments).unwrap().http.further.google);
            assert_eq!(options.as_ref().map(|options| options.audience.as_str()), audience, "{text}");
        }
    }
}
