//! Metrics for the configured keys, streams and key groups.

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use component::ClassifiedError;

use super::protocol::{CommandError, Connection, Reply};
use super::writer::MetricWriter;
use super::{Endpoint, Redis};

/// A key or a pattern, and its database.
#[derive(Clone, Debug, PartialEq)]
pub struct Key {
    database: String,
    name: String,
}

/// Parses entries of the form `key` or `db3=key`. Special characters are percent-encoded.
pub fn parse(list: &[String]) -> Result<Vec<Key>, String> {
    let entries = list.iter().flat_map(|text| text.split(',')).map(str::trim).filter(|text| !text.is_empty());
    entries
        .map(|text| {
            let (database, name) = text.split_once('=').unwrap_or(("0", text));
            let database = database.trim().trim_start_matches("db");
            let is_number = !database.is_empty() && database.chars().all(|digit| digit.is_ascii_digit());
            let name = percent_encoding::percent_decode_str(name.trim()).decode_utf8();
            match name {
                Ok(name) if is_number && !name.is_empty() && !name.contains('=') => {
                    Ok(Key { database: database.to_owned(), name: name.into_owned() })
                }
                _ => Err(format!("invalid key {text:?}; expected key or db0=key")),
            }
        })
        .collect()
}

fn is_pattern(name: &str) -> bool {
    name.contains(['?', '*', '[', ']', '^'])
}

/// Queries keys. In a cluster, it follows redirects to the node that owns each key.
pub struct KeyInspector<'a> {
    redis: &'a Redis,
    connection: &'a mut Connection,
    /// Connections to other cluster nodes, by address.
    nodes: HashMap<String, Connection>,
    /// The database that the connection has selected.
    database: String,
}

impl<'a> KeyInspector<'a> {
    pub fn new(redis: &'a Redis, connection: &'a mut Connection) -> Self {
        let database = Some(&redis.address.database).filter(|name| !name.is_empty());
        let database = database.cloned().unwrap_or_else(|| "0".to_owned());
        Self { redis, connection, nodes: HashMap::new(), database }
    }

    pub async fn write_all(
        &mut self,
        databases: usize,
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        let arguments = &self.redis.arguments;
        let keys = self.expand_patterns(&arguments.check_single_keys, &arguments.check_keys).await?;
        self.write_keys(&keys, writer).await?;
        for Key { database, name } in parse(&arguments.count_keys)? {
            let mut count = 0;
            self.scan(&database, &name, |names| count += names.len()).await?;
            let labels = [("db", &*format!("db{database}")), ("key", &*name)];
            writer.add_gauge("keys_count", &labels, count as f64);
        }
        let streams = self.expand_patterns(&arguments.check_single_streams, &arguments.check_streams).await?;
        for stream in &streams {
            self.write_stream(stream, writer).await?;
        }
        let start = Instant::now();
        if !arguments.check_key_groups.is_empty() {
            for database in 0..databases {
                self.write_groups(database, writer).await?;
            }
        }
        let elapsed_ms = start.elapsed().as_millis() as f64;
        writer.add_gauge("last_key_groups_scrape_duration_milliseconds", &[], elapsed_ms);
        self.select("0").await
    }

    /// Returns the `exact_keys` keys and the keys that match `patterns`.
    async fn expand_patterns(
        &mut self,
        exact_keys: &[String],
        patterns: &[String],
    ) -> Result<Vec<Key>, ClassifiedError> {
        let mut keys = parse(exact_keys)?;
        for key in parse(patterns)? {
            if is_pattern(&key.name) {
                let to_key = |name: &Reply| Key { database: key.database.clone(), name: name.text() };
                self.scan(&key.database, &key.name, |names| keys.extend(names.iter().map(to_key))).await?;
            } else {
                keys.push(key);
            }
        }
        Ok(keys)
    }

