//! The `query_samples` collector. It reports each statement of `pg_stat_activity` when it ends.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use component::ClassifiedError;

use super::PostgresObservability;
use super::arguments::QuerySamples;
use crate::observability::output::Output;
use crate::observability::sql::{self, Dialect};
use crate::table::{Row, Rows};

/// The maximum number of waits that are kept for one statement.
const MAX_WAITS: usize = 256;

/// The column names are those of the log fields. Times are microseconds since the epoch.
const ACTIVITY: &str = "SELECT d.datname, s.pid, s.leader_pid, s.usename AS \"user\", s.application_name AS app, \
    host(s.client_addr) || ':' || s.client_port AS client, s.backend_type, s.state, \
    coalesce(s.backend_xid::text, '0') AS xid, coalesce(s.backend_xmin::text, '0') AS xmin, \
    coalesce(s.query_id, 0) AS queryid, s.query, s.wait_event_type, s.wait_event, \
    CASE WHEN s.wait_event_type = 'Lock' THEN array_to_string(\
    ARRAY(SELECT DISTINCT unnest(pg_blocking_pids(s.pid)) ORDER BY 1), ' ') END AS blocked_by, \
    (extract(epoch FROM clock_timestamp()) * 1000000)::bigint AS now, \
    (extract(epoch FROM s.xact_start) * 1000000)::bigint AS xact_start, \
    (extract(epoch FROM s.query_start) * 1000000)::bigint AS query_start, \
    (extract(epoch FROM s.state_change) * 1000000)::bigint AS state_change \
    FROM pg_stat_activity s JOIN pg_database d ON d.oid = s.datid AND d.datallowconn AND NOT d.datistemplate \
    WHERE s.pid <> pg_backend_pid() AND s.query <> '<insufficient privilege>' \
    AND (s.backend_type <> 'client backend' OR trim(s.query) <> '' AND s.query_id <> 0)";

impl PostgresObservability {
    pub(super) async fn query_samples(
        &self,
        sampler: &mut Sampler,
        out: &mut Output,
    ) -> Result<(), ClassifiedError> {
        let settings = &self.arguments.query_samples;
        let exclude_own = settings.exclude_current_user.unwrap_or(self.arguments.exclude_current_user);
        let query = format!("{ACTIVITY} AND {}", self.filter("s.usename", exclude_own));
        let rows = self.connect(None).await?.query(&query).await?;
        sampler.observe(&rows, settings, out);
        Ok(())
    }
}

/// The statements of the last poll. It has at most one entry per backend of the server.
#[derive(Default)]
pub struct Sampler {
    running: HashMap<String, Sample>,
    /// The reported statements of idle sessions, which stay visible until the session's next statement.
    idle: HashSet<String>,
}

#[derive(Default)]
struct Sample {
    /// The last row in which the statement was seen.
    last: Rows,
    cpu_time: String,
    waits: Vec<Wait>,
    /// Whether the last of `waits` was still in progress.
    is_waiting: bool,
}

struct Wait {
    /// The type, the event and the blocking processes.
    identity: [String; 3],
    state: String,
    start: Option<i64>,
    end: Option<i64>,
}

fn time(row: Row<'_>, column: &str) -> Option<i64> {
    row.get(column).parse().ok()
}

fn elapsed(start: Option<i64>, end: Option<i64>) -> String {
    let Some((start, end)) = start.zip(end) else { return String::new() };
    syntax::format_duration(Duration::from_micros(u64::try_from(end.saturating_sub(start)).unwrap_or(0)))
}

impl Sampler {
    fn observe(&mut self, rows: &Rows, settings: &QuerySamples, out: &mut Output) {
        let mut previous = std::mem::take(self);
        for row in rows.iter() {
            let key = [row.get("pid"), row.get("queryid"), row.get("query_start")].join(" ");
            let sample = previous.running.remove(&key);
            if matches!(row.get("state"), "idle" | "idle in transaction (aborted)") {
                if !previous.idle.contains(&key) {
                    let sample =
                        sample.unwrap_or_else(|| Sample { last: row.to_rows(), ..Sample::default() });
                    sample.report(Some(row), settings, out);
                }
                self.idle.insert(key);
            } else {
                let mut sample = sample.unwrap_or_default();
                sample.update(row);
                self.running.insert(key, sample);
            }
        }
        for sample in previous.running.values() {
            sample.report(None, settings, out);
        }
    }
}

impl Sample {
    fn update(&mut self, row: Row<'_>) {
        let (now, state_change) = (time(row, "now"), time(row, "state_change"));
        let last_seen = self.last.iter().next().and_then(|last| time(last, "now"));
        self.last = row.to_rows();
        let was_waiting = std::mem::take(&mut self.is_waiting);
        if row.get("wait_event").is_empty() {
            if row.get("state") == "active" {
                self.cpu_time = elapsed(state_change, now);
            }
            return;
        }
        let identity = ["wait_event_type", "wait_event", "blocked_by"].map(|name| row.get(name).to_owned());
        if !was_waiting || self.waits.last().is_none_or(|wait| wait.identity != identity) {
            if self.waits.len() >= MAX_WAITS {
                return;
            }
            let start = state_change.max(last_seen).or(now);
            self.waits.push(Wait { identity, state: String::new(), start, end: None });
        }
        if let Some(wait) = self.waits.last_mut() {
            wait.state = row.get("state").to_owned();
            wait.end = now;
            self.is_waiting = true;
        }
    }

