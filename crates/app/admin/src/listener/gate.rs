//! The `http` block: authentication and TLS for the collector's own server.

use std::sync::Arc;

use arc_swap::ArcSwap;
use axum::http::{HeaderMap, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use component::{BuildError, ClassifiedError, Component, Context, Event, NoExports, RunError, Setup, Stop};
use net::server::{ClientAuth, ServerTlsConfig, TlsSource};
use net::{TlsPolicy, TlsVersion};
use runtime::Controller;
use sha2::{Digest as _, Sha256};
use syntax::{Block, Secret};

use crate::access::Denial;
use crate::base_path;
use crate::listener::filter::Filter;

/// Configures authentication and TLS for the collector's own HTTP server.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct Arguments {
    /// Authentication settings.
    #[syntax(block)]
    auth: Option<Auth>,
    /// Serves TLS instead of plaintext connections.
    #[syntax(block)]
    tls: Option<Tls>,
}

/// Authentication settings.
#[derive(Block, Clone, Debug, PartialEq)]
struct Auth {
    /// Credentials for HTTP basic authentication.
    #[syntax(block)]
    basic: Option<Basic>,
    /// Selects the paths that require authentication. Without this block, all paths do.
    #[syntax(block)]
    filter: Option<Filter>,
}

/// Credentials for HTTP basic authentication.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Basic::check")]
struct Basic {
    /// User name that clients must send.
    #[syntax(required)]
    username: String,
    /// Password that clients must send. Must not be empty.
    #[syntax(required)]
    password: Secret,
}

impl Basic {
    /// Rejects an empty password, which an unset variable would produce and anyone could use.
    fn check(&self) -> Result<(), String> {
        if self.password.expose().is_empty() { Err("password must not be empty".to_owned()) } else { Ok(()) }
    }
}

/// Serves TLS instead of plaintext connections.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Tls::check")]
struct Tls {
    /// PEM-encoded server certificate.
    cert_pem: String,
    /// Path to the server certificate. It is reloaded when it changes.
    cert_file: String,
    /// PEM-encoded private key of the server.
    key_pem: Secret,
    /// Path to the server's private key. It is reloaded when it changes.
    key_file: String,
    /// PEM-encoded CA certificate for verifying clients.
    client_ca_pem: String,
    /// Path to the CA certificate for verifying clients. It is reloaded when it changes.
    client_ca_file: String,
    /// Client certificate policy: `NoClientCert` (the default), `RequestClientCert`, `RequireAnyClientCert`,
    /// `VerifyClientCertIfGiven` or `RequireAndVerifyClientCert`.
    client_auth_type: Option<ClientAuth>,
    /// Allowed TLS 1.2 cipher suites, by their Go names.
    cipher_suites: Vec<String>,
    /// Allowed key exchange curves: `X25519`, `CurveP256` and `CurveP384`. `CurveP521` is accepted but never
    /// negotiated. If empty, all supported curves are allowed.
    curve_preferences: Vec<String>,
    /// Minimum TLS version: `TLS10` to `TLS13`. Versions below `TLS12` are never used.
    min_version: String,
    /// Maximum TLS version: `TLS12` or `TLS13` (the default).
    max_version: String,
}

impl Tls {
    fn check(&self) -> Result<(), ClassifiedError> {
        if !matches!(&*self.max_version, "" | "TLS12" | "TLS13") {
            let message = format!("max_version {:?} is not supported; use TLS12 or TLS13", self.max_version);
            return Err(message.into());
        }
        self.config().check()
    }

    /// Converts the block to the server's TLS configuration.
    fn config(&self) -> ServerTlsConfig {
        let min_version = match &*self.min_version {
            "" => String::new(),
            version => format!("Version{version}"),
        };
        ServerTlsConfig {
            cert_pem: self.cert_pem.clone(),
            cert_file: self.cert_file.clone(),
            key_pem: self.key_pem.clone(),
            key_file: self.key_file.clone(),
            client_auth_type: self.client_auth_type,
            client_ca_pem: self.client_ca_pem.clone(),
            client_ca: String::new(),
            client_ca_file: self.client_ca_file.clone(),
            cipher_suites: self.cipher_suites.join(","),
            min_version,
            policy: TlsPolicy {
                max_version: (self.max_version == "TLS12").then_some(TlsVersion::Tls12),
                curves: self.curve_preferences.clone(),
                ..TlsPolicy::default()
            },
        }
    }
}

/// A cloneable handle to the listener's access rules. The gate is closed until the configuration is loaded,
/// and while an `http` block exists but is not in effect.
#[derive(Clone, Default)]
pub struct Gate {
    rules: Arc<ArcSwap<Rules>>,
    /// The normalized UI path prefix.
    base: Arc<str>,
}

#[derive(Default)]
struct Rules {
    is_open: bool,
    credentials: Option<BasicAuth>,
    tls: Option<TlsSource>,
}

