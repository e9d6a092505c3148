//! Converts an integration's settings to the arguments of its exporter component.

use std::time::Duration;

use syntax::{FieldKind, Schema, format_duration};

use super::super::block::{self, Body};
use super::super::expression::Concatenation;
use super::super::prometheus::KEY_MAPPING;
use super::super::yaml::{self, Node, Section, Value};
use super::Report;

/// Renamed keys: the exporter, the Agent's key, and the argument, prefixed with its block if it is in one.
const RENAMED_KEYS: [[&str; 3]; 30] = [
    ["blackbox", "blackbox_targets", "targets"],
    ["cadvisor", "containerd", "containerd_host"],
    ["cadvisor", "docker", "docker_host"],
    ["cadvisor", "docker_tls", "use_docker_tls"],
    ["dnsmasq", "dnsmasq_address", "address"],
    ["dnsmasq", "leases_path", "leases_file"],
    ["memcached", "memcached_address", "address"],
    ["mysql", "perf_schema_eventsstatements_digtext_text_limit", "perf_schema_eventsstatements_text_limit"],
    ["postgres", "autodiscover_databases", "autodiscovery_enabled"],
    ["postgres", "exclude_databases", "autodiscovery_database_denylist"],
    ["postgres", "include_databases", "autodiscovery_database_allowlist"],
    ["postgres", "query_path", "custom_queries_config_path"],
    ["process", "process_names", "matcher"],
    ["snmp", "snmp_targets", "targets"],
    ["snowflake", "enable_driver_trace_logs", "enable_tracing"],
    ["unix", "diskstats_device_exclude", "disk_device_exclude"],
    ["unix", "diskstats_device_include", "disk_device_include"],
    ["unix", "diskstats_ignored_devices", "disk_device_exclude"],
    ["unix", "enable_bcache_priority_stats", "bcache_priority_stats"],
    ["unix", "enable_cpu_guest_seconds_metric", "cpu_guest"],
    ["unix", "enable_cpu_info_metric", "cpu_info"],
    ["unix", "filesystem_ignored_fs_types", "filesystem_fs_types_exclude"],
    ["unix", "filesystem_ignored_mount_points", "filesystem_mount_points_exclude"],
    ["unix", "netdev_device_blacklist", "netdev_device_exclude"],
    ["unix", "netdev_device_whitelist", "netdev_device_include"],
    ["unix", "systemd_enable_restarts_metrics", "systemd_enable_restarts"],
    ["unix", "systemd_enable_start_time_metrics", "systemd_start_time"],
    ["unix", "systemd_enable_task_metrics", "systemd_task_metrics"],
    ["unix", "systemd_unit_blacklist", "systemd_unit_exclude"],
    ["unix", "systemd_unit_whitelist", "systemd_unit_include"],
];

/// Writes an exporter, and returns the expression for its targets.
pub fn write(
    exporter: &str,
    label: &str,
    mut config: Section,
    out: &mut Vec<String>,
    report: &mut Report,
) -> String {
    let name = format!("prometheus.exporter.{exporter}");
    for [_, from, to] in RENAMED_KEYS.iter().filter(|[owner, ..]| *owner == exporter) {
        config.rename(from, to);
    }
    match exporter {
        "blackbox" => blackbox(&mut config, &format!("{name}.{label}"), report),
        "cloudwatch" => cloudwatch(&mut config, report),
        "snmp" => snmp(&mut config),
        _ => {}
    }
    let mut body = Body::default();
    if let Some(schema) = report.catalog.schema(&name) {
        if schema.field("instance").is_none() {
            drop(config.take("instance")); // set by a rule of the job
        }
        split_lists(&mut config, schema);
        body.fill(
            schema,
            nest_prefixed_keys(config, schema),
            &KEY_MAPPING,
            &format!("integrations {exporter}"),
            report,
        );
    }
    out.extend(block::component(&name, label, &body, report));
    format!("{name}.{label}.targets")
}

/// Converts the exporter's embedded configuration to a YAML string.
fn embed_config_as_text(config: &mut Section, key: &str) {
    let Some(node) = config.take(key) else { return };
    let text = yaml::write(&node);
    let mut result = Concatenation::default();
    let mut rest = text.as_str();

    // A credential that is read at run time becomes a scalar in single quotes.
    for expression in expressions(&node) {
        let written = yaml::write(&Value::text(expression).node());
        let Some((before, after)) = rest.split_once(written.trim_end()) else { continue };

        result.push_text(before);
        result.push_text("'");
        result.push_expression(format!("string.replace({expression}, \"'\", \"''\")"));
        result.push_text("'");
        rest = after;
    }

    result.push_text(rest);
    config.put("config", result.into_value());
}