    /// Adds the lines of the statement. `idle` is its session's row if that shows when the statement ended.
    fn report(&self, idle: Option<Row<'_>>, settings: &QuerySamples, out: &mut Output) {
        let Some(row) = self.last.iter().next() else { return };
        let end = idle.and_then(|idle| time(idle, "state_change")).or(time(row, "now"));
        let timestamp = time(row, "query_start").or(end).unwrap_or_default().saturating_mul(1000);
        let (xact_time, query_time) =
            (elapsed(time(row, "xact_start"), end), elapsed(time(row, "query_start"), end));
        let mut fields =
            row.fields(&["datname", "pid", "leader_pid", "user", "app", "client", "backend_type"]);
        fields.extend([
            ("state", idle.map_or(row.get("state"), |idle| idle.get("state"))),
            ("xid", row.get("xid")),
            ("xmin", row.get("xmin")),
            ("xact_time", xact_time.as_str()),
            ("query_time", query_time.as_str()),
            ("queryid", row.get("queryid")),
        ]);
        if !self.cpu_time.is_empty() {
            fields.push(("cpu_time", self.cpu_time.as_str()));
        }
        if settings.disable_query_redaction {
            fields.push(("query", row.get("query")));
        }
        fields.extend(sql::traceparent(row.get("query"), Dialect::Postgres).map(|id| ("traceparent", id)));
        out.push_at("query_sample", timestamp, &fields);
        for wait in &self.waits {
            let [kind, event, blocked_by] = &wait.identity;
            let (op, category) = if settings.enable_pre_classified_wait_events {
                ("wait_event_v2", wait_category(kind, event))
            } else {
                ("wait_event", kind.as_str())
            };
            let (name, blocked_by) = (format!("{kind}:{event}"), format!("[{blocked_by}]"));
            let wait_time = elapsed(wait.start, wait.end);
            let mut fields = row.fields(&["datname", "pid", "leader_pid", "user", "backend_type"]);
            fields.extend([
                ("state", wait.state.as_str()),
                ("xid", row.get("xid")),
                ("xmin", row.get("xmin")),
                ("wait_time", wait_time.as_str()),
                ("wait_event_type", category),
                ("wait_event", event.as_str()),
                ("wait_event_name", name.as_str()),
                ("blocked_by_pids", blocked_by.as_str()),
                ("queryid", row.get("queryid")),
            ]);
            out.push_at(op, timestamp, &fields);
        }
    }
}

fn wait_category(kind: &str, event: &str) -> &'static str {
    const REPLICATION: &[&str] = &[
        "SyncRep",
        "WalSender",
        "WalReceiver",
        "Recovery",
        "LogicalApply",
        "LogicalLauncher",
        "LogicalSync",
        "LogicalParallelApply",
        "LogicalRep",
        "ReplicationSlot",
        "ReplicationOrigin",
    ];
    if REPLICATION.iter().any(|prefix| event.starts_with(*prefix)) {
        return "Replication Wait";
    }
    match kind {
        "IO" => "IO Wait",
        "Client" => "Network Wait",
        "Lock" => "Lock Wait",
        "LWLock" | "BufferPin" | "IPC" => "Engine Wait",
        _ => "Other Wait",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_a_statement_once_when_it_ends() {
        let settings: QuerySamples = syntax::decode_str("", &syntax::Scope::new()).unwrap();
        let (mut sampler, mut out) = (Sampler::default(), Output::new());
        let columns = "query,query_start,state,state_change,now,wait_event_type,wait_event,blocked_by";
        for (cells, line_count) in [
            ("1000,active,1000,2000,,,", 0),
            ("1000,active,1000,3000,Lock,tuple,7", 0),
            ("1000,active,1000,4000,Lock,tuple,7", 0),
            ("1000,idle,4500,5000,Client,ClientRead,", 2),
            ("1000,idle,4500,6000,Client,ClientRead,", 2),
        ] {
            let cells =
                format!("SELECT 'secret',{cells}").split(',').map(|cell| Some(cell.to_owned())).collect();
            let rows = Rows { columns: columns.split(',').map(str::to_owned).collect(), rows: vec![cells] };
            sampler.observe(&rows, &settings, &mut out);
            assert_eq!(out.lines.len(), line_count);
        }
        let (sample, wait) = (&out.lines[0], &out.lines[1]);
        assert_eq!((sample.op, sample.time, wait.op), ("query_sample", 1_000_000, "wait_event"));
        assert!(sample.text.ends_with(r#"query_time="3.5ms" queryid="" cpu_time="1ms""#), "{}", sample.text);
        assert!(wait.text.contains(r#"wait_time="2ms""#) && wait.text.contains(r#"blocked_by_pids="[7]""#));
    }
}
