//! The tiers and areas of the tests, and the arguments that select them.

use anyhow::{Result, ensure};

/// A set of tests, which a profile in `.config/nextest.toml` defines.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// Tests that need no root, no servers and no real-time deadlines.
    First,
    /// The tests with real processes that `.ci/run` adds.
    Gate,
    /// All tests.
    Full,
}

impl Tier {
    /// Returns the name of the nextest profile.
    pub fn profile(self) -> &'static str {
        match self {
            Self::First => "default",
            Self::Gate => "gate",
            Self::Full => "full",
        }
    }
}

/// The tests of one part of the product. Areas overlap.
struct Area {
    name: &'static str,
    packages: &'static str,
    /// Modules of `tests/scenarios`.
    scenarios: &'static str,
    /// Prefixes of the names of other tests in the root package.
    root_tests: &'static str,
}

const AREAS: &[Area] = &[
    Area { name: "backends", packages: "", scenarios: "backends sdks::vendors", root_tests: "" },
    Area {
        name: "cardinality",
        packages: "aggregate aggregate_verifier prometheus-components simulation usage",
        scenarios: "aggregate_restart aggregation cardinality promql",
        root_tests: "",
    },
    Area {
        name: "cluster",
        packages: "cluster prometheus-components scrape sharding simulation",
        scenarios: "admission chaos clock_skew cluster_tls clustering comparison compose defaults equal_labels \
                    explain guarantees network_partition peer_discovery real_prometheus rollouts \
                    target_moves untrusted_peers zones",
        root_tests: "",
    },
    Area {
        name: "configuration",
        packages: "compare config_lint convert import-components language_server runtime syntax",
        scenarios: "access_control authoring callers certificate_parity cli compare examples modules plan \
                    reload remote_content secrets stderr",
        root_tests: "compat/configuration/ compat/prometheus/ registry::tests::every_component",
    },
    Area {
        name: "delivery",
        packages: "delivery prometheus-components remote_write simulation sink transfer",
        scenarios: "acknowledgments chain delivery_reports durability impaired_node late_return \
                    log_durability misbehaving_endpoints out_of_order pushed_metrics queue relay released \
                    rollouts rollouts_of_signals target_moves tenant_routing",
        root_tests: "registry::tests::receiver_matrix",
    },
    Area {
        name: "discovery",
        packages: "discovery-components kubernetes kubernetes_sync target_groups",
        scenarios: "admission diagnosis kubernetes kubernetes_examples",
        root_tests: "compat/discovery/",
    },
    Area {
        name: "exporters",
        packages: "database-components exporter-components host-exporters",
        scenarios: "real_servers",
        root_tests: "compat/databases/ compat/exporters/ compat/probes/",
    },
    Area {
        name: "kafka",
        packages: "kafka",
        scenarios: "real_servers::kafka_delivery",
        root_tests: "compat/databases/kafka/ compat/log-sources/kafka/ registry::tests::receiver_matrix_kafka",
    },
    Area {
        name: "loadtest",
        packages: "loadtest process_kit rig sandbox",
        scenarios: "chaos loadtest loadtest_config retry_policy",
        root_tests: "",
    },
    Area {
        name: "logs",
        packages: "alloy_positions local-components loki-components stages tail",
        scenarios: "ignored_files log_durability logs migration pod_logs",
        root_tests: "compat/log- registry::tests::source_matrix",
    },
    Area {
        name: "opentelemetry",
        packages: "operators otelcol-components otlp ottl",
        scenarios: "opentelemetry sdks shared_receivers traces",
        root_tests: "compat/otel- compat/ottl/ registry::tests::source_matrix",
    },
    Area { name: "overload", packages: "memory", scenarios: "overload", root_tests: "" },
    Area {
        name: "profiles",
        packages: "profiler pyroscope-components",
        scenarios: "profiling real_servers::profiles",
        root_tests: "",
    },
    Area { name: "reference", packages: "", scenarios: "reference", root_tests: "" },
    Area {
        name: "ui",
        packages: "admin",
        scenarios: "advice browser browser_cluster browser_playground browser_updates dead_ends \
                    loss_alerts mixin support_bundle terminal",
        root_tests: "",
    },
    Area { name: "upgrade", packages: "", scenarios: "released upgrade", root_tests: "" },
];

