//! Reads the cluster and the user of a kubeconfig's current context. Errors never quote the content, which
//! contains secrets.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use net::{BasicAuth, ClassifiedError, HttpClientConfig};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use syntax::Secret;
use url::Url;

use crate::access::Server;
use crate::exec::Plugin;
use crate::object::nullable;

/// The size limit of a kubeconfig, which takes a few kilobytes per cluster.
const MAX_FILE: u64 = 4 << 20;

#[derive(Deserialize, Default)]
#[serde(rename_all = "kebab-case", default)]
struct Kubeconfig {
    current_context: String,
    // kubectl writes `null` for a list that is empty.
    contexts: Option<Vec<Named<Context>>>,
    clusters: Option<Vec<Named<Cluster>>>,
    users: Option<Vec<Named<Identity>>>,
    /// The directory that its paths are relative to.
    #[serde(skip)]
    folder: PathBuf,
}

#[derive(Deserialize)]
#[serde(bound = "T: Deserialize<'de> + Default")]
struct Named<T> {
    name: String,
    #[serde(alias = "context", alias = "cluster", alias = "user", deserialize_with = "nullable")]
    value: T,
}

#[derive(Deserialize, Default)]
struct Context {
    #[serde(default)]
    cluster: String,
    #[serde(default)]
    user: String,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "kebab-case", default)]
struct Cluster {
    server: String,
    certificate_authority: String,
    certificate_authority_data: String,
    insecure_skip_tls_verify: bool,
    tls_server_name: String,
    proxy_url: String,
    #[serde(deserialize_with = "nullable")]
    extensions: Vec<Extension>,
}

#[derive(Deserialize)]
struct Extension {
    name: String,
    #[serde(default)]
    extension: Value,
}

#[derive(Deserialize, Default)]
#[serde(rename_all = "kebab-case", default)]
struct Identity {
    token: String,
    #[serde(rename = "tokenFile")]
    token_file: String,
    client_certificate: String,
    client_certificate_data: String,
    client_key: String,
    client_key_data: String,
    username: String,
    password: String,
    #[serde(rename = "as")]
    acts_as: String,
    as_uid: String,
    #[serde(deserialize_with = "nullable")]
    as_groups: Vec<String>,
    as_user_extra: Option<IgnoredAny>,
    exec: Option<Plugin>,
    auth_provider: Option<IgnoredAny>,
}

/// The source of the credentials.
pub(crate) enum User {
    /// The client configuration contains them.
    Configured,
    /// A plugin provides and renews them.
    Plugin(Box<Plugin>),
}

/// Returns the API server and client settings of the current context. With several files, the first current
/// context and the first entry of each name take precedence (client-go's `clientcmd/loader.go`).
pub(crate) fn read(paths: &[PathBuf]) -> Result<Server, ClassifiedError> {
    let parse = |path: &PathBuf| {
        parse_file(path).map_err(|error| error.context(format_args!("kubeconfig {}", path.display())))
    };
    let files: Vec<Kubeconfig> = paths.iter().map(parse).collect::<Result<_, _>>()?;
    resolve_context(&files).map_err(|error| {
        let paths: Vec<String> = paths.iter().map(|path| path.display().to_string()).collect();
        error.context(format_args!("kubeconfig {}", paths.join(":")))
    })
}

fn parse_file(path: &Path) -> Result<Kubeconfig, ClassifiedError> {
    let metadata = std::fs::metadata(path).map_err(net::classified)?;
    if metadata.len() > MAX_FILE {
        return Err(format!("the file is larger than {MAX_FILE} bytes; check the path").into());
    }
    let text = syntax::read_text(path).map_err(net::classified)?;
    let file: Option<Kubeconfig> = serde_saphyr::from_str(&text).map_err(|error| match error.location() {
        Some(location) => format!("invalid kubeconfig (line {})", location.line()),
        None => "invalid kubeconfig".to_owned(),
    })?;
    Ok(Kubeconfig { folder: path.parent().unwrap_or(Path::new("")).to_owned(), ..file.unwrap_or_default() })
}

fn resolve_context(files: &[Kubeconfig]) -> Result<Server, ClassifiedError> {
    let current = files.iter().map(|file| file.current_context.as_str()).find(|name| !name.is_empty());
    let (context, _) = find_named(files, |file| file.contexts.as_deref(), current.unwrap_or_default())
        .ok_or("the context named by current-context was not found")?;
    let (cluster, cluster_dir) = find_named(files, |file| file.clusters.as_deref(), &context.cluster)
        .ok_or("the cluster of the current context was not found")?;
    let anonymous = Identity::default();
    let (identity, user_dir) = match context.user.as_str() {
        "" => (&anonymous, cluster_dir),
        name => find_named(files, |file| file.users.as_deref(), name)
            .ok_or("the user of the current context was not found")?,
    };
    if identity.auth_provider.is_some() {
        return Err(
            "the user has an auth-provider, which Kubernetes no longer supports; regenerate the user with \
             the cloud provider's tool so that it uses exec"
                .into(),
        );
    }
    if identity.as_user_extra.is_some() {
        return Err(
            "the user has as-user-extra, which is not supported; remove it, or use a dedicated account"
                .into(),
        );
    }
    let url = Url::parse(&cluster.server).map_err(|error| format!("invalid cluster server: {error}"))?;
    if !matches!(url.scheme(), "https" | "http") || url.host_str().is_none() {
        return Err("the cluster server must be an http or https URL".into());
    }
    // client-go runs no plugin for a user with static credentials (`UpdateTransportConfig` in `auth/exec`).
    let Identity { token, token_file, username, client_certificate, client_certificate_data, .. } = identity;
    let static_credentials = [token, token_file, username, client_certificate, client_certificate_data];
    let user =
        match identity.exec.as_ref().filter(|_| static_credentials.iter().all(|value| value.is_empty())) {
            Some(plugin) => {
                User::Plugin(Box::new(plugin.clone().resolve(user_dir, || cluster.exec_info(cluster_dir))?))
            }
            None => User::Configured,
        };
    Ok(Server { url, client: client_config(cluster, cluster_dir, identity, user_dir)?, user })
}

