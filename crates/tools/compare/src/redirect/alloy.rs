//! Rewrites a configuration of Alloy, with the modules that it imports.

use std::path::Path;

use anyhow::{Result, bail};
use sandbox::modules::{Location, Visitor, Walker};
use syntax::ast::Block;

use super::{Addresses, Transport, is_connection_setting, own_address};
use crate::edit::{Edits, blocks};

/// Top-level blocks that are removed. The agents' own logs and traces always differ, `remotecfg` would load
/// writers that are not redirected, and `http` could lock the comparison out of the readiness route.
const REMOVED_SETTINGS: [&str; 4] = ["http", "logging", "remotecfg", "tracing"];
/// Components that change other systems, attach to other processes, or would take messages, API quota or a
/// port from a running agent. None of them has exports.
const DISABLED: [&str; 11] = [
    "loki.rules.kubernetes",
    "loki.source.azure_event_hubs",
    "loki.source.cloudflare",
    "loki.source.kafka",
    "mimir.alerts.kubernetes",
    "mimir.rules.kubernetes",
    "otelcol.extension.health_check",
    "otelcol.extension.jaeger_remote_sampling",
    "otelcol.receiver.kafka",
    "pyroscope.ebpf",
    "pyroscope.java",
];
/// Components that affect other systems when Alloy runs them, and that the collector does not implement.
const REJECTED: [&str; 5] = [
    "beyla.ebpf",
    "otelcol.receiver.awss3",
    "otelcol.receiver.googlecloudpubsub",
    "otelcol.receiver.solace",
    "prometheus.write.queue",
];
/// Arguments that allow `database_observability.mysql` to change the server's settings.
const MYSQL_UPDATES: [&str; 3] =
    ["allow_update_performance_schema_settings", "auto_enable_setup_consumers", "auto_update_setup_actors"];
/// `otelcol.exporter.*` components that send nothing over the network.
const LOCAL_EXPORTERS: [&str; 3] =
    ["otelcol.exporter.debug", "otelcol.exporter.loki", "otelcol.exporter.prometheus"];
/// Arguments that name or delete files which a running agent may be using.
const SHARED_FILES: [(&str, &str); 5] = [
    ("loki.source.file", "legacy_positions_file"),
    ("loki.source.journal", "legacy_position"),
    ("otelcol.exporter.debug", "output_paths"),
    ("otelcol.receiver.filelog", "delete_after_read"),
    ("otelcol.storage.file", "directory"),
];

/// Stages that select lines at random or by their timing, and the arguments with which they keep all lines.
const SELECTING_STAGES: [(&str, &[(&str, &str)]); 2] = [
    ("stage.limit", &[("rate", "1000000000"), ("burst", "1000000000")]),
    ("stage.sampling", &[("rate", "1")]),
];

/// Rewrites configuration files.
pub struct Redirect<'a> {
    pub addresses: &'a mut dyn Addresses,
    /// The blocks that were removed.
    pub removed: Vec<String>,
    /// The components that have a `stage.metrics`.
    pub with_stage_metrics: Vec<String>,
}

impl Visitor for Redirect<'_> {
    fn visit(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        let name = block.full_name();
        let id = &location.id_of(block);
        edits.remove(block, |argument| SHARED_FILES.contains(&(name.as_str(), argument)));
        // Each message of a subscription reaches only one of its readers.
        let is_subscriber = name == "loki.source.gcplog" && blocks(block, "pull").next().is_some();
        match name.as_str() {
            name if is_subscriber
                || DISABLED.contains(&name)
                || REMOVED_SETTINGS.contains(&name) && block.label.is_none() =>
            {
                edits.replace(block.span().range(), "");
                self.removed.push(id.to_owned());
            }
            name if REJECTED.contains(&name) => {
                bail!(
                    "this component would affect other systems during a comparison; remove it from the file"
                );
            }
            "database_observability.mysql" => {
                for settings in std::iter::once(block).chain(block.body.blocks()) {
                    edits.remove(settings, |name| MYSQL_UPDATES.contains(&name));
                }
            }
            "loki.process" => self.stages(block, id, edits),
            "prometheus.scrape" => {
                own_address::redirect(block, location, self.addresses.own_metrics(), edits)
            }
            "prometheus.remote_write" => self.endpoints(block, id, "/api/v1/write", edits)?,
            "loki.write" => self.endpoints(block, id, "/loki/api/v1/push", edits)?,
            "pyroscope.write" => self.endpoints(block, id, "", edits)?,
            name if name.starts_with("otelcol.exporter.") && !LOCAL_EXPORTERS.contains(&name) => {
                self.otlp_exporter(block, id, edits)?;
            }
            _ => self.listeners(block, location, edits)?,
        }
        Ok(())
    }
}