/// Returns the expressions in a node, in the order of its text.
fn expressions(node: &Node) -> Vec<&str> {
    match &node.value {
        Value::List(items) => items.iter().flat_map(expressions).collect(),
        Value::Map(section) => section.0.iter().flat_map(|(_, item)| expressions(item)).collect(),
        _ => Vec::from_iter(node.as_expression()),
    }
}

/// Alloy's converter misreads the offset's seconds as nanoseconds. That has no effect up to half a second, a
/// margin that every scrape has here.
fn blackbox(config: &mut Section, id: &str, report: &mut Report) {
    const OFFSET: &str = "probe_timeout_offset";
    embed_config_as_text(config, "blackbox_config");
    let line = config.get(OFFSET).map_or(0, |node| node.line);
    let text = config.take_text(OFFSET).unwrap_or("0".to_owned());
    let Ok(seconds) = text.parse::<f64>() else { return report.unsupported(OFFSET, line) };
    if seconds > 0.5 {
        report.suggest_addition(
            line,
            "probes have a longer timeout",
            id,
            &format!("{OFFSET} = \"{seconds}s\""),
        );
    }
    config.put(OFFSET, Value::text(format_duration(Duration::from_nanos(seconds as u64))));
}

/// Moves each target's labels next to its address.
fn snmp(config: &mut Section) {
    embed_config_as_text(config, "snmp_config");
    let targets = config.take_list("targets").into_iter().map(|node| {
        let mut target = node.section();
        target.flatten_into_parent("labels");
        Value::Map(target).node()
    });
    let targets = targets.collect();
    config.put("targets", Value::List(targets));
}

/// Converts tags and dimensions from lists of pairs to maps.
fn cloudwatch(config: &mut Section, report: &mut Report) {
    let mut discovery = config.take_section("discovery");
    config.insert("discovery_exported_tags", discovery.take("exported_tags"));
    for (key, jobs) in [("discovery", discovery.take_list("jobs")), ("static", config.take_list("static"))] {
        let jobs = jobs.into_iter().map(|node| {
            let mut job = node.section();
            for (list, name) in [("custom_tags", "key"), ("search_tags", "key"), ("dimensions", "name")] {
                let pairs = job.take_list(list).into_iter().map(Node::section);
                let pairs = Section(
                    pairs.filter_map(|mut pair| pair.take_text(name).zip(pair.take("value"))).collect(),
                );
                if !pairs.0.is_empty() {
                    job.put(list, Value::Map(pairs));
                }
            }
            Value::Map(job).node()
        });
        config.put(key, Value::List(jobs.collect()));
    }
    report.unsupported_keys("integrations cloudwatch discovery", discovery);
}

/// Splits comma-separated strings, which the Agent accepts for lists.
fn split_lists(config: &mut Section, schema: &Schema) {
    for (key, node) in &mut config.0 {
        if let Value::Scalar(text, _) = &node.value
            && !node.is_null()
            && schema.field(key).is_some_and(|field| field.type_name == "list(string)")
        {
            let items = text.split(',').filter(|item| !item.is_empty());
            node.value = Value::List(items.map(|item| Value::text(item).node()).collect());
        }
    }
}

/// Moves prefixed keys into blocks: `filesystem_mount_timeout` becomes `mount_timeout` in `filesystem`.
fn nest_prefixed_keys(config: Section, schema: &Schema) -> Section {
    let mut nested = Section::default();
    for (key, node) in config.0 {
        let mut blocks = schema.fields.iter().filter(|field| field.kind == FieldKind::Block);
        let block_and_argument = blocks.find_map(|block| {
            let argument = key.strip_prefix(&block.name.replace('.', "_"))?.strip_prefix('_')?;
            block.nested?().field(argument).map(|field| (&block.name, &field.name))
        });
        match block_and_argument.filter(|_| schema.field(&key).is_none()) {
            Some((block, argument)) => {
                let mut inner = nested.take_section(block);
                inner.0.push((argument.clone(), node));
                nested.put(block, Value::Map(inner));
            }
            None => nested.0.push((key, node)),
        }
    }
    nested
}
