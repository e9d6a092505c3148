//! The flags of `run`, `join` and `validate`. Alloy's flags keep their names, and each flag has a
//! `COLLECTOR_*` environment variable.

mod conversion;
mod unsupported;
mod values;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail};
use clap::{ArgAction, Args};
use self_telemetry::budget::MIN_LIMIT;

pub use conversion::ConversionFlags;
pub use syntax::go_duration;
use unsupported::UnsupportedFlags;
use values::byte_size;
pub use values::go_bool;
use values::heap_sample_interval;

/// Flags of a running collector.
#[derive(Args, Clone)]
pub struct RunFlags {
    /// Address to listen on for the API, /metrics, health checks and cluster traffic
    #[arg(
        long = "server.http.listen-addr",
        env = "COLLECTOR_SERVER_HTTP_LISTEN_ADDR",
        default_value = "127.0.0.1:12345",
        value_name = "HOST:PORT"
    )]
    pub listen_addr: String,
    /// Clients that may use the UI and API without credentials: `open` for all, or `local`, which limits other
    /// hosts to health checks, /metrics, the scaling signal and prometheus.expose
    #[arg(
        long = "server.http.access",
        env = "COLLECTOR_SERVER_HTTP_ACCESS",
        default_value = "open",
        value_name = "MODE"
    )]
    pub access: admin::AccessMode,
    /// Comma-separated host names that a loopback listener accepts besides localhost, such as that of a proxy
    #[arg(
        long = "server.http.allowed-hosts",
        env = "COLLECTOR_SERVER_HTTP_ALLOWED_HOSTS",
        value_delimiter = ',',
        value_name = "NAMES"
    )]
    pub allowed_hosts: Vec<String>,
    /// In-memory address at which components reach this collector's own listener
    #[arg(
        long = "server.http.memory-addr",
        env = "COLLECTOR_SERVER_HTTP_MEMORY_ADDR",
        default_value = "alloy.internal:12345",
        value_name = "HOST:PORT"
    )]
    pub memory_addr: String,
    /// Path prefix of the UI and API
    #[arg(
        long = "server.http.ui-path-prefix",
        env = "COLLECTOR_SERVER_HTTP_UI_PATH_PREFIX",
        default_value = "/",
        value_name = "PATH"
    )]
    pub ui_path_prefix: String,
    /// Serve CPU and heap profiles of this process at /debug/pprof
    #[arg(long = "server.http.enable-pprof", env = "COLLECTOR_SERVER_HTTP_ENABLE_PPROF", num_args = 0..=1, require_equals = true, default_value = "true", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, value_name = "BOOL")]
    pub enable_pprof: bool,
    /// Disable the /-/support endpoint
    #[arg(long = "server.http.disable-support-bundle", env = "COLLECTOR_SERVER_HTTP_DISABLE_SUPPORT_BUNDLE", num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, value_name = "BOOL")]
    pub disable_support_bundle: bool,
    /// Directory for data that persists across restarts
    #[arg(
        long = "storage.path",
        env = "COLLECTOR_STORAGE_PATH",
        default_value = "data-alloy/",
        value_name = "DIR"
    )]
    pub storage_path: PathBuf,
    /// Size limit of the volume at --storage.path that its file system does not report, such as a pod's limit
    /// of ephemeral storage; disk queues use at most 80% of it, and 0 means no limit
    #[arg(long = "storage.limit", env = "COLLECTOR_STORAGE_LIMIT", default_value = "0", value_parser = byte_size, value_name = "SIZE")]
    pub storage_limit: u64,
    /// Minimum stability level of the components and features that may be used
    #[arg(
        long = "stability.level",
        env = "COLLECTOR_STABILITY_LEVEL",
        default_value = "generally-available",
        value_name = "LEVEL"
    )]
    pub stability_level: syntax::Stability,
    /// Name of the deployment's version, such as a hash of the pod template, for `ready --revision`
    #[arg(long, env = "COLLECTOR_REVISION", value_name = "TEXT")]
    pub revision: Option<String>,
    /// Maximum time to wait for components to stop
    #[arg(long = "feature.component-shutdown-deadline", env = "COLLECTOR_FEATURE_COMPONENT_SHUTDOWN_DEADLINE", default_value = "10m",
          value_parser = go_duration, value_name = "DURATION")]
    pub component_shutdown_deadline: Duration,
    /// Time between the exit signal and SIGKILL; a cluster node transfers its backlog until 7s before its end
    #[arg(long = "shutdown.grace-period", env = "COLLECTOR_SHUTDOWN_GRACE_PERIOD", default_value = "30s", value_parser = go_duration, value_name = "DURATION")]
    pub grace_period: Duration,
    /// Maximum decompressed size of a scrape response; a component's body_size_limit can lower it
    #[arg(long = "scrape.max-body-size", env = "COLLECTOR_SCRAPE_MAX_BODY_SIZE", default_value = "256MiB", value_parser = byte_size, value_name = "SIZE")]
    pub scrape_max_body_size: u64,
    /// Comma-separated namespaces whose ServiceMonitors may read local files, such as the service account's
    /// token, without allow_arbitrary_file_access
    #[arg(
        long = "operator.file-access-namespaces",
        env = "COLLECTOR_OPERATOR_FILE_ACCESS_NAMESPACES",
        value_delimiter = ',',
        value_name = "NAMESPACES"
    )]
    pub file_access_namespaces: Vec<String>,
    /// Memory limit near which the collector sheds load [default: the lowest of GOMEMLIMIT, the cgroup's
    /// limit, half of RLIMIT_AS and the machine's memory]
    #[arg(long = "memory.limit", env = "COLLECTOR_MEMORY_LIMIT", value_parser = byte_size, value_name = "SIZE")]
    pub memory_limit: Option<u64>,
    /// Allocated bytes per sample of the heap metrics; a lower value is more precise and costs CPU time
    /// [default: 256KiB]
    #[arg(long = "memory.sample-interval", env = "COLLECTOR_MEMORY_SAMPLE_INTERVAL", value_parser = heap_sample_interval, value_name = "SIZE")]
    pub heap_sample_interval: Option<u64>,
    /// Series capacity of this node, for autoscalers [default: derived from the memory limit]
    #[arg(long = "scale.series", env = "COLLECTOR_SCALE_SERIES", value_name = "N")]
    pub scale_series: Option<u64>,
    /// Samples-per-second capacity of this node, for autoscalers [default: derived from the CPU limit]
    #[arg(long = "scale.samples", env = "COLLECTOR_SCALE_SAMPLES", value_name = "N")]
    pub scale_samples: Option<u64>,
    #[command(flatten)]
    pub conversion: ConversionFlags,
    #[command(flatten)]
    pub cluster: ClusterFlags,
    #[command(flatten)]
    foreign: UnsupportedFlags,
}

