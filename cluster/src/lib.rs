//! Cluster membership and key ownership.
//!
//! [`Cluster`] is a node: it finds its peers, maintains streams to them over the collector's own listener,
//! and assigns keys to components. A component holds [`Claims`]. This crate treats keys and scrapes as
//! opaque.
//!
//! Each layer uses only the layers before it: the crate `sharding` (ownership logic), `clock` and
//! `membership` (records, the member table), `claims` (the component interface), `call` (typed requests) and
//! `transport` (streams), `gossip`, `resolve` and `config`, `node` (the state machines and the task that
//! drives them).
//!
//! Typical use:
//!
//! ```no_run
//! # use std::{sync::Arc, time::Duration};
//! # use cluster::{ClaimEvent, Cluster, Config, Key, ownership::KeySpec};
//! # async fn start(
//! #     control: tokio::runtime::Handle,
//! #     registry: prometheus::Registry,
//! #     request: http::Request<hyper::body::Incoming>,
//! # ) -> Result<(), Box<dyn std::error::Error>> {
//! // 1. The listener is bound (its address may be advertised), then the node starts on the control runtime.
//! let mut config =
//!     Config::new("collector-0", "10.0.0.1:12345".parse()?).joining(["dns+collector-cluster"])?;
//! config.cluster_name = "production".into();
//! config.key = Some(Key::new(&std::fs::read("/etc/collector/cluster.key")?)?);
//! let cluster = Cluster::start(config, &registry, &control)?;
//! let mut events = cluster.join_events();
//! // 2. The listener forwards requests that match `is_cluster_path`. Peers dial back while this node joins.
//! let response = cluster.serve(request);
//! // 3. Components claim as they are built; once the configuration is loaded the node may own keys.
//! let mut claims = cluster.claims("prometheus.scrape.default");
//! claims.set_keys(vec![KeySpec { key: 7, interval_ms: 15_000 }]);
//! cluster.set_config_hash("sha256…");
//! cluster.participate();
//! while let Some(event) = claims.next_event().await {
//!     match event {
//!         // The loop scrapes slot k at `claims.slots(spec).instant(k)`, if `start.lease.begin(k)` returns
//!         // true immediately before.
//!         ClaimEvent::Start(start) => drop((start.key, start.first_slot, start.lease, start.state)),
//!         ClaimEvent::Stop(stop) => {
//!             // End the loop. On a handover, pass the state once the last scrape has finished.
//!             if let Some(handover) = stop.handover {
//!                 handover.with_state(b"layouts".as_slice().into());
//!             }
//!         }
//!     }
//! }
//! // 4. At the end, while the listener still serves and components still process events:
//! cluster.drain(Duration::from_secs(10)).await;
//! // In between, components can send remaining data to the next owners with `cluster.calls()`.
//! cluster.announce_leave().await;
//! # Ok(())
//! # }
//! ```
//!
//! # A component that shares its work
//!
//! Any work that is pulled once per interval can be shared. A component uses only [`Claims`],
//! [`KeySpec`](ownership::KeySpec), [`ClaimEvent`] and [`Lease`], with a cluster ([`Cluster::claims`]) or
//! without one ([`Claims::standalone`]). It must:
//!
//! 1. Derive the same key on every node that discovers the same source: a stable hash of the request, not of
//!    a node-specific name.
//! 2. Check the lease immediately before each pull, and skip the pull if the check fails. Use
//!    [`Lease::begin`] if a key is one pull, otherwise [`Lease::begin_shared`].
//! 3. Start no further pull after a stop event, and complete a handover once the last pull has finished and
//!    its data has been forwarded.
//! 4. Resume from the state in a start event, if there is one.
//!
//! In this example, one node at a time queries each database for new rows, and the next owner continues after
//! the last row:
//!
//! ```
//! use std::{collections::HashMap, time::Duration};
//! use cluster::{ClaimEvent, Claims, Clock, Lease, ownership::KeySpec};
//! use cluster::slots::{SlotClock, SlotNumber};
//! use tokio::{sync::{mpsc, watch}, task::JoinHandle};
//!
//! /// The query interval, in milliseconds.
//! const INTERVAL_MS: u64 = 20;
//!
//! /// Identifies a database by its address, which is the same on every node, unlike its labels.
//! fn spec(address: &str) -> KeySpec {
//!     KeySpec { key: xxhash_rust::xxh3::xxh3_64(address.as_bytes()), interval_ms: INTERVAL_MS }
//! }
//!
//! /// Queries one database in each slot that the lease permits. Returns the last row read.
//! async fn poll_database(
//!     (lease, clock, slots): (Lease, Clock, SlotClock), first_slot: SlotNumber, mut last_row: u64,
//!     mut stop: watch::Receiver<bool>, rows: mpsc::Sender<u64>,
//! ) -> u64 {
//!     let mut slot = first_slot;
//!     loop {
//!         let wait = slots.instant(slot).saturating_sub(clock.now().wall_ms);
//!         tokio::select! {
//!             _ = stop.wait_for(|stop| *stop) => return last_row,
//!             () = tokio::time::sleep(Duration::from_millis(wait)) => {}
//!         }
//!         if lease.begin(slot) {
//!             last_row += 1; // Run `SELECT … WHERE id > last_row` here and forward the rows.
//!             if rows.send(last_row).await.is_err() {
//!                 return last_row;
//!             }
//!         }
//!         slot = slots.following(slot, clock.now().wall_ms);
//!     }
//! }
//!
//! /// Shares the databases with the other nodes until the node has left its cluster.
//! async fn share(mut claims: Claims, databases: &[&str], rows: mpsc::Sender<u64>) {
//!     // Call this again with the full list whenever discovery returns a new one.
//!     claims.set_keys(databases.iter().map(|address| spec(address)).collect());
//!     let mut running: HashMap<u64, (watch::Sender<bool>, JoinHandle<u64>)> = HashMap::new();
//!     while let Some(event) = claims.next_event().await {
//!         match event {
//!             ClaimEvent::Start(start) => {
//!                 let (stop, stopped) = watch::channel(false);
//!                 let slots = claims.slots(KeySpec { key: start.key, interval_ms: INTERVAL_MS });
//!                 // The previous owner's last row. The bytes come from a peer, so validate them.
//!                 let state =
//!                     start.state.and_then(|state| state[..].try_into().ok()).map_or(0, u64::from_le_bytes);
//!                 let schedule = (start.lease, claims.clock().clone(), slots);
//!                 let task = tokio::spawn(poll_database(schedule, start.first_slot, state, stopped,
//! rows.clone()));
//!                 // If the key was already running, its interval has changed and the old lease permits no
//!                 // more slots.
//!                 running.insert(start.key, (stop, task));
//!             }
//!             ClaimEvent::Stop(order) => {
//!                 let Some((stop, task)) = running.remove(&order.key) else { continue };
//!                 stop.send_replace(true);
//!                 // Wait for the running query in a separate task, so that the events of other keys are
//!                 // not delayed.
//!                 tokio::spawn(async move {
//!                     if let (Ok(last_row), Some(handover)) = (task.await, order.handover) {
//!                         handover.with_state(last_row.to_le_bytes().to_vec().into());
//!                     }
//!                 });
//!             }
//!         }
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() {
//! let (rows, mut seen) = mpsc::channel(16);
//! // Without a cluster; with one: `cluster.claims("sql.query.default")`, the component's ID.
//! let sharing =
//!     tokio::spawn(async move { share(Claims::standalone("production"), &["db-1:5432"], rows).await });
//! assert_eq!((seen.recv().await, seen.recv().await), (Some(1), Some(2)));
//! sharing.abort();
//! # }
//! ```

mod auth;
mod call;
mod claims;
mod clock;
mod clock_monitor;
mod config;
mod discovery;
mod gossip;
mod membership;
mod metrics;
mod node;
pub mod resolve;
mod transport;

use sharding::{placement, quorum};

pub use auth::{Key, KeyError, KeyId, KeyIds, MAX_KEY_BYTES, MAX_KEYS, MIN_KEY_BYTES};
pub use call::{
    Body, CallRejection, Json, Malformed, PeerCall, PeerError, RejectionKind, RequestOf, ResponseOf,
    UPGRADE_STEP,
};
pub use claims::{
    ClaimEvent, Claims, HANDOVER_TIMEOUT, Handover, KeyKind, Lease, StartEvent, StopCause, StopEvent,
};
pub use clock::Clock;
pub use clock_monitor::ClockMonitor;
pub use config::{
    Config, ConfigError, DEFAULT_FORGET_AFTER, DEFAULT_GOSSIP_INTERVAL, DEFAULT_MAX_JOIN_PEERS,
    DEFAULT_REJOIN_INTERVAL,
};
pub use discovery::{DiscoveryError, PeerDiscovery, ServiceEndpoints};
pub use membership::{Backlogs, MAX_NAME_BYTES, QueueId, State};
pub use node::{
    Cluster, Connectivity, DiscoveryStatus, ForecastError, IncompleteCause, IncompleteDiscovery, JoinEvent,
    Leadership, LeaveReport, LostNode, LostNodePolicy, Majority, MajorityWatch, MoveEntry, MoveLog, MovedWay,
    NextOwner, Obstacle, Peer, PeerCalls, StartError, StatusReader,
};
pub use placement::{
    Basis, Forecast, MAX_RANKS, Move as PlannedMove, Version as PlacementVersion, domain_of_rank,
    domain_without_rank,
};
pub use quorum::PartitionPolicy;
pub use sharding::{ClaimKey, ownership, ring, slots};
pub use transport::{
    Channel, PeerTls, STREAM_PATH, Step, StreamBody, frame::MAX_BODY_BYTES, is_cluster_path, memory,
    protocol::Protocols, rpc::REQUEST_TIMEOUT,
};

#[doc(hidden)]
pub use transport::fuzz;
