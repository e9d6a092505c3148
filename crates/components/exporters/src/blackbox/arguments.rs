//! The arguments of `prometheus.exporter.blackbox`.

use std::collections::BTreeMap;
use std::time::Duration;

use component::{ClassifiedError, Target};
use syntax::{Block, Secret};

use super::config::Config;
use crate::multi_target;

/// Probes endpoints over HTTP, TCP, ICMP, DNS or gRPC. It exports one scrape target per endpoint, and each
/// scrape runs one probe.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Path of a YAML file that defines the probe modules, in the format of `blackbox_exporter`. Set exactly
    /// one of `config_file` and `config`.
    pub config_file: String,
    /// The module definitions as inline YAML. The value is treated as a secret because it can contain
    /// passwords.
    pub config: Option<Secret>,
    /// Time subtracted from the scrape timeout to get the probe's deadline.
    #[syntax(default = Duration::from_millis(500))]
    pub probe_timeout_offset: Duration,
    /// Lets every client of the HTTP server probe any address with any module, and thus obtain the module's
    /// credentials. Otherwise, only the collector's own scrapes can probe other endpoints than the listed ones.
    pub allow_any_target: bool,
    /// Endpoints to probe, for example from a discovery component. Each needs the labels `name` and either
    /// `address` or `__address__`, and may have `module`. Other labels are kept. Mutually exclusive with
    /// `target` blocks.
    pub targets: Vec<BTreeMap<String, String>>,
    /// An endpoint to probe. Repeat the block for more endpoints.
    #[syntax(block)]
    pub target: Vec<ProbeTarget>,
}

/// An endpoint to probe. Repeat the block for more endpoints.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct ProbeTarget {
    /// Name of the target, appended to the `job` label.
    #[syntax(required)]
    pub name: String,
    /// Address to probe: a URL, a host, or `HOST:PORT`, depending on the module's prober.
    #[syntax(required)]
    pub address: String,
    /// Additional labels for the target's metrics.
    pub labels: BTreeMap<String, String>,
    /// Name of the module to probe with. Defaults to `http_2xx`.
    pub module: String,
}

impl Arguments {
    fn check(&self) -> Result<(), ClassifiedError> {
        let has_inline_config = self.inline_config().is_some_and(|inline_config| !inline_config.is_empty());
        match (self.config_file.is_empty(), has_inline_config) {
            (false, true) => return Err("config and config_file are mutually exclusive".into()),
            (true, false) => return Err("config or config_file must be set".into()),
            (true, true) => drop(Config::parse(self.inline_config().unwrap_or_default())?),
            (false, false) => {}
        }
        multi_target::check(&self.targets, !self.target.is_empty())?;
        Ok(())
    }

    fn inline_config(&self) -> Option<&str> {
        self.config.as_ref().map(Secret::expose)
    }

    pub(super) fn load_modules(&self) -> Result<Config, ClassifiedError> {
        if self.config_file.is_empty() {
            return Config::parse(self.inline_config().unwrap_or_default());
        }
        let inline_config = syntax::read_text(&self.config_file);
        let inline_config = inline_config.map_err(|error| {
            net::classified(error).context(format_args!("config_file {}", self.config_file))
        })?;
        Config::parse(&inline_config).map_err(|error| error.context(&self.config_file))
    }

    /// Builds one scrape target per endpoint. The exporter's base labels override the endpoint's labels.
    pub(super) fn scrape_targets(&self, base: &Target) -> Vec<Target> {
        let from_list = self.targets.iter().map(|target| {
            let inline_config = |name: &str| target.get(name).cloned().unwrap_or_default();
            let is_label = |name: &String| !["name", "address", "__address__", "module"].contains(&&**name);
            let labels = target.iter().filter(|(name, _)| is_label(name));
            ProbeTarget {
                name: inline_config("name"),
                address: multi_target::address(target).cloned().unwrap_or_default(),
                labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
                module: inline_config("module"),
            }
        });
        let to_scrape_target = |probe_target: ProbeTarget| {
            let parameters = [("target", &*probe_target.address), ("module", &probe_target.module)];
            multi_target::target(base, &probe_target.name, &probe_target.labels, &parameters)
        };
        self.target.iter().cloned().chain(from_list).map(to_scrape_target).collect()
    }
}
