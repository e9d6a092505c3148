//! Ways to log in at Vault: one request each (<https://developer.hashicorp.com/vault/api-docs/auth>).

use std::collections::BTreeMap;

use http::Method;
use serde_json::{Value, json};
use syntax::{Block, BlockEnum, Secret};

use super::Vault;
use super::clouds::{AuthAws, AuthAzure, AuthGcp};

/// How to log in.
#[derive(BlockEnum, Clone, Debug, PartialEq)]
#[syntax(prefix = "auth")]
pub enum AuthBlock {
    /// With a token that is there already.
    Token(AuthToken),
    /// As a role of machines.
    Approle(AuthAppRole),
    /// As a role or user of AWS, or as one of its instances.
    Aws(AuthAws),
    /// As a machine of Azure.
    Azure(AuthAzure),
    /// As a machine or a service account of Google Cloud.
    Gcp(AuthGcp),
    /// As a service account of Kubernetes.
    Kubernetes(AuthKubernetes),
    /// As a user of a directory.
    Ldap(AuthLdap),
    /// As a user of Vault.
    Userpass(AuthUserPass),
    /// In any other way.
    Custom(AuthCustom),
}

/// With a token that is there already.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthToken {
    /// The token.
    #[syntax(required)]
    pub token: Secret,
}

/// As a role of machines.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthAppRole {
    /// The role's ID.
    #[syntax(required)]
    pub role_id: String,
    /// The secret's ID, or a token that it is wrapped in.
    #[syntax(required)]
    pub secret: Secret,
    /// Whether `secret` is a token that the secret's ID is wrapped in.
    pub wrapping_token: bool,
    /// Where the method is mounted.
    #[syntax(default = "approle")]
    pub mount_path: String,
}

/// As a service account of Kubernetes.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthKubernetes {
    /// The role.
    #[syntax(required)]
    pub role: String,
    /// The file with the service account's token.
    #[syntax(default = "/var/run/secrets/kubernetes.io/serviceaccount/token")]
    pub service_account_file: String,
    /// Where the method is mounted.
    #[syntax(default = "kubernetes")]
    pub mount_path: String,
}

/// As a user of a directory.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthLdap {
    /// The user's name.
    #[syntax(required)]
    pub username: String,
    /// The user's password.
    #[syntax(required)]
    pub password: Secret,
    /// Where the method is mounted.
    #[syntax(default = "ldap")]
    pub mount_path: String,
}

/// As a user of Vault.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthUserPass {
    /// The user's name.
    #[syntax(required)]
    pub username: String,
    /// The user's password.
    #[syntax(required)]
    pub password: Secret,
    /// Where the method is mounted.
    #[syntax(default = "userpass")]
    pub mount_path: String,
}

/// In any other way.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthCustom {
    /// Where to log in: `auth/NAME/login`.
    #[syntax(required)]
    pub path: String,
    /// What to send there.
    #[syntax(required)]
    pub data: BTreeMap<String, Secret>,
    /// Has no effect: the component's `namespace` counts.
    pub namespace: String,
}

impl AuthBlock {
    /// The token, and the server's answer.
    pub(super) async fn log_in(&self, vault: &Vault) -> Result<(Secret, Value), String> {
        let (path, body) = match self {
            Self::Token(AuthToken { token }) => {
                // Tells when it ends.
                let about = vault.ask(Method::GET, "auth/token/lookup-self", None, Some(token)).await;
                // It may not be allowed to know.
                let about = about.unwrap_or_default();
                let lasts = if about["data"]["renewable"] == true {
                    about["data"]["ttl"].clone()
                } else {
                    Value::Null
                };
                return Ok((token.clone(), json!({ "auth": { "lease_duration": lasts } })));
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
                let token = net::secret_in(service_account_file)?;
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
        let answer = vault.ask(Method::POST, &path, Some(body), None).await?;
        let token = answer["auth"]["client_token"].as_str().map(Secret::new);
        Ok((token.ok_or_else(|| format!("{path} gives no token"))?, answer))
    }
}

impl AuthAppRole {
    async fn secret_id(&self, vault: &Vault) -> Result<Secret, String> {
        if !self.wrapping_token {
            return Ok(self.secret.clone());
        }
        let answer = vault.ask(Method::POST, "sys/wrapping/unwrap", None, Some(&self.secret)).await?;
        let secret = answer["data"]["secret_id"].as_str().map(Secret::new);
        secret.ok_or_else(|| "the wrapping token holds no secret_id".to_owned())
    }
}
