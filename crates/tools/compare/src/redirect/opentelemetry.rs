//! Rewrites a configuration of the OpenTelemetry Collector. Distributions have hundreds of components, so a
//! receiver or exporter runs only if it is known to leave other systems unchanged.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context as _, Result, bail};

use super::yaml::{self, EditInPlace as _, Inspect, Node, Section, Value};
use super::{Addresses, Rewritten, Transport};
use crate::agent::Side;

/// Receivers that only read, and do not listen.
const PASSIVE_RECEIVERS: [&str; 6] = ["filelog", "filestats", "hostmetrics", "journald", "nop", "prometheus"];
/// Receiver settings that delete files, bind a port, or register with another service.
const RECEIVER_SIDE_EFFECTS: [&str; 3] = ["api_server", "delete_after_read", "target_allocator"];
/// Extensions that receivers can refer to. The others authenticate exporters, listen, or manage the process.
const KEPT_EXTENSIONS: [&str; 3] = ["basicauth", "bearertokenauth", "filestorage"];
/// The settings of an exporter that select or authenticate to a backend, or name its files.
const CLIENT_SETTINGS: [&str; 7] =
    ["auth", "authority", "balancer_name", "middlewares", "proxy_url", "tls", "wal"];

/// Rewrites a configuration for one agent, whose extensions store their files in `storage`.
pub fn rewrite(
    mut config: Section,
    side: Side,
    storage: &Path,
    addresses: &mut dyn Addresses,
) -> Result<Rewritten> {
    reject_key_paths(&config)?;
    let mut redirect = Redirect { addresses, disabled: Vec::new() };

    let service = config.get_or_add("service").mapping("service")?;
    let receivers = used_components(service, "receivers")?;
    let exporters = used_components(service, "exporters")?;
    redirect.service(service, side)?;

    for (id, node) in components(&mut config, "receivers", |id| receivers.contains(id))? {
        let line = node.line;
        redirect.receiver(id, node.mapping(id)?).with_context(|| format!("line {line}: receiver {id}"))?;
    }

    for (id, node) in components(&mut config, "exporters", |id| exporters.contains(id))? {
        let line = node.line;
        redirect.exporter(id, node.mapping(id)?).with_context(|| format!("line {line}: exporter {id}"))?;
    }

    for (index, (id, node)) in
        components(&mut config, "extensions", is_kept_extension)?.iter_mut().enumerate()
    {
        if component_type(id) == "filestorage" {
            move_storage(node.mapping(id)?, &storage.join(format!("extension-{index}")))?;
        }
    }

    Ok(Rewritten {
        text: yaml::document(config),
        disabled: redirect.disabled,
        with_stage_metrics: Vec::new(),
    })
}

/// Rejects keys such as `exporters::otlp::endpoint`, which would override the rewritten settings.
fn reject_key_paths(mapping: &Section) -> Result<()> {
    for (key, node) in &mapping.0 {
        if key.contains("::") {
            bail!("line {}: the key {key:?} cannot be inspected; write it as nested mappings", node.line);
        }
        if let Value::Map(nested) = &node.value {
            reject_key_paths(nested)?;
        }
    }
    Ok(())
}

/// Returns the IDs that the pipelines list under `role`.
fn used_components(service: &mut Section, role: &str) -> Result<BTreeSet<String>> {
    let mut ids = BTreeSet::new();
    for (name, pipeline) in &mut service.get_or_add("pipelines").mapping("pipelines")?.0 {
        let Some(listed) = pipeline.mapping(name)?.get_mut(role) else { continue };
        ids.extend(listed.list(role)?.iter().filter_map(Inspect::scalar).map(str::to_owned));
    }
    Ok(ids)
}

/// Removes the other components of a section, and returns those that `keep` selects.
fn components<'a>(
    config: &'a mut Section,
    section: &str,
    keep: impl Fn(&str) -> bool,
) -> Result<&'a mut [(String, Node)]> {
    let Some(node) = config.get_mut(section) else { return Ok(&mut []) };

    let components = node.mapping(section)?;
    components.remove(|id| !keep(id));
    Ok(&mut components.0)
}

