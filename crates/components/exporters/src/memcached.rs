//! `prometheus.exporter.memcached`: metrics of a memcached server.
//!
//! Metric names and labels match `memcached_exporter` 0.13
//! (<https://github.com/prometheus/memcached_exporter>). The protocol is documented at
//! <https://github.com/memcached/memcached/blob/master/doc/protocol.txt>.

use std::collections::BTreeMap;
use std::time::Duration;

use component::exporter::{Exporter, Families, Kind, Scrape};
use component::{BuildError, ClassifiedError, ErrorKind, Setup};
use net::{BoxedStream, Dialer, TlsConfig};
use syntax::Block;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};

/// Exposes the metrics of a memcached server as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// Address of the server as `HOST:PORT`, or the path of its Unix socket.
    #[syntax(default = "localhost:11211")]
    pub address: String,
    /// Total timeout for connecting and reading the statistics.
    #[syntax(default = Duration::from_secs(1))]
    pub timeout: Duration,
    /// Enables TLS for TCP connections to the server.
    #[syntax(block)]
    pub tls_config: Option<TlsConfig>,
}

/// The `prometheus.exporter.memcached` component.
pub struct Memcached {
    arguments: Arguments,
    dialer: Dialer,
}

/// Statistics by name.
type Stats = BTreeMap<String, String>;

impl Exporter for Memcached {
    const NAME: &'static str = "prometheus.exporter.memcached";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let tls = arguments.tls_config.clone().unwrap_or_default();
        Ok(Self { arguments: arguments.clone(), dialer: Dialer::new(&tls).map_err(net::classified)? })
    }

    fn instance(&self, _: &Setup) -> String {
        self.arguments.address.clone()
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let deadline = tokio::time::Instant::now() + self.arguments.timeout;
        let result =
            tokio::time::timeout_at(deadline.min(scrape.deadline.into()), self.fetch_stats(deadline)).await;
        let result = result.unwrap_or_else(|_| Err(ErrorKind::Timeout.error("request timed out")));
        let up = out.gauge("memcached_up", "Whether the memcached server responded.");
        match result {
            Ok([general, settings, items, slabs]) => {
                up.add_unlabeled(1.0);
                write_metrics(&general, out);
                write_settings(&settings, out);
                write_items(&items, out);
                write_slabs(&slabs, out);
            }
            Err(error) => {
                up.add_unlabeled(0.0);
                out.report_error(
                    error.context(format_args!("failed to query memcached at {}", self.arguments.address)),
                );
            }
        }
        component::exporter::build_info("memcached_exporter", out);
        Ok(())
    }
}

impl Memcached {
    async fn fetch_stats(&self, deadline: tokio::time::Instant) -> Result<[Stats; 4], ClassifiedError> {
        let stream = self.connect(deadline).await?;
        let mut io = BufReader::new(stream);
        let mut responses = [const { Stats::new() }; 4];
        for (command, response) in
            ["stats", "stats settings", "stats items", "stats slabs"].iter().zip(&mut responses)
        {
            let sent = io.get_mut().write_all(format!("{command}\r\n").as_bytes()).await;
            sent.map_err(net::classified)?;
            *response = read_stats(&mut io).await?;
        }
        Ok(responses)
    }

    async fn connect(&self, deadline: tokio::time::Instant) -> Result<BoxedStream, ClassifiedError> {
        let address = &*self.arguments.address;
        if address.contains('/') {
            return Dialer::connect_unix(address.as_ref()).await.map_err(net::classified);
        }
        let (host, port) = crate::host_and_port(address, 11211)?;
        let stream = self.dialer.connect(&host, port, deadline).await.map_err(net::classified)?;
        if self.arguments.tls_config.is_none() {
            return Ok(stream);
        }
        self.dialer
            .start_tls(stream, &host, &[], deadline)
            .await
            .map(|(stream, _)| stream)
            .map_err(net::classified)
    }
}

