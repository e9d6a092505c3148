//! Converts Promtail configurations. Each job becomes sources, with `discovery.relabel` and `loki.process` as
//! needed, and each client becomes a `loki.write`. Order and labels match Alloy's converter.

use std::collections::HashSet;

use syntax::quoted;

use super::Report;
use super::block::{self, Body, KeyMapping};
use super::discoveries::{discoveries, static_targets};
use super::expression::{
    concat_targets, expression, list, numbered, size as size_of, to_label, unique_label,
};
use super::extra_args::ExtraArgs;
use super::prometheus::{prefixed_label, relabel_body};
use super::stages;
use super::variables::{convert_variables, first_variable};
use super::yaml::{Node, Section, Value};

/// The Promtail keys that have a different argument name.
const KEY_MAPPING: KeyMapping = KeyMapping {
    renames: &[
        ("batchwait", "batch_wait"),
        ("timeout", "remote_timeout"),
        ("min_period", "min_backoff_period"),
        ("max_period", "max_backoff_period"),
        ("max_retries", "max_backoff_retries"),
        ("json", "format_as_json"),
        ("listen_address", "address"),
        ("listen_protocol", "protocol"),
        ("structured_data", "label_structured_data"),
        ("listen_conn_limit", "conn_limit"),
        ("server_max_connection_age", "max_connection_age"),
        ("server_max_connection_age_grace", "max_connection_age_grace"),
        ("server_max_connection_idle", "max_connection_idle"),
        ("max_send_msg_size", "max_send_message_size"),
        ("tls_config", "tls"),
        ("ca", "ca_pem"),
        ("cert", "cert_pem"),
        ("key", "key_pem"),
    ],
    flattened_blocks: &[],
};

/// Promtail's default positions file.
const DEFAULT_POSITIONS_FILE: &str = "/var/log/positions.yaml";

/// A field selector for the local node, since pod logs are read from its files.
const LOCAL_NODE_SELECTOR: &str = "\"spec.nodeName=\" + coalesce(sys.env(\"HOSTNAME\"), constants.hostname)";

/// The sources that need no targets: the section, the component, and the nested block for the section's
/// settings, if any.
const SOURCES: [(&str, &str, Option<&str>); 5] = [
    ("journal", "loki.source.journal", None),
    ("loki_push_api", "loki.source.api", None),
    ("syslog", "loki.source.syslog", Some("listener")),
    ("windows_events", "loki.source.windowsevent", None),
    ("gelf", "loki.source.gelf", None),
];

/// What all jobs share.
struct SharedSettings {
    prefix: String,
    writers: String,
    /// An expression.
    positions: String,
    sync_period: Option<Node>,
    file_watch: Option<Node>,
    limits: Vec<(String, Body)>,
}

/// Converts a whole configuration.
pub fn convert(config: Section, extra: ExtraArgs, report: &mut Report) -> Vec<String> {
    instance(config, "", extra, report)
}

