//! Converts both versions of the Agent's integrations. Each becomes an exporter and a job that scrapes it.

use super::super::expression::to_label;
use super::super::extra_args::ExtraArgs;
use super::super::prometheus::{self, TARGETS};
use super::super::yaml::{Node, Section, Value};
use super::{MetricsDefaults, Report, exporters, receivers};

/// Each integration's name, its name in `integrations-next`, and its exporter, in output order.
const INTEGRATIONS: [[&str; 3]; 26] = [
    ["agent", "agent", "self"],
    ["apache_http", "apache_http", "apache"],
    ["blackbox", "blackbox", "blackbox"],
    ["snmp", "snmp", "snmp"],
    ["azure_exporter", "azure", "azure"],
    ["cadvisor", "cadvisor", "cadvisor"],
    ["cloudwatch_exporter", "cloudwatch", "cloudwatch"],
    ["consul_exporter", "consul", "consul"],
    ["dnsmasq_exporter", "dnsmasq", "dnsmasq"],
    ["elasticsearch_exporter", "elasticsearch", "elasticsearch"],
    ["github_exporter", "github", "github"],
    ["kafka_exporter", "kafka", "kafka"],
    ["memcached_exporter", "memcached", "memcached"],
    ["mysqld_exporter", "mysql", "mysql"],
    ["node_exporter", "node_exporter", "unix"],
    ["oracledb", "oracledb", "oracledb"],
    ["postgres_exporter", "postgres", "postgres"],
    ["process_exporter", "process", "process"],
    ["redis_exporter", "redis", "redis"],
    ["snowflake", "snowflake", "snowflake"],
    ["squid", "squid", "squid"],
    ["statsd_exporter", "statsd", "statsd"],
    ["gcp_exporter", "gcp", "gcp"],
    ["mssql", "mssql", "mssql"],
    ["mongodb_exporter", "mongodb", "mongodb"],
    ["windows_exporter", "windows", "windows"],
];

/// The keys of an integration that configure its scrape.
const SCRAPE_KEYS: [&str; 4] =
    ["scrape_interval", "scrape_timeout", "relabel_configs", "metric_relabel_configs"];

/// The prefix of component labels.
const PREFIX: &str = "integrations";

/// Converts the whole section.
pub fn convert(
    mut integrations: Section,
    metrics: &MetricsDefaults,
    extra: ExtraArgs,
    report: &mut Report,
) -> Vec<String> {
    // Only the newer form has lists of integrations.
    let is_next =
        extra.has_next_integrations || integrations.0.iter().any(|(key, _)| key.ends_with("_configs"));
    let blocks = if is_next {
        convert_next(&mut integrations, metrics, report)
    } else {
        convert_v1(&mut integrations, metrics, report)
    };
    report.unsupported_keys(PREFIX, integrations);
    blocks
}

fn convert_v1(integrations: &mut Section, metrics: &MetricsDefaults, report: &mut Report) -> Vec<String> {
    let mut remote_writes =
        integrations.take("prometheus_remote_write").or_else(|| metrics.remote_writes.clone());
    let receiver =
        if remote_writes.is_some() { "[prometheus.remote_write.integrations.receiver]" } else { "[]" };
    let (tls, scrape_by_default) =
        (integrations.take("http_tls_config"), integrations.take("scrape_integrations"));
    let unused = ["integration_restart_backoff", "replace_instance_label", "use_hostname_label"];
    report.ignore_keys(PREFIX, integrations, &unused);
    let mut blocks = Vec::new();
    for [name, _, exporter] in INTEGRATIONS {
        let mut config = integrations.take_section(name);
        if config.take("enabled").and_then(|node| node.as_bool()) != Some(true) {
            continue;
        }
        let scraped = config.take("scrape_integration").or_else(|| scrape_by_default.clone());
        if let Some(node) = scraped.filter(|node| node.as_bool() == Some(false)) {
            report.unsupported(&format!("integrations {name}, which is scraped externally,"), node.line);
            continue;
        }
        let mut job = config.take_all(&SCRAPE_KEYS);
        job.insert("tls_config", tls.clone());
        add_rules(&mut job, name, Vec::new(), config.get("instance").cloned());
        let is_first = blocks.is_empty();
        let targets = exporters::write(exporter, &format!("{PREFIX}_{name}"), config, &mut blocks, report);
        let mut instance = single_job_instance(job, name, targets, metrics.global.clone());
        if is_first {
            instance.insert("remote_write", remote_writes.take());
            blocks.extend(prometheus::instance(instance, PREFIX, report));
        } else {
            blocks.extend(prometheus::jobs(without_labels(instance), PREFIX, receiver, report));
        }
    }
    blocks
}