    /// Scans for the keys that match a pattern, and passes them to `on_batch` in batches.
    async fn scan(
        &mut self,
        database: &str,
        pattern: &str,
        mut on_batch: impl FnMut(&[Reply]),
    ) -> Result<(), ClassifiedError> {
        self.select(database).await?;
        let batch = self.redis.arguments.check_key_groups_batch_size.to_string();
        let mut cursor = "0".to_owned();
        loop {
            let args = ["SCAN", &cursor, "MATCH", pattern, "COUNT", &batch];
            let reply = self.connection.command(&args).await.map_err(CommandError::into_error)?;
            let [next, matches] = reply.list() else { return Err("SCAN: unexpected reply".into()) };
            on_batch(matches.list());
            cursor = next.text();
            if cursor == "0" {
                return Ok(());
            }
        }
    }

    /// Selects a database. A cluster has only one. `SELECT` is sent only if the database changes, because
    /// some users are not allowed to run it.
    async fn select(&mut self, database: &str) -> Result<(), ClassifiedError> {
        if self.redis.arguments.is_cluster || self.database == database {
            return Ok(());
        }
        self.connection.command(&["SELECT", database]).await.map_err(CommandError::into_error)?;
        database.clone_into(&mut self.database);
        Ok(())
    }

    async fn write_keys(
        &mut self,
        keys: &[Key],
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        let mut by_database: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for key in keys {
            by_database.entry(&key.database).or_default().push(&key.name);
        }
        for (database, names) in by_database {
            self.select(database).await?;
            let commands = names.iter().flat_map(|name| [vec!["TYPE", name], vec!["MEMORY", "USAGE", name]]);
            let replies = self.run_pipeline(commands.collect()).await?;
            let type_name =
                |reply: &Result<Reply, String>| reply.as_ref().map(Reply::text).unwrap_or_default();
            let types: Vec<String> = replies.iter().step_by(2).map(type_name).collect();
            let database = format!("db{database}");
            for (name, memory) in names.iter().zip(replies.iter().skip(1).step_by(2)) {
                if let Some(bytes) = memory.as_ref().ok().and_then(Reply::number) {
                    writer.add_gauge("key_memory_usage_bytes", &[("db", &database), ("key", name)], bytes);
                }
            }
            self.write_sizes(&database, &names, &types, writer).await?;
        }
        Ok(())
    }

    async fn write_sizes(
        &mut self,
        database: &str,
        names: &[&str],
        types: &[String],
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        // As in `redis_exporter`, a missing key has the size 0, except in a cluster.
        for (name, kind) in names.iter().zip(types) {
            if kind == "none" && !self.redis.arguments.is_cluster {
                writer.add_gauge("key_size", &[("db", database), ("key", name)], 0.0);
            }
        }
        // HyperLogLogs have the type `string`. PFCOUNT succeeds only for them.
        let commands = names.iter().zip(types).filter_map(|(name, kind)| {
            let command = match &**kind {
                "string" => {
                    return Some(vec![vec!["PFCOUNT", name], vec!["STRLEN", name], vec!["GET", name]]);
                }
                "list" => "LLEN",
                "set" => "SCARD",
                "zset" => "ZCARD",
                "hash" => "HLEN",
                "stream" => "XLEN",
                "array" => "ARCOUNT",
                _ => return None,
            };
            Some(vec![vec![command, name]])
        });
        let commands: Vec<Vec<Vec<&str>>> = commands.collect();
        let mut replies = self.run_pipeline(commands.iter().flatten().cloned().collect()).await?.into_iter();
        for key_commands in &commands {
            let labels = [("db", database), ("key", key_commands[0][1])];
            let replies: Vec<Option<Reply>> =
                replies.by_ref().take(key_commands.len()).map(Result::ok).collect();
            let size = replies.iter().flatten().find_map(Reply::number);
            let Some(size) = size else { continue };
            writer.add_gauge("key_size", &labels, size);
            let is_text = key_commands.len() == 3 && replies[0].is_none();
            if !is_text || !self.redis.arguments.export_key_values {
                continue;
            }
            let Some(Some(value)) = replies.get(2) else { continue };
            match (value.number(), value.text()) {
                (Some(value), _) => writer.add_gauge("key_value", &labels, value),
                (None, text) if text.is_empty() => {}
                (None, text) => {
                    writer.add_gauge("key_value_as_string", &[labels[0], labels[1], ("val", &text)], true)
                }
            }
        }
        Ok(())
    }