/// Converts one of several configurations, whose labels begin with `prefix`.
pub fn instance(mut config: Section, prefix: &str, extra: ExtraArgs, report: &mut Report) -> Vec<String> {
    let writer = if prefix.is_empty() { "default".to_owned() } else { to_label(prefix) };
    let mut jobs = config.take_list("scrape_configs");
    variables(&mut config, &mut jobs, extra.expand_env, report);
    let mut clients = config.take_list("clients");
    // Promtail's `/config` page includes a client without a URL.
    clients.extend(
        config.take("client").filter(|node| node.clone().section().take_text("url").as_deref() != Some("")),
    );
    if clients.is_empty() {
        report.warn("no data will be sent: the file has no clients");
    }
    let mut limits = config.take_section("limits_config");
    let streams = limits.take_text("max_streams").filter(|streams| streams != "0");
    let [mut positions, mut targets, mut shared] =
        ["positions", "target_config", "global"].map(|key| config.take_section(key));
    report.ignore_keys("positions", &mut positions, &["sync_period", "ignore_invalid_yaml"]);
    let global = SharedSettings {
        prefix: prefix.to_owned(),
        writers: list(
            (0..clients.len()).map(|index| format!("loki.write.{}.receiver", numbered(&writer, index))),
        ),
        positions: positions
            .take("filename")
            .map_or(quoted(DEFAULT_POSITIONS_FILE), |node| expression(&node, "string")),
        sync_period: targets.take("sync_period"),
        file_watch: shared.take("file_watch_config"),
        limits: stages::from_limits(&mut limits, report),
    };
    let (mut blocks, mut labels) = (Vec::new(), HashSet::new());
    for job in jobs {
        Job::new(report.section("scrape_configs", job), &global, &mut labels).convert(&mut blocks, report);
    }
    for (index, client) in clients.into_iter().enumerate() {
        let client = report.section("clients", client);
        blocks.extend(write_client(client, &numbered(&writer, index), streams.as_deref(), report));
    }
    if config.take_section("tracing").take("enabled").and_then(|node| node.as_bool()) == Some(true) {
        report.warn("tracing is omitted: see the tracing block");
    }
    if let Some(node) = config.take("server") {
        report.warn_omitted("server", node.line, "configure the listener with the --server.http.* flags");
    }
    targets.0.retain(|(key, node)| key != "stdin" || node.as_bool() != Some(false));
    let leftovers =
        [("positions", positions), ("target_config", targets), ("global", shared), ("limits_config", limits)];
    leftovers
        .into_iter()
        .chain([("", config)])
        .for_each(|(location, rest)| report.unsupported_keys(location, rest));
    blocks
}

/// Converts variables to expressions: everywhere if expansion was enabled, otherwise only where `${A}` is
/// unambiguous.
fn variables(config: &mut Section, jobs: &mut [Node], expand_env: bool, report: &mut Report) {
    let mut sections = vec![config];
    sections.extend(jobs.iter_mut().filter_map(|job| match &mut job.value {
        Value::Map(job) => Some(job),
        _ => None,
    }));
    for (key, node) in sections.into_iter().flat_map(|section| &mut section.0) {
        if ["job_name", "limits_config"].contains(&&**key) {
            continue; // needed during conversion
        }
        if expand_env || ["clients", "client", "static_configs", "positions"].contains(&&**key) {
            convert_variables(node);
        } else if let Some((name, line)) = first_variable(node) {
            report.warn(&format!(
                "line {line}: ${{{name}}} is kept as literal text; if it is a variable, add \
                 --extra-args=-config.expand-env"
            ));
        }
    }
}

/// `http_listen_port` is `listen_port` in the block `http`.
fn server_blocks(config: &mut Section) {
    let mut blocks = [("http", Section::default()), ("grpc", Section::default())];
    for (key, node) in config.take_section("server").0 {
        match blocks
            .iter_mut()
            .find_map(|(name, block)| Some((key.strip_prefix(*name)?.strip_prefix('_')?, block)))
        {
            Some((argument, block)) => block.insert(argument, Some(node)),
            None => config.insert(&key, Some(node)),
        }
    }
    for (name, block) in blocks.into_iter().filter(|(_, block)| !block.0.is_empty()) {
        config.put(name, Value::Map(block));
    }
}

fn write_client(
    mut client: Section,
    label: &str,
    streams: Option<&str>,
    report: &mut Report,
) -> Option<String> {
    let labels = client.take("external_labels");
    client.flatten_into_parent("backoff_config");
    report.ignore_keys("clients", &mut client, &["stream_lag_labels"]);
    if let Some(node) = client.take("batchsize") {
        let size = node.clone().text().map(|size| Value::Expression(size_of(&size)));
        client.put("batch_size", size.unwrap_or(node.value));
    }
    if client.take("drop_rate_limited_batches").and_then(|node| node.as_bool()) == Some(true) {
        client.put("retry_on_http_429", Value::plain("false"));
    }
    let endpoint = report.catalog.schema("loki.write")?.field("endpoint")?.nested?;
    let (mut body, mut inner) = (Body::default(), Body::default());
    inner.fill(endpoint(), client, &KEY_MAPPING, "clients", report);
    body.add("endpoint", inner);
    let labels = labels.map(|labels| expression(&labels, "map(string)"));
    body.set("external_labels", labels.unwrap_or("{}".to_owned()));
    if let Some(streams) = streams {
        body.set("max_streams", streams);
    }
    block::component("loki.write", label, &body, report)
}

