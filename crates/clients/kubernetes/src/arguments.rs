//! The arguments that select the API server of a component.

use std::path::PathBuf;

use net::{HttpClientConfig, OptionalUrl};
use syntax::Block;

use crate::access::Access;

/// Configures the connection to the Kubernetes API server. By default, the collector uses the in-cluster API
/// server with its pod's service account.
#[derive(Block, Clone, Debug, Default, PartialEq)]
#[syntax(validate = "ClientArguments::check")]
pub struct ClientArguments {
    /// URL of the Kubernetes API server. Cannot be combined with `kubeconfig_file`. If neither is set, the
    /// collector uses the in-cluster API server with its pod's service account.
    pub api_server: OptionalUrl,
    /// Path of a kubeconfig file. Its current context selects the API server and the credentials. Cannot be
    /// combined with `api_server`.
    pub kubeconfig_file: String,
    /// HTTP client settings for `api_server`. They require `api_server` to be set.
    #[syntax(squash)]
    pub client: HttpClientConfig,
}

impl ClientArguments {
    fn check(&self) -> Result<(), String> {
        if self.api_server.0.is_some() {
            if self.kubeconfig_file.is_empty() {
                return Ok(());
            }
            return Err("api_server and kubeconfig_file cannot be used together".to_owned());
        }
        // An explicit default value does not count as a client setting.
        let configured = HttpClientConfig {
            enable_http2: self.client.enable_http2.filter(|enabled| !enabled),
            ..self.client.clone()
        };
        if configured == HttpClientConfig::default() {
            return Ok(());
        }
        Err("HTTP client arguments, such as bearer_token_file, require api_server".to_owned())
    }

    /// Returns the access method that the arguments select.
    #[must_use]
    pub fn access(&self) -> Access {
        match &self.api_server.0 {
            Some(url) => Access::Server { url: url.clone(), client: Box::new(self.client.clone()) },
            None if self.kubeconfig_file.is_empty() => Access::Pod,
            None => Access::Kubeconfig(PathBuf::from(&self.kubeconfig_file)),
        }
    }
}
