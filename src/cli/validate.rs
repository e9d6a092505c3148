//! `collector validate`: checks configurations without building their components. It accepts the flags of
//! `run`, so that one command line can be validated and then run.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use clap::{Arg, Args, ValueEnum};
use runtime::{Findings, diagnostic_json};
use serde_json::Value;
use syntax::{Diagnostic, Stability};

use super::RunFlags;
use super::flags::ConversionFlags;
use super::run::use_color;
use crate::registry;

#[derive(Args)]
#[command(
    mut_args(hide_irrelevant_flags),
    after_help = "All other flags of `run` are also accepted and validated."
)]
pub struct Validate {
    #[command(flatten)]
    flags: RunFlags,
    /// Configuration files, or directories of *.alloy files; `-` for standard input
    #[arg(value_name = "FILE|DIR", required = true)]
    configs: Vec<PathBuf>,
    /// Output format
    #[arg(long, short, value_enum, default_value_t = Output::Text)]
    output: Output,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Human-readable text on standard error
    Text,
    /// A JSON array of diagnostics on standard output, for editors and CI
    Json,
}

/// Hides the flags of `run` that do not affect validation.
fn hide_irrelevant_flags(arg: Arg) -> Arg {
    let is_relevant =
        |name: &str| ["stability.level", "output"].contains(&name) || name.starts_with("config.");
    let hidden = arg.get_long().is_some_and(|name| !is_relevant(name));
    arg.hide(hidden)
}

