//! Parses MongoDB connection strings (<https://www.mongodb.com/docs/manual/reference/connection-string/>).

use std::collections::BTreeMap;
use std::path::PathBuf;

use net::TlsConfig;
use percent_encoding::percent_decode_str;
use syntax::Secret;

const FORMAT_HINT: &str = "use mongodb://user:password@host:27017/, and escape the user and password: %40 for @, %3A for :, %2F \
     for /, %25 for %";

/// The older names of options, each with its current name.
const ALIASES: [(&str, &str); 5] = [
    ("ssl", "tls"),
    ("sslcertificateauthorityfile", "tlscafile"),
    ("sslclientcertificatekeyfile", "tlscertificatekeyfile"),
    ("sslclientcertificatekeypassword", "tlscertificatekeyfilepassword"),
    ("sslinsecure", "tlsinsecure"),
];

/// The options that enable TLS implicitly.
const IMPLY_TLS: [&str; 5] = [
    "tlscafile",
    "tlscertificatefile",
    "tlscertificatekeyfile",
    "tlsdisableocspendpointcheck",
    "tlsprivatekeyfile",
];

/// A connection string.
#[derive(Clone, Debug)]
pub struct Uri {
    pub hosts: Vec<Address>,
    pub user: String,
    pub password: Secret,
    /// The session token of temporary AWS credentials.
    pub aws_session_token: Option<Secret>,
    /// Whether the scheme is `mongodb+srv`, in which case `hosts` holds the name to resolve.
    pub is_srv: bool,
    /// The service name in SRV queries.
    pub srv_service: String,
    database: String,
    auth_source: String,
    pub mechanism: Mechanism,
    pub tls: Option<TlsConfig>,
    /// The hosts and ports as written, used for the `instance` label.
    pub instance: String,
    /// Descriptions of the options that cannot take effect.
    pub warnings: Vec<&'static str>,
}

/// The address of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    Tcp(String, u16),
    Unix(PathBuf),
}

impl Address {
    /// Parses a TCP address or the percent-encoded path of a Unix socket.
    fn parse(text: &str) -> Option<Self> {
        let decoded = percent_decode(text);
        if decoded.contains('/') && decoded.ends_with("sock") {
            return Some(Self::Unix(decoded.into()));
        }
        Self::parse_tcp(text)
    }

    /// Parses `HOST` or `HOST:PORT`. The port defaults to 27017.
    pub fn parse_tcp(text: &str) -> Option<Self> {
        match text.rsplit_once(':') {
            Some((host, port)) if !host.is_empty() && (!host.contains(':') || host.ends_with(']')) => {
                Some(Self::Tcp(host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
            }
            _ if text.is_empty() => None,
            _ => Some(Self::Tcp(text.trim_matches(['[', ']']).to_owned(), 27017)),
        }
    }
}

/// An authentication mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanism {
    /// The strongest SCRAM variant that the server supports for the user.
    Negotiated,
    ScramSha1,
    ScramSha256,
    X509,
    Aws,
    /// A cleartext password, which the server verifies with LDAP.
    Plain,
}

impl Mechanism {
    fn parse(name: &str) -> Result<Self, String> {
        match name.to_uppercase().as_str() {
            "" => Ok(Self::Negotiated),
            "SCRAM-SHA-1" => Ok(Self::ScramSha1),
            "MONGODB-X509" => Ok(Self::X509),
            "MONGODB-AWS" => Ok(Self::Aws),
            "PLAIN" => Ok(Self::Plain),
            other if other.starts_with("SCRAM-SHA-") => Ok(Self::ScramSha256),
            _ => Err(format!(
                "mongodb_uri: authMechanism {name} is not supported; use SCRAM-SHA-256, SCRAM-SHA-1, \
                 MONGODB-X509, MONGODB-AWS or PLAIN"
            )),
        }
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
        let mechanism = Mechanism::parse(option("authmechanism").unwrap_or_default())?;
        check_credentials(mechanism, user, password, &option)?;
        let properties = option("authmechanismproperties").filter(|_| mechanism == Mechanism::Aws);
        let aws_session_token = properties.map(|text| aws_session_token(text, user)).transpose()?;
        let tls = tls(&option, srv.is_some())?;
        let warnings = warnings(&option, mechanism, tls.as_ref());
        let servers = hosts.split(',').map(Address::parse).collect::<Option<Vec<_>>>();
        Ok(Self {
            hosts: servers
                .ok_or_else(|| format!("mongodb_uri has a missing host or an invalid port; {FORMAT_HINT}"))?,
            user: percent_decode(user),
            password: percent_decode(password).as_str().into(),
            aws_session_token,
            is_srv: srv.is_some(),
            srv_service: option("srvservicename").unwrap_or("mongodb").to_owned(),
            database: percent_decode(database),
            auth_source: option("authsource").unwrap_or_default().to_owned(),
            mechanism,
            tls,
            instance: hosts.to_owned(),
            warnings,
        })
    }

