//! Counts the errors in the server's log, whose `log_line_prefix` must be [`PREFIX`].

use std::collections::BTreeMap;
use std::sync::LazyLock;

use component::exporter::{Families, Kind};
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use regex::Regex;

use crate::observability::MAX_SERIES;

const PREFIX: &str = "%m:%r:%u@%d:[%p]:%l:%e:%s:%v:%x:%c:%q%a";

/// Captures the time, zone, user, database, SQLSTATE and the first message label.
static LINE: LazyLock<Option<Regex>> = LazyLock::new(|| {
    Regex::new(concat!(
        r"^([0-9-]{10} [0-9:]{8}(?:\.[0-9]{3})?) ([A-Z]{3,5}|[+-][0-9]{2}):[^@]*:([^@:]{0,63})@([^:]{0,63}):",
        r"\[[0-9]*\]:[0-9]+:([A-Z0-9]{5}):.*?",
        r"(DEBUG[1-5]?|PANIC|FATAL|ERROR|WARNING|NOTICE|INFO|LOG|STATEMENT|DETAIL|HINT|CONTEXT|QUERY|LOCATION):  ",
    ))
    .ok()
});

pub struct ErrorCounts {
    /// Earlier lines are not counted, because a source may read the log again after a restart.
    start: Timestamp,
    own_user: Option<String>,
    log_timezone: Option<TimeZone>,
    /// Counts by severity, SQLSTATE, database and user.
    counts: BTreeMap<[String; 4], f64>,
    parse_failures: u64,
}

impl ErrorCounts {
    pub fn new(start: Timestamp) -> Self {
        Self { start, own_user: None, log_timezone: None, counts: BTreeMap::new(), parse_failures: 0 }
    }

    pub fn set_server(&mut self, excluded_user: Option<&str>, log_timezone: &str) {
        self.own_user = excluded_user.map(str::to_owned);
        self.log_timezone = TimeZone::get(log_timezone).ok();
    }

    pub fn count(&mut self, line: &str, excluded_databases: &[String], excluded_users: &[String]) {
        if line.starts_with('\t') || !["ERROR:", "FATAL:", "PANIC:"].iter().any(|label| line.contains(*label))
        {
            return;
        }
        let Some(captures) = LINE.as_ref().and_then(|pattern| pattern.captures(line)) else {
            if self.parse_failures == 0 {
                tracing::warn!(
                    "failed to parse a line of the server's log; set log_line_prefix to '{PREFIX}'"
                );
            }
            self.parse_failures += 1;
            return;
        };
        let (_, [time, zone, user, database, code, severity]) = captures.extract::<6>();
        if !matches!(severity, "ERROR" | "FATAL" | "PANIC")
            || self.timestamp(time, zone).is_some_and(|time| time <= self.start)
            || excluded_databases.iter().any(|name| name == database)
            || excluded_users.iter().chain(&self.own_user).any(|name| name == user)
        {
            return;
        }
        let key = [severity, code, database, user].map(str::to_owned);
        if self.counts.len() < MAX_SERIES || self.counts.contains_key(&key) {
            *self.counts.entry(key).or_default() += 1.0;
        }
    }

    fn timestamp(&self, time: &str, zone: &str) -> Option<Timestamp> {
        let zone = match zone.parse::<i8>() {
            Ok(hours) => TimeZone::fixed(Offset::from_hours(hours).ok()?),
            Err(_) if matches!(zone, "UTC" | "GMT") => TimeZone::UTC,
            Err(_) => self.log_timezone.clone()?,
        };
        zone.to_timestamp(time.parse::<DateTime>().ok()?).ok()
    }

    pub fn add_metrics(&self, out: &mut Families) {
        for ([severity, code, database, user], count) in &self.counts {
            let labels = [
                ("datname", database.as_str()),
                ("severity", severity.as_str()),
                ("sqlstate", code.as_str()),
                ("sqlstate_class", &code[..2]),
                ("user", user.as_str()),
            ];
            let help = "Number of errors in the server's log, by severity and SQLSTATE.";
            out.get_or_create("database_observability_pg_errors_total", help, Kind::Counter)
                .add(&labels, *count);
        }
        let help = "Number of log lines with errors that could not be parsed.";
        out.counter("database_observability_pg_error_log_parse_failures_total", help)
            .add_unlabeled(self.parse_failures as f64);
        let help = "Whether errors in the server's log are forwarded as log lines.";
        out.gauge("database_observability_logs_processing_enabled", help).add_unlabeled(0.0);
    }
}

/// Counts a log line, for fuzzing.
pub fn fuzz(line: &str) {
    let mut errors = ErrorCounts::new(Timestamp::UNIX_EPOCH);
    errors.count(line, &[], &[]);
    errors.add_metrics(&mut Families::default());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_new_errors_of_included_users() {
        let mut errors = ErrorCounts::new("2024-01-01T12:00:00Z".parse().unwrap());
        errors.set_server(Some("monitor"), "UTC");
        for (time, user, message) in [
            ("12:00:01.000 UTC", "app", "ERROR:  division by zero"),
            ("11:00:01 -01", "app", "ERROR:  division by zero"),
            ("11:00:00.000 UTC", "app", "ERROR:  old"),
            ("12:00:01.000 UTC", "monitor", "ERROR:  excluded"),
            ("12:00:01.000 UTC", "app", "STATEMENT:  SELECT 'ERROR:  '"),
        ] {
            let line =
                format!("2024-01-01 {time}:::1(5):{user}@shop:[7]:1:22012:start:3/4:0:a.b:psql{message}");
            errors.count(&line, &[], &[]);
        }
        errors.count("ERROR:  no prefix", &[], &[]);
        let key = ["ERROR", "22012", "shop", "app"].map(str::to_owned);
        assert_eq!((errors.counts, errors.parse_failures), (BTreeMap::from([(key, 2.0)]), 1));
    }
}
