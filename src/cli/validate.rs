//! `collector validate`: checks configurations without building their components. It accepts the flags of
//! `run`, so that one command line can be validated and then run.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Result;
use clap::{Arg, Args, ValueEnum};
use runtime::Findings;
use serde_json::{Value, json};
use syntax::{Diagnostic, Severity, Stability};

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
        let results: Vec<Findings> = self
            .configs
            .iter()
            .map(|config| validate_config(config, &flags.conversion, flags.stability_level))
            .collect();
        let valid = results.iter().all(|results| !results.diagnostics.has_errors());
        match self.output {
            Output::Json => println!(
                "{:#}",
                Value::from_iter(results.iter().flat_map(|results| results.diagnostics.iter().map(to_json)))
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

/// Validates a configuration.
fn validate_config(config: &Path, conversion: &ConversionFlags, stability: Stability) -> Findings {
    match conversion.read_source(config) {
        Ok(source) => runtime::validate(&source, registry::families(), stability, super::VERSION),
        // The error already names the file.
        Err(error) => {
            let unreadable = Diagnostic::error(&"".into(), syntax::Span::default(), error.to_string());
            Findings { diagnostics: unreadable.into(), ..Findings::default() }
        }
    }
}

fn to_json(diagnostic: &Diagnostic) -> Value {
    let start = diagnostic.start();
    json!({
        "severity": if diagnostic.severity == Severity::Error { "error" } else { "warning" },
        "file": &*diagnostic.file,
        "line": start.line,
        "column": start.column,
        "message": diagnostic.message,
        "help": diagnostic.help,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory as _, Parser};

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
    fn json_diagnostics_have_locations() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("c.alloy");
        std::fs::write(&file, "prometheus.exporter.self \"a\" {\n\tnonsense = 1\n}\n").unwrap();
        let results =
            validate_config(&file, &ConversionFlags::default(), Stability::GenerallyAvailable).diagnostics;
        let expected = json!({
            "severity": "error", "file": file.display().to_string(), "line": 2, "column": 2,
            "message": "unrecognized attribute name \"nonsense\"", "help": null,
        });
        assert_eq!(results.iter().map(to_json).collect::<Vec<_>>(), [expected]);
        let missing = validate_config(
            &dir.path().join("none.alloy"),
            &ConversionFlags::default(),
            Stability::GenerallyAvailable,
        )
        .diagnostics;
        assert!(
            missing.has_errors()
                && to_json(missing.iter().next().unwrap())["message"]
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

    #[test]
    fn help_lists_only_relevant_flags() {
        let help = TestCli::command().render_long_help().to_string();
        assert!(help.contains("--stability.level") && !help.contains("--cluster.name"), "{help}");
    }
}