    /// Returns the database that contains a SCRAM user.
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

fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Parses a query string, whose separators are `&` and `;`. Names are lowercased and aliases are resolved.
fn options(query: &str) -> BTreeMap<String, String> {
    let mut options = BTreeMap::new();
    for (name, value) in query.split(';').flat_map(|part| url::form_urlencoded::parse(part.as_bytes())) {
        let name = name.to_lowercase();
        let current = ALIASES.iter().find(|(alias, _)| *alias == name).map(|(_, current)| *current);
        options.insert(current.map_or(name, str::to_owned), value.into_owned());
    }
    options
}

/// Rejects credentials that the mechanism cannot use.
fn check_credentials<'a>(
    mechanism: Mechanism,
    user: &str,
    password: &str,
    option: &impl Fn(&str) -> Option<&'a str>,
) -> Result<(), String> {
    let has_other_source = option("authsource").is_some_and(|source| source != "$external");
    let problem = match mechanism {
        Mechanism::X509 | Mechanism::Aws if has_other_source => {
            "MONGODB-X509 and MONGODB-AWS require authSource=$external; remove authSource"
        }
        Mechanism::X509 if !password.is_empty() => "MONGODB-X509 does not use a password; remove it",
        Mechanism::Plain if user.is_empty() || password.is_empty() => "PLAIN requires a user and a password",
        Mechanism::Aws if user.is_empty() != password.is_empty() => {
            "MONGODB-AWS requires both the access key ID and the secret key, or neither"
        }
        _ => return Ok(()),
    };
    Err(format!("mongodb_uri: {problem}"))
}

/// Parses the `authMechanismProperties` of `MONGODB-AWS`.
fn aws_session_token(properties: &str, user: &str) -> Result<Secret, String> {
    let problem = match properties.strip_prefix("AWS_SESSION_TOKEN:").filter(|token| !token.contains(',')) {
        None => "with MONGODB-AWS, authMechanismProperties must be AWS_SESSION_TOKEN:TOKEN",
        Some(_) if user.is_empty() => "AWS_SESSION_TOKEN requires the access key ID and the secret key",
        Some(token) => return Ok(token.into()),
    };
    Err(format!("mongodb_uri: {problem}"))
}

/// Describes the options that are accepted but cannot take effect.
fn warnings<'a>(
    option: &impl Fn(&str) -> Option<&'a str>,
    mechanism: Mechanism,
    tls: Option<&TlsConfig>,
) -> Vec<&'static str> {
    let mut warnings = Vec::new();
    if mechanism == Mechanism::X509 && tls.is_none_or(|tls| tls.cert_file.is_empty()) {
        warnings.push("mongodb_uri: MONGODB-X509 requires a client certificate; set tlsCertificateKeyFile");
    }
    if tls.is_none() && IMPLY_TLS.iter().any(|name| option(name).is_some()) {
        warnings.push("mongodb_uri: the tls option disables TLS, so the other TLS options are ignored");
    }
    if option("tlscertificatekeyfilepassword").is_some() {
        warnings.push("mongodb_uri: tlsCertificateKeyFilePassword is not supported; use an unencrypted key");
    }
    if option("loadbalanced") == Some("true") {
        warnings.push("mongodb_uri: loadBalanced is not supported; connect to each mongos directly");
    }
    warnings
}

