//! `loki.rules.kubernetes`: syncs PrometheusRule resources to the Loki ruler.

use std::time::Duration;

use kubernetes_sync::ruler::{Common, Language, Ruler, Settings, check};
use syntax::Block;

/// Syncs PrometheusRule resources with LogQL queries from Kubernetes to the Loki ruler. In a cluster, only
/// one node syncs.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "Arguments::check")]
pub struct Arguments {
    /// The Loki connection and the selection of rules.
    #[syntax(squash)]
    pub common: Common,
    /// Interval between full comparisons of Loki's rules with those in Kubernetes. Changes in Kubernetes are
    /// applied immediately.
    #[syntax(default = Duration::from_secs(30))]
    pub sync_interval: Duration,
    /// Prefix of the rule namespaces in Loki. The component deletes rules under this prefix that it does not
    /// manage. Use a unique prefix for each Kubernetes cluster and component, and none that starts with
    /// another prefix followed by the separator.
    #[syntax(default = "alloy".to_owned())]
    pub loki_namespace_prefix: String,
    /// Separator between the parts of a rule namespace name.
    #[syntax(default = "-".to_owned())]
    pub loki_namespace_separator: String,
}

impl Arguments {
    fn check(&self) -> Result<(), String> {
        check(self.sync_interval, &self.loki_namespace_prefix, &self.loki_namespace_separator)
    }
}

/// The Loki ruler API.
pub struct Loki;

impl Ruler for Loki {
    const NAME: &'static str = "loki.rules.kubernetes";
    const METRICS: &'static str = "loki_rules";
    const DURATION_METRIC: &'static str = "loki_rules_loki_client_request_duration_seconds";
    const LANGUAGE: Language = Language::LogQl;
    type Arguments = Arguments;

    fn settings(arguments: &Arguments) -> Settings<'_> {
        let path = if arguments.common.use_legacy_routes { "/api/v1/rules" } else { "/loki/api/v1/rules" };
        Settings {
            common: &arguments.common,
            path: path.to_owned(),
            sync_interval: arguments.sync_interval,
            prefix: &arguments.loki_namespace_prefix,
            separator: &arguments.loki_namespace_separator,
            default_separator: "-",
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use cluster::memory::Network;
    use cluster::{Clock, Cluster, Config};
    use component::{HealthState, Services, Setup};
    use kubernetes_sync::MirrorComponent;
    use kubernetes_sync::ruler::Rules;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn node_that_has_never_led_is_standing_by() {
        // The node does not participate, so it cannot become the leader.
        let config = Config::new("node".to_owned(), "10.0.0.1:1".parse().unwrap());
        let (metrics, runtime) = (prometheus::Registry::new(), tokio::runtime::Handle::current());
        let node = Cluster::start_in_memory(config, &Network::new(), Clock::system(), &metrics, &runtime);
        let services = Services::default().with(node.unwrap());

        let arguments = syntax::decode_str("address = \"127.0.0.1:1\"", &syntax::Scope::new()).unwrap();
        let setup = Setup::detached("rules", Path::new("/nowhere"), Services::default());
        let instance = setup.subcomponent::<MirrorComponent<Rules<Loki>>>("x", arguments, services).unwrap();
        tokio::spawn(instance.run);
        tokio::time::sleep(Duration::from_secs(1)).await;

        let health = instance.control.health();
        assert_eq!(health.state, HealthState::Healthy);
        assert!(health.message.starts_with("standing by"), "{}", health.message);
    }
}