    /// Runs pipelined key commands, following `MOVED` redirects in a cluster.
    async fn run_pipeline(
        &mut self,
        commands: Vec<Vec<&str>>,
    ) -> Result<Vec<Result<Reply, String>>, ClassifiedError> {
        let mut replies = self.connection.run_pipeline(&commands).await.map_err(CommandError::into_error)?;
        for (command, reply) in commands.iter().zip(&mut replies) {
            let Err(reason) = reply else { continue };
            // A redirect looks like `MOVED 3999 127.0.0.1:6381`
            // (https://redis.io/docs/latest/operate/oss_and_stack/reference/cluster-spec/).
            let node = reason.strip_prefix("MOVED ").and_then(|moved| moved.split(' ').nth(1));
            if self.redis.arguments.is_cluster
                && let Some(node) = node.map(str::to_owned)
            {
                *reply = self
                    .node_connection(&node)
                    .await?
                    .command(command)
                    .await
                    .map_err(|error| error.into_error().message);
            }
        }
        Ok(replies)
    }

    async fn node_connection(&mut self, node: &str) -> Result<&mut Connection, ClassifiedError> {
        if !self.nodes.contains_key(node) {
            let (host, port) =
                node.rsplit_once(':').ok_or_else(|| format!("invalid node address {node:?}"))?;
            let port = port.parse().map_err(|_| format!("invalid node address {node:?}"))?;
            // The host is empty if the node does not know its own address.
            let host = match &self.redis.address.endpoint {
                Endpoint::Tcp(own_host, _) if host.is_empty() => own_host,
                _ => host,
            };
            let connection = self.redis.connect(&Endpoint::Tcp(host.to_owned(), port)).await?;
            self.nodes.insert(node.to_owned(), connection);
        }
        self.nodes.get_mut(node).ok_or_else(|| "no connection".into())
    }

    async fn write_stream(
        &mut self,
        key: &Key,
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        self.select(&key.database).await?;
        let (database, name) = (format!("db{}", key.database), &*key.name);
        let replies =
            self.run_pipeline(vec![vec!["XINFO", "STREAM", name], vec!["XINFO", "GROUPS", name]]).await?;
        let [Ok(stream), Ok(groups)] = &replies[..] else { return Ok(()) };
        let labels = [("db", &*database), ("stream", name)];
        let number = |reply: &Reply, name| reply.get(name).and_then(Reply::number).unwrap_or_default();
        for (field, metric) in [
            ("length", "stream_length"),
            ("radix-tree-keys", "stream_radix_tree_keys"),
            ("radix-tree-nodes", "stream_radix_tree_nodes"),
            ("groups", "stream_groups"),
        ] {
            writer.add_gauge(metric, &labels, number(stream, field));
        }
        writer.add_gauge(
            "stream_last_generated_id",
            &labels,
            entry_id_millis(stream.get("last-generated-id")),
        );
        writer.add_gauge(
            "stream_max_deleted_entry_id",
            &labels,
            entry_id_millis(stream.get("max-deleted-entry-id")),
        );
        for (field, metric) in
            [("first-entry", "stream_first_entry_id"), ("last-entry", "stream_last_entry_id")]
        {
            writer.add_gauge(
                metric,
                &labels,
                entry_id_millis(stream.get(field).and_then(|entry| entry.list().first())),
            );
        }
        for group in groups.list() {
            let group_name = group.get("name").map(Reply::text).unwrap_or_default();
            let group_labels = [labels[0], labels[1], ("group", &*group_name)];
            for (field, metric) in [
                ("consumers", "stream_group_consumers"),
                ("pending", "stream_group_messages_pending"),
                ("entries-read", "stream_group_entries_read"),
                ("lag", "stream_group_lag"),
            ] {
                writer.add_gauge(metric, &group_labels, number(group, field));
            }
            writer.add_gauge(
                "stream_group_last_delivered_id",
                &group_labels,
                entry_id_millis(group.get("last-delivered-id")),
            );
            let consumers = self.connection.command(&["XINFO", "CONSUMERS", name, &group_name]).await;
            for consumer in consumers.iter().flat_map(|reply| reply.list()) {
                let consumer_name = consumer.get("name").map(Reply::text).unwrap_or_default();
                let consumer_labels =
                    [group_labels[0], group_labels[1], group_labels[2], ("consumer", &*consumer_name)];
                writer.add_gauge(
                    "stream_group_consumer_messages_pending",
                    &consumer_labels,
                    number(consumer, "pending"),
                );
                writer.add_gauge(
                    "stream_group_consumer_idle_seconds",
                    &consumer_labels,
                    number(consumer, "idle") / 1000.0,
                );
            }
        }
        Ok(())
    }