/// Builds the TLS configuration. Without a `tls` or `ssl` option, TLS is used for `mongodb+srv` or if a
/// certificate file is given.
fn tls<'a>(option: &impl Fn(&str) -> Option<&'a str>, srv: bool) -> Result<Option<TlsConfig>, String> {
    let is_set = |names: [&str; 2]| names.iter().find_map(|name| option(name)) == Some("true");
    let uses_tls = match option("tls") {
        Some(value) => value == "true",
        None => srv || IMPLY_TLS.iter().any(|name| option(name).is_some()),
    };
    if !uses_tls {
        return Ok(None);
    }
    let file = |name: &str| option(name).unwrap_or_default().to_owned();
    let (cert_file, key_file) = match option("tlscertificatekeyfile") {
        Some(combined) => (combined.to_owned(), combined.to_owned()),
        None => (file("tlscertificatefile"), file("tlsprivatekeyfile")),
    };
    if cert_file.is_empty() != key_file.is_empty() {
        return Err("mongodb_uri: tlsCertificateFile and tlsPrivateKeyFile must be set together".to_owned());
    }
    let tls = TlsConfig {
        ca_file: file("tlscafile"),
        cert_file,
        key_file,
        insecure_skip_verify: is_set(["tlsinsecure", "tlsallowinvalidcertificates"]),
        ..TlsConfig::default()
    };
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
        assert_eq!(uri.hosts, [Address::Tcp("a".to_owned(), 27017), Address::Tcp("::1".to_owned(), 1)]);
        assert_eq!((&*uri.user, uri.password.expose(), uri.auth_source()), ("m@e", "p:w", "admin"));
        assert!(uri.tls.unwrap().insecure_skip_verify && uri.instance == "a,[::1]:1");
        let mut uri = Uri::parse("mongodb+srv://a.b.c/shop").unwrap();
        assert!(uri.is_srv && uri.tls.is_some() && uri.auth_source() == "shop");
        uri.add_txt_options("authSource=users&replicaSet=r");
        assert_eq!(uri.auth_source(), "users");
        assert!(Uri::parse("mongodb+srv://a.b.c/?tls=false").unwrap().tls.is_none());
        for invalid in [
            "http://a",
            "mongodb://",
            "mongodb://hunter2@a:b",
            "mongodb://hunter2@a/?authMechanism=PLAIN",
            "mongodb://hunter2@a/?authMechanism=GSSAPI",
            "mongodb://u:hunter2@a/?authMechanism=MONGODB-X509",
            "mongodb://a/?authMechanism=MONGODB-X509&authSource=admin",
            "mongodb://hunter2@a/?authMechanism=MONGODB-AWS",
            "mongodb://a/?authMechanism=MONGODB-AWS&authMechanismProperties=AWS_SESSION_TOKEN:hunter2",
            "mongodb://u:p@a/?authMechanism=MONGODB-AWS&authMechanismProperties=OTHER:hunter2",
            "mongodb://a/?tlsCertificateFile=c",
        ] {
            let error = Uri::parse(invalid).unwrap_err();
            assert!(error.starts_with("mongodb_uri") && !error.contains("hunter2"), "{error}");
        }
    }

    #[test]
    fn resolves_option_aliases() {
        let parse = |query: &str| Uri::parse(&format!("mongodb://a/?{query}")).unwrap().tls.unwrap();
        let tls = parse("sslCertificateAuthorityFile=ca;sslClientCertificateKeyFile=both&sslInsecure=true");
        assert_eq!((&*tls.ca_file, &*tls.cert_file, &*tls.key_file), ("ca", "both", "both"));
        assert!(tls.insecure_skip_verify);
        let tls = parse("tlsCertificateFile=cert&tlsPrivateKeyFile=key");
        assert_eq!((&*tls.cert_file, &*tls.key_file), ("cert", "key"));
        assert_eq!(parse("ssl=true"), TlsConfig::default());
        assert_eq!(Uri::parse("mongodb+srv://a.b.c/?srvServiceName=db").unwrap().srv_service, "db");
    }

    #[test]
    fn warns_about_options_without_effect() {
        for (query, count) in [
            ("authMechanism=MONGODB-X509", 1),
            ("authMechanism=MONGODB-X509&tlsCertificateKeyFile=both", 0),
            ("tls=false&tlsCAFile=ca", 1),
            ("sslClientCertificateKeyPassword=p&loadBalanced=true", 2),
        ] {
            assert_eq!(
                Uri::parse(&format!("mongodb://a/?{query}")).unwrap().warnings.len(),
                count,
                "{query}"
            );
        }
    }
}
