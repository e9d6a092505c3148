//! Raises the limit on open files, which includes sockets. Most systems have a soft limit of 1,024 that a
//! process may raise.

use rustix::process::{Resource, getrlimit, setrlimit};

/// Raises the soft limit to the hard limit, as the Go runtime does. A failure is only logged.
pub fn raise_limit() {
    let mut limit = getrlimit(Resource::Nofile);
    if limit.current == limit.maximum {
        return;
    }
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
}
