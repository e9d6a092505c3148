//! The metrics of Percona Backup for MongoDB (PBM), which keeps its state in the `admin` database.

use component::exporter::Kind;

use super::bson::{Bson, Document, doc};
use super::collectors::Server;
use super::connection::CommandError;
use super::names::{Labels, Metrics};

/// An agent is lost after this many seconds without a heartbeat, as in PBM.
const MAX_HEARTBEAT_AGE: f64 = 30.0;
/// The values of `mongodb_pbm_agent_status`.
const AGENT_OK: f64 = 0.0;
const AGENT_ERROR: f64 = 1.0;
const AGENT_LOST: f64 = 2.0;

/// The server that the exporter is connected to.
struct Node<'a> {
    host: &'a str,
    /// The server's time in seconds since the epoch.
    now: f64,
}

impl Server {
    /// Collects the PBM metrics. A shard has none, because the state is on the config servers.
    pub async fn collect_pbm(&mut self, out: &mut Metrics) -> Result<(), CommandError> {
        let cluster_role = self.labels.get("cl_role").cloned().unwrap_or_default();
        if cluster_role == "shardsvr" {
            return Ok(());
        }
        let configs = match self.find_in_admin("pbmConfig", doc([("profile", Bson::Null)])).await {
            // As in Alloy: the user of a server without PBM usually has no access to the collection.
            Err(CommandError::Rejected { .. }) => Vec::new(),
            result => result?,
        };
        gauge(out, "cluster_backup_configured", Labels::new(), f64::from(u8::from(!configs.is_empty())));
        let Some(config) = configs.first() else { return Ok(()) };
        let pitr_enabled = config.number(&["pitr", "enabled"]).unwrap_or_default();
        gauge(out, "cluster_pitr_backup_enabled", Labels::new(), pitr_enabled);

        let hello = self.connection.run("admin", doc([("isMaster", 1.into())])).await?;
        let node = Node { host: hello.text(&["me"]), now: (number(&hello, "localTime") / 1000.0).floor() };
        for backup in self.find_in_admin("pbmBackups", doc([])).await? {
            node.add_backup(&backup, out);
        }
        let agents = self.find_in_admin("pbmAgents", doc([])).await?;
        if cluster_role.is_empty() {
            let response = self.connection.run("admin", doc([("replSetGetConfig", 1.into())])).await?;
            node.add_members(&response, &agents, out);
        } else {
            // The members of the shards are unknown here, unless they have an agent.
            for agent in &agents {
                node.add_agent(agent, out);
            }
        }
        Ok(())
    }

    async fn find_in_admin(
        &mut self,
        collection: &str,
        filter: Document,
    ) -> Result<Vec<Document>, CommandError> {
        let command = doc([("find", collection.into()), ("filter", filter.into())]);
        self.connection.fetch_all("admin", command).await
    }
}