/// Reads lines such as `STAT pid 1234` until `END`.
async fn read_stats(io: &mut BufReader<BoxedStream>) -> Result<Stats, ClassifiedError> {
    /// The response size limit. It allows hundreds of thousands of lines; servers send a few hundred.
    const MAX_BYTES: u64 = 16 << 20;
    let (mut stats, mut line, mut io) = (Stats::new(), String::new(), io.take(MAX_BYTES));
    loop {
        line.clear();
        io.read_line(&mut line).await.map_err(net::classified)?;
        let text = line.trim_end();
        if text == "END" {
            return Ok(stats);
        }
        let Some((name, value)) = text.strip_prefix("STAT ").and_then(|rest| rest.split_once(' ')) else {
            let excerpt: String = text.chars().take(80).collect();
            return Err(if excerpt.is_empty() {
                "the server closed the connection".into()
            } else {
                excerpt.into()
            });
        };
        stats.insert(name.to_owned(), value.to_owned());
    }
}

const COUNTER: Kind = Kind::Counter;
const GAUGE: Kind = Kind::Gauge;

/// The name of each statistic, with its metric name and type.
const GENERAL_STATS: &[(&str, &str, Kind)] = &[
    ("uptime", "uptime_seconds", COUNTER),
    ("time", "time_seconds", GAUGE),
    ("rusage_user", "process_user_cpu_seconds_total", COUNTER),
    ("rusage_system", "process_system_cpu_seconds_total", COUNTER),
    ("bytes", "current_bytes", GAUGE),
    ("limit_maxbytes", "limit_bytes", GAUGE),
    ("curr_items", "current_items", GAUGE),
    ("total_items", "items_total", COUNTER),
    ("bytes_read", "read_bytes_total", COUNTER),
    ("bytes_written", "written_bytes_total", COUNTER),
    ("curr_connections", "current_connections", GAUGE),
    ("total_connections", "connections_total", COUNTER),
    ("rejected_connections", "connections_rejected_total", COUNTER),
    ("conn_yields", "connections_yielded_total", COUNTER),
    ("listen_disabled_num", "connections_listener_disabled_total", COUNTER),
    ("evictions", "items_evicted_total", COUNTER),
    ("reclaimed", "items_reclaimed_total", COUNTER),
    ("lru_crawler_starts", "lru_crawler_starts_total", COUNTER),
    ("crawler_items_checked", "lru_crawler_items_checked_total", COUNTER),
    ("crawler_reclaimed", "lru_crawler_reclaimed_total", COUNTER),
    ("moves_to_cold", "lru_crawler_moves_to_cold_total", COUNTER),
    ("moves_to_warm", "lru_crawler_moves_to_warm_total", COUNTER),
    ("moves_within_lru", "lru_crawler_moves_within_lru_total", COUNTER),
    ("accepting_conns", "accepting_connections", GAUGE),
    ("extstore_compact_lost", "extstore_compact_lost_total", COUNTER),
    ("extstore_compact_rescues", "extstore_compact_rescued_total", COUNTER),
    ("extstore_compact_skipped", "extstore_compact_skipped_total", COUNTER),
    ("extstore_page_allocs", "extstore_pages_allocated_total", COUNTER),
    ("extstore_page_evictions", "extstore_pages_evicted_total", COUNTER),
    ("extstore_page_reclaims", "extstore_pages_reclaimed_total", COUNTER),
    ("extstore_pages_free", "extstore_pages_free", GAUGE),
    ("extstore_pages_used", "extstore_pages_used", GAUGE),
    ("extstore_objects_evicted", "extstore_objects_evicted_total", COUNTER),
    ("extstore_objects_read", "extstore_objects_read_total", COUNTER),
    ("extstore_objects_written", "extstore_objects_written_total", COUNTER),
    ("extstore_objects_used", "extstore_objects_used", GAUGE),
    ("extstore_bytes_evicted", "extstore_bytes_evicted_total", COUNTER),
    ("extstore_bytes_written", "extstore_bytes_written_total", COUNTER),
    ("extstore_bytes_read", "extstore_bytes_read_total", COUNTER),
    ("extstore_bytes_used", "extstore_bytes_used", COUNTER),
    ("extstore_bytes_fragmented", "extstore_bytes_fragmented", GAUGE),
    ("extstore_limit_maxbytes", "extstore_bytes_limit", GAUGE),
    ("extstore_io_queue", "extstore_io_queue_depth", GAUGE),
];