    /// Groups all keys of a database by the captures of the patterns. These are Lua patterns, so a script on
    /// the server evaluates them, one batch at a time.
    async fn write_groups(
        &mut self,
        database: usize,
        writer: &mut MetricWriter<'_>,
    ) -> Result<(), ClassifiedError> {
        let arguments = &self.redis.arguments;
        self.select(&database.to_string()).await?;
        let batch = arguments.check_key_groups_batch_size.to_string();
        let mut groups: BTreeMap<String, [f64; 2]> = BTreeMap::new();
        let mut cursor = "0".to_owned();
        loop {
            let mut args = vec!["EVAL", GROUPING_SCRIPT, "0", &cursor, &batch];
            args.extend(arguments.check_key_groups.iter().map(|pattern| pattern.trim()));
            let reply = self.connection.command(&args).await;
            let reply = reply.map_err(|error| error.into_error().context("check_key_groups"))?;
            let [next, matches] = reply.list() else {
                return Err("check_key_groups: unexpected reply".into());
            };
            for group in matches.list() {
                if let [name, count, bytes] = group.list() {
                    let sums = groups.entry(name.text()).or_default();
                    sums[0] += count.number().unwrap_or_default();
                    sums[1] += bytes.number().unwrap_or_default();
                }
            }
            cursor = next.text();
            if cursor == "0" {
                break;
            }
        }
        let group_count = groups.len();
        let mut groups: Vec<(String, [f64; 2])> = groups.into_iter().collect();
        if group_count > arguments.max_distinct_key_groups {
            groups.sort_by(|(_, left), (_, right)| right[1].total_cmp(&left[1]));
            let overflow = groups.split_off(arguments.max_distinct_key_groups);
            let sum = |index: usize| overflow.iter().map(|(_, sums)| sums[index]).sum();
            groups.push(("overflow".to_owned(), [sum(0), sum(1)]));
        }
        let database = format!("db{database}");
        for (group, [count, bytes]) in &groups {
            let labels = [("db", &*database), ("key_group", &**group)];
            writer.add_gauge("key_group_count", &labels, *count);
            writer.add_gauge("key_group_memory_usage_bytes", &labels, *bytes);
        }
        writer.add_gauge("number_of_distinct_key_groups", &[("db", &database)], group_count as f64);
        Ok(())
    }
}

/// Returns the milliseconds part of a stream entry ID such as `1526919030474-55`.
fn entry_id_millis(id: Option<&Reply>) -> f64 {
    let id = id.map(Reply::text).unwrap_or_default();
    id.split('-').next().and_then(|milliseconds| milliseconds.parse().ok()).unwrap_or(0.0)
}

/// The grouping script. Its arguments are a cursor, the batch size and the patterns. A key belongs to the
/// group named by the captures of the first matching pattern.
const GROUPING_SCRIPT: &str = r#"
local page = redis.call("SCAN", ARGV[1], "COUNT", ARGV[2])
local counts, bytes = {}, {}
for _, key in ipairs(page[2]) do
  local group = "unclassified"
  for at = 3, #ARGV do
    local found = { string.find(key, ARGV[at]) }
    if found[1] then
      group = table.concat(found, "", 3)
      break
    end
  end
  local usage = redis.pcall("MEMORY", "USAGE", key)
  counts[group] = (counts[group] or 0) + 1
  bytes[group] = (bytes[group] or 0) + (type(usage) == "number" and usage or 0)
end
local groups = {}
for group, count in pairs(counts) do
  groups[#groups + 1] = { group, count, bytes[group] }
end
return { page[1], groups }
"#;
