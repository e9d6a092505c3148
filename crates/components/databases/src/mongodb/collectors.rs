//! The collectors: the commands sent to a MongoDB server, and the metrics derived from their responses.

use component::exporter::Kind;
use jiff::Timestamp;

use super::bson::{Bson, Document, doc};
use super::connection::{CommandError, Connection};
use super::names::{Labels, Metrics};

/// Error codes of a server without an initialized replica set (`NoReplicationEnabled`, `NotYetInitialized`).
const NO_REPLICATION_CODES: [i32; 2] = [76, 94];
/// The error code for a command that the user is not authorized to run.
const UNAUTHORIZED: i32 = 13;
/// The system databases.
const SYSTEM_DATABASES: [&str; 3] = ["admin", "config", "local"];
/// The window for counting sharding changelog events, in milliseconds.
const CHANGELOG_WINDOW_MS: i64 = 600_000;

/// The role of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    Mongod,
    /// The query router of a sharded cluster.
    Mongos,
    /// A replica set member that votes but holds no data.
    Arbiter,
}

/// A connected server.
pub struct Server {
    pub connection: Connection,
    pub role: NodeRole,
    /// The topology labels added to the server's metrics.
    pub labels: Labels,
}

type CollectResult = Result<(), CommandError>;

impl Server {
    pub async fn identify(mut connection: Connection) -> Result<Self, CommandError> {
        let hello = connection.run("admin", doc([("isMaster", 1.into())])).await?;
        let role = match hello.get("arbiterOnly") {
            Some(Bson::Bool(true)) => NodeRole::Arbiter,
            _ if hello.text(&["msg"]) == "isdbgrid" => NodeRole::Mongos,
            _ => NodeRole::Mongod,
        };
        let mut server = Self { connection, role, labels: Labels::new() };
        server.labels = server.topology_labels().await;
        Ok(server)
    }

    async fn admin_command(&mut self, command: &str) -> Result<Document, CommandError> {
        self.connection.run("admin", doc([(command, 1.into())])).await
    }

    /// Returns the labels for the server's cluster and replica set. Values that cannot be queried are empty.
    async fn topology_labels(&mut self) -> Labels {
        let options = self.admin_command("getCmdLineOpts").await.unwrap_or_default();
        let role = match options.get_path(&["parsed", "sharding", "configDB"]) {
            Some(_) => "mongos",
            None => options.text(&["parsed", "sharding", "clusterRole"]),
        };
        let config = self.admin_command("replSetGetConfig").await.unwrap_or_default();
        let state =
            self.admin_command("replSetGetStatus").await.ok().and_then(|status| status.number(&["myState"]));
        let mut id = String::new();
        for (database, collection, filter) in [
            ("config", "version", doc([])),
            ("admin", "system.version", doc([("_id", "shardIdentity".into())])),
        ] {
            let command = doc([("find", collection.into()), ("filter", filter.into()), ("limit", 1.into())]);
            let documents = self.connection.fetch_all(database, command).await.unwrap_or_default();
            if let Some(document) = documents.first() {
                id = document.get("clusterId").map(Bson::to_string).unwrap_or_default();
                break;
            }
        }
        if id.is_empty() {
            id = config
                .get_path(&["config", "settings", "replicaSetId"])
                .map(Bson::to_string)
                .unwrap_or_default();
        }
        Labels::from([
            ("cl_role", role.to_owned()),
            ("rs_nm", config.text(&["config", "_id"]).to_owned()),
            ("cl_id", id),
            ("rs_state", state.map(|state| state.to_string()).unwrap_or_default()),
        ])
    }

    fn collection_labels(&self, database: &str, collection: &str) -> Labels {
        let mut labels = self.labels.clone();
        labels.extend([("database", database.to_owned()), ("collection", collection.to_owned())]);
        labels
    }

