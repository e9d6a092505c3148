//! Locates the API server and the credentials for it.

use std::path::{Path, PathBuf};

use net::{ClassifiedError, Environment, HttpClientConfig, HttpUrl};
use url::Url;

use crate::kubeconfig::{self, User};

/// Where Kubernetes puts a pod's credentials.
const SERVICE_ACCOUNT: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// How to locate an API server.
#[derive(Clone, Debug, PartialEq)]
pub enum Access {
    /// Use the in-cluster API server with the pod's service account.
    Pod,
    /// Use the current context of a kubeconfig.
    Kubeconfig(PathBuf),
    /// Use the current context of several merged kubeconfigs.
    Kubeconfigs(Vec<PathBuf>),
    /// Use an explicitly configured server.
    Server {
        /// Its URL.
        url: HttpUrl,
        /// The HTTP client settings.
        client: Box<HttpClientConfig>,
    },
}

/// The environment variables and files from which the API server is located.
#[derive(Clone, Debug)]
pub struct HostEnvironment {
    /// The environment variables.
    pub environment: Environment,
    /// The directory with the pod's service account credentials.
    pub service_account: PathBuf,
}

impl HostEnvironment {
    /// Returns the environment of the current process.
    #[must_use]
    pub fn from_process() -> Self {
        Self { environment: Environment::from_process(), service_account: SERVICE_ACCOUNT.into() }
    }

    /// Returns the namespace of the pod.
    ///
    /// # Errors
    /// Fails if the process is not running in a pod.
    pub fn namespace(&self) -> Result<String, String> {
        let path = self.service_account.join("namespace");
        let namespace = std::fs::read_to_string(&path).map_err(|error| {
            format!("cannot determine the pod's namespace: cannot read {}: {error}", path.display())
        })?;
        match namespace.trim() {
            "" => Err(format!("cannot determine the pod's namespace: {} is empty", path.display())),
            namespace => Ok(namespace.to_owned()),
        }
    }

    /// The API server of the cluster that the pod is in.
    fn server(&self) -> Result<Server, String> {
        let variable = |name: &str| self.environment.get(name);
        let address = variable("KUBERNETES_SERVICE_HOST").zip(variable("KUBERNETES_SERVICE_PORT"));
        let Some((host, port)) = address else {
            return Err(
                "not running in a Kubernetes pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are \
                 not set"
                    .to_owned(),
            );
        };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url = Url::parse(&format!("https://{host}:{port}/"))
            .map_err(|error| format!("KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT: {error}"))?;
        let file = |name: &str| self.service_account.join(name).display().to_string();
        let mut client = HttpClientConfig {
            bearer_token_file: file("token"),
            follow_redirects: false,
            ..HttpClientConfig::default()
        };
        client.tls_config.ca_file = file("ca.crt");
        Ok(Server { url, client, user: User::Configured })
    }
}

/// An API server with its client settings.
pub(crate) struct Server {
    pub url: Url,
    pub client: HttpClientConfig,
    pub user: User,
}

/// What distinguishes the API servers of different clusters.
pub struct ServerIdentity {
    /// The URL, without credentials. Pods reach the servers of many clusters at the same one.
    pub url: String,
    /// The certificates that verify the server, if they are configured.
    pub authority: Vec<u8>,
}

impl Access {
    /// Identifies the server without contacting it. Returns `None` if it cannot be located.
    #[must_use]
    pub fn identity(&self, env: &HostEnvironment) -> Option<ServerIdentity> {
        let Server { url, client, .. } = self.server(env).ok()?;
        let tls = client.tls_config;
        let authority =
            if tls.ca_file.is_empty() { tls.ca_pem.into_bytes() } else { std::fs::read(tls.ca_file).ok()? };

        Some(ServerIdentity { url: syntax::redact_credentials(url.as_str()).into_owned(), authority })
    }

    /// Resolves the server's address and credentials, without contacting it.
    pub(crate) fn server(&self, env: &HostEnvironment) -> Result<Server, ClassifiedError> {
        match self {
            Self::Pod => Ok(env.server()?),
            Self::Kubeconfig(path) => kubeconfig::read(std::slice::from_ref(path)),
            Self::Kubeconfigs(paths) => kubeconfig::read(paths),
            Self::Server { url, client } => {
                Ok(Server { url: url.parsed().clone(), client: (**client).clone(), user: User::Configured })
            }
        }
    }

