//! Metrics from commands other than `INFO`. Commands that the server does not support or allow are skipped.

use std::time::{SystemTime, UNIX_EPOCH};

use component::ClassifiedError;
use component::exporter::{Kind, Metric, Points};

use super::info::write_field;
use super::protocol::{CommandError, Connection, Reply};
use super::writer::MetricWriter;

/// Runs a command, and treats an error reply as an empty one.
async fn optional_command(connection: &mut Connection, args: &[&str]) -> Result<Reply, ClassifiedError> {
    match connection.command(args).await {
        Ok(reply) => Ok(reply),
        Err(CommandError::Rejected(reason)) => {
            tracing::debug!(command = args[0], reason = %reason, "Redis rejected a command");
            Ok(Reply::Nil)
        }
        Err(CommandError::Connection(reason)) => Err(reason),
    }
}

/// Writes the configured limits. Returns the number of databases, or Redis' default of 16 if it is
/// unavailable.
pub async fn collect_config(
    command: &str,
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<usize, ClassifiedError> {
    let mut databases = 16;
    if command == "-" {
        return Ok(databases);
    }
    for (name, value) in optional_command(connection, &[command, "GET", "*"]).await?.pairs() {
        let value = value.text();
        match &*name {
            "databases" => databases = value.parse().unwrap_or(databases),
            "io-threads" | "maxclients" | "maxmemory" | "repl-backlog-size" => {
                if let Ok(value) = value.parse::<f64>() {
                    writer.add_gauge(&format!("config_{}", name.replace('-', "_")), &[], value);
                }
            }
            "client-output-buffer-limit" => write_buffer_limits(&value, writer),
            _ => {}
        }
    }
    Ok(databases)
}

/// Converts a value such as `normal 0 0 0 slave 268435456 67108864 60`.
fn write_buffer_limits(value: &str, writer: &mut MetricWriter<'_>) {
    let args: Vec<&str> = value.split(' ').collect();
    for class in args.as_chunks::<4>().0 {
        for (limit, name, word) in [
            ("hard", "config_client_output_buffer_limit_bytes", class[1]),
            ("soft", "config_client_output_buffer_limit_bytes", class[2]),
            ("soft", "config_client_output_buffer_limit_overcome_seconds", class[3]),
        ] {
            if let Ok(value) = word.parse::<f64>() {
                writer.add_gauge(name, &[("class", class[0]), ("limit", limit)], value);
            }
        }
    }
}

/// Writes the latency spikes and the latency histogram of each command.
pub async fn collect_latencies(
    info: &str,
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    for event in optional_command(connection, &["LATENCY", "LATEST"]).await?.list() {
        if let [name, last, milliseconds, ..] = event.list() {
            let name = name.text();
            let labels = [("event_name", &*name)];
            writer.add_gauge("latency_spike_last", &labels, last.number().unwrap_or_default());
            let seconds = milliseconds.number().unwrap_or_default() / 1000.0;
            writer.add_gauge("latency_spike_duration_seconds", &labels, seconds);
        }
    }
    for (command, details) in optional_command(connection, &["LATENCY", "HISTOGRAM"]).await?.pairs() {
        let Some(count) = details.get("calls").and_then(Reply::number) else { continue };
        let buckets = details.get("histogram_usec").map(Reply::list).unwrap_or_default();
        let parts =
            buckets.as_chunks::<2>().0.iter().filter_map(|pair| Some((pair[0].number()?, pair[1].number()?)));
        let points =
            Points::Distribution { parts: parts.collect(), sum: total_command_micros(info, &command), count };
        let metric = Metric { labels: vec![("cmd".into(), command)], timestamp: None, points };
        writer.family("commands_latencies_usec", Kind::Histogram).metrics.push(metric);
    }
    Ok(())
}

/// Returns the total microseconds spent in a command and its subcommands.
fn total_command_micros(info: &str, command: &str) -> f64 {
    let is_for_command = |line: &&str| {
        let rest = line.strip_prefix("cmdstat_").and_then(|line| line.strip_prefix(command));
        rest.is_some_and(|rest| rest.starts_with([':', '|']))
    };
    let parse_usec =
        |line: &str| line.split([':', ',']).find_map(|part| part.strip_prefix("usec="))?.parse::<f64>().ok();
    info.lines().filter(is_for_command).filter_map(parse_usec).sum()
}

pub async fn collect_slow_log(
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    if let Some(length) = optional_command(connection, &["SLOWLOG", "LEN"]).await?.number() {
        writer.add_gauge("slowlog_length", &[], length);
    }
    let last = optional_command(connection, &["SLOWLOG", "GET", "1"]).await?;
    if last == Reply::Nil {
        return Ok(());
    }
    let entry = last.list().first().map(Reply::list).unwrap_or_default();
    let number = |index: usize| entry.get(index).and_then(Reply::number).unwrap_or_default();
    writer.add_gauge("slowlog_last_id", &[], number(0));
    writer.add_gauge("last_slow_execution_duration_seconds", &[], number(2) / 1e6);
    Ok(())
}

/// Writes the state of the masters that a Sentinel monitors.
pub async fn collect_sentinel(
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    let masters = optional_command(connection, &["SENTINEL", "MASTERS"]).await?;
    for master in masters.list() {
        let text = |name| master.get(name).map(Reply::text).unwrap_or_default();
        let (name, address) = (text("name"), format!("{}:{}", text("ip"), text("port")));
        let (has_quorum, message) = match connection.command(&["SENTINEL", "CKQUORUM", &name]).await {
            Ok(reply) => (true, reply.text()),
            Err(CommandError::Rejected(reason)) => (false, reason),
            Err(CommandError::Connection(reason)) => return Err(reason),
        };
        let labels = [("master_name", &*name), ("message", &*message)];
        writer.add_gauge("sentinel_master_ckquorum_status", &labels, has_quorum);
        let labels = [("master_name", &*name), ("master_address", &*address)];
        for (field, metric, divisor) in [
            ("quorum", "sentinel_master_setting_ckquorum", 1.0),
            ("failover-timeout", "sentinel_master_setting_failover_timeout", 1.0),
            ("parallel-syncs", "sentinel_master_setting_parallel_syncs", 1.0),
            ("down-after-milliseconds", "sentinel_master_setting_down_after_milliseconds", 1.0),
            ("config-epoch", "sentinel_master_config_epoch", 1.0),
            ("last-ok-ping-reply", "sentinel_master_last_ok_ping_reply_seconds", 1000.0),
        ] {
            writer.add_gauge(metric, &labels, text(field).parse().unwrap_or(0.0) / divisor);
        }
        let sentinels = optional_command(connection, &["SENTINEL", "SENTINELS", &name]).await?;
        writer.add_gauge("sentinel_master_ok_sentinels", &labels, 1.0 + count_healthy(&sentinels)); // Plus the queried Sentinel.
        let replicas = optional_command(connection, &["SENTINEL", "SLAVES", &name]).await?;
        writer.add_gauge("sentinel_master_ok_slaves", &labels, count_healthy(&replicas));
    }
    Ok(())
}

/// Counts the instances that are neither subjectively nor objectively down.
fn count_healthy(list: &Reply) -> f64 {
    let flags = list.list().iter().filter_map(|instance| instance.get("flags")).map(Reply::text);
    flags.filter(|flags| !flags.contains("o_down") && !flags.contains("s_down")).count() as f64
}

/// Converts `CLIENT LIST`, whose lines look like `id=11 addr=127.0.0.1:63508 name= age=6321 idle=6320 flags=N
/// db=0 sub=0 …`.
pub async fn collect_clients(
    include_port: bool,
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() as f64;
    for line in optional_command(connection, &["CLIENT", "LIST"]).await?.text().lines() {
        let field = |name: &str| line.split(' ').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        let Some((host, port)) = field("addr").and_then(|address| address.rsplit_once(':')) else { continue };
        let text = |name| field(name).unwrap_or_default();
        let client_labels = [("id", text("id")), ("name", text("name"))];
        let mut labels = client_labels.to_vec();
        labels.extend([("flags", text("flags")), ("db", text("db")), ("host", host)]);
        if include_port {
            labels.push(("port", port));
        }
        labels.extend(
            [("user", text("user")), ("resp", text("resp"))].into_iter().filter(|(_, text)| !text.is_empty()),
        );
        writer.add_gauge("connected_client_info", &labels, true);
        for (name, metric) in [
            ("omem", "output_buffer_memory_usage_bytes"),
            ("tot-mem", "total_memory_consumed_bytes"),
            ("age", "created_at_timestamp"),
            ("idle", "idle_since_timestamp"),
            ("sub", "channel_subscriptions_count"),
            ("psub", "pattern_matching_subscriptions_count"),
            ("qbuf", "query_buffer_length_bytes"),
            ("qbuf-free", "query_buffer_free_space_bytes"),
            ("obl", "output_buffer_length_bytes"),
            ("oll", "output_list_length"),
            ("ssub", "shard_channel_subscriptions_count"),
            ("watch", "shard_channel_watched_keys"),
        ] {
            let value = field(name).and_then(|text| text.parse::<f64>().ok());
            // These two fields were added in Redis 7.
            if matches!(name, "ssub" | "watch") && value.is_none() {
                continue;
            }
            let value = value.unwrap_or_default();
            let value = if matches!(name, "age" | "idle") { now - value } else { value };
            writer.add_gauge(&format!("connected_client_{metric}"), &client_labels, value);
        }
    }
    Ok(())
}

pub async fn collect_tile38(
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    for (field, value) in optional_command(connection, &["SERVER", "EXT"]).await?.pairs() {
        let field = if field.starts_with("tile38_") { field } else { format!("tile38_{field}") };
        write_field(&field, &value.text(), writer);
    }
    Ok(())
}

/// Runs a user script and writes the names and numbers that it returns.
pub async fn script(
    path: &str,
    connection: &mut Connection,
    writer: &mut MetricWriter<'_>,
) -> Result<(), ClassifiedError> {
    /// The values of `script_result`, as in `redis_exporter`.
    const FAILED: f64 = 0.0;
    const SUCCEEDED: f64 = 1.0;
    const EMPTY: f64 = 2.0;
    let labels = [("filename", path)];
    let script = tokio::fs::read_to_string(path).await;
    let reply = match script {
        Ok(script) => connection.command(&["EVAL", &script, "0"]).await.map_err(CommandError::into_error),
        Err(error) => Err(error.into()),
    };
    let values = reply.and_then(|reply| {
        let number = |(name, value): (String, &Reply)| match value.number() {
            Some(value) => Ok((name, value)),
            None => Err(format!("{name} is not a number").into()),
        };
        reply.pairs().map(number).collect::<Result<Vec<_>, _>>()
    });
    match values {
        Ok(values) => {
            for (name, value) in &values {
                writer.add_gauge("script_values", &[("key", name), ("filename", path)], *value);
            }
            writer.add_gauge("script_result", &labels, if values.is_empty() { EMPTY } else { SUCCEEDED });
            Ok(())
        }
        Err(error) => {
            writer.add_gauge("script_result", &labels, FAILED);
            Err(error.context(format_args!("script {path}")))
        }
    }
}
