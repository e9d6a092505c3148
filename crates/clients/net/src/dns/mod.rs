//! Builds DNS resolvers. To find the addresses of a host to connect to, use [`crate::lookup_host`] instead.

mod reverse;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::system_conf::read_system_conf;

pub use reverse::{Eviction, Expiry, ReverseCache, ReversePolicy};

/// Where a resolver looks for records.
#[derive(Clone, Copy, Debug)]
pub enum Sources {
    /// The hosts file, a cache of responses, and the name servers.
    All,
    /// The hosts file and the name servers.
    Uncached,
    /// Only the name servers.
    NameServers,
}

/// Creates a resolver with the system's name servers, search list and options.
///
/// # Errors
/// Fails if the system's configuration is unreadable or invalid.
pub fn system_resolver(sources: Sources) -> Result<TokioResolver, NetError> {
    let (config, options) = read_system_conf()?;
    resolver(config, options, sources)
}

/// Creates a resolver with the given configuration.
///
/// # Errors
/// Fails if hickory rejects the configuration.
pub fn resolver(
    config: ResolverConfig,
    mut options: ResolverOpts,
    sources: Sources,
) -> Result<TokioResolver, NetError> {
    match sources {
        Sources::All => {}
        Sources::Uncached => options.cache_size = 0,
        Sources::NameServers => {
            options.cache_size = 0;
            options.use_hosts_file = ResolveHosts::Never;
        }
    }

    TokioResolver::builder_with_config(config, TokioRuntimeProvider::default()).with_options(options).build()
}
