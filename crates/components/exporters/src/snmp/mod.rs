//! `prometheus.exporter.snmp`: metrics of network devices, queried over SNMP.
//!
//! Modules, metrics and labels match `snmp_exporter` 0.29, which Alloy 1.18 embeds
//! (<https://github.com/prometheus/snmp_exporter>).

mod config;
mod metrics;
mod session;
mod text;
mod udp;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Scrape, Selection};
use component::{BuildError, ClassifiedError, Setup, Target};
use config::{Config, Module, WalkParams};
use futures_util::StreamExt as _;
use session::{RequestStats, Session};
use syntax::{Block, Secret};

use crate::multi_target;

#[doc(hidden)]
pub use udp::fuzz;

/// The entry of `auths` for devices that specify none.
const DEFAULT_AUTH: &str = "public_v2";

/// Queries network devices over SNMP. It exports one scrape target per device, and each scrape queries that
/// device.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// Path of a YAML file with `modules` and `auths`, as the `snmp_exporter` generator writes it. Without a
    /// configuration, the built-in modules, such as `if_mib` and `synology`, and the auths `public_v1` and
    /// `public_v2` are available.
    pub config_file: String,
    /// Number of modules that are queried concurrently per device.
    #[syntax(default = 1)]
    pub concurrency: usize,
    /// The configuration as inline YAML. Mutually exclusive with `config_file`. The value is treated as a
    /// secret because it can contain passwords.
    pub config: Option<Secret>,
    /// `replace` uses only the configured modules and auths. `merge` adds them to the built-in ones,
    /// overriding those with the same name.
    #[syntax(default = "replace")]
    pub config_merge_strategy: String,
    /// Lets every client of the HTTP server query any address with any entry of `auths`, and thus obtain its
    /// community. Otherwise, only the collector's own scrapes can query other devices than the listed ones.
    pub allow_any_target: bool,
    /// Devices to query, for example from a discovery component. Each needs the labels `name` and either
    /// `address` or `__address__`, and may have `module`, `auth`, `walk_params` and `snmp_context`. Other
    /// labels are kept. Mutually exclusive with `target` blocks.
    pub targets: Vec<multi_target::Labels>,
    /// A device to query. Repeat the block for more devices.
    #[syntax(block)]
    pub target: Vec<Device>,
    /// A named set of request parameters that overrides those of the modules. Targets select it with
    /// `walk_params`.
    #[syntax(block)]
    pub walk_param: Vec<WalkParam>,
}

/// A device to query. Repeat the block for more devices.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Device {
    /// Name of the device, appended to the `job` label.
    #[syntax(label)]
    pub name: String,
    /// Address as `HOST` or `HOST:PORT`. The port defaults to 161. The prefix `tcp://` selects TCP instead of
    /// UDP.
    #[syntax(required)]
    pub address: String,
    /// Comma-separated names of the modules to query. Defaults to `if_mib`.
    pub module: String,
    /// Name of the entry in `auths` to authenticate with. Defaults to `public_v2`.
    pub auth: String,
    /// Name of the `walk_param` block to apply.
    pub walk_params: String,
    /// SNMPv3 context name. Overrides the `context_name` of the auth.
    pub snmp_context: String,
    /// Additional labels for the device's metrics.
    pub labels: multi_target::Labels,
}

/// A named set of request parameters that overrides those of the modules. Targets select it with
/// `walk_params`.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct WalkParam {
    /// Name by which targets reference this block.
    #[syntax(label)]
    pub name: String,
    /// Number of values to request at once. 0 keeps the module's setting.
    pub max_repetitions: u32,
    /// Number of retries after a timeout. This always overrides the module's setting, so the default of 0
    /// disables retries.
    pub retries: u32,
    /// Timeout of each request. 0 keeps the module's setting.
    pub timeout: Duration,
    /// Has no effect: UDP responses are always accepted from any address, as if this were `true`.
    #[syntax(ignored)]
    pub use_unconnected_udp_socket: bool,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let text = self.config.as_ref().map_or("", Secret::expose);
        if !self.config_file.is_empty() && !text.is_empty() {
            return Err("config and config_file are mutually exclusive".to_owned());
        }
        if !["replace", "merge"].contains(&&*self.config_merge_strategy) {
            return Err("config_merge_strategy must be `replace` or `merge`".to_owned());
        }
        multi_target::check(&self.targets, !self.target.is_empty())?;
        Config::parse(text).map(drop)
    }

    fn load_config(&self) -> Result<Arc<Config>, ClassifiedError> {
        let configured = if self.config_file.is_empty() {
            Config::parse(self.config.as_ref().map_or("", Secret::expose))?
        } else {
            let with_path =
                |error: &dyn std::fmt::Display| format!("config_file {}: {error}", self.config_file);
            let text = syntax::read_text(&self.config_file)
                .map_err(|error| net::classify(&error).error(with_path(&error)))?;
            Config::parse(&text).map_err(|error| with_path(&error))?
        };
        if configured.is_empty() {
            return Ok(Config::builtin()?);
        }
        if self.config_merge_strategy == "replace" {
            return Ok(Arc::new(configured));
        }
        let mut merged = Config::clone(&*Config::builtin()?);
        merged.modules.extend(configured.modules);
        merged.auths.extend(configured.auths);
        Ok(Arc::new(merged))
    }

    fn devices(&self) -> Vec<Device> {
        const RESERVED_LABELS: [&str; 8] =
            ["name", "module", "auth", "walk_params", "snmp_context", "address", "__address__", "target"];
        let from_list = self.targets.iter().map(|target| {
            let text = |name: &str| target.get(name).cloned().unwrap_or_default();
            let labels = target.iter().filter(|(name, _)| !RESERVED_LABELS.contains(&&***name));
            Device {
                name: text("name"),
                address: multi_target::address(target).cloned().unwrap_or_default(),
                module: text("module"),
                auth: text("auth"),
                walk_params: text("walk_params"),
                snmp_context: text("snmp_context"),
                labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
            }
        });
        self.target.iter().cloned().chain(from_list).collect()
    }
}

