//! Gives the collectors what a platform gives to a pod with the page's values, with a mock of its token
//! server. A mock issues credentials only in exchange for the pod's own token.

use std::collections::HashMap;
use std::path::Path;

use bytes::Bytes;
use http::{Request, Response};
use rig::backends::credentials::{ACCESS_TOKEN, AWS_KEY_ID, AWS_SESSION_TOKEN, SECRET};
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::server::{Server, build_response};

use super::page::{self, Recipe};
use crate::certificates::CertificateAuthority;
use crate::tls_proxy::start_proxy;

/// The content of the projected service account token.
const POD_TOKEN: &str = "token-of-the-pod";
const NEVER_EXPIRES: &str = "2100-01-01T00:00:00Z";

/// Credentials of the developer that would precede those of the pod. The collector ignores an empty variable.
const CLEARED_VARIABLES: [&str; 10] = [
    "AWS_ACCESS_KEY",
    "AWS_ACCESS_KEY_ID",
    "AWS_CONFIG_FILE",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
    "AWS_DEFAULT_PROFILE",
    "AWS_PROFILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "CLOUDSDK_CONFIG",
    "GOOGLE_APPLICATION_CREDENTIALS",
];

/// A way in which a pod gets credentials.
#[derive(Clone, Copy, Debug)]
pub enum Identity {
    /// Keys in environment variables.
    Secret,
    /// EKS Pod Identity.
    EksPod,
    /// An IAM role for the service account.
    EksRole,
    /// GKE Workload Identity.
    Gke,
    /// AKS Workload Identity.
    Aks,
}

/// The environment and the flags of a pod.
pub struct Pod {
    /// The variables of each collector.
    pub environment: Vec<(String, String)>,
    /// The flags of each collector.
    pub arguments: Vec<String>,
    _token_server: Server,
    _home: TempDir,
}

impl Identity {
    /// Returns the heading of its values on the page.
    pub const fn heading(self) -> &'static str {
        match self {
            Self::Secret => "Keys in a Secret",
            Self::EksPod => "EKS Pod Identity",
            Self::EksRole => "EKS IAM roles for service accounts",
            Self::Gke => "GKE Workload Identity",
            Self::Aks => "AKS Workload Identity",
        }
    }

    /// Starts the token server, and returns what the pod gets.
    pub async fn start(self, recipe: &Recipe) -> Pod {
        let values: Value = serde_saphyr::from_str(&page::block("yaml", self.heading())).unwrap();
        let level = values["alloy"]["stabilityLevel"].as_str();

        let home = tempfile::tempdir().unwrap();
        let token_file = home.path().join("token").display().to_string();
        std::fs::write(&token_file, POD_TOKEN).unwrap();

        let annotations = values["serviceAccount"]["annotations"].clone();
        let server = Server::start(move |request| {
            self.issue(request, &annotations).unwrap_or_else(|| build_response(403, "unknown identity"))
        });
        let server = server.await;

        let mut environment = isolation(home.path(), &server).await;
        environment.extend(self.injected_variables(&values, recipe, token_file, &server));

        Pod {
            environment: environment.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            arguments: level.map(|level| format!("--stability.level={level}")).into_iter().collect(),
            _token_server: server,
            _home: home,
        }
    }

    /// Returns the variables that the kubelet or the platform's webhook sets.
    fn injected_variables<'a>(
        self,
        values: &Value,
        recipe: &'a Recipe,
        token_file: String,
        server: &Server,
    ) -> Vec<(&'a str, String)> {
        match self {
            Self::Secret => {
                assert!(values["alloy"]["envFrom"][0]["secretRef"].is_object(), "{values}");
                recipe.variables().map(|name| (name, SECRET.to_owned())).collect()
            }
            Self::EksPod => vec![
                ("AWS_CONTAINER_CREDENTIALS_FULL_URI", server.url("/v1/credentials")),
                ("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", token_file),
            ],
            Self::EksRole => {
                let role = values["serviceAccount"]["annotations"]["eks.amazonaws.com/role-arn"].as_str();
                vec![("AWS_ROLE_ARN", role.unwrap().to_owned()), ("AWS_WEB_IDENTITY_TOKEN_FILE", token_file)]
            }
            // GKE changes nothing in the pod. Its metadata server identifies the pod by the connection.
            Self::Gke => Vec::new(),
            Self::Aks => {
                assert_eq!(values["controller"]["podLabels"]["azure.workload.identity/use"], "true");
                vec![("AZURE_FEDERATED_TOKEN_FILE", token_file)]
            }
        }
    }

    /// Returns the response of the token server, if the request identifies the annotated service account.
    fn issue(self, request: &Request<Bytes>, annotations: &Value) -> Option<Response<Bytes>> {
        let form: HashMap<_, _> = url::form_urlencoded::parse(request.body()).collect();
        let has_field = |name: &str, value: &str| form.get(name).is_some_and(|sent| sent == value);
        let has_header =
            |name: &str, value: &str| request.headers().get(name).is_some_and(|sent| sent == value);
        let path = request.uri().path();

        let (is_identified, body) = match self {
            Self::Secret => return None,
            Self::EksPod => (has_header("authorization", POD_TOKEN), container_credentials()),
            Self::EksRole => {
                let role = annotations["eks.amazonaws.com/role-arn"].as_str()?;
                (has_field("RoleArn", role) && has_field("WebIdentityToken", POD_TOKEN), role_credentials())
            }
            Self::Gke => {
                let is_token_path = path == "/computeMetadata/v1/instance/service-accounts/default/token";
                (is_token_path && has_header("metadata-flavor", "Google"), access_token())
            }
            Self::Aks => {
                let client = annotations["azure.workload.identity/client-id"].as_str()?;
                (has_field("client_id", client) && has_field("client_assertion", POD_TOKEN), access_token())
            }
        };
        is_identified.then(|| build_response(200, body))
    }
}