impl Node<'_> {
    fn labels(&self, replica_set: &str, host: &str) -> Labels {
        Labels::from([
            ("host", host.to_owned()),
            ("replica_set", replica_set.to_owned()),
            ("self", u8::from(host == self.host).to_string()),
        ])
    }

    fn add_backup(&self, backup: &Document, out: &mut Metrics) {
        let last_transition = number(backup, "last_transition_ts");
        let has_ended = matches!(backup.text(&["status"]), "done" | "canceled" | "error" | "down");
        let end = if has_ended { last_transition } else { self.now };
        for replica_set in backup.get("replsets").into_iter().flat_map(Bson::documents) {
            let mut labels = self.labels(replica_set.text(&["name"]), replica_set.text(&["node"]));
            for name in ["name", "opid", "status", "type"] {
                labels.insert(name, backup.text(&[name]).to_owned());
            }
            gauge(out, "backup_size_bytes", labels.clone(), number(backup, "size"));
            gauge(out, "backup_last_transition_ts", labels.clone(), last_transition);
            gauge(out, "backup_duration_seconds", labels, end - number(backup, "start_ts"));
        }
    }

    /// Adds the agent status of each member in the response to `replSetGetConfig`.
    fn add_members(&self, response: &Document, agents: &[Document], out: &mut Metrics) {
        let replica_set = response.text(&["config", "_id"]);
        for member in response.get_path(&["config", "members"]).into_iter().flat_map(Bson::documents) {
            let host = member.text(&["host"]);
            let agent = agents.iter().find(|it| it.text(&["rs"]) == replica_set && it.text(&["n"]) == host);
            if let Some(agent) = agent {
                self.add_agent(agent, out);
                continue;
            }
            let roles =
                [("arbiterOnly", "A"), ("secondaryDelaySecs", "D"), ("slaveDelay", "D"), ("hidden", "H")];
            let role = roles.into_iter().find(|(field, _)| number(member, field) > 0.0);
            let mut labels = self.labels(replica_set, host);
            labels.insert("role", role.map_or("", |(_, role)| role).to_owned());
            gauge(out, "agent_status", labels, AGENT_ERROR);
        }
    }

    fn add_agent(&self, agent: &Document, out: &mut Metrics) {
        // The numbers are replica set member states.
        let role = match number(agent, "s") as i64 {
            1 => "P",
            2 if number(agent, "delay") > 0.0 => "D",
            2 if number(agent, "hdn") > 0.0 => "H",
            2 => "S",
            7 => "A",
            _ => agent.text(&["str"]),
        };
        let is_ok = |subsystem: &str| agent.get_path(&[subsystem, "ok"]) == Some(&Bson::Bool(true));
        let status = if number(agent, "hb") + MAX_HEARTBEAT_AGE < self.now {
            AGENT_LOST
        } else if is_ok("pbms") && is_ok("nodes") && is_ok("stors") {
            AGENT_OK
        } else {
            AGENT_ERROR
        };
        let mut labels = self.labels(agent.text(&["rs"]), agent.text(&["n"]));
        labels.insert("role", role.to_owned());
        gauge(out, "agent_status", labels, status);
    }
}

fn number(document: &Document, field: &str) -> f64 {
    document.number(&[field]).unwrap_or_default()
}

fn gauge(out: &mut Metrics, name: &str, labels: Labels, value: f64) {
    out.add(&format!("mongodb_pbm_{name}"), Kind::Gauge, labels, value);
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Node<'static> = Node { host: "a", now: 1000.0 };

    fn assert_samples(out: Metrics, expected: &[&str]) {
        let text = out.into_families().into_text();
        let samples: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix("mongodb_pbm_")).collect();
        assert_eq!(samples.len(), expected.len(), "{text}");
        assert!(expected.iter().all(|sample| samples.contains(sample)), "{text}");
    }

    #[test]
    fn reports_healthy_lost_and_missing_agents() {
        let ok = || Bson::from(doc([("ok", Bson::Bool(true))]));
        let agent = |host: &str, state: i32, heartbeat: u32| {
            doc([
                ("rs", "rs".into()),
                ("n", host.into()),
                ("s", state.into()),
                ("hb", Bson::Timestamp(heartbeat, 0)),
                ("pbms", ok()),
                ("nodes", ok()),
                ("stors", ok()),
            ])
        };
        let members = ["a", "b", "c"].map(|host| Bson::from(doc([("host", host.into())])));
        let config = doc([("_id", "rs".into()), ("members", Bson::Array(members.to_vec()))]);
        let mut out = Metrics::new(false);
        NODE.add_members(
            &doc([("config", config.into())]),
            &[agent("a", 1, 970), agent("b", 2, 969)],
            &mut out,
        );
        assert_samples(
            out,
            &[
                r#"agent_status{host="a",replica_set="rs",role="P",self="1"} 0"#,
                r#"agent_status{host="b",replica_set="rs",role="S",self="0"} 2"#,
                r#"agent_status{host="c",replica_set="rs",self="0"} 1"#,
            ],
        );
    }

    #[test]
    fn a_running_backup_lasts_until_now() {
        let backup = doc([
            ("status", "running".into()),
            ("size", 5.into()),
            ("start_ts", 900.into()),
            ("last_transition_ts", 910.into()),
            ("replsets", Bson::Array(vec![doc([("node", "b".into())]).into()])),
        ]);
        let mut out = Metrics::new(false);
        NODE.add_backup(&backup, &mut out);
        assert_samples(
            out,
            &[
                r#"backup_size_bytes{host="b",self="0",status="running"} 5"#,
                r#"backup_last_transition_ts{host="b",self="0",status="running"} 910"#,
                r#"backup_duration_seconds{host="b",self="0",status="running"} 100"#,
            ],
        );
    }
}