/// A job, and the parts of its pipeline written so far.
struct Job<'a> {
    config: Section,
    name: String,
    label: String,
    global: &'a SharedSettings,
    rules: Vec<Node>,
    stages: Vec<Node>,
    /// The `forward_to` expression of its sources.
    receivers: Option<String>,
    /// Targets after relabeling, and the rules alone.
    relabeled: Option<(String, String)>,
}

impl<'a> Job<'a> {
    fn new(mut config: Section, global: &'a SharedSettings, labels: &mut HashSet<String>) -> Self {
        let name = config.take_text("job_name").unwrap_or_default();
        let label = unique_label(prefixed_label(&global.prefix, &name), labels);
        let rules = config.take_list("relabel_configs");
        let stages = config.take_list("pipeline_stages");
        Self { config, name, label, global, rules, stages, receivers: None, relabeled: None }
    }

    fn convert(mut self, out: &mut Vec<String>, report: &mut Report) {
        let containers = self.config.take_list("docker_sd_configs");
        self.select_local_pods();
        let mut consul_agents = self.config.take_all(&["consulagent_sd_configs"]);
        let mut targets = discoveries(&mut self.config, &self.label, out, report);
        let static_list = static_targets(&mut self.config, Some("localhost"), report);
        if !static_list.is_empty() {
            targets.push(list(static_list));
        }
        targets.extend(discoveries(&mut consul_agents, &self.label, out, report));
        if !targets.is_empty() {
            self.files(&concat_targets(&targets), out, report);
        }
        for (section, component, block) in SOURCES {
            if let Some(node) = self.config.take(section) {
                if section == "journal" {
                    self.suggest_legacy_position(node.line, report);
                }
                self.source(section, component, block, node.section(), out, report);
            }
        }
        for (index, node) in containers.into_iter().enumerate() {
            self.docker(&numbered(&self.label, index), node.section(), out, report);
        }
        report.unsupported_keys("scrape_configs", self.config);
    }

    fn suggest_legacy_position(&self, line: usize, report: &mut Report) {
        let location = format!("loki.source.journal.{} a block `legacy_position` with", self.label);
        let lines = format!("file = {}` and `name = {}", self.global.positions, quoted(&self.name));
        report.suggest_addition(
            line,
            "the journal is reread instead of resuming from Promtail's position",
            &location,
            &lines,
        );
    }

    fn select_local_pods(&mut self) {
        let discoveries = self.config.0.iter_mut().filter(|(key, _)| key == "kubernetes_sd_configs");
        for (_, node) in discoveries {
            let Value::List(items) = &mut node.value else { continue };
            for item in items {
                let Value::Map(section) = &mut item.value else { continue };
                let role =
                    section.0.iter().find(|(key, _)| key == "role").and_then(|(_, role)| role.clone().text());
                if role.as_deref() == Some("pod") {
                    let mut selector = Section::default();
                    selector.put("role", Value::text("pod"));
                    selector.put("field", Value::Expression(LOCAL_NODE_SELECTOR.to_owned()));
                    section.put("selectors", Value::Map(selector));
                }
            }
        }
    }

    fn files(&mut self, targets: &str, out: &mut Vec<String>, report: &mut Report) {
        let mut body = Body::default();
        body.set("forward_to", self.receivers(out, report));
        body.set("targets", self.relabeled(targets, out, report).0);
        body.set("legacy_positions_file", &*self.global.positions);
        let mut rest = self.config.take_all(&["encoding", "decompression"]);
        rest.insert("file_watch", self.global.file_watch.clone());
        let mut matching = Section::default();
        matching.put("enabled", Value::plain("true"));
        matching.0.extend(self.global.sync_period.clone().map(|period| ("sync_period".to_owned(), period)));
        rest.put("file_match", Value::Map(matching));
        out.extend(block::fill_component(
            "loki.source.file",
            &self.label,
            body,
            rest,
            &KEY_MAPPING,
            "scrape_configs",
            report,
        ));
    }

