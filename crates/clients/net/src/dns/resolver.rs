//! Queries the name servers and search domains in the order of the system's resolver.
//!
//! hickory only exchanges the messages with each server. By itself, it does not try the next server after a
//! timeout or an error response, and a failure under one search domain looks like a nonexistent name.

use std::net::IpAddr;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use hickory_resolver::system_conf::read_system_conf;
use parking_lot::Mutex;
use tokio::time::Instant;

/// How long a server is queried last after a timeout, so that related queries wait for it only once.
const DEMOTION: Duration = Duration::from_secs(5);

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

/// A DNS client. As in glibc and Go, it queries the next server only after a timeout or a failure.
pub struct Resolver {
    servers: Vec<Server>,
    search: Vec<Name>,
    ndots: usize,
    /// How often each server is queried before a lookup fails.
    attempts: usize,
}

struct Server {
    client: TokioResolver,
    timed_out_at: Mutex<Option<Instant>>,
}

impl Resolver {
    /// Creates a resolver with the system's name servers, search list and options. If the caller limits the
    /// time of a lookup to `timeout`, each server gets an equal part of it.
    ///
    /// # Errors
    /// Fails if the system's configuration is unreadable or invalid.
    pub fn system(sources: Sources, timeout: Option<Duration>) -> Result<Self, NetError> {
        let (config, options) = read_system_conf()?;
        Self::new(&config, options, sources, timeout)
    }

    /// Like [`Resolver::system`], with the given configuration.
    ///
    /// # Errors
    /// Fails if hickory rejects the configuration.
    pub fn new(
        config: &ResolverConfig,
        mut options: ResolverOpts,
        sources: Sources,
        timeout: Option<Duration>,
    ) -> Result<Self, NetError> {
        match sources {
            Sources::All => {}
            Sources::Uncached => options.cache_size = 0,
            Sources::NameServers => {
                options.cache_size = 0;
                options.use_hosts_file = ResolveHosts::Never;
            }
        }

        // Without name servers, one client still resolves the hosts file and reserved names.
        let count = config.name_servers().len().max(1);
        if let Some(timeout) = timeout {
            options.timeout = options.timeout.min(timeout.div_f64(count as f64));
        }
        let attempts = std::mem::take(&mut options.attempts).max(1);

        let server = |index: usize| {
            let only_server = Vec::from_iter(config.name_servers().get(index).cloned());
            let config = ResolverConfig::from_parts(None, Vec::new(), only_server);
            let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
            let client = builder.with_options(options.clone()).build()?;
            Ok(Server { client, timed_out_at: Mutex::default() })
        };
        let servers = (0..count).map(server).collect::<Result<_, NetError>>()?;

        let mut search = config.search().to_vec();
        if search.is_empty() {
            search.extend(config.domain().cloned());
        }
        Ok(Self { servers, search, ndots: options.ndots, attempts })
    }

    /// Returns the records of a name, including aliases. There are none if the name does not exist.
    ///
    /// # Errors
    /// Fails if the name is invalid, or if no records were found and the lookup failed under a search domain,
    /// like `lookupWithSearchPath` in Prometheus.
    pub async fn records(&self, name: &str, record_type: RecordType) -> Result<Vec<RData>, NetError> {
        let query = |client: TokioResolver, name: Name| async move {
            let lookup = client.lookup(name, record_type).await?;
            Ok(lookup.answers().iter().map(|record| record.data.clone()).collect())
        };
        self.search(name, query).await
    }

    /// Returns the addresses of a name, as [`Resolver::records`] does.
    ///
    /// # Errors
    /// As [`Resolver::records`].
    pub async fn addresses(&self, name: &str) -> Result<Vec<IpAddr>, NetError> {
        let query = |client: TokioResolver, name: Name| async move {
            Ok(client.lookup_ip(name).await?.iter().collect())
        };
        self.search(name, query).await
    }

    async fn search<T, F>(
        &self,
        name: &str,
        query: impl Fn(TokioResolver, Name) -> F,
    ) -> Result<Vec<T>, NetError>
    where
        F: Future<Output = Result<Vec<T>, NetError>>,
    {
        // Strict parsing rejects underscores inside a label, as in Docker's `tasks.stack_service`.
        let name = Name::from_str_relaxed(name)?;

        let mut failure = None;
        for candidate in self.candidate_names(&name) {
            match self.first_response(|client| query(client, candidate.clone())).await {
                Ok(found) if found.is_empty() => {}
                Ok(found) => return Ok(found),
                Err(error) => failure = Some(error),
            }
        }
        failure.map_or(Ok(Vec::new()), Err)
    }

    /// Returns the fully qualified candidates for a name, in the order that resolv.conf(5) specifies.
    fn candidate_names(&self, name: &Name) -> Vec<Name> {
        if name.is_fqdn() {
            return vec![name.clone()];
        }

        // Skip candidates that exceed the maximum name length.
        let mut candidates: Vec<Name> =
            self.search.iter().filter_map(|domain| name.clone().append_domain(domain).ok()).collect();
        let mut absolute = name.clone();
        absolute.set_fqdn(true);

        let is_absolute_first = usize::from(name.num_labels()) > self.ndots || name.is_localhost();
        candidates.insert(if is_absolute_first { 0 } else { candidates.len() }, absolute);
        candidates
    }

    /// Queries the servers in turn, until one has records or responds that there are none.
    async fn first_response<T, F>(&self, query: impl Fn(TokioResolver) -> F) -> Result<Vec<T>, NetError>
    where
        F: Future<Output = Result<Vec<T>, NetError>>,
    {
        let mut servers: Vec<&Server> = self.servers.iter().collect();
        servers.sort_by_cached_key(|server| {
            server.timed_out_at.lock().is_some_and(|time| time.elapsed() < DEMOTION)
        });

        let mut failure = NetError::NoConnections;
        for server in servers.repeat(self.attempts) {
            match query(server.client.clone()).await {
                Ok(found) => return Ok(found),
                Err(error) if error.is_no_records_found() => return Ok(Vec::new()),
                Err(error) => failure = error,
            }
            if matches!(failure, NetError::Timeout) {
                *server.timed_out_at.lock() = Some(Instant::now());
            }
        }
        Err(failure)
    }
}