impl<'a> Redirect<'a> {
    /// Creates a rewriter that takes its addresses from `addresses`.
    pub fn new(addresses: &'a mut dyn Addresses) -> Self {
        Self { addresses, removed: Vec::new(), with_stage_metrics: Vec::new() }
    }
    /// Returns the rewritten text of a file, or of all `*.alloy` files in a directory.
    pub fn path(&mut self, path: &Path) -> Result<String> {
        Walker::new(self).path(path)
    }

    /// Visits the stages of a `loki.process` component or a `stage.match`.
    fn stages(&mut self, parent: &Block, id: &str, edits: &mut Edits) {
        for stage in parent.body.blocks() {
            let name = stage.full_name();
            if let Some((_, arguments)) = SELECTING_STAGES.iter().find(|(selecting, _)| *selecting == name) {
                arguments.iter().for_each(|(argument, value)| edits.set(stage, argument, value));
                self.removed.push(format!("{name} of {id}"));
            } else if name == "stage.match" {
                self.stages(stage, id, edits);
            } else if name == "stage.metrics" && !self.with_stage_metrics.iter().any(|other| other == id) {
                self.with_stage_metrics.push(id.to_owned());
            }
        }
    }

    fn endpoints(&mut self, block: &Block, id: &str, path: &str, edits: &mut Edits) -> Result<()> {
        for (index, endpoint) in blocks(block, "endpoint").enumerate() {
            let name = if index == 0 { id.to_owned() } else { format!("{id}[{index}]") };
            edits.set(endpoint, "url", &format!("\"http://{}{path}\"", self.addresses.writer(&name)?));
            edits.remove(endpoint, is_connection_setting);
        }
        Ok(())
    }

    fn otlp_exporter(&mut self, block: &Block, id: &str, edits: &mut Edits) -> Result<()> {
        let address = self.addresses.writer(id)?;
        let (clients, endpoint): (Vec<&Block>, _) = match block.full_name().as_str() {
            "otelcol.exporter.otlp" => {
                (blocks(block, "client").collect(), format!("endpoint = \"{address}\""))
            }
            "otelcol.exporter.otlphttp" => {
                edits.remove(block, |name| name.ends_with("_endpoint"));
                (blocks(block, "client").collect(), format!("endpoint = \"http://{address}\""))
            }
            "otelcol.exporter.loadbalancing" => {
                edits.remove(block, |name| name == "resolver");
                edits.insert(block, &format!("resolver {{\nstatic {{\nhostnames = [\"{address}\"]\n}}\n}}"));
                let protocols = blocks(block, "protocol").flat_map(|protocol| blocks(protocol, "otlp"));
                (protocols.flat_map(|otlp| blocks(otlp, "client")).collect(), String::new())
            }
            _ => bail!("this exporter cannot be redirected; replace it with otelcol.exporter.otlphttp"),
        };
        for client in clients {
            edits.remove(client, |name| name != "headers");
            edits.insert(client, &format!("{endpoint}\ntls {{\ninsecure = true\n}}"));
        }
        Ok(())
    }