/// Flags of clustering.
#[derive(Args, Clone)]
pub struct ClusterFlags {
    /// Run as a cluster node and share the scrape targets with other nodes
    #[arg(long = "cluster.enabled", env = "COLLECTOR_CLUSTER_ENABLED", num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, value_name = "BOOL")]
    pub enabled: bool,
    /// Name of this node, unique in the cluster [default: the host's name]
    #[arg(long = "cluster.node-name", env = "COLLECTOR_CLUSTER_NODE_NAME", value_name = "NAME")]
    pub node_name: Option<String>,
    /// Address at which other nodes reach this node [default: from the interfaces]
    #[arg(
        long = "cluster.advertise-address",
        env = "COLLECTOR_CLUSTER_ADVERTISE_ADDRESS",
        value_name = "HOST:PORT"
    )]
    pub advertise_address: Option<String>,
    /// Network interfaces to search for the advertised address, in order; `all` for any
    #[arg(
        long = "cluster.advertise-interfaces",
        env = "COLLECTOR_CLUSTER_ADVERTISE_INTERFACES",
        value_delimiter = ',',
        default_value = "eth0,en0",
        value_name = "NAMES"
    )]
    pub advertise_interfaces: Vec<String>,
    /// Nodes to join: HOST[:PORT], optionally prefixed with dns+, dnssrv+ or dnssrvnoa+
    #[arg(
        long = "cluster.join-addresses",
        env = "COLLECTOR_CLUSTER_JOIN_ADDRESSES",
        value_delimiter = ',',
        value_name = "ADDRESSES"
    )]
    pub join_addresses: Vec<String>,
    /// Discover nodes instead of listing them, as in `provider=k8s label_selector="app=collector"`
    #[arg(
        long = "cluster.discover-peers",
        env = "COLLECTOR_CLUSTER_DISCOVER_PEERS",
        default_value = "",
        hide_env_values = true,
        value_name = "PAIRS"
    )]
    pub discover_peers: String,
    /// Interval between attempts to rejoin the join addresses; 0s disables it
    #[arg(long = "cluster.rejoin-interval", env = "COLLECTOR_CLUSTER_REJOIN_INTERVAL", default_value = "60s", value_parser = go_duration, value_name = "DURATION")]
    pub rejoin_interval: Duration,
    /// Maximum number of discovered addresses to join; 0 for all
    #[arg(
        long = "cluster.max-join-peers",
        env = "COLLECTOR_CLUSTER_MAX_JOIN_PEERS",
        default_value_t = 5,
        value_name = "N"
    )]
    pub max_join_peers: usize,
    /// Name of the cluster; nodes with a different name are rejected
    #[arg(long = "cluster.name", env = "COLLECTOR_CLUSTER_NAME", default_value = "", value_name = "NAME")]
    pub name: String,
    /// Availability zone of this node; targets prefer nodes in their zone, and replicas prefer other zones
    #[arg(long = "cluster.zone", env = "COLLECTOR_CLUSTER_ZONE", default_value = "", value_name = "NAME")]
    pub zone: String,
    /// Number of nodes that a new cluster waits for before scraping; 0 disables the wait
    #[arg(
        long = "cluster.wait-for-size",
        env = "COLLECTOR_CLUSTER_WAIT_FOR_SIZE",
        default_value_t = 0,
        value_name = "N"
    )]
    pub wait_for_size: usize,
    /// Maximum time to wait for that number of nodes; 0s for no limit
    #[arg(long = "cluster.wait-timeout", env = "COLLECTOR_CLUSTER_WAIT_TIMEOUT", default_value = "0s", value_parser = go_duration, value_name = "DURATION")]
    pub wait_timeout: Duration,
    /// How long to hold a target's newer samples in case a lost node returns with older ones; 0s disables
    /// the wait
    #[arg(long = "cluster.backlog-wait", env = "COLLECTOR_CLUSTER_BACKLOG_WAIT", default_value = "30s", value_parser = go_duration, value_name = "DURATION")]
    pub backlog_wait: Duration,
    /// Maximum time a node that joins a running cluster waits for target discovery before it is ready; 0s for
    /// no limit
    #[arg(long = "cluster.discovery-timeout", env = "COLLECTOR_CLUSTER_DISCOVERY_TIMEOUT", default_value = "0s", value_parser = go_duration, value_name = "DURATION")]
    pub discovery_timeout: Duration,
    /// Use TLS between nodes, and reject nodes without a certificate from the same CA
    #[arg(long = "cluster.enable-tls", env = "COLLECTOR_CLUSTER_ENABLE_TLS", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = go_bool, value_name = "BOOL")]
    pub enable_tls: Option<bool>,
    /// File with the CA certificate
    #[arg(long = "cluster.tls-ca-path", env = "COLLECTOR_CLUSTER_TLS_CA_PATH", value_name = "FILE")]
    pub tls_ca_path: Option<String>,
    /// File with this node's certificate
    #[arg(long = "cluster.tls-cert-path", env = "COLLECTOR_CLUSTER_TLS_CERT_PATH", value_name = "FILE")]
    pub tls_cert_path: Option<String>,
    /// File with this node's private key
    #[arg(long = "cluster.tls-key-path", env = "COLLECTOR_CLUSTER_TLS_KEY_PATH", value_name = "FILE")]
    pub tls_key_path: Option<String>,
    /// Name to expect in the nodes' certificates [default: each node's address]
    #[arg(long = "cluster.tls-server-name", env = "COLLECTOR_CLUSTER_TLS_SERVER_NAME", value_name = "NAME")]
    pub tls_server_name: Option<String>,
    /// Which sides of a partitioned cluster keep scraping: `both`, or only the `majority`
    #[arg(long = "cluster.partition-policy", env = "COLLECTOR_CLUSTER_PARTITION_POLICY", default_value_t = cluster::PartitionPolicy::Both, value_name = "POLICY")]
    pub partition_policy: cluster::PartitionPolicy,
    /// How long a lost node still counts for aggregation and for the policy `majority`; 0s for forever
    #[arg(long = "cluster.forget-after", env = "COLLECTOR_CLUSTER_FORGET_AFTER", default_value = "1h", value_parser = go_duration, value_name = "DURATION")]
    pub forget_after: Duration,
    /// File with the key that all nodes share; peers without it are rejected
    #[arg(long = "cluster.key-file", env = "COLLECTOR_CLUSTER_KEY_FILE", value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Allow unauthenticated nodes to join even if the listener is not on loopback
    #[arg(long = "cluster.insecure", env = "COLLECTOR_CLUSTER_INSECURE", num_args = 0..=1, require_equals = true, default_value = "false", default_missing_value = "true", value_parser = go_bool, action = ArgAction::Set, value_name = "BOOL")]
    pub insecure: bool,
}