    async fn databases(&mut self) -> Result<Vec<String>, CommandError> {
        let command = doc([
            ("listDatabases", 1.into()),
            ("nameOnly", Bson::Bool(true)),
            ("authorizedDatabases", Bson::Bool(true)),
        ]);
        let response = self.connection.run("admin", command).await?;
        let databases = response.get("databases").into_iter().flat_map(Bson::documents);
        Ok(databases.map(|database| database.text(&["name"]).to_owned()).collect())
    }

    /// Lists the user collections as pairs of database and collection name.
    async fn collections(&mut self) -> Result<Vec<(String, String)>, CommandError> {
        let kinds = Bson::Array(vec!["collection".into(), "timeseries".into()]);
        let mut collections = Vec::new();
        for database in
            self.databases().await?.into_iter().filter(|name| !SYSTEM_DATABASES.contains(&&**name))
        {
            let command = doc([
                ("listCollections", 1.into()),
                ("filter", doc([("type", doc([("$in", kinds.clone())]).into())]).into()),
                ("nameOnly", Bson::Bool(true)),
                ("authorizedCollections", Bson::Bool(true)),
            ]);
            let items = self.connection.fetch_all(&database, command).await?;
            let names = items.iter().map(|collection| collection.text(&["name"]));
            let names = names.filter(|name| !name.starts_with("system."));
            collections.extend(names.map(|name| (database.clone(), name.to_owned())));
        }
        Ok(collections)
    }

    async fn aggregate(
        &mut self,
        database: &str,
        name: &str,
        pipeline: Vec<Document>,
    ) -> Result<Vec<Document>, CommandError> {
        let pipeline = Bson::Array(pipeline.into_iter().map(Bson::from).collect());
        let command = doc([("aggregate", name.into()), ("pipeline", pipeline), ("cursor", doc([]).into())]);
        self.connection.fetch_all(database, command).await
    }

    /// Runs an aggregation on a collection. A server error yields no documents, because the collection may
    /// have been dropped or may not support the stage. Only authorization errors are reported.
    async fn aggregate_collection(
        &mut self,
        database: &str,
        name: &str,
        pipeline: Vec<Document>,
        out: &mut Metrics,
    ) -> Result<Vec<Document>, CommandError> {
        match self.aggregate(database, name, pipeline).await {
            Err(CommandError::Rejected { code, text }) => {
                if code == UNAUTHORIZED {
                    out.report_error(format!("{database}.{name}: {text}"));
                }
                Ok(Vec::new())
            }
            response => response,
        }
    }

    /// Counts the documents that match `filter` in a collection of the `config` database.
    async fn count(&mut self, name: &str, filter: Document) -> Result<f64, CommandError> {
        let pipeline = vec![doc([("$match", filter.into())]), doc([("$count", "n".into())])];
        let results = self.aggregate("config", name, pipeline).await?;
        Ok(results.first().and_then(|results| results.number(&["n"])).unwrap_or_default())
    }

    /// Collects `getDiagnosticData`, which is the source of most metrics.
    pub async fn collect_diagnostic_data(&mut self, out: &mut Metrics) -> CollectResult {
        let response = self.admin_command("getDiagnosticData").await;
        let data = response.as_ref().ok().and_then(|response| response.get("data")?.document()).cloned();
        let mut data = data.unwrap_or_default();
        // Since MongoDB 8, the data is grouped into sections.
        if data.get("common").is_some() {
            let blocks = data.0.into_iter().filter_map(|(_, block)| block.document().cloned());
            data = Document(blocks.flat_map(|block| block.0).collect());
        }
        out.add_document("", &data, &self.labels);
        add_lock_metrics(&data, out);
        self.collect_encryption(out).await;
        if out.compatible {
            self.version(out).await?;
            self.collect_legacy_metrics(&data, out).await;
        }
        match response {
            Err(error) if self.role != NodeRole::Arbiter => Err(error),
            _ => Ok(()),
        }
    }