/// The paths served while the gate is closed, because they expose nothing sensitive.
pub(crate) const HEALTH_PATHS: [&str; 2] = ["/-/ready", "/-/healthy"];

/// A hash of `USER:PASSWORD`, so that comparison time leaks nothing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct PasswordHash([u8; 32]);

impl PasswordHash {
    fn new(credentials: &[u8]) -> Self {
        Self(Sha256::digest(credentials).into())
    }

    /// Reads the basic authentication of a request.
    pub(crate) fn of_request(headers: &HeaderMap) -> Option<Self> {
        let (kind, credentials) = headers.get(header::AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        let credentials = STANDARD.decode(credentials.trim()).ok()?;
        kind.eq_ignore_ascii_case("basic").then(|| Self::new(&credentials))
    }
}

/// How a request relates to the block's password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Password {
    /// The block has no password.
    Unset,
    /// The request has the password.
    Accepted,
    /// The request lacks it, and the filter exempts its path.
    Exempt,
    /// The request lacks it, and its path requires it.
    Required,
}

struct BasicAuth {
    expected: PasswordHash,
    filter: Option<Filter>,
}

impl BasicAuth {
    fn from_block(auth: &Auth) -> Option<Self> {
        let Basic { username, password } = auth.basic.as_ref()?;
        let expected = PasswordHash::new(format!("{username}:{}", password.expose()).as_bytes());
        Some(Self { expected, filter: auth.filter.clone() })
    }

    fn requires_auth(&self, path: &str, base: &str) -> bool {
        self.filter.as_ref().is_none_or(|filter| filter.protects(path, base))
    }
}

impl Gate {
    /// A closed gate for a server whose UI is below `prefix` (`--server.http.ui-path-prefix`).
    pub fn with_prefix(prefix: &str) -> Self {
        Self { rules: Arc::default(), base: base_path(prefix).into() }
    }

    /// Returns the TLS configuration for a new connection, or `None` if the block does not enable TLS.
    pub fn tls(&self) -> Option<Arc<rustls::ServerConfig>> {
        let (config, error) = self.rules.load().tls.as_ref()?.current();
        if let Some(error) = error {
            tracing::warn!(
                error = error.to_string(),
                "failed to reload the TLS files of the http block; keeping the previous ones"
            );
        }
        Some(config)
    }

    /// Opens the gate if the running configuration has no `http` block, and closes it if the block failed to
    /// build.
    pub fn sync_with_config(&self, controller: &Controller) {
        let has_block = controller.components().iter().any(|component| component.id == Http::NAME);
        let is_active = controller.arguments(Http::NAME).is_some();
        match (has_block, is_active) {
            (true, true) => {}
            (true, false) => {
                tracing::warn!("failed to build the http block; responding with 503 until it is fixed");
                self.rules.store(Arc::default());
            }
            (false, _) => self.rules.store(Arc::new(Rules { is_open: true, ..Rules::default() })),
        }
    }

    /// Updates the gate after each load.
    pub async fn watch_config(self, controller: Controller) {
        let mut loads = controller.loads();
        while loads.changed().await.is_ok() {
            self.sync_with_config(&controller);
        }
    }

    /// Returns the normalized UI path prefix.
    pub(crate) fn base(&self) -> &str {
        &self.base
    }

    /// Applies the block to a request. `meets_tls_policy` is whether its connection meets the block's TLS
    /// requirements.
    pub(crate) fn check(
        &self,
        path: &str,
        meets_tls_policy: bool,
        password: Option<PasswordHash>,
    ) -> Result<Password, Denial> {
        let rules = self.rules.load();
        if !rules.is_open && !HEALTH_PATHS.contains(&path) {
            return Err(Denial::Unavailable);
        }
        if rules.tls.is_some() && !meets_tls_policy {
            return Err(Denial::Tls);
        }

        Ok(match &rules.credentials {
            None => Password::Unset,
            Some(credentials) if password == Some(credentials.expected) => Password::Accepted,
            Some(credentials) if credentials.requires_auth(path, &self.base) => Password::Required,
            Some(_) => Password::Exempt,
        })
    }

    pub(crate) fn set(&self, arguments: &Arguments) -> Result<(), ClassifiedError> {
        let tls = arguments.tls.as_ref().map(|tls| TlsSource::new(&tls.config())).transpose();
        let tls = tls.map_err(net::classified)?;
        let credentials = arguments.auth.as_ref().and_then(BasicAuth::from_block);
        self.rules.store(Arc::new(Rules { is_open: true, credentials, tls }));
        Ok(())
    }
}

/// The component that applies the block.
pub struct Http(Gate);

impl Component for Http {
    const NAME: &'static str = "http";
    type Arguments = Arguments;
    type Exports = NoExports;

    fn build(arguments: Arguments, setup: &Setup) -> Result<(Self, NoExports), BuildError> {
        let gate = setup.services().get::<Gate>().map(|gate| (*gate).clone()).unwrap_or_default();
        gate.set(&arguments)?;
        Ok((Self(gate), NoExports {}))
    }

