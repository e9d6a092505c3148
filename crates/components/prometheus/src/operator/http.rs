//! The HTTP client settings for a monitor's targets.

use net::{Authorization, BasicAuth, HttpClientConfig, OAuth2Config, ProxyConfig, TlsConfig};
use syntax::Secret;

use super::secrets::{DataKind, Secrets};
use super::spec::{self, Http, KeySelector, OAuth2, Proxy, SecretOrConfigMap, Tls};

/// Builds the client configuration, resolving Secrets and ConfigMaps in the monitor's namespace.
pub(super) fn client(http: &Http, namespace: &str, secrets: &Secrets) -> Result<HttpClientConfig, String> {
    let resolver = Resolver { namespace, secrets };
    let has_token_file = !http.bearer_token_file.is_empty();

    Ok(HttpClientConfig {
        follow_redirects: http.follow_redirects.unwrap_or(true),
        enable_http2: http.enable_http2,
        bearer_token_file: http.bearer_token_file.clone(),
        bearer_token: if has_token_file {
            Secret::default()
        } else {
            resolver.secret(&http.bearer_token_secret)?
        },
        basic_auth: http.basic_auth.as_ref().map(|basic| resolver.basic_auth(basic)).transpose()?,
        authorization: http
            .authorization
            .as_ref()
            .map(|header| resolver.authorization(header))
            .transpose()?,
        oauth2: http.oauth2.as_ref().map(|oauth2| resolver.oauth2(oauth2)).transpose()?,
        proxy: resolver.proxy(&http.proxy)?,
        tls_config: resolver.tls(&http.tls_config)?,
        ..HttpClientConfig::default()
    })
}

/// Resolves the references of one monitor.
struct Resolver<'a> {
    namespace: &'a str,
    secrets: &'a Secrets,
}

impl Resolver<'_> {
    fn secret(&self, key: &KeySelector) -> Result<Secret, String> {
        self.secrets.value(DataKind::Secret, self.namespace, key)
    }

    /// Returns a value that is not confidential, such as a certificate.
    fn text(&self, source: &SecretOrConfigMap) -> Result<String, String> {
        let value = if source.secret.name.is_empty() {
            self.secrets.value(DataKind::ConfigMap, self.namespace, &source.config_map)?
        } else {
            self.secret(&source.secret)?
        };
        Ok(value.expose().to_owned())
    }

    fn basic_auth(&self, basic: &spec::BasicAuth) -> Result<BasicAuth, String> {
        Ok(BasicAuth {
            username: self.secret(&basic.username)?.expose().to_owned(),
            password: self.secret(&basic.password)?,
            ..BasicAuth::default()
        })
    }

    fn authorization(&self, authorization: &spec::Authorization) -> Result<Authorization, String> {
        let scheme = match authorization.scheme.trim() {
            "" => "Bearer",
            scheme => scheme,
        };

        Ok(Authorization {
            scheme: scheme.to_owned(),
            credentials: self.secret(&authorization.credentials)?,
            credentials_file: String::new(),
        })
    }

    fn oauth2(&self, oauth2: &OAuth2) -> Result<OAuth2Config, String> {
        Ok(OAuth2Config {
            client_id: self.text(&oauth2.client_id)?,
            client_secret: self.secret(&oauth2.client_secret)?,
            token_url: oauth2.token_url.parse().map_err(|error| format!("oauth2.tokenUrl {error}"))?,
            scopes: oauth2.scopes.clone(),
            endpoint_params: oauth2.endpoint_params.clone(),
            proxy: self.proxy(&oauth2.proxy)?,
            tls_config: self.tls(&oauth2.tls_config)?,
            ..OAuth2Config::default()
        })
    }

    fn proxy(&self, proxy: &Proxy) -> Result<ProxyConfig, String> {
        let mut config = ProxyConfig {
            proxy_url: proxy.proxy_url.parse().map_err(|error| format!("proxyUrl {error}"))?,
            no_proxy: proxy.no_proxy.clone(),
            proxy_from_environment: proxy.proxy_from_environment,
            ..ProxyConfig::default()
        };

        for (name, keys) in &proxy.proxy_connect_header {
            let values = keys.iter().map(|key| self.secret(key)).collect::<Result<_, _>>()?;
            config.proxy_connect_header.insert(name.clone(), values);
        }
        Ok(config)
    }

    fn tls(&self, tls: &Tls) -> Result<TlsConfig, String> {
        let version = |field: &str, text: &str| match text {
            "" => Ok(None),
            text => text
                .parse::<net::TlsVersion>()
                .map(Some)
                .map_err(|error| format!("tlsConfig.{field}: {error}")),
        };

        Ok(TlsConfig {
            ca_pem: self.text(&tls.ca)?,
            cert_pem: self.text(&tls.cert)?,
            key_pem: self.secret(&tls.key_secret)?,
            ca_file: tls.ca_file.clone(),
            cert_file: tls.cert_file.clone(),
            key_file: tls.key_file.clone(),
            server_name: tls.server_name.clone(),
            insecure_skip_verify: tls.insecure_skip_verify,
            min_version: version("minVersion", &tls.min_version)?,
            max_version: version("maxVersion", &tls.max_version)?,
        })
    }
}

/// Rejects file references, which would let a monitor's author read local files.
pub(super) fn reject_files(http: &Http) -> Result<(), String> {
    reject_file("bearerTokenFile", &http.bearer_token_file, "authorization")?;

    for tls in std::iter::once(&http.tls_config).chain(http.oauth2.as_ref().map(|oauth2| &oauth2.tls_config))
    {
        reject_file("tlsConfig.caFile", &tls.ca_file, "tlsConfig.ca")?;
        reject_file("tlsConfig.certFile", &tls.cert_file, "tlsConfig.cert")?;
        reject_file("tlsConfig.keyFile", &tls.key_file, "tlsConfig.keySecret")?;
    }
    Ok(())
}

fn reject_file(field: &str, path: &str, alternative: &str) -> Result<(), String> {
    if path.is_empty() {
        return Ok(());
    }

    Err(format!(
        "{field} is only allowed in ServiceMonitors with allow_arbitrary_file_access = true, or in a \
         namespace of --operator.file-access-namespaces; use {alternative} instead"
    ))
}