const CRAWLER_SETTINGS: &[(&str, &str, Kind)] = &[
    ("lru_crawler", "lru_crawler_enabled", GAUGE),
    ("lru_crawler_sleep", "lru_crawler_sleep", GAUGE),
    ("lru_crawler_tocrawl", "lru_crawler_to_crawl", GAUGE),
    ("lru_maintainer_thread", "lru_crawler_maintainer_thread", GAUGE),
    ("hot_lru_pct", "lru_crawler_hot_percent", GAUGE),
    ("warm_lru_pct", "lru_crawler_warm_percent", GAUGE),
    ("hot_max_factor", "lru_crawler_hot_max_factor", GAUGE),
    ("warm_max_factor", "lru_crawler_warm_max_factor", GAUGE),
];

const ITEM_STATS: &[(&str, &str, Kind)] = &[
    ("number", "slab_current_items", GAUGE),
    ("age", "slab_items_age_seconds", GAUGE),
    ("crawler_reclaimed", "slab_items_crawler_reclaimed_total", COUNTER),
    ("evicted", "slab_items_evicted_total", COUNTER),
    ("evicted_nonzero", "slab_items_evicted_nonzero_total", COUNTER),
    ("evicted_time", "slab_items_evicted_time_seconds", COUNTER),
    ("evicted_unfetched", "slab_items_evicted_unfetched_total", COUNTER),
    ("expired_unfetched", "slab_items_expired_unfetched_total", COUNTER),
    ("outofmemory", "slab_items_outofmemory_total", COUNTER),
    ("reclaimed", "slab_items_reclaimed_total", COUNTER),
    ("tailrepairs", "slab_items_tailrepairs_total", COUNTER),
    ("moves_to_cold", "slab_items_moves_to_cold", COUNTER),
    ("moves_to_warm", "slab_items_moves_to_warm", COUNTER),
    ("moves_within_lru", "slab_items_moves_within_lru", COUNTER),
    ("number_hot", "slab_hot_items", GAUGE),
    ("number_warm", "slab_warm_items", GAUGE),
    ("number_cold", "slab_cold_items", GAUGE),
    ("number_temp", "slab_temporary_items", GAUGE),
    ("age_hot", "slab_hot_age_seconds", GAUGE),
    ("age_warm", "slab_warm_age_seconds", GAUGE),
];

const SLAB_STATS: &[(&str, &str, Kind)] = &[
    ("chunk_size", "slab_chunk_size_bytes", GAUGE),
    ("chunks_per_page", "slab_chunks_per_page", GAUGE),
    ("total_pages", "slab_current_pages", GAUGE),
    ("total_chunks", "slab_current_chunks", GAUGE),
    ("used_chunks", "slab_chunks_used", GAUGE),
    ("free_chunks", "slab_chunks_free", GAUGE),
    ("free_chunks_end", "slab_chunks_free_end", GAUGE),
    ("mem_requested", "slab_mem_requested_bytes", GAUGE),
];

/// Commands that have hit and miss counters.
const LOOKUP_COMMANDS: [&str; 6] = ["get", "delete", "incr", "decr", "cas", "touch"];

fn number(stats: &Stats, name: &str) -> Option<f64> {
    match &**stats.get(name)? {
        "yes" => Some(1.0),
        "no" => Some(0.0),
        text => text.parse().ok(),
    }
}