impl RunFlags {
    /// Rejects unsupported and conflicting flags, which clap cannot detect. The result depends only on the
    /// flags, not on the host.
    ///
    /// # Errors
    /// A flag is invalid. The message has the flag, the reason and a remedy.
    pub fn validated(mut self) -> Result<Self> {
        self.cluster.unset_empty_values();
        self.check().map(|()| self)
    }

    fn check(&self) -> Result<()> {
        self.foreign.check()?;
        self.conversion.check()?;
        self.cluster.check()?;
        if let Some(host) = self.allowed_hosts.iter().find(|host| host.contains(['/', '*'])) {
            bail!(
                "--server.http.allowed-hosts has {host:?}; list host names, without a scheme or a wildcard"
            );
        }
        if self.memory_limit.is_some_and(|bytes| bytes < MIN_LIMIT) {
            bail!(
                "--memory.limit must be at least {}MiB; raise it, or remove it to detect the limit",
                MIN_LIMIT >> 20
            );
        }
        if (1..delivery::MIN_DISK_BYTES).contains(&self.storage_limit) {
            bail!("--storage.limit is only {} bytes; add a unit, as in 1GiB", self.storage_limit);
        }
        let cluster = &self.cluster;
        let is_secured = cluster.key_file.is_some() || cluster.tls() || cluster.insecure;
        if cluster.enabled && !is_secured && !binds_loopback(&self.listen_addr) {
            bail!(
                "clustering on the non-loopback address {} would let any host join: set \
                 --cluster.key-file=FILE (a key shared by all nodes), or --cluster.enable-tls with \
                 --cluster.tls-ca-path, --cluster.tls-cert-path and --cluster.tls-key-path (certificates \
                 from one CA), or listen on 127.0.0.1, or accept the risk with --cluster.insecure",
                self.listen_addr
            );
        }
        Ok(())
    }
}