/// The `prometheus.exporter.snmp` component.
pub struct Snmp {
    arguments: Arguments,
    config: Arc<Config>,
    devices: Vec<Device>,
}

impl Exporter for Snmp {
    const NAME: &'static str = "prometheus.exporter.snmp";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let config = arguments.load_config()?;
        Ok(Self { arguments: arguments.clone(), config, devices: arguments.devices() })
    }

    fn targets(&self, base: Target) -> Vec<Target> {
        let target = |device: &Device| {
            let parameters = [
                ("target", &*device.address),
                ("name", &device.name),
                ("module", &device.module),
                ("walk_params", &device.walk_params),
                ("snmp_context", &device.snmp_context),
                ("auth", &device.auth),
            ];
            multi_target::target(&base, &device.name, &device.labels, &parameters)
        };
        self.devices.iter().map(target).collect()
    }

    fn selection(&self, scrape: &Scrape) -> Selection {
        let address = self.address_of(scrape.parameter("target").unwrap_or_default());
        let auth = scrape.parameter("auth").unwrap_or(DEFAULT_AUTH);
        let context = scrape.parameter("snmp_context").unwrap_or_default();

        let is_listed = self.devices.iter().any(|device| {
            let device_auth = if device.auth.is_empty() { DEFAULT_AUTH } else { &device.auth };
            device.address == address && device_auth == auth && device.snmp_context == context
        });
        Selection::new(is_listed || self.arguments.allow_any_target, !self.devices.is_empty())
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), ClassifiedError> {
        let parameter = |name| scrape.parameter(name);
        let address = self.address_of(parameter("target").ok_or("missing parameter `target`")?);
        let auth = parameter("auth").unwrap_or(DEFAULT_AUTH);
        let auth = self.config.auths.get(auth).ok_or_else(|| format!("unknown auth {auth:?}"))?;
        let auth = auth.credentials(parameter("snmp_context").unwrap_or_default())?;
        let mut modules = Vec::new();
        for name in parameter("module").unwrap_or("if_mib").split(',') {
            let module = self.config.modules.get(name).ok_or_else(|| format!("unknown module {name:?}"))?;
            modules.push((name, module, self.walk_params(module, parameter("walk_params"))?));
        }
        let requests: Vec<_> = modules
            .into_iter()
            .map(|(name, module, walk)| {
                let auth = auth.clone();
                async move {
                    let start = Instant::now();
                    let mut session = Session::open(address, auth, &walk, scrape.deadline.into()).await?;
                    let values = session.fetch_module(module).await?;
                    Ok::<_, ClassifiedError>((name, module, values, session.stats, start))
                }
            })
            .collect();
        let mut responses = futures_util::stream::iter(requests).buffered(self.arguments.concurrency.max(1));
        let (mut device_metrics, mut stats) = (metrics::DeviceMetrics::default(), RequestStats::default());
        let timeout_message = "the device did not respond in time; check the address and credentials";
        while let Some(response) = tokio::time::timeout_at(scrape.deadline.into(), responses.next())
            .await
            .map_err(|_| timeout_message)?
        {
            let (name, module, values, module_stats, start) = response?;
            device_metrics.add(name, module, &values, &module_stats, start);
            stats.add(module_stats);
        }
        device_metrics.write(&stats, out);
        Ok(())
    }
}

impl Snmp {
    /// Resolves the parameter `target`, which may be the name of a device instead of an address.
    fn address_of<'a>(&'a self, target: &'a str) -> &'a str {
        let device = self.devices.iter().find(|device| device.name == target);
        device.map_or(target, |device| &device.address)
    }
    /// Returns a module's walk parameters with the named `walk_param` block applied. `retries` is always
    /// overridden; the other values only if the block sets them.
    fn walk_params(&self, module: &Module, name: Option<&str>) -> Result<WalkParams, String> {
        let mut walk = module.walk_params.clone();
        if let Some(name) = name {
            let overrides = self.arguments.walk_param.iter().find(|overrides| overrides.name == name);
            let overrides = overrides.ok_or_else(|| format!("unknown walk_param {name:?}"))?;
            walk.retries = overrides.retries;
            if overrides.max_repetitions != 0 {
                walk.max_repetitions = overrides.max_repetitions;
            }
            if !overrides.timeout.is_zero() {
                walk.timeout = overrides.timeout;
            }
        }
        Ok(walk)
    }
}

/// Values by OID.
type Values = BTreeMap<Vec<u32>, async_snmp::Value>;

#[cfg(test)]
mod tests;
