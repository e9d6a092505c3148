//! Exposes the validity of this node's certificate as metrics, and logs a daily warning when it is due for
//! renewal. A renewed certificate is used without a restart; see `credentials`.

use std::sync::Arc;
use std::time::Duration;

use net::{MutualTls, Validity};
use prometheus::{IntGauge, Registry};
use rustls::pki_types::UnixTime;

const DAY: u64 = 24 * 60 * 60;
/// How often the validity is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How many seconds before expiry the warnings start.
const WARNING_PERIOD: u64 = 14 * DAY;
/// For a short-lived certificate, warnings start only in the last third of its lifetime, since cert-manager
/// renews after two thirds (cert-manager.io/docs/usage/certificate, `renewBefore`).
const LIFETIME_DIVISOR: u64 = 3;

/// Registers the metrics and starts the periodic check.
///
/// # Errors
/// A metric is already registered.
pub fn watch(tls: Arc<MutualTls>, registry: &Registry) -> Result<(), prometheus::Error> {
    let gauge = |name: &str, help: &str| {
        let gauge = IntGauge::new(name, help)?;
        registry.register(Box::new(gauge.clone())).map(|()| gauge)
    };
    let not_before = gauge(
        "collector_cluster_certificate_not_before_timestamp_seconds",
        "Start of the validity period of this node's cluster certificate, in Unix seconds.",
    )?;
    let not_after = gauge(
        "collector_cluster_certificate_not_after_timestamp_seconds",
        "End of the validity period of this node's cluster certificate, in Unix seconds.",
    )?;
    tokio::spawn(async move {
        let mut warning = ExpiryWarning::default();
        loop {
            let validity = tls.validity();
            not_before.set(unix_seconds(validity.begin));
            not_after.set(unix_seconds(validity.end));
            if warning.is_due(validity, UnixTime::now().as_secs()) {
                tracing::warn!(
                    expires = %jiff::Timestamp::from_second(unix_seconds(validity.end)).unwrap_or_default(),
                    remedy = "renew --cluster.tls-cert-path; no restart is needed",
                    "node certificate expires soon or has expired; peers reject expired certificates"
                );
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    });
    Ok(())
}

fn unix_seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// The certificate and time of the last warning.
#[derive(Default)]
struct ExpiryWarning(Option<(Validity, u64)>);

impl ExpiryWarning {
    /// Whether a renewal warning is due. `now` is in seconds since the epoch.
    fn is_due(&mut self, validity: Validity, now: u64) -> bool {
        let (begin, end) = (validity.begin.as_secs(), validity.end.as_secs());
        let warning_period = WARNING_PERIOD.min(end.saturating_sub(begin) / LIFETIME_DIVISOR);
        let already_warned =
            self.0.is_some_and(|(warned_validity, at)| warned_validity == validity && now < at + DAY);
        if now < end.saturating_sub(warning_period) || already_warned {
            return false;
        }
        self.0 = Some((validity, now));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn validity(days: u64) -> Validity {
        let at = |day| UnixTime::since_unix_epoch(Duration::from_secs(day * DAY));
        Validity { begin: at(0), end: at(days) }
    }

    /// Returns the days with a warning, with hourly checks.
    fn warning_days(validity: impl Fn(u64) -> Validity, days: u64) -> Vec<u64> {
        let mut warning = ExpiryWarning::default();
        (0..days * 24)
            .filter(|hour| warning.is_due(validity(*hour), hour * 60 * 60))
            .map(|hour| hour / 24)
            .collect()
    }

    #[test]
    fn warns_daily_from_two_weeks_before_expiry() {
        assert_eq!(warning_days(|_| validity(90), 95), (76..95).collect::<Vec<_>>());
    }

    #[test]
    fn short_lived_certificate_warns_in_last_third() {
        assert_eq!(warning_days(|_| validity(6), 7), [4, 5, 6]);
    }

    #[test]
    fn renewal_stops_warnings() {
        assert_eq!(
            warning_days(|hour| validity(if hour < 80 * 24 { 90 } else { 180 }), 95),
            [76, 77, 78, 79]
        );
    }
}