impl Cluster {
    /// Returns the cluster information for a credential plugin, in the format of its protocol.
    fn exec_info(&self, dir: &Path) -> Result<Value, ClassifiedError> {
        let authority = match (&*self.certificate_authority_data, &*self.certificate_authority) {
            ("", "") => String::new(),
            ("", file) => STANDARD.encode(std::fs::read(dir.join(file)).map_err(|error| {
                net::classified(error).context("cannot read the cluster's certificate-authority")
            })?),
            (data, _) => data.to_owned(),
        };
        let extension =
            self.extensions.iter().find(|entry| entry.name == "client.authentication.k8s.io/exec");
        Ok(json!({
            "server": self.server,
            "tls-server-name": self.tls_server_name,
            "insecure-skip-tls-verify": self.insecure_skip_tls_verify,
            "certificate-authority-data": authority,
            "proxy-url": self.proxy_url,
            "config": extension.map(|entry| &entry.extension),
        }))
    }
}

/// Returns the first entry with this name, and the directory of its file.
fn find_named<'a, T: 'a>(
    files: &'a [Kubeconfig],
    list: impl Fn(&'a Kubeconfig) -> Option<&'a [Named<T>]>,
    name: &str,
) -> Option<(&'a T, &'a Path)> {
    files.iter().find_map(|file| {
        let entry = list(file)?.iter().find(|entry| entry.name == name)?;
        Some((&entry.value, file.folder.as_path()))
    })
}

/// Builds the client settings. As in client-go, inline data overrides files, and a token file overrides a
/// token. Paths are relative to the kubeconfig that contains them.
fn client_config(
    cluster: &Cluster,
    cluster_dir: &Path,
    user: &Identity,
    user_dir: &Path,
) -> Result<HttpClientConfig, String> {
    let resolve_path = |dir: &Path, path: &str, data: &str| match (path, data) {
        ("", _) => String::new(),
        (_, data) if !data.is_empty() => String::new(),
        (path, _) => dir.join(path).display().to_string(),
    };
    let mut config = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };
    let tls = &mut config.tls_config;
    tls.ca_pem = decode_pem("certificate-authority-data", &cluster.certificate_authority_data)?;
    tls.ca_file =
        resolve_path(cluster_dir, &cluster.certificate_authority, &cluster.certificate_authority_data);
    tls.cert_pem = decode_pem("client-certificate-data", &user.client_certificate_data)?;
    tls.cert_file = resolve_path(user_dir, &user.client_certificate, &user.client_certificate_data);
    tls.key_pem = Secret::new(decode_pem("client-key-data", &user.client_key_data)?);
    tls.key_file = resolve_path(user_dir, &user.client_key, &user.client_key_data);
    tls.server_name.clone_from(&cluster.tls_server_name);
    tls.insecure_skip_verify = cluster.insecure_skip_tls_verify;
    if !user.token_file.is_empty() {
        config.bearer_token_file = resolve_path(user_dir, &user.token_file, "");
    } else if !user.token.is_empty() {
        config.bearer_token = Secret::new(user.token.as_str());
    } else if !user.username.is_empty() {
        let password = Secret::new(user.password.as_str());
        config.basic_auth =
            Some(BasicAuth { username: user.username.clone(), password, ..BasicAuth::default() });
    }
    // As client-go does.
    config.proxy.proxy_from_environment = cluster.proxy_url.is_empty();
    config.proxy.proxy_url =
        cluster.proxy_url.parse().map_err(|error| format!("the cluster's proxy-url {error}"))?;
    let impersonation = [
        ("Impersonate-User", std::slice::from_ref(&user.acts_as)),
        ("Impersonate-Uid", std::slice::from_ref(&user.as_uid)),
        ("Impersonate-Group", &user.as_groups),
    ];
    for (header, values) in impersonation {
        let values: Vec<Secret> = values
            .iter()
            .filter(|value| !value.is_empty())
            .map(|value| Secret::new(value.as_str()))
            .collect();
        if !values.is_empty() {
            config.http_headers.insert(header.to_owned(), values);
        }
    }
    Ok(config)
}

fn decode_pem(field: &str, data: &str) -> Result<String, String> {
    let bytes = STANDARD.decode(data.trim()).map_err(|_| format!("{field} is not valid base64"))?;
    String::from_utf8(bytes).map_err(|_| format!("{field} is not PEM text"))
}
