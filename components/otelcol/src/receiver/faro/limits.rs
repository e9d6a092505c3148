//! Request rate limits, either global or per application.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use component::{BuildError, Setup};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};
use syntax::Block;

/// The rate limiter of an application is removed after this long without requests.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// The maximum number of per-application limiters. Clients control the application names.
const MAX_APPS: usize = 10_000;

syntax::text_enum! {
    /// The scope of a rate limit.
    pub enum Strategy {
        /// One limit for all requests.
        Global = "global",
        /// One limit per application and environment.
        PerApp = "per_app",
    }
}

/// Limits the request rate with a token bucket. Requests above the limit are rejected with status 429.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct RateLimiting {
    /// Enforce the rate limit.
    #[syntax(default = true)]
    pub enabled: bool,
    /// `global` applies one limit to all requests. `per_app` applies a separate limit to each combination of
    /// application name and environment.
    #[syntax(default = Strategy::Global)]
    pub strategy: Strategy,
    /// Sustained rate in requests per second.
    #[syntax(default = 50.0)]
    pub rate: f64,
    /// Maximum number of requests in a burst.
    #[syntax(default = 100.0)]
    pub burst_size: f64,
}

/// The state of the rate limiters.
pub(super) struct Limits {
    all: Mutex<Option<Bucket>>,
    apps: Mutex<HashMap<(String, String), Bucket>>,
    active: IntGauge,
    decisions: IntCounterVec,
}

#[derive(Clone, Copy)]
struct Bucket {
    left: f64,
    at: Instant,
}

impl Bucket {
    fn full(limit: &RateLimiting) -> Self {
        Self { left: limit.burst_size, at: Instant::now() }
    }

    fn takes(&mut self, limit: &RateLimiting) -> bool {
        let now = Instant::now();
        let more = now.saturating_duration_since(self.at).as_secs_f64() * limit.rate;
        self.left = (self.left + more).min(limit.burst_size);
        self.at = now;
        let is_there = self.left >= 1.0;
        self.left -= f64::from(u8::from(is_there));
        is_there
    }
}

impl Limits {
    pub fn new(setup: &Setup) -> Result<Self, BuildError> {
        let metrics = setup.metrics();
        let active = metrics.gauge(
            "faro_receiver_rate_limiter_active_app",
            "Number of active applications with rate limiters. Inactive limiters are cleaned up every 10 minutes.",
        );
        let decisions = metrics.counters(
            "faro_receiver_rate_limiter_requests_total",
            "Total number of requests processed by the rate limiter per app/environment.",
            &["app", "env", "allowed"],
        );
        Ok(Self {
            all: Mutex::default(),
            apps: Mutex::default(),
            active: active.map_err(BuildError::new)?,
            decisions: decisions.map_err(BuildError::new)?,
        })
    }

    /// Returns whether the global limit admits one more request. Always `true` for other strategies.
    pub fn takes(&self, limit: &RateLimiting) -> bool {
        let counts = limit.enabled && limit.strategy == Strategy::Global;
        !counts || self.all.lock().get_or_insert_with(|| Bucket::full(limit)).takes(limit)
    }

    /// Returns whether the application's limit admits one more request. Always `true` for other strategies.
    pub fn takes_of(&self, limit: &RateLimiting, app: &str, environment: &str) -> bool {
        if !limit.enabled || limit.strategy == Strategy::Global {
            return true;
        }
        let mut apps = self.apps.lock();
        let is_new = !apps.contains_key(&(app.to_owned(), environment.to_owned()));
        // Further applications share one bucket, so that arbitrary names cannot exhaust memory.
        let (app, environment) = if is_new && apps.len() >= MAX_APPS { ("", "") } else { (app, environment) };
        let bucket =
            apps.entry((app.to_owned(), environment.to_owned())).or_insert_with(|| Bucket::full(limit));
        let takes = bucket.takes(limit);
        self.active.set(apps.len() as i64);
        self.decisions.with_label_values(&[app, environment, if takes { "true" } else { "false" }]).inc();
        takes
    }

    pub fn forget(&self) {
        let mut apps = self.apps.lock();
        apps.retain(|(app, environment), bucket| {
            let stays = bucket.at.elapsed() < FORGOTTEN_AFTER;
            if !stays {
                for allowed in ["true", "false"] {
                    let _ = self.decisions.remove_label_values(&[app, environment, allowed]); // May be absent
                }
            }
            stays
        });
        self.active.set(apps.len() as i64);
    }
}