    async fn collect_encryption(&mut self, out: &mut Metrics) {
        let Ok(options) = self.admin_command("getCmdLineOpts").await else { return };
        if options.get_path(&["parsed", "security", "enableEncryption"]).is_some() {
            let methods = [("encryptionKeyFile", "localKeyFile"), ("vault", "vault"), ("kmip", "kmip")];
            let method =
                methods.iter().find(|(name, _)| options.get_path(&["parsed", "security", name]).is_some());
            let labels = Labels::from([("type", method.map_or("", |(_, method)| method).to_owned())]);
            out.add("mongodb_security_encryption_enabled", Kind::Gauge, labels, 1.0);
        }
    }

    async fn version(&mut self, out: &mut Metrics) -> CollectResult {
        let info = self.admin_command("buildInfo").await?;
        let is_enterprise = matches!(info.get("modules"), Some(Bson::Array(items)) if items.first() == Some(&"enterprise".into()));
        let vendor = if info.text(&["psmdbVersion"]).is_empty() { "MongoDB" } else { "Percona" };
        let labels = Labels::from([
            ("mongodb", info.text(&["version"]).to_owned()),
            ("edition", if is_enterprise { "Enterprise" } else { "Community" }.to_owned()),
            ("vendor", vendor.to_owned()),
        ]);
        out.add("mongodb_version_info", Kind::Gauge, labels, 1.0);
        Ok(())
    }

    /// Collects the metrics that exist only in compatible mode.
    async fn collect_legacy_metrics(&mut self, data: &Document, out: &mut Metrics) {
        let sum = |paths: [&[&str]; 2]| paths.iter().filter_map(|path| data.number(path)).sum();
        let acquiring = ["serverStatus", "locks", "Global", "timeAcquiringMicros"];
        let time = sum([&[&acquiring[..], &["r"]].concat(), &[&acquiring[..], &["w"]].concat()]);
        out.add(
            "mongodb_mongod_locks_time_acquiring_global_microseconds_total",
            Kind::Gauge,
            Labels::new(),
            time,
        );
        let cache = ["serverStatus", "wiredTiger", "cache"];
        let evicted = sum([
            &[&cache[..], &["modified pages evicted"]].concat(),
            &[&cache[..], &["unmodified pages evicted"]].concat(),
        ]);
        out.add("mongodb_mongod_wiredtiger_cache_evicted_total", Kind::Gauge, Labels::new(), evicted);
        let engine = data.text(&["serverStatus", "storageEngine", "name"]);
        if self.role != NodeRole::Mongos && !engine.is_empty() {
            let labels = Labels::from([("engine", engine.to_owned())]);
            out.add("mongodb_mongod_storage_engine", Kind::Gauge, labels, 1.0);
        }
        match self.role {
            NodeRole::Mongod => self.collect_replication(data, out).await,
            NodeRole::Arbiter => self.collect_arbiter(out).await,
            NodeRole::Mongos => {}
        }
    }

    async fn collect_replication(&mut self, data: &Document, out: &mut Metrics) {
        let status = self.admin_command("replSetGetStatus").await.unwrap_or_default();
        let set = Labels::from([("set", status.text(&["set"]).to_owned())]);
        let state = status.number(&["myState"]).unwrap_or(6.0); // 6 is the state UNKNOWN.
        out.add("mongodb_mongod_replset_my_state", Kind::Gauge, set, state);
        if let Some(status) = data.get("replSetGetStatus").and_then(Bson::document) {
            members(status, out);
        }
        for (name, order) in [("head", -1), ("tail", 1)] {
            let command = doc([
                ("find", "oplog.rs".into()),
                ("sort", doc([("$natural", order.into())]).into()),
                ("limit", 1.into()),
                ("projection", doc([("ts", 1.into())]).into()),
            ]);
            let entry = self.connection.fetch_all("local", command).await.unwrap_or_default();
            if let Some(time) = entry.first().and_then(|entry| entry.number(&["ts"])) {
                let name = format!("mongodb_mongod_replset_oplog_{name}_timestamp");
                out.add(&name, Kind::Gauge, Labels::new(), time);
            }
        }
    }

