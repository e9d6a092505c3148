//! Parses MongoDB connection strings (<https://www.mongodb.com/docs/manual/reference/connection-string/>).

use std::collections::BTreeMap;

use net::TlsConfig;
use percent_encoding::percent_decode_str;
use syntax::Secret;

const FORMAT_HINT: &str = "use mongodb://user:password@host:27017/, and escape the user and password: %40 for @, %3A for :, %2F \
     for /, %25 for %";

/// A connection string.
#[derive(Clone, Debug)]
pub struct Uri {
    pub hosts: Vec<(String, u16)>,
    pub user: String,
    pub password: Secret,
    /// Whether the scheme is `mongodb+srv`, in which case `hosts` holds the name to resolve.
    pub is_srv: bool,
    database: String,
    auth_source: String,
    pub mechanism: Option<String>,
    pub tls: Option<TlsConfig>,
    /// The hosts and ports as written, used for the `instance` label.
    pub instance: String,
}

/// Parses `HOST` or `HOST:PORT`. The port defaults to 27017.
pub fn host(text: &str) -> Option<(String, u16)> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && (!host.contains(':') || host.ends_with(']')) => {
            Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
        }
        _ if text.is_empty() => None,
        _ => Some((text.trim_matches(['[', ']']).to_owned(), 27017)),
    }
}

impl Uri {
    /// Parses a connection string. Errors do not quote it, because it contains a password.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let srv = text.strip_prefix("mongodb+srv://");
        let rest = srv.or_else(|| text.strip_prefix("mongodb://"));
        let rest = rest.ok_or_else(|| format!("mongodb_uri is invalid; {FORMAT_HINT}"))?;
        let (authority, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = authority.split_once('/').unwrap_or((authority, ""));
        let (userinfo, hosts) = authority.rsplit_once('@').unwrap_or(("", authority));
        let (user, password) = userinfo.split_once(':').unwrap_or((userinfo, ""));
        let options = options(query);
        let option = |name: &str| options.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let mechanism = option("authmechanism").map(str::to_owned);
        if let Some(other) = mechanism.as_ref().filter(|name| !name.starts_with("SCRAM-SHA-")) {
            return Err(format!("mongodb_uri: authMechanism {other} is not supported; use SCRAM-SHA-256"));
        }
        let percent_decode = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let servers = hosts.split(',').map(host).collect::<Option<Vec<_>>>();
        Ok(Self {
            hosts: servers
                .ok_or_else(|| format!("mongodb_uri has a missing host or an invalid port; {FORMAT_HINT}"))?,
            user: percent_decode(user),
            password: percent_decode(password).as_str().into(),
            is_srv: srv.is_some(),
            database: percent_decode(database),
            auth_source: option("authsource").unwrap_or_default().to_owned(),
            mechanism,
            tls: tls(&option, srv.is_some())?,
            instance: hosts.to_owned(),
        })
    }

    /// Returns the database to authenticate against.
    pub fn auth_source(&self) -> &str {
        [&*self.auth_source, &self.database].into_iter().find(|name| !name.is_empty()).unwrap_or("admin")
    }

    /// Adds the options from a TXT record. Options in the URI take precedence.
    pub fn add_txt_options(&mut self, query: &str) {
        if self.auth_source.is_empty()
            && let Some(source) = options(query).remove("authsource")
        {
            self.auth_source = source;
        }
    }
}

/// Parses a query string. Option names are case-insensitive.
fn options(query: &str) -> BTreeMap<String, String> {
    let options = url::form_urlencoded::parse(query.as_bytes());
    options.map(|(name, value)| (name.to_lowercase(), value.into_owned())).collect()
}

/// Builds the TLS configuration. Without a `tls` or `ssl` option, TLS is used for `mongodb+srv` or if a
/// certificate file is given.
fn tls<'a>(option: &impl Fn(&str) -> Option<&'a str>, srv: bool) -> Result<Option<TlsConfig>, String> {
    let is_set = |names: [&str; 2]| names.iter().find_map(|name| option(name)) == Some("true");
    let tls_option = option("tls").or_else(|| option("ssl"));
    let files = ["tlscafile", "tlscertificatekeyfile"];
    let uses_tls = match tls_option {
        Some(value) => value == "true",
        None => srv || files.iter().any(|name| option(name).is_some()),
    };
    if !uses_tls {
        return Ok(None);
    }
    let file = |name: &str| option(name).unwrap_or_default().to_owned();
    // One file contains both the certificate and the key.
    let key = file("tlscertificatekeyfile");
    let tls = TlsConfig {
        ca_file: file("tlscafile"),
        cert_file: key.clone(),
        key_file: key,
        insecure_skip_verify: is_set(["tlsinsecure", "tlsallowinvalidcertificates"]),
        ..TlsConfig::default()
    };
    tls.validate()?;
    Ok(Some(tls))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_connection_string() {
        let uri =
            Uri::parse("mongodb://m%40e:p%3Aw@a,[::1]:1/shop?authSource=admin&tls=true&tlsInsecure=true")
                .unwrap();
        assert_eq!(uri.hosts, [("a".to_owned(), 27017), ("::1".to_owned(), 1)]);
        assert_eq!((&*uri.user, uri.password.expose(), uri.auth_source()), ("m@e", "p:w", "admin"));
        assert!(uri.tls.unwrap().insecure_skip_verify && uri.instance == "a,[::1]:1");
        let mut uri = Uri::parse("mongodb+srv://a.b.c/shop").unwrap();
        assert!(uri.is_srv && uri.tls.is_some() && uri.auth_source() == "shop");
        uri.add_txt_options("authSource=users&replicaSet=r");
        assert_eq!(uri.auth_source(), "users");
        assert!(Uri::parse("mongodb+srv://a.b.c/?tls=false").unwrap().tls.is_none());
        for invalid in
            ["http://a", "mongodb://", "mongodb://secret@a:b", "mongodb://secret@a/?authMechanism=PLAIN"]
        {
            let error = Uri::parse(invalid).unwrap_err();
            assert!(error.starts_with("mongodb_uri") && !error.contains("secret"), "{error}");
        }
    }
}