    fn listeners(&mut self, block: &Block, location: &Location<'_>, edits: &mut Edits) -> Result<()> {
        let id = &location.id_of(block);
        let mut listen = |edits: &mut Edits, listener: &Block, argument: &str, name: String, transport| {
            let address = self.addresses.listener(&name, transport)?;
            edits.remove(listener, |name| ["tls", "tls_config", "transport"].contains(&name));
            edits.set(listener, argument, &format!("\"{address}\""));
            anyhow::Ok(())
        };
        match block.full_name().as_str() {
            "otelcol.receiver.otlp" | "otelcol.receiver.jaeger" => {
                let parents = std::iter::once(block).chain(blocks(block, "protocols"));
                for listener in parents.flat_map(|parent| parent.body.blocks()) {
                    let transport = match listener.full_name().as_str() {
                        "grpc" | "http" | "thrift_http" => Transport::Http,
                        "thrift_binary" | "thrift_compact" => Transport::Udp,
                        _ => continue,
                    };
                    listen(edits, listener, "endpoint", format!("{id} {}", listener.full_name()), transport)?;
                }
            }
            "otelcol.receiver.influxdb" | "otelcol.receiver.zipkin" => {
                listen(edits, block, "endpoint", id.to_owned(), Transport::Http)?
            }
            "otelcol.receiver.fluentforward" => {
                listen(edits, block, "endpoint", id.to_owned(), Transport::Tcp)?
            }
            "otelcol.receiver.tcplog" => {
                listen(edits, block, "listen_address", id.to_owned(), Transport::Tcp)?
            }
            "otelcol.receiver.syslog" => {
                for (name, transport) in [("tcp", Transport::Tcp), ("udp", Transport::Udp)] {
                    for listener in blocks(block, name) {
                        listen(edits, listener, "listen_address", format!("{id} {name}"), transport)?;
                    }
                }
            }
            "loki.source.gelf" => listen(edits, block, "listen_address", id.to_owned(), Transport::Udp)?,
            "loki.source.syslog" => {
                for (index, listener) in blocks(block, "listener").enumerate() {
                    let is_udp = location.constant::<String>(listener, "protocol").as_deref() == Some("udp");
                    let transport = if is_udp { Transport::Udp } else { Transport::Tcp };
                    listen(edits, listener, "address", format!("{id}[{index}]"), transport)?;
                }
            }
            "prometheus.exporter.statsd" => {
                listen(edits, block, "listen_udp", format!("{id} udp"), Transport::Udp)?;
                listen(edits, block, "listen_tcp", format!("{id} tcp"), Transport::Tcp)?;
                edits.remove(block, |name| name == "listen_unixgram" || name == "relay_addr");
            }
            "loki.source.api"
            | "loki.source.awsfirehose"
            | "loki.source.heroku"
            | "prometheus.receive_http"
            | "pyroscope.receive_http" => {
                edits.remove(block, |name| name == "grpc");
                self.server_block(block, "http", id, edits)?;
            }
            "loki.source.gcplog" => {
                for push in blocks(block, "push") {
                    edits.remove(push, |name| name == "grpc");
                    self.server_block(push, "http", id, edits)?;
                }
            }
            // The series remain available on the agent's own HTTP server.
            "prometheus.expose" => edits.remove(block, |name| name == "http"),
            "faro.receiver" => self.server_block(block, "server", id, edits)?,
            _ => {}
        }
        Ok(())
    }

