//! Request rate limits, either global or per application.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use component::{BuildError, Setup};
use pacing::{Refill, TokenBucket};
use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge};
use syntax::Block;

/// The rate limiter of an application is removed after this long without requests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The maximum number of per-application limiters. Clients control the application names.
const MAX_APPS: usize = 10_000;

syntax::text_enum! {
    /// The scope of a rate limit.
    pub enum Strategy {
        /// One limit for all requests.
        Global = "global",
        /// One limit per application and environment.
        PerApp = "per_app",
        /// An alias of `global`.
        Empty = "",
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
    /// Sustained rate in requests per second. With the `global` strategy, 0 rejects all requests.
    #[syntax(default = 50.0)]
    pub rate: f64,
    /// Maximum number of requests in a burst.
    #[syntax(default = 100.0)]
    pub burst_size: f64,
}

impl RateLimiting {
    fn bucket(&self) -> TokenBucket {
        TokenBucket::new(self.rate, self.burst_size, Refill::Continuous, Instant::now())
    }

    /// Takes a token for one request.
    fn try_take(&self, bucket: &mut TokenBucket) -> bool {
        // Buckets outlive a reload, which may have changed the limit.
        bucket.set_limit(self.rate, self.burst_size);
        bucket.try_take(1, Instant::now())
    }
}

/// The state of the rate limiters.
pub(super) struct RateLimiters {
    global: Mutex<Option<TokenBucket>>,
    apps: Mutex<HashMap<(String, String), TokenBucket>>,
    active: IntGauge,
    decisions: IntCounterVec,
}

impl RateLimiters {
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
            global: Mutex::default(),
            apps: Mutex::default(),
            active: active.map_err(BuildError::new)?,
            decisions: decisions.map_err(BuildError::new)?,
        })
    }

    /// Returns whether the global limit admits one more request. Always `true` for other strategies.
    pub fn admits(&self, limit: &RateLimiting) -> bool {
        let applies = limit.enabled && limit.strategy != Strategy::PerApp;
        if !applies {
            return true;
        }
        // In Alloy, the global bucket starts empty and fills at the configured rate.
        limit.rate > 0.0 && limit.try_take(self.global.lock().get_or_insert_with(|| limit.bucket()))
    }

    /// Returns whether the application's limit admits one more request. Always `true` for other strategies.
    pub fn admits_app(&self, limit: &RateLimiting, app: &str, environment: &str) -> bool {
        if !limit.enabled || limit.strategy != Strategy::PerApp {
            return true;
        }
        let mut apps = self.apps.lock();
        let is_new = !apps.contains_key(&(app.to_owned(), environment.to_owned()));
        // Further applications share one bucket, so that arbitrary names cannot exhaust memory.
        let (app, environment) = if is_new && apps.len() >= MAX_APPS { ("", "") } else { (app, environment) };
        let bucket = apps.entry((app.to_owned(), environment.to_owned())).or_insert_with(|| limit.bucket());
        let is_allowed = limit.try_take(bucket);
        self.active.set(apps.len() as i64);
        self.decisions
            .with_label_values(&[app, environment, if is_allowed { "true" } else { "false" }])
            .inc();
        is_allowed
    }

    pub fn remove_idle(&self) {
        let mut apps = self.apps.lock();
        apps.retain(|(app, environment), bucket| {
            let keep = bucket.refilled_at().elapsed() < IDLE_TIMEOUT;
            if !keep {
                for allowed in ["true", "false"] {
                    let _ = self.decisions.remove_label_values(&[app, environment, allowed]); // May be absent
                }
            }
            keep
        });
        self.active.set(apps.len() as i64);
    }
}
