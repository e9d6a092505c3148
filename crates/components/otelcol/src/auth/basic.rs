//! `otelcol.auth.basic`: HTTP Basic authentication.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use component::ClassifiedError;
use http::{HeaderMap, header};
use net::{BasicAuth, HttpClientConfig};
use otlp::NameValuePairs;
use syntax::{Block, Secret};

use super::{Authenticate, Client, RequestAuthenticator, secrets_equal};
use crate::output::DebugMetrics;

/// Provides HTTP Basic authentication. Exporters use it to send a username and password, and receivers use it
/// to verify the credentials of incoming requests.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::validate")]
pub struct Arguments {
    /// Username that exporters send and receivers accept. Requires `password`.
    pub username: String,
    /// Password for `username`.
    pub password: Secret,
    /// Credentials that exporters send. Takes precedence over the top-level `username` and `password`.
    #[syntax(block)]
    pub client_auth: Option<ClientAuth>,
    /// Users that receivers accept in addition to `username`, in Apache `htpasswd` format. Passwords may be
    /// bcrypt hashes, `{SHA}` hashes or plain text.
    #[syntax(block)]
    pub htpasswd: Option<Htpasswd>,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// Credentials that exporters send. Takes precedence over the top-level `username` and `password`.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct ClientAuth {
    /// Username that exporters send.
    pub username: String,
    /// Path of a file that contains the username. Takes precedence over `username`.
    pub username_file: String,
    /// Password that exporters send.
    pub password: Secret,
    /// Path of a file that contains the password. Takes precedence over `password`. The file is reloaded when
    /// it changes.
    pub password_file: String,
}

/// Users that receivers accept in addition to `username`, in Apache `htpasswd` format. Passwords may be
/// bcrypt hashes, `{SHA}` hashes or plain text.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Htpasswd {
    /// Path of an `htpasswd` file with one `USER:PASSWORD` entry per line.
    pub file: String,
    /// Contents of an `htpasswd` file. These entries take precedence over entries for the same user in
    /// `file`.
    pub inline: Secret,
}

impl Arguments {
    fn validate(&self) -> Result<(), String> {
        let has_credentials = !self.username.is_empty() || !self.password.is_empty();
        if !has_credentials && self.client_auth.is_none() && self.htpasswd.is_none() {
            return Err("no credential source provided: set username and password, client_auth or htpasswd"
                .to_owned());
        }
        if !self.username.is_empty() && self.password.is_empty() {
            return Err("`username` requires `password`".to_owned());
        }
        Ok(())
    }
}

/// The `otelcol.auth.basic` component.
pub struct Basic;

impl Authenticate for Basic {
    const NAME: &'static str = "otelcol.auth.basic";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let basic = match &arguments.client_auth {
            Some(client) if !client.username_file.is_empty() => {
                let username = net::secret_from_file(&client.username_file)?;
                (username.expose().to_owned(), client.password.clone(), client.password_file.clone())
            }
            Some(client) => (client.username.clone(), client.password.clone(), client.password_file.clone()),
            None => (arguments.username.clone(), arguments.password.clone(), String::new()),
        };
        let (username, password, password_file) = basic;
        let password = if password_file.is_empty() { password } else { Secret::default() };
        let basic_auth = Some(BasicAuth { username, password, password_file, ..BasicAuth::default() });
        Ok(Client {
            http: HttpClientConfig { basic_auth, ..HttpClientConfig::default() },
            ..Client::default()
        })
    }

    fn server(arguments: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        let mut users = Users(Vec::new());
        if let Some(htpasswd) = &arguments.htpasswd {
            users.add(htpasswd.inline.expose())?;
            if !htpasswd.file.is_empty() {
                users.add(net::secret_from_file(&htpasswd.file)?.expose())?;
            }
        }
        if !arguments.username.is_empty() {
            users.0.push((arguments.username.clone(), arguments.password.clone()));
        }
        if users.0.is_empty() {
            return Err(
                "no users are configured for receivers: set username and password, or htpasswd".into()
            );
        }
        Ok(Box::new(users))
    }
}

/// Prefixes of unsupported hashes that Alloy accepts (`DefaultSystems` in go-htpasswd). The first is the
/// default of `htpasswd`. They are rejected because, treated as plain text, the hash would be the password.
const UNSUPPORTED_HASHES: [&str; 5] = ["$apr1$", "$1$", "$5$", "$6$", "{SSHA}"];

/// Usernames with their passwords or hashes. If a name occurs more than once, the first entry applies.
struct Users(Vec<(String, Secret)>);

impl Users {
    fn add(&mut self, lines: &str) -> Result<(), String> {
        let lines = lines.split(['\r', '\n']).map(str::trim);
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let Some((name, password)) = line.split_once(':') else {
                // The line is not logged, because it can be a password.
                tracing::warn!("ignoring an htpasswd line without a colon; the format is USER:PASSWORD");
                continue;
            };
            if let Some(kind) = UNSUPPORTED_HASHES.into_iter().find(|kind| password.starts_with(kind)) {
                return Err(format!(
                    "htpasswd: the password of {name:?} uses the unsupported hash {kind}; regenerate it \
                     with `htpasswd -B`"
                ));
            }
            self.0.push((name.to_owned(), Secret::from(password)));
        }
        Ok(())
    }
}

