//! Client-side TLS with rustls and ring, verified against the system's roots or the configured CA.
//! Certificate files are reloaded when they change. Connections that use the old files finish their requests
//! and are not reused.

mod certificate;
pub(crate) mod chains;
mod explain;
pub(crate) mod go_rules;
pub(crate) mod mutual;
mod pem;
pub(crate) mod policy;
mod provider;
mod signatures;
pub(crate) mod verify;

use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use rustls::client::WantsClientCert;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, SupportedProtocolVersion, version};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};

use crate::config::{TlsConfig, TlsVersion};
use crate::error::ConfigError;
use crate::file::FileStamp;
use chains::{PeerCertificates, Purpose};
pub(crate) use explain::describe_handshake_error;
pub(crate) use pem::Pem;
use policy::TlsPolicy;
pub(crate) use provider::provider;
pub use provider::ring_provider;
use verify::{InsecureVerifier, NameCheck, Roots, ServerVerifier};

static TLS12_ONLY: &[&SupportedProtocolVersion] = &[&version::TLS12];

/// Provides a TLS configuration and rebuilds it when its files change.
pub(crate) struct TlsSource {
    config: TlsConfig,
    alpn: Alpn,
    server_name: Option<ServerName<'static>>,
    name_check: NameCheck,
    include_system_roots: bool,
    policy: TlsPolicy,
    cached: Mutex<Option<(Vec<FileStamp>, VersionedTlsConfig)>>,
}

/// The application protocols that a client offers in the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Alpn {
    Http1,
    Http2OrHttp1,
}

/// A TLS configuration and its generation.
#[derive(Clone)]
pub(crate) struct VersionedTlsConfig {
    /// Increases whenever the files change.
    pub(crate) generation: u64,
    pub(crate) config: Arc<ClientConfig>,
}

impl TlsSource {
    /// Validates the inline settings. Files are read at the first connection, because they may not exist yet.
    /// The system's roots are also loaded lazily, because a client that never uses TLS does not need them.
    pub(crate) fn new(config: &TlsConfig, alpn: Alpn) -> Result<Self, ConfigError> {
        let (server_name, name_check) = parse_server_name(&config.server_name);
        let source = Self {
            config: config.clone(),
            alpn,
            server_name,
            name_check,
            include_system_roots: false,
            policy: TlsPolicy::default(),
            cached: Mutex::new(None),
        };
        let has_files = source.files().next().is_some();
        let has_inline_pem = !config.ca_pem.is_empty() || !config.cert_pem.is_empty();
        if has_inline_pem && !has_files {
            source.current()?;
        }
        Ok(source)
    }

    /// Disables host name verification. The certificate must still be signed by a trusted CA.
    pub(crate) fn without_name_check(self) -> Self {
        Self { name_check: NameCheck::Skip, cached: Mutex::new(None), ..self }
    }

    /// Trusts the system's roots in addition to the configured CA if `enabled` is true.
    pub(crate) fn with_system_roots(self, enabled: bool) -> Self {
        if enabled { Self { include_system_roots: true, cached: Mutex::new(None), ..self } } else { self }
    }

    /// Restricts the versions and algorithms.
    pub(crate) fn with_policy(self, policy: &TlsPolicy) -> Self {
        if *policy == self.policy {
            self
        } else {
            Self { policy: policy.clone(), cached: Mutex::new(None), ..self }
        }
    }

