//! The cluster key as the credential of commands that send requests to a node.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use anyhow::Result;
use clap::Args;
use cluster::Key;

use crate::app::read_cluster_key;

/// The flag with which a command authenticates. A node has the same flag.
#[derive(Args, Clone, Default)]
pub(in crate::cli) struct ClusterKey {
    /// File with the cluster's key, which authenticates the requests without being sent
    #[arg(long = "cluster.key-file", env = "COLLECTOR_CLUSTER_KEY_FILE", value_name = "FILE")]
    cluster_key_file: Option<String>,
    /// The file is read once, because it may be a pipe.
    #[arg(skip)]
    key: Arc<OnceLock<Key>>,
}

impl ClusterKey {
    /// Signs a request for a node, if there is a key.
    pub(in crate::cli) fn sign<B>(&self, request: &mut http::Request<B>) -> Result<()> {
        let Some(path) = self.cluster_key_file.as_deref().filter(|path| !path.is_empty()) else {
            return Ok(());
        };

        let key = match self.key.get() {
            Some(key) => key,
            None => {
                let key = read_cluster_key(Path::new(path))?;
                self.key.get_or_init(|| key)
            }
        };
        admin::sign_request(request, key);
        Ok(())
    }
}