    async fn run(self, mut context: Context<Self>) -> Result<(), RunError> {
        loop {
            match context.next().await {
                Event::Update(arguments) => match self.0.set(&arguments) {
                    Ok(()) => context.health().healthy(""),
                    Err(error) => context.health().reject_update(error),
                },
                Event::Debug(reply) => reply.send(&NoExports {}),
                Event::Stop(reason) => {
                    if reason == Stop::Removed {
                        self.0.rules.store(Arc::new(Rules { is_open: true, ..Rules::default() }));
                    }
                    return Ok(());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate(body: &str) -> Gate {
        let gate = Gate::default();
        gate.set(&syntax::decode_str(body, &syntax::Scope::new()).unwrap()).unwrap();
        gate
    }

    fn status(gate: &Gate, path: &str, credentials: Option<&str>) -> Option<u16> {
        let mut headers = HeaderMap::new();
        if let Some(credentials) = credentials {
            let value = format!("basic {}", STANDARD.encode(credentials));
            headers.insert(header::AUTHORIZATION, value.parse().unwrap());
        }

        let denial = match gate.check(path, false, PasswordHash::of_request(&headers)) {
            Ok(password) => (password == Password::Required).then_some(Denial::Password),
            Err(denial) => Some(denial),
        };
        denial.map(|denial| axum::response::IntoResponse::into_response(denial).status().as_u16())
    }

    const BASIC: &str = "basic {\nusername = \"a\"\npassword = \"b:c\"\n}\n";

    #[test]
    fn all_paths_require_auth_unless_filtered() {
        let all = gate(&format!("auth {{\n{BASIC}}}"));
        assert_eq!(
            [None, Some("a:b"), Some("a:b:c")].map(|credentials| status(&all, "/", credentials)),
            [Some(401), Some(401), None]
        );
        let filter = |matching: bool| {
            gate(&format!(
                "auth {{\n{BASIC}filter {{\npaths = [\"/metrics\"]\nauthenticate_matching_paths = {matching}\n}}\n}}"
            ))
        };
        let paths = ["/metrics", "/%6Detrics", "/-/reload"];
        assert_eq!(paths.map(|path| status(&filter(true), path, None)), [Some(401), Some(401), None]);
        assert_eq!(paths.map(|path| status(&filter(false), path, None)), [None, Some(401), Some(401)]);
        assert_eq!(status(&gate(""), "/", None), None);
        assert_eq!(["/", "/-/ready"].map(|path| status(&Gate::default(), path, None)), [Some(503), None]);
    }

    #[test]
    fn invalid_credentials_and_tls_files_are_rejected() {
        let decode_error = |body: &str| {
            syntax::decode_str::<Arguments>(body, &syntax::Scope::new()).unwrap_err().to_string()
        };
        let empty = "auth {\nbasic {\nusername = \"a\"\npassword = \"\"\n}\n}";
        assert!(decode_error(empty).contains("password must not be empty"));
        assert!(decode_error("tls {\ncert_file = \"c\"\n}").contains("key_pem or key_file"));
        let tls = "tls {\ncert_file = \"/nowhere/c\"\nkey_file = \"/nowhere/k\"\n}";
        let arguments = syntax::decode_str(tls, &syntax::Scope::new()).unwrap();
        assert!(Gate::default().set(&arguments).unwrap_err().message.contains("/nowhere/c"));
    }

    #[test]
    fn filter_applies_to_every_alias_of_a_route() {
        let paths = ["/metrics", "/ui/metrics", "/-/reload", "/ui/-/reload", "/ui/api/v1/targets", "/ui/"];
        for (entries, matching, expected) in [
            (r#""/metrics", "/-/reload""#, true, [true, true, true, true, false, false]),
            (r#""/ui/-/reload""#, true, [false, false, true, true, false, false]),
            (r#""/api""#, true, [false, false, false, false, true, true]),
            (r#""/ui""#, true, [false, true, false, true, true, true]),
            (r#""/ui/""#, false, [true, true, true, true, false, false]),
            (r#""/metrics""#, false, [false, false, true, true, true, true]),
        ] {
            let filter = format!("paths = [{entries}]\nauthenticate_matching_paths = {matching}");
            let gate = Gate {
                base: Gate::with_prefix("ui/").base,
                ..gate(&format!("auth {{\n{BASIC}filter {{\n{filter}\n}}\n}}"))
            };
            assert_eq!(paths.map(|path| status(&gate, path, None).is_some()), expected, "{filter}");
            assert_eq!(paths.map(|path| status(&gate, path, Some("a:b:c"))), [None; 6]);
            if expected[4] {
                assert_eq!(status(&gate, "/ui//%61pi/v1/targets", None), Some(401), "{filter}");
            }
        }
    }
}
