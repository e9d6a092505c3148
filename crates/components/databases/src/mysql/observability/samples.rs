//! The `query_samples` collector.

use component::ClassifiedError;
use mysql_async::Conn;

use super::{MysqlObservability, milliseconds};
use crate::mysql::query_rows;
use crate::observability::output::Output;
use crate::observability::sql::{self, Dialect};
use crate::observability::{MAX_SERIES, Server};
use crate::table::Row;

const CLOCK: &str = "SELECT UNIX_TIMESTAMP(), variable_value FROM performance_schema.global_status \
    WHERE variable_name = 'UPTIME'";

/// Returns the value of the server's picosecond timers at an uptime. They wrap around every 213 days.
fn timer_at(uptime_seconds: u64) -> u64 {
    uptime_seconds.wrapping_mul(1_000_000_000_000)
}

/// The position up to which statements were reported.
///
/// The uptime can be ahead of the timers, so a window starts at the last reported statement. If it started at
/// the previous window's end, statements that ended just after that poll would be lost.
#[derive(Clone, Copy)]
pub struct Position {
    uptime: u64,
    timer: u64,
}

impl Position {
    /// Returns the position from which to continue at `uptime`.
    fn resume(previous: Option<Self>, uptime: u64) -> Self {
        let timer = match previous {
            None => timer_at(uptime),
            // The server restarted.
            Some(previous) if uptime < previous.uptime => 0,
            Some(previous) => previous.timer,
        };
        Self { uptime, timer }
    }

    /// Returns the condition for the statements that ended between the position and its uptime.
    fn window(self) -> String {
        let (start, end) = (self.timer, timer_at(self.uptime));
        let operator = if start <= end { "AND" } else { "OR" };
        format!("(s.timer_end > {start} {operator} s.timer_end <= {end})")
    }

    /// Returns the picoseconds between a timer value and the position's uptime.
    fn age(self, timer: u64) -> u64 {
        timer_at(self.uptime).wrapping_sub(timer)
    }

    fn advance(&mut self, timer: u64) {
        if self.age(timer) < self.age(self.timer) {
            self.timer = timer;
        }
    }
}

impl MysqlObservability {
    pub(super) async fn query_samples(
        &self,
        connection: &mut Conn,
        server: &Server,
        sampled: &mut Option<Position>,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let clock = query_rows(connection, CLOCK).await?;
        let clock = clock
            .iter()
            .next()
            .and_then(|row| Some((row.cell(0).parse::<i64>().ok()?, row.cell(1).parse::<u64>().ok()?)));
        let (now, uptime) = clock.ok_or("the server did not return its uptime; enable performance_schema")?;
        let position = Position::resume(*sampled, uptime);
        let query = self.samples_query(server, &position.window());
        let rows = query_rows(connection, &query).await?;
        let position = sampled.insert(position);
        let mut previous = None;
        // A statement has one row for each of its waits.
        for row in rows.iter() {
            let timer = |name: &str| row.get(name).parse::<u64>().unwrap_or_default();
            position.advance(timer("timer_end"));
            let age = position.age(timer("timer_end")) / 1000 + timer("timer_wait") / 1000;
            let start = now.saturating_mul(1_000_000_000).saturating_sub_unsigned(age);
            let statement = Some((row.get("thread_id"), row.get("event_id")));
            if previous != statement {
                previous = statement;
                self.push_sample(row, start, out);
            }
            if !row.get("wait_time").is_empty() {
                self.push_wait(row, start, out);
            }
        }
        Ok(())
    }

    fn samples_query(&self, server: &Server, window: &str) -> String {
        let numbers = server.version.split(['.', '-']).take(3);
        let version: Vec<u32> = numbers.map(|number| number.parse().unwrap_or_default()).collect();
        let is_at_least = |patch: u32| version.as_slice() >= [8, 0, patch].as_slice();
        let cpu = if is_at_least(28) { "s.cpu_time" } else { "0 AS cpu_time" };
        let memory = if is_at_least(31) {
            "s.max_controlled_memory, s.max_total_memory"
        } else {
            "0 AS max_controlled_memory, 0 AS max_total_memory"
        };
        let settings = &self.arguments.query_samples;
        let min_wait = settings.wait_event_min_duration.as_nanos() * 1000;
        let min_sample = settings.sample_min_duration.as_nanos() * 1000;
        let excluded = &self.excluded;
        // A table wait (w) is replaced by the waits that are nested in it (n).
        format!(
            "SELECT s.current_schema AS `schema`, t.processlist_user AS user, t.processlist_host AS client_host, \
             s.thread_id, s.event_id, s.end_event_id, s.digest, s.rows_examined, s.rows_sent, s.rows_affected, \
             s.errors, IFNULL(s.mysql_errno, 0) AS mysql_errno, s.returned_sqlstate, s.sql_text, s.message_text, \
             s.timer_end, s.timer_wait, {cpu}, {memory}, \
             IFNULL(n.event_id, w.event_id) AS wait_event_id, \
             IF(n.event_id IS NULL, w.end_event_id, n.end_event_id) AS wait_end_event_id, \
             IFNULL(n.event_name, w.event_name) AS wait_event_name, \
             IF(n.event_id IS NULL, w.object_name, n.object_name) AS wait_object_name, \
             IF(n.event_id IS NULL, w.object_type, n.object_type) AS wait_object_type, \
             IFNULL(n.timer_wait, w.timer_wait) AS wait_time \
             FROM performance_schema.events_statements_history s \
             LEFT JOIN performance_schema.events_waits_history w ON w.thread_id = s.thread_id \
             AND w.nesting_event_id = s.event_id AND w.timer_wait >= {min_wait} \
             LEFT JOIN performance_schema.events_waits_history n ON n.thread_id = w.thread_id \
             AND n.nesting_event_id = w.event_id AND w.event_name = 'wait/io/table/sql/handler' \
             AND n.timer_wait >= {min_wait} \
             LEFT JOIN performance_schema.threads t ON t.thread_id = s.thread_id \
             WHERE s.digest IS NOT NULL AND s.sql_text IS NOT NULL AND s.current_schema NOT IN ({excluded}) \
             AND s.timer_wait >= {min_sample} AND {window} ORDER BY s.thread_id, s.event_id"
        )
    }

