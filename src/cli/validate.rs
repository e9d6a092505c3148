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
use super::run::colour;
use crate::registry;

#[derive(Args)]
#[command(
    mut_args(only_what_matters),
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
fn only_what_matters(arg: Arg) -> Arg {
    let hidden = arg.get_long().is_some_and(|name| !["stability.level", "output"].contains(&name));
    arg.hide(hidden)
}

impl Validate {
    pub fn execute(self) -> Result<ExitCode> {
        let stability = self.flags.checked()?.stability_level;
        let found: Vec<Findings> = self.configs.iter().map(|config| findings(config, stability)).collect();
        let valid = found.iter().all(|found| !found.diagnostics.has_errors());
        match self.output {
            Output::Json => println!(
                "{:#}",
                Value::from_iter(found.iter().flat_map(|found| found.diagnostics.iter().map(as_json)))
            ),
            Output::Text => {
                for found in found.iter().filter(|found| !found.diagnostics.is_empty()) {
                    eprintln!("{}", found.render(colour()));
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
fn findings(config: &Path, stability: Stability) -> Findings {
    match runtime::Source::read(config) {
        Ok(source) => runtime::validate(&source, registry::families(), stability, super::VERSION),
        // The error already names the file.
        Err(error) => {
            let unreadable = Diagnostic::error(&"".into(), syntax::Span::default(), error.to_string());
            Findings { diagnostics: unreadable.into(), ..Findings::default() }
        }
    }
}

fn as_json(finding: &Diagnostic) -> Value {
    let start = finding.start();
    json!({
        "severity": if finding.severity == Severity::Error { "error" } else { "warning" },
        "file": &*finding.file,
        "line": start.line,
        "column": start.column,
        "message": finding.message,
        "help": finding.help,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::{CommandFactory as _, Parser};

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        validate: Validate,
    }

    #[test]
    fn accepts_and_validates_the_flags_of_run() {
        let given = |flag: &str| {
            Line::try_parse_from(["x", flag, "c.alloy"]).map(|line| line.validate.flags.checked().map(drop))
        };
        for flag in [
            "--config.format=alloy",
            "--server.http.listen-addr=0.0.0.0:12345",
            "--disable-reporting",
            "--feature.community-components.enabled",
            "--config.bypass-conversion-errors",
            "--config.extra-args=-a",
        ] {
            assert!(matches!(given(flag), Ok(Ok(_))), "{flag}");
        }
        let refused = given("--config.format=prometheus").map(|checked| checked.is_err());
        assert!(refused.unwrap_or(true));
    }

    #[test]
    fn json_diagnostics_have_locations() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("c.alloy");
        std::fs::write(&file, "prometheus.exporter.self \"a\" {\n\tnonsense = 1\n}\n").unwrap();
        let found = findings(&file, Stability::GenerallyAvailable).diagnostics;
        let expected = json!({
            "severity": "error", "file": file.display().to_string(), "line": 2, "column": 2,
            "message": "unrecognized attribute name \"nonsense\"", "help": null,
        });
        assert_eq!(found.iter().map(as_json).collect::<Vec<_>>(), [expected]);
        let missing = findings(&folder.path().join("none.alloy"), Stability::GenerallyAvailable).diagnostics;
        assert!(
            missing.has_errors()
                && as_json(missing.iter().next().unwrap())["message"]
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
        let found = runtime::validate(&source, registry::families(), Stability::GenerallyAvailable, "");
        assert!(found.diagnostics.is_empty(), "{}", found.diagnostics);
    }

    #[test]
    fn help_lists_only_relevant_flags() {
        let help = Line::command().render_long_help().to_string();
        assert!(help.contains("--stability.level") && !help.contains("--cluster.name"), "{help}");
    }
}