    fn source(
        &mut self,
        section: &str,
        component: &str,
        block: Option<&str>,
        mut config: Section,
        out: &mut Vec<String>,
        report: &mut Report,
    ) {
        let mut body = Body::default();
        if section == "windows_events" {
            config.rename("bookmark_path", "legacy_bookmark_path");
            body.set("forward_to", self.relabel_receivers(out, report));
        } else {
            body.set("forward_to", self.receivers(out, report));
            body.set("relabel_rules", self.relabeled("[]", out, report).1);
        }
        if section == "loki_push_api" {
            server_blocks(&mut config);
        }
        if let Some(block) = block {
            let mut outer = Section::default();
            outer.put(block, Value::Map(config));
            config = outer;
        }
        out.extend(block::fill_component(
            component,
            &self.label,
            body,
            config,
            &KEY_MAPPING,
            section,
            report,
        ));
    }

    fn docker(&mut self, label: &str, config: Section, out: &mut Vec<String>, report: &mut Report) {
        let (mut source_config, mut client) = (Section::default(), config.clone());
        for key in ["host", "refresh_interval"] {
            source_config.0.extend(client.take(key).map(|node| (key.to_owned(), node)));
        }
        client.0.retain(|(key, _)| {
            !["port", "filters", "host_networking_host", "match_first_network"].contains(&&**key)
        });
        if !client.0.is_empty() {
            source_config.put("http_client_config", Value::Map(client));
        }
        out.extend(block::fill_component(
            "discovery.docker",
            label,
            Body::default(),
            config,
            &KEY_MAPPING,
            "docker_sd_configs",
            report,
        ));
        let mut body = Body::default();
        body.set("targets", format!("discovery.docker.{label}.targets"));
        body.set("forward_to", self.receivers(out, report));
        body.set("relabel_rules", self.relabeled("[]", out, report).1);
        out.extend(block::fill_component(
            "loki.source.docker",
            label,
            body,
            source_config,
            &KEY_MAPPING,
            "docker_sd_configs",
            report,
        ));
    }

    /// Returns the receivers for a source without `relabel_rules`, inserting a `loki.relabel` if needed.
    fn relabel_receivers(&mut self, out: &mut Vec<String>, report: &mut Report) -> String {
        let receivers = self.receivers(out, report);
        if self.rules.is_empty() {
            return receivers;
        }
        let mut body = relabel_body(self.rules.clone(), "relabel_configs", report);
        body.set("forward_to", receivers);
        out.extend(block::component("loki.relabel", &self.label, &body, report));
        format!("[loki.relabel.{}.receiver]", self.label)
    }

    /// Returns the receivers for sources, inserting a `loki.process` if there are stages.
    fn receivers(&mut self, out: &mut Vec<String>, report: &mut Report) -> String {
        if let Some(cached) = &self.receivers {
            return cached.clone();
        }
        let mut body = Body::default();
        body.set("forward_to", self.global.writers.clone());
        let mut stages = self.global.limits.clone();
        stages.extend(
            std::mem::take(&mut self.stages).into_iter().filter_map(|node| stages::stage(node, report)),
        );
        let receivers = if stages.is_empty() {
            self.global.writers.clone()
        } else {
            for (name, stage) in stages {
                body.add(&name, stage);
            }
            out.extend(block::component("loki.process", &self.label, &body, report));
            format!("[loki.process.{}.receiver]", self.label)
        };
        self.receivers.insert(receivers).clone()
    }

    /// The targets after the job's rules, and the rules; `null` if there are none.
    fn relabeled(&mut self, targets: &str, out: &mut Vec<String>, report: &mut Report) -> (String, String) {
        if self.rules.is_empty() && self.relabeled.is_none() {
            return (targets.to_owned(), "null".to_owned());
        }
        if let Some(cached) = &self.relabeled {
            return cached.clone();
        }
        let mut body = relabel_body(self.rules.clone(), "relabel_configs", report);
        body.set("targets", targets);
        out.extend(block::component("discovery.relabel", &self.label, &body, report));
        let name = format!("discovery.relabel.{}", self.label);
        self.relabeled.insert((format!("{name}.output"), format!("{name}.rules"))).clone()
    }
}