impl RequestAuthenticator for Users {
    fn check(&self, headers: &HeaderMap) -> Result<NameValuePairs, &'static str> {
        const MISSING: &str = "missing Authorization header with Basic credentials";
        const INVALID: &str = "invalid username or password";
        let header =
            headers.get(header::AUTHORIZATION).and_then(|value| value.to_str().ok()).ok_or(MISSING)?;
        let (scheme, credentials) = header.split_once(' ').ok_or(MISSING)?;
        if !scheme.eq_ignore_ascii_case("basic") {
            return Err(MISSING);
        }
        let decoded =
            STANDARD.decode(credentials.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let decoded = decoded.ok_or(MISSING)?;
        let (name, password) = decoded.split_once(':').ok_or(MISSING)?;
        let (_, stored_password) = self.0.iter().find(|(expected, _)| expected == name).ok_or(INVALID)?;
        if !verify_password(stored_password.expose(), password) {
            return Err(INVALID);
        }
        Ok(vec![("username".into(), name.into()), ("raw".into(), credentials.into())])
    }
}

fn verify_password(expected: &str, provided: &str) -> bool {
    if expected.starts_with("$2") {
        return bcrypt::verify(provided, expected).unwrap_or(false);
    }
    if let Some(hash) = expected.strip_prefix("{SHA}") {
        let digest = ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, provided.as_bytes());
        return secrets_equal(hash, STANDARD.encode(digest).as_bytes());
    }
    secrets_equal(expected, provided.as_bytes())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use component::ErrorKind;

    use super::*;
    use crate::auth::Handler;
    use crate::client::ClientTls;
    use crate::server::HttpServer;

    fn arguments(source: &str) -> Arguments {
        syntax::decode_str(source, &syntax::Scope::new()).unwrap()
    }

    fn authenticate(authenticator: &dyn RequestAuthenticator, credentials: &str) -> Result<(), &'static str> {
        let mut headers = HeaderMap::new();
        let value = format!("Basic {}", STANDARD.encode(credentials));
        headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        authenticator.check(&headers).map(drop)
    }

    #[test]
    fn accepts_plain_hashed_and_top_level_users() {
        // `htpasswd -nbB -C 4 b secret`, `htpasswd -nbs c secret`
        let bcrypt = bcrypt::hash("secret", 4).unwrap();
        let lines = format!("a:secret\\nb:{bcrypt}\\nc:{{SHA}}5en6G6MezRroT3XKqkdPOmY/BfQ=");
        let source = format!("username = \"d\"\npassword = \"secret\"\nhtpasswd {{ inline = \"{lines}\" }}");
        let authenticator = Basic::server(&arguments(&source)).unwrap();
        for user in ["a", "b", "c", "d"] {
            assert_eq!(authenticate(&*authenticator, &format!("{user}:secret")), Ok(()), "{user}");
            assert!(authenticate(&*authenticator, &format!("{user}:wrong")).is_err(), "{user}");
        }
        assert!(
            authenticate(&*authenticator, "e:secret").is_err()
                && authenticator.check(&HeaderMap::new()).is_err()
        );
    }

    #[test]
    fn unsupported_hashes_and_comment_lines_grant_no_access() {
        let rejected =
            Basic::server(&arguments("htpasswd { inline = \"a:$apr1$salt$hash\" }")).err().unwrap().message;
        assert!(rejected.contains("htpasswd -B") && !rejected.contains("salt"), "{rejected}");
        let authenticator = Basic::server(&arguments("htpasswd { inline = \"a:b\\n#c:d\" }")).unwrap();
        assert!(
            authenticate(&*authenticator, "a:b").is_ok() && authenticate(&*authenticator, "#c:d").is_err()
        );
    }

    #[test]
    fn client_auth_takes_precedence_for_exporters() {
        let source = "username = \"a\"\npassword = \"b\"\nclient_auth { username = \"c\"\npassword = \"d\" }";
        let client = Basic::client(&arguments(source)).unwrap().http.basic_auth.unwrap();
        assert_eq!((client.username.as_str(), client.password.expose()), ("c", "d"));
        assert!(Basic::server(&arguments("client_auth { username = \"c\" }")).is_err());
    }

    #[test]
    fn htpasswd_file_supports_any_line_ending_and_encoding() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("htpasswd");
        let utf16: Vec<u8> = "\u{feff}a:1\r\nb:2\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for content in [&b"# users\ra:1\rb:2\r"[..], b"a:1\r\n\r\nb:2", b"\xef\xbb\xbfa:1\nb:2\n", &utf16] {
            std::fs::write(&path, content).unwrap();
            let authenticator =
                Basic::server(&arguments(&format!("htpasswd {{ file = {path:?} }}"))).unwrap();
            assert_eq!(
                [authenticate(&*authenticator, "a:1"), authenticate(&*authenticator, "b:2")],
                [Ok(()); 2],
                "{content:x?}"
            );
        }
    }

    #[test]
    fn unreadable_credential_file_keeps_its_kind_up_to_exporters_and_receivers() {
        /// Stands for a file without read permission, which root could still read.
        struct Unreadable;

        impl Authenticate for Unreadable {
            const NAME: &'static str = "test";
            type Arguments = Arguments;

            fn client(_: &Arguments) -> Result<Client, ClassifiedError> {
                Err(ErrorKind::PermissionDenied.error("cannot read user"))
            }

            fn server(_: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
                Err(ErrorKind::PermissionDenied.error("cannot read htpasswd"))
            }
        }

        let handler = Handler::new::<Unreadable>("a", &arguments("client_auth { username = \"c\" }"));
        let error = ClientTls::default().validate_client(Some(&handler), &BTreeMap::new()).unwrap_err();

        assert_eq!(error, ErrorKind::PermissionDenied.error("auth: a: cannot read user"));

        let defaults: HttpServer = syntax::decode_str("", &syntax::Scope::new()).unwrap();
        let server = HttpServer { auth: Some(handler), ..defaults };
        let error = server.config("127.0.0.1:0").err().unwrap();

        assert_eq!(error, ErrorKind::PermissionDenied.error("auth: a: cannot read htpasswd"));
    }
}