impl ClusterFlags {
    /// Whether nodes use TLS.
    pub fn tls(&self) -> bool {
        self.enable_tls == Some(true)
    }

    /// Treats empty values as unset, as Alloy does. They result from `--cluster.node-name=$NAME` with an
    /// unset variable, or from a trailing comma.
    fn unset_empty_values(&mut self) {
        let texts = [
            &mut self.node_name,
            &mut self.advertise_address,
            &mut self.tls_ca_path,
            &mut self.tls_cert_path,
            &mut self.tls_key_path,
            &mut self.tls_server_name,
        ];
        for text in texts {
            text.take_if(|text| text.is_empty());
        }
        self.key_file.take_if(|path| path.as_os_str().is_empty());
        self.join_addresses.retain(|address| !address.trim().is_empty());
    }

    fn check(&self) -> Result<()> {
        if !self.join_addresses.is_empty() && !self.discover_peers.is_empty() {
            bail!(
                "--cluster.join-addresses (or --peers) and --cluster.discover-peers are mutually \
                 exclusive; remove one of them"
            );
        }
        let files = [
            ("--cluster.tls-ca-path", &self.tls_ca_path),
            ("--cluster.tls-cert-path", &self.tls_cert_path),
            ("--cluster.tls-key-path", &self.tls_key_path),
        ];
        if self.tls() {
            let missing: Vec<&str> =
                files.iter().filter(|(_, path)| path.is_none()).map(|(flag, _)| *flag).collect();
            if !missing.is_empty() {
                bail!("--cluster.enable-tls also requires {}", missing.join(", "));
            }
        }
        let provided = files
            .into_iter()
            .chain([("--cluster.tls-server-name", &self.tls_server_name)])
            .find(|(_, value)| value.is_some());
        match provided {
            // An explicit `--cluster.enable-tls=false` allows the other TLS flags to stay.
            Some((flag, _)) if self.enable_tls.is_none() => {
                bail!(
                    "{flag} has no effect without --cluster.enable-tls; add that flag, or set \
                     --cluster.enable-tls=false"
                )
            }
            _ => Ok(()),
        }
    }
}