    fn push_sample(&self, row: Row<'_>, time: i64, out: &mut Output) {
        let controlled_memory = format!("{}b", row.get("max_controlled_memory"));
        let total_memory = format!("{}b", row.get("max_total_memory"));
        let (cpu, elapsed) = (milliseconds(row.get("cpu_time")), milliseconds(row.get("timer_wait")));
        let mut fields = row.fields(&[
            "schema",
            "user",
            "client_host",
            "thread_id",
            "event_id",
            "end_event_id",
            "digest",
            "rows_examined",
            "rows_sent",
            "rows_affected",
            "errors",
            "mysql_errno",
            "returned_sqlstate",
        ]);
        fields.extend([
            ("max_controlled_memory", controlled_memory.as_str()),
            ("max_total_memory", total_memory.as_str()),
            ("cpu_time", cpu.as_str()),
            ("elapsed_time", elapsed.as_str()),
            ("elapsed_time_ms", elapsed.as_str()),
        ]);
        fields.extend(sql::traceparent(row.get("sql_text"), Dialect::Mysql).map(|id| ("traceparent", id)));
        if self.arguments.query_samples.disable_query_redaction {
            fields.extend(
                row.fields(&["sql_text", "message_text"]).into_iter().filter(|(_, text)| !text.is_empty()),
            );
        }
        out.push_at("query_sample", time, &fields);
    }

    fn push_wait(&self, row: Row<'_>, time: i64, out: &mut Output) {
        let is_classified = self.arguments.query_samples.enable_pre_classified_wait_events;
        let wait_time = milliseconds(row.get("wait_time"));
        let mut fields = row.fields(&[
            "schema",
            "user",
            "client_host",
            "thread_id",
            "digest",
            "event_id",
            "wait_event_id",
            "wait_end_event_id",
            "wait_event_name",
        ]);
        if is_classified {
            fields.push(("wait_event_type", wait_category(row.get("wait_event_name"))));
            let key = (row.get("digest").to_owned(), row.get("schema").to_owned());
            let mut totals = self.wait_seconds.lock();
            if totals.len() < MAX_SERIES || totals.contains_key(&key) {
                *totals.entry(key).or_default() += row.number("wait_time").unwrap_or_default() / 1e12;
            }
        }
        fields.extend(row.fields(&["wait_object_name", "wait_object_type"]));
        fields.push(("wait_time", wait_time.as_str()));
        out.push_at(if is_classified { "wait_event_v2" } else { "wait_event" }, time, &fields);
    }
}

fn wait_category(instrument: &str) -> &'static str {
    const REPLICATION: [&str; 7] =
        ["Slave_", "Replica_", "Master_info", "Source_info", "Relay_log_info", "MYSQL_RELAY_LOG", "Mts_"];
    match instrument.split('/').collect::<Vec<_>>()[..] {
        ["wait", "io", "file", "sql", name, ..] if name.starts_with("relaylog") => "Replication Wait",
        ["wait", "synch", _, "sql", name, ..]
            if REPLICATION.iter().any(|prefix| name.starts_with(*prefix)) =>
        {
            "Replication Wait"
        }
        ["wait", "io", "file" | "table", ..] => "IO Wait",
        ["wait", "io", "socket", ..] => "Network Wait",
        ["wait", "io", "lock", ..] | ["wait", "lock", ..] => "Lock Wait",
        ["wait", "synch", ..] => "Engine Wait",
        _ => "Other Wait",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn window_follows_restarts_and_timer_overflows() {
        let mut position = Position::resume(None, 1);
        position = Position::resume(Some(position), 9);
        position.advance(1_500_000_000_000);
        position.advance(1_200_000_000_000);
        let window = |uptime: u64| Position::resume(Some(position), uptime).window();
        assert_eq!(window(10), "(s.timer_end > 1500000000000 AND s.timer_end <= 10000000000000)");
        assert_eq!(window(2), "(s.timer_end > 0 AND s.timer_end <= 2000000000000)");
        assert!(window(18_446_745).ends_with("OR s.timer_end <= 926290448384)"));
    }
}
