//! Loads the cluster's certificates and shared key from files, and reloads them on change, so that rotation
//! needs no restart. `cluster` and `net` do the verification.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, bail};
use cluster::{Cluster, Key, MAX_KEY_BYTES, MAX_KEYS, PeerTls};
use net::{MutualTls, MutualTlsFiles, NamedFile};
use prometheus::{IntGaugeVec, Opts, Registry};
use rustls::ClientConfig;
use rustls::pki_types::ServerName;

use crate::cli::ClusterFlags;

/// How often the files are checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// The cluster's credentials.
#[derive(Clone)]
pub struct ClusterCredentials {
    tls: Option<Arc<Tls>>,
    key: Option<KeyFile>,
}

/// The TLS configuration for peers.
#[derive(Debug)]
struct Tls {
    files: Arc<MutualTls>,
    server_name: Option<ServerName<'static>>,
}

#[derive(Clone)]
struct KeyFile {
    path: PathBuf,
    last_fingerprint: Option<(SystemTime, u64)>,
}

impl PeerTls for Tls {
    fn config(&self) -> Arc<ClientConfig> {
        self.files.client()
    }

    fn server_name(&self) -> Option<ServerName<'static>> {
        self.server_name.clone()
    }
}

impl ClusterCredentials {
    /// Loads the TLS files.
    ///
    /// # Errors
    /// A file is invalid. The message names the flag and the file.
    pub fn new(flags: &ClusterFlags) -> Result<Self> {
        let tls = if flags.tls() { Some(Arc::new(Tls::new(flags)?)) } else { None };
        Ok(Self { tls, key: flags.key_file.clone().map(|path| KeyFile { path, last_fingerprint: None }) })
    }

    /// Returns the TLS configuration for outgoing connections.
    pub fn client_tls(&self) -> Option<Arc<dyn PeerTls>> {
        self.tls.clone().map(|tls| tls as Arc<dyn PeerTls>)
    }

    /// Returns the TLS configuration for incoming connections.
    pub fn server_tls(&self) -> Option<Arc<MutualTls>> {
        self.tls.as_ref().map(|tls| tls.files.clone())
    }

    /// Reads the shared key.
    ///
    /// # Errors
    /// The file is unreadable or contains no key.
    pub fn key(&mut self) -> Result<Option<Key>> {
        self.key.as_mut().map(KeyFile::read).transpose()
    }

    /// Watches the files for the lifetime of the process. Invalid content is logged, and the last valid
    /// content stays in use.
    ///
    /// # Errors
    /// A metric is already registered.
    pub fn watch(self, cluster: Cluster, registry: &Registry) -> Result<()> {
        let help = "1 if a certificate or key file has changed and is invalid, so the last valid content is \
             still in use.";
        let stale = IntGaugeVec::new(Opts::new("collector_cluster_credentials_stale", help), &["kind"])?;
        registry.register(Box::new(stale.clone()))?;
        if let Some(tls) = self.tls {
            super::expiry::watch(tls.files.clone(), registry)?;
            let refresh =
                move || tls.files.refresh().map(|renewed| renewed.then_some(())).map_err(anyhow::Error::from);
            tokio::spawn(poll_for_changes("certificates", stale.clone(), refresh, |()| {}));
        }
        if let Some(mut key) = self.key {
            tokio::spawn(poll_for_changes(
                "key",
                stale,
                move || key.read_if_changed(),
                move |key| cluster.renew_key(key),
            ));
        }
        Ok(())
    }
}

/// Polls `read` on a blocking thread, and passes changes to `on_change`. Files are replaced one at a time, so
/// only the second consecutive failure is reported.
async fn poll_for_changes<T, R, U>(kind: &'static str, stale: IntGaugeVec, read: R, mut on_change: U)
where
    T: Send + 'static,
    R: FnMut() -> Result<Option<T>> + Send + 'static,
    U: FnMut(T),
{
    let stale = stale.with_label_values(&[kind]);
    let mut failures = 0_u64;
    stale.set(0);
    let mut read = Some(read);
    while let Some(mut reader) = read.take() {
        tokio::time::sleep(POLL_INTERVAL).await;
        let join_result = tokio::task::spawn_blocking(move || (reader(), reader)).await;
        let Ok((outcome, reader)) = join_result else { return };
        read = Some(reader);
        match outcome {
            Ok(renewed) => {
                if let Some(renewed) = renewed {
                    on_change(renewed);
                    tracing::info!(kind, "cluster credentials reloaded; new connections use them");
                }
                failures = 0;
            }
            Err(error) => {
                failures += 1;
                if failures == 2 {
                    tracing::warn!(
                        kind,
                        error = format!("{error:#}"),
                        "cluster credentials are invalid; keeping the last valid ones"
                    );
                }
            }
        }
        stale.set(i64::from(failures > 1));
    }
}

impl Tls {
    fn new(flags: &ClusterFlags) -> Result<Self> {
        let file =
            |argument, path: &Option<String>| NamedFile { argument, path: path.clone().unwrap_or_default() };
        let files = MutualTlsFiles {
            ca: file("--cluster.tls-ca-path", &flags.tls_ca_path),
            cert: file("--cluster.tls-cert-path", &flags.tls_cert_path),
            key: file("--cluster.tls-key-path", &flags.tls_key_path),
        };
        let server_name = flags.tls_server_name.clone().filter(|name| !name.is_empty()).map(|name| {
            let error_message =
                format!("--cluster.tls-server-name={name} is neither a DNS name nor an IP address");
            ServerName::try_from(name).context(error_message)
        });
        Ok(Self { files: Arc::new(MutualTls::new(files)?), server_name: server_name.transpose()? })
    }
}

/// Reads the file of `--cluster.key-file` once.
///
/// # Errors
/// The file is unreadable or contains no key.
pub fn read_cluster_key(path: &std::path::Path) -> Result<Key> {
    KeyFile { path: path.to_owned(), last_fingerprint: None }.read()
}

impl KeyFile {
    fn read(&mut self) -> Result<Key> {
        let display_path = self.path.display();
        let metadata = std::fs::metadata(&self.path)
            .with_context(|| format!("failed to read --cluster.key-file {display_path}"))?;
        // Allow for line endings of any kind, and for UTF-16.
        let limit = 2 * (MAX_KEYS * (MAX_KEY_BYTES + 2) + 1);
        if metadata.len() > limit as u64 {
            bail!(
                "--cluster.key-file {display_path} has {} bytes; a key has at most {MAX_KEY_BYTES}",
                metadata.len()
            );
        }
        let content = std::fs::read(&self.path)
            .with_context(|| format!("failed to read --cluster.key-file {display_path}"))?;
        let key = Key::new(&content).with_context(|| format!("--cluster.key-file {display_path}"))?;
        self.last_fingerprint = file_fingerprint(&metadata);
        Ok(key)
    }

    /// The key if the file has changed since it was read.
    fn read_if_changed(&mut self) -> Result<Option<Key>> {
        let metadata = std::fs::metadata(&self.path)
            .with_context(|| format!("failed to read --cluster.key-file {}", self.path.display()))?;
        if file_fingerprint(&metadata) == self.last_fingerprint { Ok(None) } else { self.read().map(Some) }
    }
}

fn file_fingerprint(metadata: &std::fs::Metadata) -> Option<(SystemTime, u64)> {
    metadata.modified().ok().map(|modified| (modified, metadata.len()))
}