fn binds_loopback(address: &str) -> bool {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    address.parse::<SocketAddr>().map_or(host == "localhost", |address| address.ip().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory as _, Parser};

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        run: RunFlags,
    }

    fn parse(flags: &[&str]) -> RunFlags {
        Flags::try_parse_from([&["x"], flags].concat())
            .map(|flags| flags.run)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    #[test]
    fn defaults_match_alloy_and_are_valid() {
        let flags = parse(&[]);
        flags.check().unwrap();
        assert_eq!(flags.listen_addr, "127.0.0.1:12345");
        assert_eq!(flags.cluster.advertise_interfaces, ["eth0", "en0"]);
        assert_eq!(flags.cluster.rejoin_interval, Duration::from_secs(60));
        assert_eq!(flags.component_shutdown_deadline, Duration::from_secs(600));
        assert!(!flags.cluster.enabled);
    }

    #[test]
    fn booleans_accept_go_syntax() {
        let mut command = Flags::command();
        command.build();
        let optional = |flag: &&clap::Arg| flag.get_num_args().is_some_and(|range| range.min_values() == 0);
        let booleans: Vec<String> = command
            .get_opts()
            .filter(optional)
            .filter_map(|flag| Some(flag.get_long()?.to_owned()))
            .collect();
        assert!(booleans.len() > 10, "{booleans:?}");
        for flag in booleans {
            for value in ["", "=1", "=t", "=TRUE", "=True", "=0", "=f", "=F", "=FALSE", "=False"] {
                let provided = Flags::try_parse_from(["x", &format!("--{flag}{value}")]);
                assert!(provided.is_ok(), "--{flag}{value}: {}", provided.err().unwrap());
            }
        }
        for (text, expected) in [
            ("", true),
            ("=1", true),
            ("=T", true),
            ("=true", true),
            ("=f", false),
            ("=False", false),
            ("=0", false),
        ] {
            assert_eq!(parse(&[&format!("--cluster.enabled{text}")]).cluster.enabled, expected, "{text}");
        }
    }

    /// The flags that `alloy run` has today (internal/alloycli/cmd_run.go of grafana/alloy at 66ebea8).
    const ALLOY_FLAGS: [&str; 32] = [
        "server.http.listen-addr",
        "server.http.memory-addr",
        "server.http.ui-path-prefix",
        "server.http.enable-pprof",
        "server.http.disable-support-bundle",
        "server.http.enable-graphql",
        "server.http.enable-graphql-playground",
        "cluster.enabled",
        "cluster.node-name",
        "cluster.advertise-address",
        "cluster.join-addresses",
        "cluster.discover-peers",
        "cluster.advertise-interfaces",
        "cluster.rejoin-interval",
        "cluster.max-join-peers",
        "cluster.name",
        "cluster.enable-tls",
        "cluster.tls-ca-path",
        "cluster.tls-cert-path",
        "cluster.tls-key-path",
        "cluster.tls-server-name",
        "cluster.wait-for-size",
        "cluster.wait-timeout",
        "config.format",
        "config.bypass-conversion-errors",
        "config.extra-args",
        "disable-reporting",
        "storage.path",
        "stability.level",
        "windows.priority",
        "feature.community-components.enabled",
        "feature.component-shutdown-deadline",
    ];

    #[test]
    fn accepts_every_alloy_flag() {
        let command = Flags::command();
        let supported: Vec<&str> = command.get_opts().filter_map(clap::Arg::get_long).collect();
        let other_flags = [
            "feature.prometheus.direct-fanout.enabled",
            "cluster.use-discovery-v1",
            "feature.prometheus.metric-validation-scheme",
        ];
        for flag in ALLOY_FLAGS.into_iter().chain(other_flags) {
            assert!(supported.contains(&flag), "{flag}");
        }
    }

    #[test]
    fn empty_value_is_treated_as_unset() {
        let empty = [
            "node-name",
            "advertise-address",
            "join-addresses",
            "discover-peers",
            "tls-ca-path",
            "tls-cert-path",
            "tls-key-path",
        ];
        let flags: Vec<String> = empty.iter().map(|flag| format!("--cluster.{flag}=")).collect();
        let cluster =
            parse(&flags.iter().map(String::as_str).collect::<Vec<_>>()).validated().unwrap().cluster;
        assert_eq!((cluster.node_name, cluster.advertise_address, cluster.tls_ca_path), (None, None, None));
        assert!(cluster.join_addresses.is_empty());
        assert_eq!(
            parse(&["--cluster.join-addresses=a,b,"]).validated().unwrap().cluster.join_addresses,
            ["a", "b"]
        );
    }

    #[test]
    fn unsupported_flag_is_rejected_with_an_alternative() {
        for (flag, alternative) in [
            ("--server.http.enable-graphql", "/api/v0/web/components"),
            ("--server.http.enable-graphql-playground", "remove it"),
        ] {
            let error = parse(&[flag]).check().unwrap_err().to_string();
            assert!(error.contains("not supported yet") && error.contains(alternative), "{error}");
            assert!(error.starts_with(flag), "{error}");
        }
        assert!(
            parse(&["--config.format=toml"]).check().unwrap_err().to_string().contains("not a known format")
        );
    }

    #[test]
    fn harmless_unimplemented_flags_are_accepted() {
        let flags = [
            "--disable-reporting",
            "--server.http.enable-pprof=false",
            "--server.http.disable-support-bundle=false",
            "--cluster.use-discovery-v1",
            "--feature.prometheus.metric-validation-scheme",
            "--feature.community-components.enabled",
            "--feature.prometheus.direct-fanout.enabled",
            "--config.format=alloy",
            "--config.bypass-conversion-errors",
            "--config.extra-args=-config.expand-env",
            "--windows.priority=normal",
        ];
        parse(&flags).check().unwrap();
    }

    #[test]
    fn unsecured_cluster_off_loopback_is_rejected() {
        let error = parse(&["--cluster.enabled", "--server.http.listen-addr=0.0.0.0:12345"])
            .check()
            .unwrap_err()
            .to_string();
        for flag in
            ["--cluster.key-file", "--cluster.insecure", "--cluster.enable-tls", "--cluster.tls-ca-path"]
        {
            assert!(error.contains(flag), "{error}");
        }
        parse(&[&["--cluster.enabled", "--server.http.listen-addr=0.0.0.0:1"], &TLS[..]].concat())
            .check()
            .unwrap();
        parse(&["--cluster.enabled", "--server.http.listen-addr=0.0.0.0:1", "--cluster.insecure"])
            .check()
            .unwrap();
        parse(&["--cluster.enabled", "--server.http.listen-addr=0.0.0.0:1", "--cluster.key-file=k"])
            .check()
            .unwrap();
        parse(&["--cluster.enabled", "--server.http.listen-addr=[::1]:1"]).check().unwrap();
    }

    const TLS: [&str; 4] = [
        "--cluster.enable-tls",
        "--cluster.tls-ca-path=a",
        "--cluster.tls-cert-path=c",
        "--cluster.tls-key-path=k",
    ];

    #[test]
    fn tls_flag_and_tls_files_require_each_other() {
        assert!(parse(&TLS).cluster.tls());
        parse(&TLS).check().unwrap();
        for missing in &TLS[1..] {
            let provided: Vec<&str> = TLS.into_iter().filter(|flag| flag != missing).collect();
            let error = parse(&provided).check().unwrap_err().to_string();
            assert!(error.contains(missing.split('=').next().unwrap()), "{error}");
        }
        for lone_flag in [TLS[1], TLS[2], TLS[3], "--cluster.tls-server-name=n"] {
            let error = parse(&[lone_flag]).check().unwrap_err().to_string();
            assert!(
                error.contains(lone_flag.split('=').next().unwrap())
                    && error.contains("--cluster.enable-tls"),
                "{error}"
            );
            parse(&[lone_flag, "--cluster.enable-tls=false"]).check().unwrap();
        }
    }

    #[test]
    fn join_addresses_and_discovery_are_exclusive() {
        let error =
            parse(&["--cluster.discover-peers=provider=k8s token=hunter2", "--cluster.join-addresses=a"])
                .check()
                .unwrap_err();
        assert!(
            error.to_string().contains("mutually exclusive") && !error.to_string().contains("hunter2"),
            "{error}"
        );
        parse(&["--cluster.discover-peers=provider=k8s"]).check().unwrap();
        parse(&["--cluster.discover-peers=", "--cluster.join-addresses=a"]).check().unwrap();
    }
}