fn convert_next(integrations: &mut Section, metrics: &MetricsDefaults, report: &mut Report) -> Vec<String> {
    let mut shared = integrations.take_section("metrics");
    let defaults = shared.take_section("autoscrape");
    report.unsupported_keys("integrations metrics", shared);
    let mut blocks = receivers::convert(integrations, report);
    for [v1_name, name, exporter] in [&INTEGRATIONS[4..22], &INTEGRATIONS[..4], &INTEGRATIONS[22..]].concat()
    {
        for node in integrations.take_each(&[name, &format!("{name}_configs")]) {
            let (line, mut config) = (node.line, report.section(name, node));
            let mut job = config.take_section("autoscrape");
            job.inherit(defaults.clone());
            let writer = job.take_text("metrics_instance").unwrap_or("default".to_owned());
            let is_scraped = job.take("enable").and_then(|node| node.as_bool()) != Some(false);
            if !is_scraped || !metrics.instances.contains(&writer) {
                let description =
                    format!("integrations {name}, which is not scraped for the metrics of {writer:?},");
                report.unsupported(&description, line);
                continue;
            }
            let instance = config.get("instance").cloned();
            let instance_name = instance.clone().and_then(Node::text);
            add_rules(&mut job, name, label_rules(config.take_section("extra_labels")), instance);
            let label = to_label(&format!("{PREFIX}_{}", instance_name.as_deref().unwrap_or(v1_name)));
            let targets = exporters::write(exporter, &label, config, &mut blocks, report);
            let instance = single_job_instance(
                job,
                instance_name.as_deref().unwrap_or(name),
                targets,
                metrics.global.clone(),
            );
            let receiver =
                format!("[prometheus.remote_write.{}.receiver]", to_label(&format!("metrics_{writer}")));
            blocks.extend(prometheus::jobs(without_labels(instance), PREFIX, &receiver, report));
        }
    }
    blocks
}

/// Builds a Prometheus configuration with a single job.
fn single_job_instance(mut job: Section, name: &str, targets: String, global: Section) -> Section {
    job.put("job_name", Value::text(format!("{PREFIX}/{name}")));
    job.put(TARGETS, Value::Expression(targets));
    Section::from_pairs([("global", Value::Map(global)), ("scrape_configs", Value::Map(job))])
}

/// Removes `external_labels`, which the writer already has.
fn without_labels(mut instance: Section) -> Section {
    let mut global = instance.take_section("global");
    drop(global.take("external_labels"));
    instance.put("global", Value::Map(global));
    instance
}

/// Adds rules that preserve the `instance` and `job` labels that the Agent sets.
fn add_rules(job: &mut Section, name: &str, labels: Vec<Node>, instance: Option<Node>) {
    let mut rules = job.take_list("relabel_configs");
    let target = |rule: &Node| rule.clone().section().take_text("target_label");
    let sets_job = rules.iter().any(|rule| target(rule).as_deref() == Some("job"));
    let rule = |label: &str, value| {
        Value::map([("target_label", Value::text(label)), ("replacement", value)]).node()
    };
    rules.extend(labels);
    rules.extend(instance.map(|node| rule("instance", node.value)));
    if !sets_job {
        rules.push(rule("job", Value::text(format!("{PREFIX}/{name}"))));
    }
    job.put("relabel_configs", Value::List(rules));
}

/// Rules that add these labels.
pub fn label_rules(mut labels: Section) -> Vec<Node> {
    labels.0.sort_by(|left, right| left.0.cmp(&right.0));
    let rule = |(name, node): (String, Node)| {
        let source = ("source_labels", Value::text("__address__"));
        Value::map([source, ("target_label", Value::text(name)), ("replacement", node.value)]).node()
    };
    labels.0.into_iter().map(rule).collect()
}