    async fn collect_arbiter(&mut self, out: &mut Metrics) {
        let Ok(hello) = self.admin_command("isMaster").await else { return };
        let set = Labels::from([("set", hello.text(&["setName"]).to_owned())]);
        let count = |name| if let Some(Bson::Array(items)) = hello.get(name) { items.len() } else { 0 };
        let members = (count("hosts") + count("arbiters")) as f64;
        out.add("mongodb_mongod_replset_my_state", Kind::Gauge, set.clone(), 7.0);
        out.add("mongodb_mongod_replset_number_of_members", Kind::Gauge, set, members);
    }

    /// Collects the size of each database.
    pub async fn collect_db_stats(&mut self, include_free_storage: bool, out: &mut Metrics) -> CollectResult {
        for database in self.databases().await? {
            let mut command = doc([("dbStats", 1.into()), ("scale", 1.into())]);
            if include_free_storage {
                command.0.push(("freeStorage".to_owned(), 1.into()));
            }
            let stats = match self.connection.run(&database, command).await {
                Err(error @ CommandError::Rejected { .. }) => {
                    out.report_error(format!("failed to query the size of database {database}: {error}"));
                    continue;
                }
                stats => stats?,
            };
            out.add_document("dbstats", &stats, &self.collection_labels(&database, ""));
            if self.role == NodeRole::Mongos && out.compatible {
                add_shard_stats(&stats, out);
            }
        }
        Ok(())
    }

    /// Collects the size and latency statistics of each collection.
    pub async fn collect_coll_stats(&mut self, out: &mut Metrics) -> CollectResult {
        for (database, collection) in self.collections().await? {
            let latency = doc([("histograms", Bson::Bool(false))]);
            let stats =
                doc([("latencyStats", latency.into()), ("storageStats", doc([("scale", 1.into())]).into())]);
            let projection =
                doc([("storageStats.wiredTiger", 0.into()), ("storageStats.indexDetails", 0.into())]);
            let pipeline = vec![doc([("$collStats", stats.into())]), doc([("$project", projection.into())])];
            for stats in self.aggregate_collection(&database, &collection, pipeline, out).await? {
                let mut labels = self.collection_labels(&database, &collection);
                labels.insert("shard", stats.text(&["shard"]).to_owned());
                out.add_document("collstats", &stats, &labels);
            }
        }
        Ok(())
    }

    /// Collects the usage count of each index.
    pub async fn collect_index_stats(&mut self, out: &mut Metrics) -> CollectResult {
        for (database, collection) in self.collections().await? {
            let pipeline = vec![doc([("$indexStats", doc([]).into())])];
            for index in self.aggregate_collection(&database, &collection, pipeline, out).await? {
                let mut labels = self.collection_labels(&database, &collection);
                labels.insert("key_name", index.text(&["name"]).to_owned());
                let accesses = index.number(&["accesses", "ops"]).unwrap_or_default();
                out.add("mongodb_indexstats_accesses_ops", Kind::Untyped, labels.clone(), accesses);
                if let Some(building) = index.number(&["building"]) {
                    out.add("mongodb_indexstats_building", Kind::Untyped, labels, building);
                }
            }
        }
        Ok(())
    }

    /// Collects the time spent on operations per collection.
    pub async fn collect_top(&mut self, out: &mut Metrics) -> CollectResult {
        let response = self.admin_command("top").await?;
        for (name, totals) in
            response.get("totals").and_then(Bson::document).into_iter().flat_map(|items| &items.0)
        {
            if let Some(totals) = totals.document() {
                let (database, collection) = name.split_once('.').unwrap_or((name, ""));
                out.add_document("top", totals, &self.collection_labels(database, collection));
            }
        }
        Ok(())
    }

