//! Vault authentication methods (<https://developer.hashicorp.com/vault/api-docs/auth>). Each login is one
//! request.

use std::collections::BTreeMap;

use component::ClassifiedError;
use http::Method;
use serde_json::{Value, json};
use syntax::{Block, BlockEnum, Secret};

use super::Vault;
use super::cloud_auth::{AuthAws, AuthAzure, AuthGcp};

/// The method for authenticating with Vault.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "auth")]
pub enum AuthBlock {
    /// Authenticates with an existing Vault token.
    Token(AuthToken),
    /// Authenticates with the AppRole method.
    Approle(AuthAppRole),
    /// Authenticates as an AWS IAM role or user, or as an EC2 instance.
    Aws(AuthAws),
    /// Authenticates with the managed identity of an Azure machine.
    Azure(AuthAzure),
    /// Authenticates as a Google Compute Engine instance or a Google Cloud service account.
    Gcp(AuthGcp),
    /// Authenticates with a Kubernetes service account token.
    Kubernetes(AuthKubernetes),
    /// Authenticates as an LDAP user.
    Ldap(AuthLdap),
    /// Authenticates with a Vault user name and password.
    Userpass(AuthUserPass),
    /// Authenticates with any other method by sending custom data to its login path.
    Custom(AuthCustom),
}

/// Authenticates with an existing Vault token.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthToken {
    /// Vault token to send with requests.
    #[syntax(required)]
    pub token: Secret,
}

/// Authenticates with the AppRole method.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthAppRole {
    /// Role ID of the AppRole.
    #[syntax(required)]
    pub role_id: String,
    /// Secret ID of the AppRole or, if `wrapping_token` is true, a token that wraps it.
    #[syntax(required)]
    pub secret: Secret,
    /// Whether `secret` is a response-wrapping token that must be unwrapped to get the secret ID.
    pub wrapping_token: bool,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "approle")]
    pub mount_path: String,
}

/// Authenticates with a Kubernetes service account token.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthKubernetes {
    /// Vault role to log in with.
    #[syntax(required)]
    pub role: String,
    /// Path of the file that contains the service account token. The file is read for each login.
    #[syntax(default = "/var/run/secrets/kubernetes.io/serviceaccount/token")]
    pub service_account_file: String,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "kubernetes")]
    pub mount_path: String,
}

/// Authenticates as an LDAP user.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthLdap {
    /// Name of the user to log in as.
    #[syntax(required)]
    pub username: String,
    /// Password of the user.
    #[syntax(required)]
    pub password: Secret,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "ldap")]
    pub mount_path: String,
}

/// Authenticates with a Vault user name and password.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthUserPass {
    /// Name of the user to log in as.
    #[syntax(required)]
    pub username: String,
    /// Password of the user.
    #[syntax(required)]
    pub password: Secret,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "userpass")]
    pub mount_path: String,
}

/// Authenticates with any other method by sending custom data to its login path.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthCustom {
    /// Login path of the method, such as `auth/NAME/login`.
    #[syntax(required)]
    pub path: String,
    /// Key-value pairs to send as the body of the login request.
    #[syntax(required)]
    pub data: BTreeMap<String, Secret>,
    /// Vault namespace to log in to. If empty, the component's `namespace` is used. Other requests always use
    /// the component's `namespace`.
    pub namespace: String,
}

impl AuthBlock {
    /// Logs in and returns the token and the server's response.
    pub(super) async fn log_in(&self, vault: &Vault) -> Result<(Secret, Value), ClassifiedError> {
        let (path, body) = match self {
            Self::Token(AuthToken { token }) => {
                // Look up the token's remaining lifetime.
                let lookup = vault.request(Method::GET, "auth/token/lookup-self", None, Some(token)).await;
                // The token may lack the permission for this lookup.
                let lookup = lookup.unwrap_or_default();
                let ttl = if lookup["data"]["renewable"] == true {
                    lookup["data"]["ttl"].clone()
                } else {
                    Value::Null
                };
                return Ok((token.clone(), json!({ "auth": { "lease_duration": ttl } })));
            }
            Self::Approle(role) => {
                let secret = role.secret_id(vault).await?;
                let body = json!({ "role_id": role.role_id, "secret_id": secret.expose() });
                (format!("auth/{}/login", role.mount_path), body)
            }
            Self::Aws(aws) => (format!("auth/{}/login", aws.mount_path), aws.proof(&vault.clouds).await?),
            Self::Azure(azure) => {
                (format!("auth/{}/login", azure.mount_path), azure.proof(&vault.clouds).await?)
            }
            Self::Gcp(gcp) => {
                let proof = gcp.proof(&vault.clouds, vault.arguments.server.as_written()).await?;
                (format!("auth/{}/login", gcp.mount_path), proof)
            }
            Self::Kubernetes(AuthKubernetes { role, service_account_file, mount_path }) => {
                let token = net::secret_from_file(service_account_file)?;
                (format!("auth/{mount_path}/login"), json!({ "role": role, "jwt": token.expose() }))
            }
            Self::Ldap(AuthLdap { username, password, mount_path })
            | Self::Userpass(AuthUserPass { username, password, mount_path }) => {
                (format!("auth/{mount_path}/login/{username}"), json!({ "password": password.expose() }))
            }
            Self::Custom(AuthCustom { path, data, .. }) => {
                let data = data.iter().map(|(name, value)| (name.clone(), Value::from(value.expose())));
                (path.trim_matches('/').to_owned(), Value::Object(data.collect()))
            }
        };
        let namespace = match self {
            Self::Custom(custom) if !custom.namespace.is_empty() => &custom.namespace,
            _ => &vault.arguments.namespace,
        };
        let response = vault.request_in(namespace, Method::POST, &path, Some(body), None).await?;
        let token = response["auth"]["client_token"].as_str().map(Secret::new);
        Ok((token.ok_or_else(|| format!("the response from {path} contains no token"))?, response))
    }
}

impl AuthAppRole {
    async fn secret_id(&self, vault: &Vault) -> Result<Secret, ClassifiedError> {
        if !self.wrapping_token {
            return Ok(self.secret.clone());
        }
        let response = vault.request(Method::POST, "sys/wrapping/unwrap", None, Some(&self.secret)).await?;
        let secret = response["data"]["secret_id"].as_str().map(Secret::new);
        secret.ok_or_else(|| "the wrapping token contains no secret_id".into())
    }
}