    /// Checks that the server can be located, without contacting it.
    ///
    /// # Errors
    /// Describes the invalid or missing files or environment variables.
    pub fn check(&self, env: &HostEnvironment) -> Result<(), String> {
        self.server(env).map(drop).map_err(|error| error.message)
    }

    /// Locates the server as kubectl does: through the existing files in `KUBECONFIG`, then `~/.kube/config`,
    /// then the in-cluster configuration.
    #[must_use]
    pub fn detect(env: &HostEnvironment) -> Self {
        let home = env.environment.get("HOME").map(|home| Path::new(&home).join(".kube/config"));
        let kubeconfig_paths = env.environment.get("KUBECONFIG").unwrap_or_default();
        let mut existing: Vec<PathBuf> =
            std::env::split_paths(&kubeconfig_paths).filter(|path| path.is_file()).collect();
        if existing.len() > 1 {
            return Self::Kubeconfigs(existing);
        }
        let home_config = home.filter(|path| path.is_file());
        match existing.pop().or(home_config) {
            Some(path) => Self::Kubeconfig(path),
            None => Self::Pod,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_kubeconfig_that_sets_a_value_wins() {
        let root = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| {
            let dir = root.path().join(name);
            std::fs::create_dir(&dir).unwrap();
            std::fs::write(dir.join("config"), text).unwrap();
            dir.join("config").display().to_string()
        };
        let kubeconfig_paths = [
            write("empty", ""),
            "/nowhere".to_owned(),
            write(
                "a",
                "current-context: x\nusers: null\n\
                 clusters: [{name: c, cluster: {server: 'https://a', certificate-authority: ca}}]\n",
            ),
            write(
                "b",
                "current-context: other\ncontexts: [{name: x, context: {cluster: c, user: u}}]\n\
                 clusters: [{name: c, cluster: {server: 'https://b'}}]\n\
                 users: [{name: u, user: {tokenFile: token}}]\n",
            ),
        ];
        let environment = Environment::from_pairs([("KUBECONFIG", kubeconfig_paths.join(":").as_str())]);
        let env = HostEnvironment { environment, service_account: PathBuf::new() };
        let Server { url, client, .. } = Access::detect(&env).server(&env).unwrap();
        assert_eq!(url.as_str(), "https://a/");
        assert_eq!(Path::new(&client.tls_config.ca_file), root.path().join("a/ca"));
        assert_eq!(Path::new(&client.bearer_token_file), root.path().join("b/token"));
    }

    #[test]
    fn pod_uses_the_in_cluster_server_with_its_service_account() {
        let account = tempfile::tempdir().unwrap();
        std::fs::write(account.path().join("namespace"), "monitoring\n").unwrap();

        for (host, expected) in
            [("10.96.0.1", "https://10.96.0.1:6443/"), ("fd00::1", "https://[fd00::1]:6443/")]
        {
            let variables = [("KUBERNETES_SERVICE_HOST", host), ("KUBERNETES_SERVICE_PORT", "6443")];
            let environment = Environment::from_pairs(variables);
            let env = HostEnvironment { environment, service_account: account.path().to_owned() };

            let Server { url, client, .. } = Access::detect(&env).server(&env).unwrap();

            assert_eq!(url.as_str(), expected);
            assert_eq!(Path::new(&client.bearer_token_file), account.path().join("token"));
            assert_eq!(Path::new(&client.tls_config.ca_file), account.path().join("ca.crt"));
            assert_eq!(env.namespace().unwrap(), "monitoring");
        }
    }

    #[test]
    fn kubeconfig_variable_precedes_the_home_directory() {
        let home = tempfile::tempdir().unwrap();
        let default = home.path().join(".kube/config");
        let named = home.path().join("named");
        std::fs::create_dir(home.path().join(".kube")).unwrap();
        std::fs::write(&default, "").unwrap();
        std::fs::write(&named, "").unwrap();

        let detect = |kubeconfig: &str| {
            let variables = [("HOME", home.path().to_str().unwrap()), ("KUBECONFIG", kubeconfig)];
            let environment = Environment::from_pairs(variables);
            Access::detect(&HostEnvironment { environment, service_account: PathBuf::new() })
        };

        assert_eq!(detect(named.to_str().unwrap()), Access::Kubeconfig(named));
        assert_eq!(detect(""), Access::Kubeconfig(default));
    }
}