impl Validate {
    pub fn execute(self) -> Result<ExitCode> {
        let flags = self.flags.validated()?;
        if flags.cluster.enabled {
            crate::app::discovery::check_flag(&flags.cluster.discover_peers)?;
        }

        let results: Vec<Findings> = self
            .configs
            .iter()
            .map(|config| validate_config(config, &flags.conversion, flags.stability_level))
            .collect();
        let valid = results.iter().all(|results| !results.diagnostics.has_errors());
        match self.output {
            Output::Json => println!(
                "{:#}",
                Value::from_iter(
                    results.iter().flat_map(|results| results.diagnostics.iter().map(diagnostic_json))
                )
            ),
            Output::Text => {
                for results in results.iter().filter(|results| !results.diagnostics.is_empty()) {
                    eprintln!("{}", results.render(use_color()));
                }
                if !valid {
                    eprintln!("Error: validation failed");
                }
            }
        }
        Ok(if valid { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// Validates a configuration that has been read.
pub(super) fn validate_source(source: &runtime::Source, stability: Stability) -> Findings {
    let Findings { diagnostics, sources } =
        runtime::validate(source, registry::families(), stability, super::VERSION);
    Findings { diagnostics: source.relocate(config_lint::review(diagnostics, &sources)), sources }
}

/// Validates a configuration.
fn validate_config(config: &Path, conversion: &ConversionFlags, stability: Stability) -> Findings {
    match conversion.read_source(config) {
        Ok(source) => validate_source(&source, stability),
        // The error already names the file.
        Err(error) => {
            let unreadable = Diagnostic::error(&"".into(), syntax::Span::default(), error.to_string());
            Findings { diagnostics: unreadable.into(), ..Findings::default() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory as _, Parser};
    use serde_json::json;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        validate: Validate,
    }

    #[test]
    fn accepts_and_validates_the_flags_of_run() {
        let parse = |flag: &str| {
            TestCli::try_parse_from(["x", flag, "c.alloy"])
                .map(|line| line.validate.flags.validated().map(drop))
        };
        for flag in [
            "--config.format=alloy",
            "--config.format=prometheus",
            "--server.http.listen-addr=0.0.0.0:12345",
            "--disable-reporting",
            "--feature.community-components.enabled",
            "--config.bypass-conversion-errors",
            "--config.extra-args=-a",
        ] {
            assert!(matches!(parse(flag), Ok(Ok(_))), "{flag}");
        }
        let rejected = parse("--config.format=toml").map(|checked| checked.is_err());
        assert!(rejected.unwrap_or(true));
    }

    #[test]
    fn unsupported_peer_discovery_provider_is_rejected() {
        let arguments = ["x", "--cluster.enabled", "--cluster.discover-peers=provider=aws", "c.alloy"];
        let error = TestCli::try_parse_from(arguments).unwrap().validate.execute().unwrap_err();
        assert!(error.to_string().contains("the provider aws is not supported"), "{error}");
    }

    #[test]
    fn json_diagnostics_have_locations() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.alloy");
        std::fs::write(&file, "prometheus.exporter.self \"a\" {\n\tnonsense = 1\n}\n").unwrap();
        let results =
            validate_config(&file, &ConversionFlags::default(), Stability::GenerallyAvailable).diagnostics;
        let expected = json!({
            "severity": "error", "file": file.display().to_string(), "line": 2, "column": 2,
            "message": "unrecognized attribute name \"nonsense\"",
            "help": "remove it; this block has no arguments",
        });
        assert_eq!(results.iter().map(diagnostic_json).collect::<Vec<_>>(), [expected]);
        let missing = validate_config(
            &dir.path().join("none.alloy"),
            &ConversionFlags::default(),
            Stability::GenerallyAvailable,
        )
        .diagnostics;
        assert!(
            missing.has_errors()
                && diagnostic_json(missing.iter().next().unwrap())["message"]
                    .as_str()
                    .unwrap()
                    .contains("none.alloy")
        );
    }

    #[test]
    fn exporter_targets_may_come_from_discovery() {
        let text = "discovery.file \"f\" { files = [\"f.json\"] }\n\
                    prometheus.exporter.snmp \"s\" { targets = discovery.file.f.targets }\n\
                    prometheus.exporter.blackbox \"b\" {\n\
                    config = \"modules: {m: {prober: http}}\"\ntargets = discovery.file.f.targets\n}";
        let source = runtime::Source::text("c.alloy", text);
        let results = runtime::validate(&source, registry::families(), Stability::GenerallyAvailable, "");
        assert!(results.diagnostics.is_empty(), "{}", results.diagnostics);
    }

    /// Returns the severity and line of each diagnostic, except those about the file as a whole.
    fn findings(text: &str) -> Vec<String> {
        let source = runtime::Source::text("c.alloy", text);
        let results = runtime::validate(&source, registry::families(), Stability::Experimental, "");
        let describe = |found: &Diagnostic| format!("{} {}", found.severity.as_str(), found.start().line);
        results.diagnostics.iter().filter(|found| found.start().line > 0).map(describe).collect()
    }

    #[test]
    fn settings_without_effect_are_reported_in_every_context() {
        let block = "pyroscope.relabel \"r\" {\nforward_to = []\nmax_cache_size = 5\n}";
        assert_eq!(findings(block), ["note 3"]);
        let declare = format!("declare \"d\" {{\n{block}\n}}");
        assert_eq!(findings(&declare), ["note 4"]);
        assert_eq!(findings(&format!("{declare}\nd \"a\" {{ }}\nd \"b\" {{ }}")), ["note 4"]);
        for collection in ["[1, 2]", "discovery.relabel.t.output"] {
            let text = format!(
                "foreach \"f\" {{\ncollection = {collection}\nvar = \"v\"\ntemplate {{\n{block}\n}}\n}}\n\
                 discovery.relabel \"t\" {{ targets = [] }}"
            );
            assert_eq!(findings(&text), ["note 7"], "{collection}");
        }
        assert_eq!(findings("tracing {\nsend_traceparent = true\n}"), ["warning 2"]);
    }

    #[test]
    fn component_without_effect_is_reported_once() {
        assert_eq!(
            findings("loki.source.windowsevent \"e\" {\nforward_to = []\nlocale = 5\n}"),
            ["warning 1"]
        );
    }

    #[test]
    fn invalid_arguments_of_former_placeholders_are_warnings() {
        for (component, body, line) in [
            ("pyroscope.java", "profiling_config { sample_rate = 0 }\ntargets = []\nforward_to = []", 2),
            ("prometheus.exporter.azure", "subscriptions = []\nresource_type = \"\"\nmetrics = []", 1),
            ("prometheus.exporter.gcp", "project_ids = []\nmetrics_prefixes = []", 1),
        ] {
            let text = format!("{component} \"x\" {{\n{body}\n}}");
            assert_eq!(findings(&text), [format!("warning {line}")], "{component}");
        }
    }

    #[test]
    fn ebpf_profiler_warns_about_languages_unless_they_are_disabled() {
        let others = ["perl", "php", "hotspot", "ruby", "v8", "dotnet"]
            .map(|name| format!("{name}_enabled = false\n"));
        let profiler =
            |body: &str| format!("pyroscope.ebpf \"x\" {{\n{body}\nforward_to = []\n{}}}", others.concat());

        assert_eq!(findings(&profiler("")), ["warning 1"]);
        assert_eq!(findings(&profiler("python_enabled = true")), ["warning 2"]);
        assert_eq!(findings(&profiler("python_enabled = false")), [""; 0]);
        assert_eq!(findings(&profiler("python_enabled = false\nsample_rate = 0")), ["warning 3"]);
    }

    #[test]
    fn literal_that_cannot_work_is_a_warning_and_keeps_the_exit_code() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.alloy");
        std::fs::write(&file, "prometheus.remote_write \"w\" { external_labels = { a = \"${REGION}\" } }")
            .unwrap();

        let found =
            validate_config(&file, &ConversionFlags::default(), Stability::GenerallyAvailable).diagnostics;
        assert!(found.to_string().contains("not expanded"), "{found}");

        let command = TestCli::try_parse_from(["x", file.to_str().unwrap()]).unwrap();
        assert_eq!(command.validate.execute().unwrap(), ExitCode::SUCCESS);
    }

    #[test]
    fn unsupported_values_are_reported() {
        for (component, argument, supported, unsupported) in [
            ("prometheus.exporter.unix", "enable_collectors", "cpu", "wifi"),
            ("prometheus.exporter.cadvisor", "enabled_metrics", "cpu", "sched"),
            ("otelcol.processor.resourcedetection", "detectors", "env", "heroku"),
        ] {
            let output = if component.starts_with("otelcol") { "output { }" } else { "" };
            let text = |value: &str| format!("{component} \"c\" {{\n{argument} = [{value:?}]\n{output}\n}}");
            assert!(findings(&text(supported)).is_empty(), "{component}");
            assert_eq!(findings(&text(unsupported)), ["warning 2"], "{component}");
        }
    }

    #[test]
    fn beyla_loads_with_a_warning_and_exports_targets() {
        let text = "beyla.ebpf \"b\" { }\ndiscovery.relabel \"r\" { targets = beyla.ebpf.b.targets }";
        assert_eq!(findings(text), ["warning 1"]);
    }

    #[test]
    fn write_queue_names_its_alternative() {
        let source = runtime::Source::text("c.alloy", "prometheus.write.queue \"q\" { }");
        let results = runtime::validate(&source, registry::families(), Stability::Experimental, "");
        assert!(results.render_plain().contains("help: use prometheus.remote_write"));
    }

    #[test]
    fn help_lists_only_relevant_flags() {
        let help = TestCli::command().render_long_help().to_string();
        assert!(help.contains("--stability.level") && !help.contains("--cluster.name"), "{help}");
    }
}