/// Returns the variables that lead every request for credentials to the mock, so that none leaves loopback.
async fn isolation(home: &Path, server: &Server) -> Vec<(&'static str, String)> {
    // The URL of Microsoft Entra ID is fixed.
    let authority = CertificateAuthority::new();
    authority.write(home, "login.microsoftonline.com", &[&authority]);
    let proxy = format!("http://{}", start_proxy(home, server.address()).await);

    let mut variables = vec![
        ("HOME", home.display().to_string()),
        ("HTTPS_PROXY", proxy.clone()),
        ("https_proxy", proxy),
        ("NO_PROXY", "127.0.0.1".to_owned()),
        ("no_proxy", "127.0.0.1".to_owned()),
        ("SSL_CERT_FILE", home.join("ca.pem").display().to_string()),
        ("AWS_EC2_METADATA_DISABLED", "true".to_owned()),
        ("AWS_ENDPOINT_URL_STS", server.url("")),
        ("AZURE_POD_IDENTITY_AUTHORITY_HOST", server.url("")),
        ("GCE_METADATA_HOST", server.address().to_string()),
    ];
    variables.extend(CLEARED_VARIABLES.map(|name| (name, String::new())));
    variables
}

fn access_token() -> String {
    json!({"access_token": ACCESS_TOKEN, "token_type": "Bearer", "expires_in": 3600}).to_string()
}

fn container_credentials() -> String {
    let credentials = json!({
        "AccessKeyId": AWS_KEY_ID,
        "SecretAccessKey": SECRET,
        "Token": AWS_SESSION_TOKEN,
        "Expiration": NEVER_EXPIRES,
    });
    credentials.to_string()
}

fn role_credentials() -> String {
    format!(
        "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials>\
         <AccessKeyId>{AWS_KEY_ID}</AccessKeyId><SecretAccessKey>{SECRET}</SecretAccessKey>\
         <SessionToken>{AWS_SESSION_TOKEN}</SessionToken><Expiration>{NEVER_EXPIRES}</Expiration>\
         </Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>"
    )
}
