//! What `prometheus.exporter.blackbox` takes.

use std::collections::BTreeMap;
use std::time::Duration;

use component::Target;
use syntax::{Block, Secret};

use super::config::Config;
use crate::asked;

/// Asks websites, ports, name servers and hosts, and shows how they answer.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// YAML file with the modules: how to ask, and which answers are right.
    pub config_file: String,
    /// The same as text. It can contain passwords, so it is never shown.
    pub config: Option<Secret>,
    /// How much earlier than the scrape a probe ends.
    #[syntax(default = Duration::from_millis(500))]
    pub probe_timeout_offset: Duration,
    /// What is asked, as other components export it: `name`, `address` or `__address__`, and `module`; other
    /// labels are kept.
    pub targets: Vec<BTreeMap<String, String>>,
    /// What is asked.
    #[syntax(block)]
    pub target: Vec<Asked>,
}

/// What is asked.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Asked {
    /// Its name, the end of the label `job`.
    #[syntax(required)]
    pub name: String,
    /// Where it is: a URL, a host, or host and port, as the module wants it.
    #[syntax(required)]
    pub address: String,
    /// Labels for its metrics.
    pub labels: BTreeMap<String, String>,
    /// How it is asked; `http_2xx` if nothing is given.
    pub module: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        let has_text = self.text().is_some_and(|text| !text.is_empty());
        match (self.config_file.is_empty(), has_text) {
            (false, true) => return Err("config and config_file are mutually exclusive".to_owned()),
            (true, false) => return Err("config or config_file must be set".to_owned()),
            (true, true) => drop(Config::parse(self.text().unwrap_or_default())?),
            (false, false) => {}
        }
        asked::check(&self.targets, !self.target.is_empty())
    }

    fn text(&self) -> Option<&str> {
        self.config.as_ref().map(Secret::expose)
    }

    pub(super) fn modules(&self) -> Result<Config, String> {
        if self.config_file.is_empty() {
            return Config::parse(self.text().unwrap_or_default());
        }
        let text = std::fs::read_to_string(&self.config_file);
        let text = text.map_err(|error| format!("config_file {}: {error}", self.config_file))?;
        Config::parse(&text).map_err(|error| format!("{}: {error}", self.config_file))
    }

    /// One for each that is asked. Its own labels give way to those of every exporter.
    pub(super) fn targets_of(&self, base: &Target) -> Vec<Target> {
        let of_list = self.targets.iter().map(|target| {
            let text = |name: &str| target.get(name).cloned().unwrap_or_default();
            let is_label = |name: &String| !["name", "address", "__address__", "module"].contains(&&**name);
            let labels = target.iter().filter(|(name, _)| is_label(name));
            Asked {
                name: text("name"),
                address: asked::address(target).cloned().unwrap_or_default(),
                labels: labels.map(|(name, value)| (name.clone(), value.clone())).collect(),
                module: text("module"),
            }
        });
        let made = |one: Asked| {
            let parameters = [("target", &*one.address), ("module", &one.module)];
            asked::target(base, &one.name, &one.labels, &parameters)
        };
        self.target.iter().cloned().chain(of_list).map(made).collect()
    }
}