/// Returns the type in an ID, without underscores, because many types have two spellings.
fn component_type(id: &str) -> String {
    id.split('/').next().unwrap_or(id).replace('_', "")
}

fn is_kept_extension(id: &str) -> bool {
    KEPT_EXTENSIONS.contains(&component_type(id).as_str())
}

fn move_storage(extension: &mut Section, directory: &Path) -> Result<()> {
    std::fs::create_dir_all(directory)?;

    extension.remove(|key| key == "compaction");
    extension.set("directory", Value::text(directory.to_string_lossy()));
    Ok(())
}

struct Redirect<'a> {
    addresses: &'a mut dyn Addresses,
    disabled: Vec<String>,
}

impl Redirect<'_> {
    fn service(&mut self, service: &mut Section, side: Side) -> Result<()> {
        if let Some(extensions) = service.get_mut("extensions") {
            let extensions = extensions.list("extensions")?;
            let removed = extensions.extract_if(.., |id| !id.scalar().is_some_and(is_kept_extension));
            self.disabled.extend(removed.filter_map(|id| Some(format!("extension {}", id.scalar()?))));
        }

        if !service.remove(|key| key == "telemetry").is_empty() {
            self.disabled.push("service telemetry".to_owned());
        }

        // By default, the OpenTelemetry Collector serves its own metrics on the port of the running one.
        if side == Side::Reference {
            let no_metrics = Value::map([("level", Value::text("none"))]);
            service.set("telemetry", Value::map([("metrics", no_metrics)]));
        }
        Ok(())
    }

    fn receiver(&mut self, id: &str, receiver: &mut Section) -> Result<()> {
        for setting in receiver.remove(|key| RECEIVER_SIDE_EFFECTS.contains(&key)) {
            self.disabled.push(format!("{setting} of receiver {id}"));
        }

        match component_type(id).as_str() {
            "otlp" | "jaeger" => {
                for (protocol, node) in &mut receiver.get_or_add("protocols").mapping("protocols")?.0 {
                    let is_udp = ["thrift_binary", "thrift_compact"].contains(&protocol.as_str());
                    let transport = if is_udp { Transport::Udp } else { Transport::Http };
                    self.listen(&format!("{id} {protocol}"), node.mapping(protocol)?, "endpoint", transport)?;
                }
            }
            "influxdb" | "prometheusremotewrite" | "zipkin" => {
                self.listen(id, receiver, "endpoint", Transport::Http)?;
            }
            "fluentforward" => self.listen(id, receiver, "endpoint", Transport::Tcp)?,
            "tcplog" => self.listen(id, receiver, "listen_address", Transport::Tcp)?,
            "udplog" => self.listen(id, receiver, "listen_address", Transport::Udp)?,
            "syslog" => {
                for (protocol, transport) in [("tcp", Transport::Tcp), ("udp", Transport::Udp)] {
                    let Some(node) = receiver.get_mut(protocol) else { continue };
                    let name = format!("{id} {protocol}");
                    self.listen(&name, node.mapping(protocol)?, "listen_address", transport)?;
                }
            }
            passive if PASSIVE_RECEIVERS.contains(&passive) => {}
            _ => bail!("it could take data or a port from a running agent; remove it from the pipelines"),
        }
        Ok(())
    }

    fn listen(&mut self, name: &str, server: &mut Section, key: &str, transport: Transport) -> Result<()> {
        server.remove(|key| key == "tls" || key == "transport");
        server.set(key, Value::text(self.addresses.listener(name, transport)?.to_string()));
        Ok(())
    }

    fn exporter(&mut self, id: &str, exporter: &mut Section) -> Result<()> {
        exporter.remove(|key| CLIENT_SETTINGS.contains(&key) || key.ends_with("_endpoint"));

        let endpoint = match component_type(id).as_str() {
            "otlp" | "otlpgrpc" => {
                disable_tls(exporter);
                self.addresses.writer(id)?.to_string()
            }
            "otlphttp" => format!("http://{}", self.addresses.writer(id)?),
            "prometheusremotewrite" => format!("http://{}/api/v1/write", self.addresses.writer(id)?),
            "loki" => format!("http://{}/loki/api/v1/push", self.addresses.writer(id)?),
            "loadbalancing" => return self.load_balancer(id, exporter),
            "prometheus" => {
                self.disabled.push(format!("scrapes of exporter {id}"));
                self.addresses.unused()?.to_string()
            }
            "debug" | "logging" | "nop" => {
                exporter.remove(|key| key == "output_paths");
                return Ok(());
            }
            _ => bail!("it cannot be redirected; replace it with an otlphttp exporter"),
        };

        exporter.set("endpoint", Value::text(endpoint));
        Ok(())
    }

    fn load_balancer(&mut self, id: &str, exporter: &mut Section) -> Result<()> {
        let hostnames = Value::List(vec![Value::text(self.addresses.writer(id)?.to_string()).node()]);
        exporter.set("resolver", Value::map([("static", Value::map([("hostnames", hostnames)]))]));

        let client =
            exporter.get_or_add("protocol").mapping("protocol")?.get_or_add("otlp").mapping("otlp")?;
        client.remove(|key| CLIENT_SETTINGS.contains(&key) || key == "endpoint");
        disable_tls(client);
        Ok(())
    }
}