    /// Collects the operations that have been running for at least `slow`.
    pub async fn collect_current_ops(
        &mut self,
        slow: std::time::Duration,
        out: &mut Metrics,
    ) -> CollectResult {
        let running = doc([("$exists", Bson::Bool(true)), ("$gte", Bson::Long(slow.as_micros() as i64))]);
        let system_namespaces = doc([("$regex", "^admin.*|^local.*".into())]);
        let command = doc([
            ("currentOp", Bson::Bool(true)),
            ("active", Bson::Bool(true)),
            ("microsecs_running", running.into()),
            ("op", doc([("$ne", "".into())]).into()),
            ("ns", doc([("$ne", "".into()), ("$not", system_namespaces.into())]).into()),
        ]);
        let response = self.connection.run("admin", command).await?;
        for operation in response.get("inprog").into_iter().flat_map(Bson::documents) {
            let name = operation.text(&["ns"]);
            let (database, collection) = name.split_once('.').unwrap_or((name, ""));
            let mut labels = self.collection_labels(database, collection);
            let id = operation.number(&["opid"]).unwrap_or_default().to_string();
            labels.extend([("opid", id), ("ns", name.to_owned())]);
            labels.insert("op", operation.text(&["op"]).to_owned());
            labels.insert("desc", operation.text(&["desc"]).to_owned());
            let time = operation.number(&["microsecs_running"]).unwrap_or_default();
            out.add("mongodb_currentop_query_uptime", Kind::Gauge, labels, time);
        }
        Ok(())
    }