    /// Returns the name to verify the server's certificate against, if it overrides the host.
    pub(crate) fn server_name(&self) -> Option<&ServerName<'static>> {
        self.server_name.as_ref()
    }

    /// Returns the configuration for a new connection. Costs one `stat` per file if nothing has changed.
    pub(crate) fn current(&self) -> Result<VersionedTlsConfig, ConfigError> {
        let stamps: Vec<FileStamp> = self
            .files()
            .map(|(argument, path)| {
                FileStamp::read(Path::new(path)).map_err(|error| ConfigError::unreadable(argument, error))
            })
            .collect::<Result<_, _>>()?;
        let mut cached = self.cached.lock();
        if let Some((_, material)) = cached.as_ref().filter(|(cached_stamps, _)| *cached_stamps == stamps) {
            return Ok(material.clone());
        }
        let generation = cached.as_ref().map_or(0, |(_, old)| old.generation + 1);
        let material = VersionedTlsConfig { generation, config: Arc::new(self.build()?) };
        *cached = Some((stamps, material.clone()));
        Ok(material)
    }

    fn files(&self) -> impl Iterator<Item = (&'static str, &String)> {
        let config = &self.config;
        [
            ("tls_config.ca_file", &config.ca_file),
            ("tls_config.cert_file", &config.cert_file),
            ("tls_config.key_file", &config.key_file),
        ]
        .into_iter()
        .filter(|(_, path)| !path.is_empty())
    }

    fn build(&self) -> Result<ClientConfig, ConfigError> {
        let config = &self.config;
        let is_tls12_only = config.max_version == Some(TlsVersion::Tls12);
        let (provider, versions) = self
            .policy
            .apply(provider(), if is_tls12_only { TLS12_ONLY } else { versions(config.min_version) })
            .map_err(|error| ConfigError::new("tls", error))?;
        let builder = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&versions)
            .map_err(|error| ConfigError::new("tls_config.min_version", error))?;
        let builder = if config.insecure_skip_verify {
            builder.dangerous().with_custom_certificate_verifier(Arc::new(InsecureVerifier(provider)))
        } else {
            let verifier =
                ServerVerifier { roots: self.roots()?, name_check: self.name_check.clone(), provider };
            builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        };
        let mut tls = self.with_client_certificate(builder)?;
        tls.alpn_protocols = match self.alpn {
            Alpn::Http1 => vec![b"http/1.1".to_vec()],
            Alpn::Http2OrHttp1 => vec![b"h2".to_vec(), b"http/1.1".to_vec()],
        };
        Ok(tls)
    }

    fn with_client_certificate(
        &self,
        builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    ) -> Result<ClientConfig, ConfigError> {
        let config = &self.config;
        let Some(chain) =
            Pem::load("tls_config.cert_pem", &config.cert_pem, "tls_config.cert_file", &config.cert_file)?
        else {
            return Ok(builder.with_no_client_auth());
        };
        let key = Pem::load(
            "tls_config.key_pem",
            config.key_pem.expose(),
            "tls_config.key_file",
            &config.key_file,
        )?;
        let Some(key) = key else {
            return Err(ConfigError::new(
                "tls_config.key_pem",
                "is required when a certificate is configured",
            ));
        };
        Ok(builder.with_client_cert_resolver(chain.identity(&key)?))
    }

    /// Returns every valid chain for the certificates that a server presented, each from leaf to root.
    pub(crate) fn verified_chains(
        &self,
        presented: &[CertificateDer<'static>],
    ) -> Vec<Vec<CertificateDer<'static>>> {
        if !self.config.insecure_skip_verify
            && let Some((leaf, intermediates)) = presented.split_first()
            && let Ok(roots) = self.roots()
        {
            let peer =
                PeerCertificates { leaf, intermediates, purpose: Purpose::Server, now: UnixTime::now() };
            return chains::build_chains(peer, &roots.certificates).unwrap_or_default();
        }

        Vec::new()
    }

    fn roots(&self) -> Result<Arc<Roots>, ConfigError> {
        let Some(ca) =
            Pem::load("tls_config.ca_pem", &self.config.ca_pem, "tls_config.ca_file", &self.config.ca_file)?
        else {
            return system_roots();
        };

        let pinned = ca.certificates()?;
        let mut roots = Roots { store: ca.root_store()?, certificates: pinned.clone(), pinned };
        if self.include_system_roots
            && let Ok(system) = system_roots()
        {
            roots.store.extend(system.store.roots.iter().cloned());
            roots.certificates.extend_from_slice(&system.certificates);
        }
        Ok(Arc::new(roots))
    }
}

/// Returns the name that replaces the host in handshakes, and how it is verified.
fn parse_server_name(name: &str) -> (Option<ServerName<'static>>, NameCheck) {
    if name.is_empty() {
        return (None, NameCheck::Host);
    }

    let bracketed = name.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
    let address = bracketed.filter(|address| address.parse::<IpAddr>().is_ok());

    match ServerName::try_from(address.unwrap_or(name).to_owned()) {
        Ok(name) => (Some(name), NameCheck::Host),
        // SNI can carry only a host name. With an address, the handshake omits it.
        Err(_) => (Some(IpAddr::V4(Ipv4Addr::UNSPECIFIED).into()), NameCheck::Literal(name.to_owned())),
    }
}

/// Returns the system's roots, which are loaded only once because there are several hundred.
fn system_roots() -> Result<Arc<Roots>, ConfigError> {
    static ROOTS: OnceLock<Arc<Roots>> = OnceLock::new();
    let roots = ROOTS.get_or_init(|| {
        let certificates = rustls_native_certs::load_native_certs().certs;
        let mut store = RootCertStore::empty();
        store.add_parsable_certificates(certificates.iter().cloned());
        Arc::new(Roots { store, certificates, pinned: Vec::new() })
    });

    if roots.store.is_empty() {
        let cause =
            "this system has no root certificates: install them (ca-certificates) or set tls_config.ca_file";
        return Err(ConfigError::new("tls_config.ca_file", cause));
    }
    Ok(roots.clone())
}

fn versions(min: Option<TlsVersion>) -> &'static [&'static SupportedProtocolVersion] {
    static TLS13_ONLY: [&SupportedProtocolVersion; 1] = [&version::TLS13];
    match min {
        Some(TlsVersion::Tls13) => &TLS13_ONLY,
        _ => rustls::ALL_VERSIONS,
    }
}