fn disable_tls(client: &mut Section) {
    client.set("tls", Value::map([("insecure", Value::plain("true"))]));
}

#[cfg(test)]
mod tests {
    use super::super::Numbered;
    use super::*;

    fn rewritten(text: &str) -> Result<(Rewritten, Vec<String>)> {
        let storage = tempfile::tempdir().unwrap();
        let mut addresses = Numbered::default();

        let config = rewrite(yaml::parse(text)?, Side::Reference, storage.path(), &mut addresses)?;
        Ok((config, addresses.0))
    }

    #[test]
    fn no_backend_port_or_file_of_a_running_agent_remains() {
        let (config, names) = rewritten(
            "receivers:
  otlp: {protocols: {grpc: , http: {endpoint: production, tls: {cert_file: production}}}}
  syslog: {udp: {listen_address: production}}
  file_log: {include: [a.log], delete_after_read: production}
  kafka/unused: {brokers: [production]}
exporters:
  otlp_grpc: {endpoint: production, auth: {authenticator: production}}
  otlphttp/a: {endpoint: '${env:production}', logs_endpoint: production, proxy_url: production}
  prometheusremotewrite: {endpoint: production, wal: {directory: production}}
  loadbalancing: {resolver: {dns: {hostname: production}}, protocol: {otlp: {tls: {ca_file: production}}}}
  prometheus: {endpoint: production}
extensions:
  health_check: {endpoint: production}
  file_storage: {directory: production, compaction: {directory: production}}
service:
  extensions: [health_check, file_storage]
  telemetry: {traces: {processors: [production]}}
  pipelines:
    logs: {receivers: [otlp, syslog, file_log], exporters: [otlp_grpc, otlphttp/a, loadbalancing]}
    metrics: {receivers: [otlp], exporters: [prometheusremotewrite, prometheus]}",
        )
        .unwrap();

        assert!(!config.text.contains("production"), "{}", config.text);
        assert_eq!(names[..4], ["otlp grpc (Http)", "otlp http (Http)", "syslog udp (Udp)", "otlp_grpc"]);

        let disabled = [
            "extension health_check",
            "service telemetry",
            "delete_after_read of receiver file_log",
            "scrapes of exporter prometheus",
        ];
        assert_eq!(config.disabled, disabled);
    }

    #[test]
    fn parts_that_cannot_be_made_safe_are_errors() {
        let service = "service: {pipelines: {logs: {receivers: [kafka], exporters: [file, otlp]}}}";

        for (section, expected) in [
            ("receivers: {kafka: {}}", "line 2: receiver kafka: it could take data"),
            ("exporters: {file: {}}", "line 2: exporter file: it cannot be redirected"),
            ("exporters: ${file:exporters.yaml}", "line 2: exporters cannot be inspected"),
            ("exporters: {otlp: '${file:otlp.yaml}'}", "line 2: otlp cannot be inspected"),
            ("exporters::otlp::endpoint: a", "line 2: the key \"exporters::otlp::endpoint\""),
        ] {
            let error = format!("{:#}", rewritten(&format!("{service}\n{section}")).unwrap_err());
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
