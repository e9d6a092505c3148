//! `prometheus.exporter.statsd`: receives StatsD metrics and exposes them for scraping.
//!
//! Lines and mappings are interpreted as in `statsd_exporter` 0.28
//! (<https://github.com/prometheus/statsd_exporter>).

mod line;
mod mapping;
mod relay;
mod sockets;
mod stats;
mod store;
mod summary;
#[cfg_attr(not(unix), path = "unixgram_stub.rs")]
mod unixgram;

use std::sync::Arc;
use std::time::Duration;

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, ClassifiedError, Footprint, Locality, Setup};
use line::Dialects;
use mapping::Mappings;
use parking_lot::Mutex;
use relay::Relay;
use sockets::{SocketInput, Sockets};
use stats::ExporterStats;
use store::Store;
use syntax::Block;

#[doc(hidden)]
pub use line::fuzz;

/// Receives StatsD metrics over UDP, TCP or a Unix socket, and exposes them as a scrape target.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// UDP address to listen on. An empty string disables UDP.
    #[syntax(default = ":9125")]
    pub listen_udp: String,
    /// TCP address to listen on. An empty string disables TCP.
    #[syntax(default = ":9125")]
    pub listen_tcp: String,
    /// Path of a Unix datagram socket to listen on. An empty string disables it.
    pub listen_unixgram: String,
    /// File permissions of the Unix socket, in octal.
    #[syntax(default = "755")]
    pub unix_socket_mode: String,
    /// Path of a YAML file that maps StatsD names to metrics and labels, in the format of `statsd_exporter`.
    pub mapping_config_path: String,
    /// Size of the kernel's receive buffer for the UDP socket, in bytes. 0 means 1 MiB.
    pub read_buffer: usize,
    /// Maximum number of names whose mapping is cached. 0 disables the cache.
    #[syntax(default = 1000)]
    pub cache_size: usize,
    /// Must be `lru` or `random`, but has no effect: the cache always evicts an arbitrary entry.
    #[syntax(default = "lru", ignored)]
    pub cache_type: String,
    /// Has no effect: events are processed immediately, without a queue.
    #[syntax(default = 10_000, ignored)]
    pub event_queue_size: usize,
    /// Has no effect: events are processed immediately, without a queue.
    #[syntax(default = 1000, ignored)]
    pub event_flush_threshold: usize,
    /// Has no effect: events are processed immediately, without a queue.
    #[syntax(default = Duration::from_millis(200), ignored)]
    pub event_flush_interval: Duration,
    /// Parse DogStatsD tags, as in `name:1|c|#tag:value`.
    #[syntax(default = true)]
    pub parse_dogstatsd_tags: bool,
    /// Parse InfluxDB tags, as in `name,tag=value:1|c`.
    #[syntax(default = true)]
    pub parse_influxdb_tags: bool,
    /// Parse Librato tags, as in `name#tag=value:1|c`.
    #[syntax(default = true)]
    pub parse_librato_tags: bool,
    /// Parse SignalFx tags, as in `name[tag=value]:1|c`.
    #[syntax(default = true)]
    pub parse_signalfx_tags: bool,
    /// `HOST:PORT` of another StatsD server to which all received lines are relayed over UDP.
    pub relay_addr: String,
    /// Maximum size of a relayed datagram in bytes. Longer lines are not relayed.
    #[syntax(default = 1400)]
    pub relay_packet_length: usize,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        if self.listen_udp.is_empty() && self.listen_tcp.is_empty() && self.listen_unixgram.is_empty() {
            return Err("at least one of listen_udp, listen_tcp and listen_unixgram is required".to_owned());
        }
        if u32::from_str_radix(&self.unix_socket_mode, 8).is_err() {
            return Err(format!(
                "unix_socket_mode {:?} must be an octal number such as 755",
                self.unix_socket_mode
            ));
        }
        if !["lru", "random"].contains(&&*self.cache_type) {
            return Err(format!("unknown cache_type {:?}; expected lru or random", self.cache_type));
        }
        Ok(())
    }

    fn dialects(&self) -> Dialects {
        Dialects {
            dogstatsd: self.parse_dogstatsd_tags,
            influxdb: self.parse_influxdb_tags,
            librato: self.parse_librato_tags,
            signalfx: self.parse_signalfx_tags,
        }
    }
}

/// The `prometheus.exporter.statsd` component.
pub struct Statsd {
    arguments: Arguments,
    state: Arc<Mutex<State>>,
    relay: Option<Relay>,
}

/// The received metrics and the state needed to parse and map them.
struct State {
    dialects: Dialects,
    mappings: Mappings,
    store: Store,
    stats: ExporterStats,
}

impl State {
    /// Processes the lines of a datagram, or a line from a connection.
    fn process(&mut self, text: &[u8], relay: Option<&Relay>) {
        for line in text.split(|byte| *byte == b'\n') {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            self.stats.increment("lines_total");
            if line.is_empty() {
                continue;
            }
            if let Some(relay) = relay {
                relay.enqueue(line, &mut self.stats);
            }
            line::parse(line, self.dialects, &mut self.stats, |event, stats| {
                self.store.record(event, &mut self.mappings, stats);
            });
        }
    }
}

impl Exporter for Statsd {
    const NAME: &'static str = "prometheus.exporter.statsd";
    type Arguments = Arguments;

    fn declare_footprint(_: &Arguments, footprint: &mut Footprint) {
        footprint.restrict(Locality::Node);
    }

    fn new(arguments: &Arguments, setup: &Setup) -> Result<Self, BuildError> {
        let path = &arguments.mapping_config_path;
        let text = if path.is_empty() { Ok(String::new()) } else { syntax::read_text(path) };
        let text = text
            .map_err(|error| net::classified(error).context(format_args!("mapping_config_path: {path}")))?;
        let mappings = Mappings::parse(&text, arguments.cache_size)
            .map_err(|error| BuildError::new(format!("mapping_config_path: {path}: {error}")))?;
        let state = State {
            dialects: arguments.dialects(),
            mappings,
            store: Store::new(
                component::StateLimit::new(setup, "series", 4)?.losing(self_metrics::items::SAMPLES),
            ),
            stats: ExporterStats::default(),
        };
        let relay = (!arguments.relay_addr.is_empty())
            .then(|| Relay::new(&arguments.relay_addr, arguments.relay_packet_length));
        Ok(Self { arguments: arguments.clone(), state: Arc::new(Mutex::new(state)), relay })
    }

    fn check_sockets(&self) -> Result<(), ClassifiedError> {
        Sockets::open(&self.arguments).map(drop)
    }

    async fn run(&self) -> Result<(), ClassifiedError> {
        let handle_input = |input: SocketInput<'_>| {
            let mut state = self.state.lock();
            match input {
                SocketInput::Datagram(text, counter_name) => {
                    state.stats.increment(counter_name);
                    state.process(text, self.relay.as_ref());
                }
                SocketInput::Line(line) => state.process(line, self.relay.as_ref()),
                SocketInput::Event(counter_name) => state.stats.increment(counter_name),
            }
        };
        let sockets = Sockets::open(&self.arguments)?;
        let relay = async {
            match &self.relay {
                Some(relay) => relay.run().await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = sockets.run(&handle_input) => Ok(()),
            error = relay => Err(error),
        }
    }

    async fn collect(&self, _: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let mut state = self.state.lock();
        let State { mappings, store, stats, .. } = &mut *state;
        store.write_metrics(std::time::Instant::now(), out);
        stats.write_metrics(mappings, out);
        component::exporter::build_info("statsd_exporter", out);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
