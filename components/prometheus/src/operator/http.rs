//! The HTTP client settings for a monitor's targets.

use net::{Authorization, BasicAuth, HttpClientConfig, OAuth2Config};
use syntax::Secret;

use super::secrets::{DataKind, Secrets};
use super::spec::{Http, KeySelector, SecretOrConfigMap, Tls};

/// Builds the client configuration, resolving Secrets and ConfigMaps in the monitor's namespace.
pub(super) fn client(http: &Http, namespace: &str, secrets: &Secrets) -> Result<HttpClientConfig, String> {
    let secret = |key: &KeySelector| secrets.value(DataKind::Secret, namespace, key);
    let secret_or_config_map =
        |source: &SecretOrConfigMap| match (&*source.secret.name, &*source.config_map.name) {
            ("", "") => Ok(Secret::default()),
            ("", _) => secrets.value(DataKind::ConfigMap, namespace, &source.config_map),
            _ => secret(&source.secret),
        };
    let mut config = HttpClientConfig {
        follow_redirects: http.follow_redirects.unwrap_or(true),
        enable_http2: http.enable_http2,
        bearer_token_file: http.bearer_token_file.clone(),
        ..HttpClientConfig::default()
    };
    if http.bearer_token_file.is_empty() {
        config.bearer_token = secret(&http.bearer_token_secret)?;
    }
    if let Some(basic) = &http.basic_auth {
        let (username, password) = (secret(&basic.username)?, secret(&basic.password)?);
        config.basic_auth =
            Some(BasicAuth { username: username.expose().to_owned(), password, ..BasicAuth::default() });
    }
    if let Some(authorization) = &http.authorization {
        let scheme = match authorization.scheme.trim() {
            "" => "Bearer",
            scheme => scheme,
        };
        config.authorization = Some(Authorization {
            scheme: scheme.to_owned(),
            credentials: secret(&authorization.credentials)?,
            credentials_file: String::new(),
        });
    }
    if let Some(oauth2) = &http.oauth2 {
        config.oauth2 = Some(OAuth2Config {
            client_id: secret_or_config_map(&oauth2.client_id)?.expose().to_owned(),
            client_secret: secret(&oauth2.client_secret)?,
            token_url: oauth2.token_url.parse().map_err(|error| format!("oauth2.tokenUrl {error}"))?,
            scopes: oauth2.scopes.clone(),
            endpoint_params: oauth2.endpoint_params.clone(),
            ..OAuth2Config::default()
        });
    }
    config.proxy.proxy_url = http.proxy_url.parse().map_err(|error| format!("proxyUrl {error}"))?;
    config.proxy.no_proxy.clone_from(&http.no_proxy);
    config.proxy.proxy_from_environment = http.proxy_from_environment;
    let Tls { ca, cert, key_secret, ca_file, cert_file, key_file, server_name, insecure_skip_verify } =
        &http.tls_config;
    let tls = &mut config.tls_config;
    tls.ca_pem = secret_or_config_map(ca)?.expose().to_owned();
    tls.cert_pem = secret_or_config_map(cert)?.expose().to_owned();
    tls.key_pem = secret(key_secret)?;
    tls.ca_file.clone_from(ca_file);
    tls.cert_file.clone_from(cert_file);
    tls.key_file.clone_from(key_file);
    tls.server_name.clone_from(server_name);
    tls.insecure_skip_verify = *insecure_skip_verify;
    Ok(config)
}

/// Rejects file references, which would let a monitor's author read local files.
pub(super) fn reject_files(http: &Http) -> Result<(), String> {
    let Tls { ca_file, cert_file, key_file, .. } = &http.tls_config;
    for (field, value, alternative) in [
        ("bearerTokenFile", &http.bearer_token_file, "authorization"),
        ("tlsConfig.caFile", ca_file, "tlsConfig.ca"),
        ("tlsConfig.certFile", cert_file, "tlsConfig.cert"),
        ("tlsConfig.keyFile", key_file, "tlsConfig.keySecret"),
    ] {
        if !value.is_empty() {
            return Err(format!(
                "{field} is only allowed in ServiceMonitors with allow_arbitrary_file_access = true; use \
                 {alternative} instead"
            ));
        }
    }
    Ok(())
}