    /// Moves a listener that has separate arguments for the address and the port.
    fn server_block(&mut self, block: &Block, name: &str, id: &str, edits: &mut Edits) -> Result<()> {
        let address = self.addresses.listener(id, Transport::Http)?;
        let arguments = format!("listen_address = \"{}\"\nlisten_port = {}", address.ip(), address.port());
        match blocks(block, name).next() {
            Some(server) => {
                edits.remove(server, |name| ["listen_address", "listen_port", "tls"].contains(&name));
                edits.insert(server, &arguments);
            }
            None => edits.insert(block, &format!("{name} {{\n{arguments}\n}}")),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::Numbered;
    use super::*;

    fn rewrite(files: &[(&str, &str)]) -> Result<(String, Vec<String>)> {
        let directory = tempfile::tempdir().unwrap();
        for (name, text) in files {
            std::fs::write(directory.path().join(name), text).unwrap();
        }
        let mut addresses = Numbered::default();
        let mut redirect = Redirect::new(&mut addresses);
        let text = redirect.path(&directory.path().join(files[0].0))?;
        assert!(!syntax::parse("rewritten", &text).1.has_errors(), "{text}");
        Ok((text, addresses.0))
    }

    #[test]
    fn no_backend_or_credential_remains() {
        let config = "\u{feff}prometheus.remote_write \"a\" {\r\n\
            endpoint { url = \"https://backend\" }\r\n\
            endpoint {\nurl = sys.env(\"backend\")\nproxy_url = \"backend\"\nsigv4 { region = \"backend\" }\n}\n}\n\
            otelcol.exporter.otlphttp \"b\" {\nlogs_endpoint = \"backend\"\n\
            client {\nendpoint = \"backend\"\nauth = backend.handler\n}\n}\n\
            otelcol.exporter.loadbalancing \"c\" {\nresolver {\ndns { hostname = \"backend\" }\n}\n}\n\
            mimir.rules.kubernetes \"d\" { address = \"backend\" }\n\
            remotecfg { url = \"backend\" }\n\
            import.file \"m\" { filename = file.path_join(module_path, \"module.alloy\") }\n";
        let module = "declare \"x\" {\nforeach \"y\" {\ntemplate {\n\
            loki.write \"z\" {\nendpoint { url = \"backend\" }\n}\n}\n}\n}";
        let (text, names) = rewrite(&[("config.alloy", config), ("module.alloy", module)]).unwrap();
        assert!(!text.contains("backend"), "{text}");
        assert_eq!(names[1], "prometheus.remote_write.a[1]");
        assert_eq!(names[4], "import.file.m/declare.x/foreach.y/loki.write.z");
    }

    #[test]
    fn listeners_move_to_local_ports() {
        let config = "otelcol.receiver.otlp \"a\" {\ngrpc {}\nhttp { endpoint = \"0.0.0.0:4318\" }\noutput {}\n}\n\
            loki.source.api \"b\" { forward_to = [] }\n\
            loki.source.syslog \"c\" {\nlistener {\naddress = \"0.0.0.0:514\"\nprotocol = \"udp\"\n}\n}";
        let (text, names) = rewrite(&[("config.alloy", config)]).unwrap();
        assert!(!text.contains("0.0.0.0") && text.contains("listen_port = 3"), "{text}");
        assert_eq!(names.last().unwrap(), "loki.source.syslog.c[0] (Udp)");
    }

    #[test]
    fn shared_sources_are_not_consumed_or_changed() {
        for (component, body) in [
            ("loki.source.kafka", "topics = [production]"),
            ("loki.source.azure_event_hubs", "event_hubs = [production]"),
            ("loki.source.cloudflare", "zone_id = production"),
            ("loki.source.gcplog", "pull { subscription = production }"),
            ("loki.source.gcplog", "push {\nhttp { listen_port = production }\n}"),
            ("otelcol.receiver.kafka", "brokers = [production]"),
            ("otelcol.extension.health_check", "endpoint = production"),
            ("prometheus.expose", "http { listen_port = production }"),
            ("otelcol.extension.jaeger_remote_sampling", "http { endpoint = production }"),
            ("database_observability.mysql", "setup_actors { auto_update_setup_actors = production }"),
        ] {
            let config = format!("{component} \"x\" {{\n{body}\n}}");
            let (text, _) = rewrite(&[("config.alloy", config.as_str())]).unwrap();
            assert!(!text.contains("production"), "{text}");
        }
    }

    #[test]
    fn writers_that_cannot_be_redirected_are_errors() {
        for (config, expected) in [
            ("import.git \"m\" { repository = \"x\" }", "remote module"),
            ("import.string \"m\" { content = local.file.m.content }", "only at run time"),
            ("import.file \"m\" { filename = module_path }", "import cycle"),
            ("otelcol.exporter.kafka \"k\" {}", "cannot be redirected"),
            ("otelcol.exporter.awss3 \"s\" {}", "cannot be redirected"),
            ("otelcol.exporter.file \"f\" {}", "cannot be redirected"),
            ("otelcol.exporter.syslog \"s\" {}", "cannot be redirected"),
            ("beyla.ebpf \"b\" {}", "would affect other systems"),
        ] {
            let error = format!("{:#}", rewrite(&[("config.alloy", config)]).unwrap_err());
            assert!(error.contains("config.alloy:1:1") && error.contains(expected), "{error}");
        }
    }
}