fn add(out: &mut Families, name: &str, kind: Kind, labels: &[(&'static str, &str)], value: Option<f64>) {
    if let Some(value) = value {
        let help = format!("{} of the server.", name.replace('_', " "));
        out.get_or_create(format!("memcached_{name}"), help, kind).add(labels, value);
    }
}

fn add_all(table: &[(&str, &str, Kind)], labels: &[(&'static str, &str)], stats: &Stats, out: &mut Families) {
    for (field, name, kind) in table {
        add(out, name, *kind, labels, number(stats, field));
    }
}

fn write_metrics(stats: &Stats, out: &mut Families) {
    let version = stats.get("version").map(String::as_str).unwrap_or_default();
    add(out, "version", GAUGE, &[("version", version)], Some(1.0));
    let mut command = |command, status, value| {
        add(out, "commands_total", COUNTER, &[("command", command), ("status", status)], value);
    };
    for name in LOOKUP_COMMANDS {
        command(name, "hit", number(stats, &format!("{name}_hits")));
        command(name, "miss", number(stats, &format!("{name}_misses")));
    }
    command("cas", "badval", number(stats, "cas_badval"));
    command("flush", "hit", number(stats, "cmd_flush"));
    // The server also counts each cas as a set.
    let cas =
        ["cas_misses", "cas_hits", "cas_badval"].iter().filter_map(|name| number(stats, name)).sum::<f64>();
    command("set", "hit", number(stats, "cmd_set").map(|sets| sets - cas));
    add_all(GENERAL_STATS, &[], stats, out);
}

fn write_settings(settings: &Stats, out: &mut Families) {
    add(out, "max_connections", GAUGE, &[], number(settings, "maxconns"));
    if number(settings, "lru_crawler") == Some(1.0) {
        add_all(CRAWLER_SETTINGS, &[], settings, out);
    }
}

/// Groups statistics such as `items:1:number` and `1:chunk_size` by slab.
fn group_by_slab(stats: &Stats) -> BTreeMap<u32, Stats> {
    let mut slabs: BTreeMap<u32, Stats> = BTreeMap::new();
    for (name, value) in stats {
        let parts = name.trim_start_matches("items:").split_once(':');
        if let Some((slab, name)) = parts.and_then(|(slab, name)| Some((slab.parse().ok()?, name))) {
            slabs.entry(slab).or_default().insert(name.to_owned(), value.clone());
        }
    }
    slabs
}

fn write_items(stats: &Stats, out: &mut Families) {
    for (slab, stats) in group_by_slab(stats) {
        let slab = slab.to_string();
        add_all(ITEM_STATS, &[("slab", &slab)], &stats, out);
        for (field, lru) in [
            ("hits_to_hot", "hot"),
            ("hits_to_warm", "warm"),
            ("hits_to_cold", "cold"),
            ("hits_to_temp", "temporary"),
        ] {
            add(out, "slab_lru_hits_total", COUNTER, &[("slab", &slab), ("lru", lru)], number(&stats, field));
        }
    }
}

fn write_slabs(stats: &Stats, out: &mut Families) {
    add(out, "malloced_bytes", GAUGE, &[], number(stats, "total_malloced"));
    for (slab, stats) in group_by_slab(stats) {
        let slab = slab.to_string();
        let mut command = |command, status, value| {
            let labels = [("slab", &*slab), ("command", command), ("status", status)];
            add(out, "slab_commands_total", COUNTER, &labels, value);
        };
        for name in LOOKUP_COMMANDS {
            command(name, "hit", number(&stats, &format!("{name}_hits")));
        }
        command("cas", "badval", number(&stats, "cas_badval"));
        let cas = ["cas_hits", "cas_badval"].iter().filter_map(|name| number(&stats, name)).sum::<f64>();
        command("set", "hit", number(&stats, "cmd_set").map(|sets| sets - cas));
        add_all(SLAB_STATS, &[("slab", &slab)], &stats, out);
    }
}

/// Converts lines of the form `NAME VALUE`, for fuzzing.
#[doc(hidden)]
pub fn fuzz(text: &str) {
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    let stats: Stats = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    for write in [write_metrics, write_settings, write_items, write_slabs] {
        write(&stats, &mut Families::default());
    }
}
