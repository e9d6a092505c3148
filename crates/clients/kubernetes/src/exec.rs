//! Runs the credential plugins of a kubeconfig's `exec` entries, which cloud tools generate. The protocol is
//! that of client-go (`client.authentication.k8s.io`).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, SystemTime};

use jiff::Timestamp;
use net::ClassifiedError;
use serde::Deserialize;
use serde_json::{Value, json};
use syntax::Secret;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::Command;

use crate::object::nullable;

/// The timeout of a plugin, which may have to contact its cloud provider.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The output limit of a plugin. A token and a certificate take a few kilobytes.
const MAX_OUTPUT: u64 = 1 << 20;
/// The maximum number of characters of a plugin's error output to report.
const MAX_ERROR_CHARS: usize = 300;

/// A credential plugin with its arguments and environment.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct Plugin {
    api_version: String,
    command: PathBuf,
    #[serde(deserialize_with = "nullable")]
    args: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    env: Vec<Variable>,
    install_hint: String,
    provide_cluster_info: bool,
    /// The cluster information for the plugin, if `provideClusterInfo` is set.
    #[serde(skip)]
    cluster: Option<Value>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Variable {
    name: String,
    value: String,
}

/// The output of a plugin.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct ExecCredential {
    #[serde(deserialize_with = "nullable")]
    status: Status,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    #[serde(deserialize_with = "nullable")]
    token: String,
    #[serde(deserialize_with = "nullable")]
    client_certificate_data: String,
    #[serde(deserialize_with = "nullable")]
    client_key_data: String,
    expiration_timestamp: Option<String>,
}

/// Credentials that may expire.
pub(crate) struct Credentials {
    pub token: Secret,
    pub certificate: String,
    pub key: Secret,
    pub expires: Option<SystemTime>,
}

impl Plugin {
    /// Resolves the plugin's command. A path with a slash is relative to the kubeconfig, and a bare name is
    /// looked up in `PATH`.
    pub fn resolve(
        mut self,
        dir: &Path,
        cluster: impl FnOnce() -> Result<Value, ClassifiedError>,
    ) -> Result<Self, ClassifiedError> {
        if self.command.as_os_str().is_empty() {
            return Err("the user's exec entry has no command".into());
        }
        if self.command.components().count() > 1 {
            self.command = dir.join(&self.command);
        }
        if self.provide_cluster_info {
            self.cluster = Some(cluster()?);
        }
        Ok(self)
    }

    /// Runs the plugin and parses its output.
    pub async fn credentials(&self) -> Result<Credentials, ClassifiedError> {
        let name = self.command.display();
        let output = tokio::time::timeout(TIMEOUT, self.run()).await;
        let output = output.unwrap_or_else(|_| Err(format!("did not finish within {TIMEOUT:?}").into()));
        let output =
            output.map_err(|error| error.context(format_args!("kubeconfig credential plugin {name}")))?;
        // The output is secret, and a parse error could quote it.
        let credential: ExecCredential = serde_json::from_slice(&output)
            .map_err(|_| format!("kubeconfig credential plugin {name} did not return an ExecCredential"))?;
        let Status { token, client_certificate_data, client_key_data, expiration_timestamp } =
            credential.status;
        if token.is_empty() && client_certificate_data.is_empty() {
            return Err(format!(
                "kubeconfig credential plugin {name} returned neither a token nor a certificate"
            )
            .into());
        }
        let expires = expiration_timestamp.and_then(|time| time.parse::<Timestamp>().ok());
        Ok(Credentials {
            token: Secret::new(token),
            certificate: client_certificate_data,
            key: Secret::new(client_key_data),
            expires: expires.and_then(|time| SystemTime::try_from(time).ok()),
        })
    }

    async fn run(&self) -> Result<Vec<u8>, ClassifiedError> {
        let mut spec = json!({"interactive": false});
        if let Some(cluster) = &self.cluster {
            spec["cluster"] = cluster.clone();
        }
        let info = json!({"apiVersion": self.api_version, "kind": "ExecCredential", "spec": spec});
        let mut command = Command::new(&self.command);
        command.args(&self.args).env("KUBERNETES_EXEC_INFO", info.to_string());
        command.envs(self.env.iter().map(|Variable { name, value }| (name, value)));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().map_err(|error| match self.install_hint.trim() {
            "" => net::classified(error),
            hint => net::classify(&error).error(format!("{error}; {hint}")),
        })?;
        let (output, stderr) = tokio::join!(read(child.stdout.take()), read(child.stderr.take()));
        let status = child.wait().await.map_err(net::classified)?;
        if status.success() {
            return Ok(output);
        }
        let stderr = String::from_utf8_lossy(&stderr);
        let stderr: String =
            stderr.trim().chars().filter(|character| !character.is_control()).take(MAX_ERROR_CHARS).collect();
        Err(if stderr.is_empty() { status.to_string() } else { format!("{status}: {stderr}") }.into())
    }
}

async fn read(stream: Option<impl AsyncRead + Unpin>) -> Vec<u8> {
    let mut text = Vec::new();
    if let Some(stream) = stream {
        // A read error surfaces as incomplete output.
        let _ = stream.take(MAX_OUTPUT).read_to_end(&mut text).await;
    }
    text
}