    /// Collects `replSetGetStatus`, or `replSetGetConfig` under the prefix `rs_cfg`.
    pub async fn collect_replica_set(&mut self, command: &str, out: &mut Metrics) -> CollectResult {
        match self.admin_command(command).await {
            Ok(response) => {
                match response.get("config").and_then(Bson::document) {
                    Some(config) => out.add_document("rs_cfg", config, &self.labels),
                    None => out.add_document("", &response, &self.labels),
                }
                Ok(())
            }
            Err(CommandError::Rejected { code, .. }) if NO_REPLICATION_CODES.contains(&code) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Collects the feature compatibility version.
    pub async fn collect_fcv(&mut self, out: &mut Metrics) -> CollectResult {
        let command = doc([("getParameter", 1.into()), ("featureCompatibilityVersion", 1.into())]);
        let response = self.connection.run("admin", command).await?;
        let version = response.text(&["featureCompatibilityVersion", "version"]);
        if let Ok(number) = version.parse() {
            let labels = Labels::from([("version", version.to_owned())]);
            out.add("mongodb_fcv_feature_compatibility_version", Kind::Gauge, labels, number);
        }
        Ok(())
    }

    /// Collects the data distribution of a sharded cluster.
    pub async fn collect_shards(&mut self, out: &mut Metrics) -> CollectResult {
        let gauge = |out: &mut Metrics, name: &str, labels: Labels, value| {
            out.add(&format!("mongodb_mongos_sharding_{name}"), Kind::Gauge, labels, value);
        };
        gauge(out, "chunks_total", Labels::new(), self.count("chunks", doc([])).await?);
        let group = doc([("_id", "$shard".into()), ("count", doc([("$sum", 1.into())]).into())]);
        for shard in self.aggregate("config", "chunks", vec![doc([("$group", group.into())])]).await? {
            let labels = Labels::from([("shard", shard.text(&["_id"]).to_owned())]);
            gauge(out, "shard_chunks_total", labels, shard.number(&["count"]).unwrap_or_default());
        }
        self.chunks(out).await?;
        if !out.compatible {
            return Ok(());
        }
        for (kind, partitioned) in [("partitioned", true), ("unpartitioned", false)] {
            let count = self.count("databases", doc([("partitioned", Bson::Bool(partitioned))])).await?;
            gauge(out, "databases_total", Labels::from([("type", kind.to_owned())]), count);
        }
        let count = self.count("collections", doc([("dropped", Bson::Bool(false))])).await?;
        gauge(out, "collections_total", Labels::new(), count);
        gauge(out, "shards_total", Labels::new(), self.count("shards", doc([])).await?);
        let count = self.count("shards", doc([("draining", Bson::Bool(true))])).await?;
        gauge(out, "shards_draining_total", Labels::new(), count);
        let balancer = self.admin_command("balancerStatus").await?;
        let number = |is_true| f64::from(u8::from(is_true));
        gauge(out, "balancer_enabled", Labels::new(), number(balancer.text(&["mode"]) == "full"));
        // The value is 1 between balancer rounds, as in the reference exporter.
        let is_running = balancer.get("inBalancerRound") != Some(&Bson::Bool(true));
        gauge(out, "chunks_is_balancer_running", Labels::new(), number(is_running));
        self.collect_changelog(out).await
    }

    /// Collects the chunk count of each collection. Chunks reference their collection by name, or by UUID
    /// since MongoDB 5.
    async fn chunks(&mut self, out: &mut Metrics) -> CollectResult {
        let collections = self.connection.fetch_all("config", doc([("find", "collections".into())])).await?;
        let key = doc([("ns", "$ns".into()), ("uuid", "$uuid".into()), ("shard", "$shard".into())]);
        let group = doc([("_id", key.into()), ("count", doc([("$sum", 1.into())]).into())]);
        for chunks in self.aggregate("config", "chunks", vec![doc([("$group", group.into())])]).await? {
            let id = chunks.get_path(&["_id", "uuid"]);
            let collection = collections.iter().find(|candidate| id.is_some() && candidate.get("uuid") == id);
            let name =
                collection.map_or_else(|| chunks.text(&["_id", "ns"]), |candidate| candidate.text(&["_id"]));
            let Some((database, collection)) = name.split_once('.') else { continue };
            let labels = Labels::from([
                ("database", database.to_owned()),
                ("collection", collection.to_owned()),
                ("shard", chunks.text(&["_id", "shard"]).to_owned()),
            ]);
            let count = doc([("count", chunks.get("count").cloned().unwrap_or(Bson::Null))]);
            out.add_document("shards collection chunks", &count, &labels);
        }
        Ok(())
    }

    /// Counts the sharding changelog events of the last ten minutes.
    async fn collect_changelog(&mut self, out: &mut Metrics) -> CollectResult {
        let since = Bson::Time(Timestamp::now().as_millisecond() - CHANGELOG_WINDOW_MS);
        let event = doc([("event", "$what".into()), ("note", "$details.note".into())]);
        let group = doc([("_id", event.into()), ("count", doc([("$sum", 1.into())]).into())]);
        let recent = doc([("time", doc([("$gt", since)]).into())]);
        let pipeline = vec![doc([("$match", recent.into())]), doc([("$group", group.into())])];
        for change in self.aggregate("config", "changelog", pipeline).await? {
            let (event, note) = (change.text(&["_id", "event"]), change.text(&["_id", "note"]));
            let event = if note.is_empty() { event.to_owned() } else { format!("{event}.{note}") };
            let count = change.number(&["count"]).unwrap_or_default();
            out.add(
                "mongodb_mongos_sharding_changelog_10min_total",
                Kind::Gauge,
                Labels::from([("event", event)]),
                count,
            );
        }
        Ok(())
    }
}

/// Adds the per-shard statistics of a database.
fn add_shard_stats(stats: &Document, out: &mut Metrics) {
    for (shard, stats) in stats.get("raw").and_then(Bson::document).into_iter().flat_map(|raw| &raw.0) {
        let Some(stats) = stats.document() else { continue };
        let shard = shard.split('/').next().unwrap_or_default();
        let labels = Labels::from([("db", stats.text(&["db"]).to_owned()), ("shard", shard.to_owned())]);
        for (name, field) in [
            ("data_size_bytes", "dataSize"),
            ("indexes_total", "indexes"),
            ("index_size_bytes", "indexSize"),
            ("collections_total", "collections"),
        ] {
            let value = stats.number(&[field]).unwrap_or_default();
            out.add(&format!("mongodb_mongos_db_{name}"), Kind::Gauge, labels.clone(), value);
        }
    }
}

/// Lock metrics, as metric name, path, and the labels `lock_mode` and `resource`. The mismatched resource of
/// the second entry follows the reference exporter.
const LOCKS: &[(&str, [&str; 3], &str, &str)] = &[
    ("acquireCount", ["ParallelBatchWriterMode", "acquireCount", "r"], "r", "ParallelBatchWriterMode"),
    ("acquireCount", ["ParallelBatchWriterMode", "acquireCount", "w"], "w", "ReplicationStateTransition"),
    ("acquireCount", ["ReplicationStateTransition", "acquireCount", "w"], "w", "ReplicationStateTransition"),
    (
        "acquireWaitCount",
        ["ReplicationStateTransition", "acquireCount", "W"],
        "W",
        "ReplicationStateTransition",
    ),
    (
        "timeAcquiringMicros",
        ["ReplicationStateTransition", "timeAcquiringMicros", "w"],
        "w",
        "ReplicationStateTransition",
    ),
    ("acquireCount", ["Global", "acquireCount", "r"], "r", "Global"),
    ("acquireCount", ["Global", "acquireCount", "w"], "w", "Global"),
    ("acquireCount", ["Global", "acquireCount", "W"], "W", "Global"),
];

fn add_lock_metrics(data: &Document, out: &mut Metrics) {
    for (name, path, mode, resource) in LOCKS {
        if let Some(value) = data.number(&[&["serverStatus", "locks"][..], path].concat()) {
            let labels =
                Labels::from([("lock_mode", (*mode).to_owned()), ("resource", (*resource).to_owned())]);
            out.add(&format!("mongodb_ss_locks_{name}"), Kind::Untyped, labels, value);
        }
    }
}

/// Adds the metrics of all replica set members, as seen by the queried member.
fn members(status: &Document, out: &mut Metrics) {
    let set = status.text(&["set"]);
    let members: Vec<&Document> = status.get("members").into_iter().flat_map(Bson::documents).collect();
    let mut gauge = |name: &str, labels: &Labels, value| {
        out.add(&format!("mongodb_mongod_replset_{name}"), Kind::Gauge, labels.clone(), value);
    };
    gauge("number_of_members", &Labels::from([("set", set.to_owned())]), members.len() as f64);
    // Times are in milliseconds.
    let seconds = |member: &Document, field| member.number(&[field]).map(|time| (time / 1000.0).floor());
    let primary = members.iter().find(|member| member.text(&["stateStr"]) == "PRIMARY");
    let primary = primary.and_then(|member| seconds(member, "optimeDate")).filter(|time| *time != 0.0);
    for member in members {
        let (name, state) = (member.text(&["name"]), member.text(&["stateStr"]));
        let is_self = member.get("self") == Some(&Bson::Bool(true));
        let labels = Labels::from([
            ("name", name.to_owned()),
            ("state", state.to_owned()),
            ("set", set.to_owned()),
            ("self", u8::from(is_self).to_string()),
        ]);
        if is_self {
            gauge("my_name", &labels, 1.0);
        }
        let lag = match (seconds(member, "optimeDate"), primary) {
            (Some(optime), Some(primary_optime)) if optime != 0.0 && state != "PRIMARY" => {
                Some((optime - primary_optime).abs())
            }
            _ => None,
        };
        for (name, value) in [
            ("member_election_date", member.number(&["electionTime"])),
            ("member_replication_lag", lag),
            ("member_ping_ms", member.number(&["pingMs"])),
            // These are 0 for the queried member, as in the reference exporter.
            ("member_last_heartbeat", seconds(member, "lastHeartbeat").or(Some(0.0))),
            ("member_last_heartbeat_recv", seconds(member, "lastHeartbeatRecv").or(Some(0.0))),
            ("member_config_version", member.number(&["configVersion"]).filter(|version| *version > 0.0)),
        ] {
            if let Some(value) = value {
                gauge(name, &labels, value);
            }
        }
    }
}
