//! `prometheus.exporter.snmp`: asks network devices by SNMP. Modules, metrics and labels are those of
//! `snmp_exporter` 0.29, which Alloy 1.18 has inside (<https://github.com/prometheus/snmp_exporter>).

mod config;
mod session;
mod show;
mod text;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use component::exporter::{Exporter, Families, Scrape};
use component::{BuildError, Setup, Target};
use config::{Config, Module, WalkParams};
use futures_util::StreamExt as _;
use session::{Counts, Session};
use syntax::{Block, Secret};

use crate::asked;

/// Asks network devices by SNMP.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// The file with modules and logins, as `snmp_exporter`'s generator writes it. Without one there are the
    /// usual modules, from `if_mib` to `synology`, and the logins `public_v1` and `public_v2`.
    pub config_file: String,
    /// Modules of a device that are asked for at the same time.
    #[syntax(default = 1)]
    pub concurrency: usize,
    /// The text of `config_file`. It can contain passwords, so it is never shown.
    pub config: Option<Secret>,
    /// Whether the given modules and logins `replace` the usual ones, or are added to them: `merge`.
    #[syntax(default = "replace")]
    pub config_merge_strategy: String,
    /// Devices, as other components export them: `name`, `address` or `__address__`, `module`, `auth`,
    /// `walk_params` and `snmp_context`; other labels are kept.
    pub targets: Vec<asked::Labels>,
    /// A device.
    #[syntax(block)]
    pub target: Vec<Device>,
    /// How devices are asked, other than their modules say.
    #[syntax(block)]
    pub walk_param: Vec<WalkParam>,
}

/// A device.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Device {
    /// Its name, the end of the label `job`.
    #[syntax(label)]
    pub name: String,
    /// Where it is: a host, and a port if that is not 161. `tcp://` before it chooses TCP.
    #[syntax(required)]
    pub address: String,
    /// What is asked for, names with commas between them; `if_mib` if nothing is given.
    pub module: String,
    /// The login; `public_v2` if nothing is given.
    pub auth: String,
    /// The name of a block `walk_param`.
    pub walk_params: String,
    /// The context, for SNMP 3.
    pub snmp_context: String,
    /// Labels for its metrics.
    pub labels: asked::Labels,
}

/// How a device is asked.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct WalkParam {
    /// Its name.
    #[syntax(label)]
    pub name: String,
    /// Values that are asked for at once.
    pub max_repetitions: u32,
    /// How often a question is asked again.
    pub retries: u32,
    /// How long an answer may take.
    pub timeout: Duration,
    /// Whether answers may come from another address. Has no effect: they may not.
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
        asked::check(&self.targets, !self.target.is_empty())?;
        Config::parse(text).map(drop)
    }

    fn modules(&self) -> Result<Arc<Config>, String> {
        let given = if self.config_file.is_empty() {
            Config::parse(self.config.as_ref().map_or("", Secret::expose))?
        } else {
            let at = |error: &dyn std::fmt::Display| format!("config_file {}: {error}", self.config_file);
            let text = std::fs::read_to_string(&self.config_file).map_err(|error| at(&error))?;
            Config::parse(&text).map_err(|error| at(&error))?
        };
        if given.is_empty() {
            return Config::usual();
        }
        if self.config_merge_strategy == "replace" {
            return Ok(Arc::new(given));
        }
        let mut all = Config::clone(&*Config::usual()?);
        all.modules.extend(given.modules);
        all.auths.extend(given.auths);
        Ok(Arc::new(all))
    }

    fn devices(&self) -> Vec<Device> {
        const OWN: [&str; 8] =
            ["name", "module", "auth", "walk_params", "snmp_context", "address", "__address__", "target"];
        let of_list = self.targets.iter().map(|target| {
            let text = |name: &str| target.get(name).cloned().unwrap_or_default();
            let labels = target.iter().filter(|(name, _)| !OWN.contains(&&***name));
            Device {
                name: text("name"),
                address: asked::address(target).cloned().unwrap_or_default(),
                module: text("module"),
                auth: text("auth"),
                walk_params: text("walk_params"),
                snmp_context: text("snmp_context"),
                labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
            }
        });
        self.target.iter().cloned().chain(of_list).collect()
    }
}

/// See the module.
pub struct Snmp {
    arguments: Arguments,
    config: Arc<Config>,
    devices: Vec<Device>,
}

impl Exporter for Snmp {
    const NAME: &'static str = "prometheus.exporter.snmp";
    type Arguments = Arguments;

    fn new(arguments: &Arguments, _: &Setup) -> Result<Self, BuildError> {
        let config = arguments.modules().map_err(BuildError::new)?;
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
            asked::target(&base, &device.name, &device.labels, &parameters)
        };
        self.devices.iter().map(target).collect()
    }

    async fn collect(&self, scrape: &Scrape, out: &mut Families) -> Result<(), String> {
        let parameter =
            |name: &str| scrape.parameters.get(name).map(String::as_str).filter(|value| !value.is_empty());
        let target = parameter("target").ok_or("the parameter target is missing")?;
        // A name will do as well.
        let device = self.devices.iter().find(|device| device.name == target);
        let address = device.map_or(target, |device| &device.address);
        let auth = parameter("auth").unwrap_or("public_v2");
        let auth = self.config.auths.get(auth).ok_or_else(|| format!("there is no login {auth:?}"))?;
        let auth = auth.login(parameter("snmp_context").unwrap_or_default())?;
        let mut modules = Vec::new();
        for name in parameter("module").unwrap_or("if_mib").split(',') {
            let module =
                self.config.modules.get(name).ok_or_else(|| format!("there is no module {name:?}"))?;
            modules.push((name, module, self.walk_params(module, parameter("walk_params"))?));
        }
        let asked: Vec<_> = modules
            .into_iter()
            .map(|(name, module, walk)| {
                let auth = auth.clone();
                async move {
                    let start = Instant::now();
                    let mut session = Session::open(address, auth, &walk, scrape.deadline.into()).await?;
                    let values = session.ask(module).await?;
                    Ok::<_, String>((name, module, values, session.counts, start))
                }
            })
            .collect();
        let mut answers = futures_util::stream::iter(asked).buffered(self.arguments.concurrency.max(1));
        let (mut page, mut counts) = (show::Page::default(), Counts::default());
        let late = "no answer in time: is it the address, and does the device know the login?";
        while let Some(answer) =
            tokio::time::timeout_at(scrape.deadline.into(), answers.next()).await.map_err(|_| late)?
        {
            let (name, module, values, own, start) = answer?;
            page.add(name, module, &values, &own, start);
            counts.add(own);
        }
        page.write(&counts, out);
        Ok(())
    }
}

impl Snmp {
    /// How a module is asked for. What a block leaves out stays as the module has it.
    fn walk_params(&self, module: &Module, name: Option<&str>) -> Result<WalkParams, String> {
        let mut walk = module.walk_params.clone();
        if let Some(name) = name {
            let own = self.arguments.walk_param.iter().find(|own| own.name == name);
            let own = own.ok_or_else(|| format!("there is no walk_param {name:?}"))?;
            walk.retries = own.retries;
            walk.max_repetitions =
                if own.max_repetitions == 0 { walk.max_repetitions } else { own.max_repetitions };
            walk.timeout = if own.timeout.is_zero() { walk.timeout } else { own.timeout };
        }
        Ok(walk)
    }
}

/// Values by the places that they have.
type Values = BTreeMap<Vec<u32>, async_snmp::Value>;

#[cfg(test)]
mod tests;