impl Area {
    fn filterset(&self) -> String {
        let packages = self.packages.split_whitespace().map(|name| format!("package({name})"));
        let scenarios = self
            .scenarios
            .split_whitespace()
            .map(|module| format!("binary_id(collector::scenarios) & test(#{module}::*)"));
        let root_tests =
            self.root_tests.split_whitespace().map(|prefix| format!("package(collector) & test(#{prefix}*)"));

        packages.chain(scenarios).chain(root_tests).collect::<Vec<_>>().join(" | ")
    }
}

/// Returns the names of the areas, separated by commas.
pub fn area_names() -> String {
    AREAS.iter().map(|area| area.name).collect::<Vec<_>>().join(", ")
}

/// The tests of one run.
#[derive(Debug, PartialEq, Eq)]
pub struct Selection {
    pub tier: Tier,
    /// Arguments of `cargo nextest list` that narrow the tier.
    pub arguments: Vec<String>,
}

impl Selection {
    /// Parses the arguments of `cargo xtask test`.
    ///
    /// # Errors
    /// Fails if they select two tiers.
    pub fn parse(arguments: &[String]) -> Result<Self> {
        let mut selection = Self { tier: Tier::First, arguments: Vec::new() };

        // Elsewhere, the name of an area can be the value of a flag, as in `-p delivery`.
        let mut expects_area = false;
        for argument in arguments {
            if let Some(area) = AREAS.iter().find(|area| expects_area && area.name == argument) {
                selection.arguments.push(format!("--filterset={}", area.filterset()));
                continue;
            }

            expects_area = argument == "--full";
            match argument.as_str() {
                "--full" => selection.set_tier(Tier::Full)?,
                "--gate" => selection.set_tier(Tier::Gate)?,
                _ => selection.arguments.push(argument.clone()),
            }
        }
        Ok(selection)
    }

    fn set_tier(&mut self, tier: Tier) -> Result<()> {
        ensure!(self.tier == Tier::First, "pass only one of --gate and --full; --full includes the gate");
        self.tier = tier;
        Ok(())
    }

    /// Returns whether nothing narrows the tier.
    pub fn is_whole_tier(&self) -> bool {
        self.arguments.iter().all(|argument| argument == "--locked")
    }

    /// Returns whether the run includes the steps that belong to no area.
    pub fn is_everything(&self) -> bool {
        self.tier == Tier::Full && self.is_whole_tier()
    }

    /// Returns whether the build is limited to some packages.
    pub fn names_packages(&self) -> bool {
        self.has_flag("-p") || self.has_flag("--package")
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.arguments.iter().any(|argument| argument.starts_with(flag))
    }

    /// Returns the arguments, with the whole workspace unless they name a package.
    pub fn cargo_arguments(&self) -> Vec<String> {
        let mut arguments = self.arguments.clone();
        if !self.names_packages() && !self.has_flag("--workspace") {
            arguments.insert(0, "--workspace".to_owned());
        }
        arguments
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn parse(line: &str) -> Result<Selection> {
        Selection::parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn name_is_an_area_only_after_full() {
        let area = "--filterset=package(memory) | binary_id(collector::scenarios) & test(#overload::*)";

        for (line, tier, arguments) in [
            ("", Tier::First, vec!["--workspace"]),
            ("overload", Tier::First, vec!["--workspace", "overload"]),
            ("--gate --locked", Tier::Gate, vec!["--workspace", "--locked"]),
            ("--full overload churn", Tier::Full, vec!["--workspace", area, "churn"]),
            ("--full -p delivery", Tier::Full, vec!["-p", "delivery"]),
        ] {
            let selection = parse(line).unwrap();
            assert_eq!(selection.tier, tier, "{line}");
            assert_eq!(selection.cargo_arguments(), arguments, "{line}");
        }
    }

    #[test]
    fn two_tiers_are_rejected() {
        assert!(parse("--gate --full").is_err());
    }

    #[test]
    fn areas_have_exactly_the_modules_of_the_scenarios() {
        let entries = std::fs::read_dir(crate::run::root().join("tests/scenarios")).unwrap();
        let modules: BTreeSet<String> = entries
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.extension() == Some("rs".as_ref()) || path.join("mod.rs").exists())
            .map(|path| path.file_stem().unwrap().display().to_string())
            .filter(|name| !["main", "support", "windows"].contains(&name.as_str()))
            .collect();

        let listed = AREAS.iter().flat_map(|area| area.scenarios.split_whitespace());
        let listed = listed.filter(|name| !name.contains("::")).map(str::to_owned).collect();

        let different = Vec::from_iter(modules.symmetric_difference(&listed));
        assert!(different.is_empty(), "add these modules to AREAS, or remove them: {different:?}");
    }
}
