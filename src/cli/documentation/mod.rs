//! Checks the configurations, command lines and component counts in README.md and docs/.

mod markdown;
mod shell;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::error::ErrorKind;

use super::{Cli, Command};
use crate::registry;
use markdown::{CodeBlock, Page};

/// Components that an excerpt may refer to without defining them: the name, the label and the body.
const IMPLIED_COMPONENTS: &[(&str, &str, &str)] = &[
    ("discovery.relabel", "pods", "targets = []"),
    ("loki.write", "out", r#"endpoint { url = "http://localhost/push" }"#),
    ("otelcol.exporter.otlp", "tempo", r#"client { endpoint = "localhost:4317" }"#),
    (
        "prometheus.aggregate",
        "default",
        "forward_to = []\nrule {\nmatch = \"m\"\ninterval = \"1m\"\noutputs = [\"sum\"]\n}",
    ),
    ("prometheus.exporter.blackbox", "sites", r#"config = "modules: {page: {prober: http}}""#),
    ("prometheus.remote_write", "default", r#"endpoint { url = "http://localhost/write" }"#),
];

/// Nested blocks that an excerpt may show alone, each with the start of the enclosing component.
const NESTED_BLOCKS: &[(&str, &str)] = &[
    ("clustering {", "prometheus.scrape \"outer\" {\ntargets = []\nforward_to = []"),
    ("selectors {", "discovery.kubernetes \"outer\" {\nrole = \"pod\""),
];

/// The component that the reader of docs/development/components.md implements.
const TUTORIAL_COMPONENT: &str = "discovery.numbered";

fn parse(arguments: &[&str]) -> Result<Cli, clap::Error> {
    let program = std::env::current_exe().unwrap();
    let mut line = vec![OsString::from("collector")];
    for argument in arguments {
        // Flags that take the path of a collector binary require an existing file.
        let is_binary = *argument == "/usr/bin/collector";
        line.push(if is_binary { program.clone().into_os_string() } else { OsString::from(*argument) });
    }
    super::parse(line)
}

/// Runs `validate` or `test` on files with the given contents. Both commands print their own diagnostics.
fn succeeds(arguments: &[&str], contents: &[&str]) -> bool {
    let dir = tempfile::tempdir().unwrap();
    let mut paths = Vec::new();
    for (index, content) in contents.iter().enumerate() {
        let path = dir.path().join(format!("snippet-{index}"));
        std::fs::write(&path, content).unwrap();
        paths.push(path.display().to_string());
    }
    let mut line: Vec<&str> = arguments.to_vec();
    line.extend(paths.iter().map(String::as_str));
    let outcome = match parse(&line).unwrap().command {
        Command::Validate(validate) => validate.execute(),
        Command::Test(test) => test.execute(),
        _ => panic!("unexpected command {line:?}"),
    };
    outcome.inspect_err(|error| eprintln!("{error:#}")).is_ok_and(|code| code == ExitCode::SUCCESS)
}

/// Extends an excerpt to a complete configuration.
fn complete(excerpt: &str) -> String {
    let mut config = match NESTED_BLOCKS.iter().find(|(block, _)| excerpt.trim_start().starts_with(*block)) {
        Some((_, outer)) => format!("{outer}\n{excerpt}}}\n"),
        None => excerpt.to_owned(),
    };
    for (name, label, body) in IMPLIED_COMPONENTS {
        let header = format!("{name} \"{label}\"");
        if excerpt.contains(&format!("{name}.{label}.")) && !excerpt.contains(&header) {
            config = format!("{config}\n{header} {{\n{body}\n}}\n");
        }
    }
    config
}

/// Validates an excerpt at the lowest stability level that its page mentions.
fn validates(page: &Page, excerpt: &str) -> bool {
    let flags = ["--stability.level=experimental", "--stability.level=public-preview"];
    let mut arguments = vec!["validate"];
    arguments.extend(flags.into_iter().find(|flag| page.prose.contains(*flag)));
    succeeds(&arguments, &[&complete(excerpt)])
}

fn is_valid_yaml(block: &CodeBlock) -> bool {
    let has_key = |key: &str| block.text.lines().any(|line| line == key);
    if has_key("receivers:") {
        return succeeds(&["validate", "--config.format=otelcol"], &[&block.text]);
    }
    if has_key("scrape_configs:") {
        return succeeds(&["validate", "--config.format=prometheus"], &[&block.text]);
    }
    if has_key("steps:") {
        let scenario = loadtest::scenario::parse(&block.location, &block.text);
        return scenario.inspect_err(|error| eprintln!("{error:?}")).is_ok();
    }
    // Helm values and manifests. `tests/e2e` installs those of the Kubernetes guide.
    block.text.split("\n---\n").all(|document| serde_saphyr::from_str::<serde_json::Value>(document).is_ok())
}

#[test]
fn documented_configurations_are_valid() {
    let mut invalid = Vec::new();
    let mut checked = 0;
    for page in markdown::pages() {
        let mut previous = "";
        for block in &page.blocks {
            let is_valid = match block.language.as_str() {
                "alloy" if block.text.contains(TUTORIAL_COMPONENT) => continue,
                // A test file applies to the configuration in the preceding block.
                "alloy" if block.text.starts_with("test \"") => succeeds(&["test"], &[previous, &block.text]),
                "alloy" => validates(&page, &block.text),
                "yaml" => is_valid_yaml(block),
                _ => continue,
            };
            if !is_valid {
                eprintln!("{} is invalid\n", block.location);
                invalid.push(block.location.clone());
            }
            previous = block.text.as_str();
            checked += 1;
        }
    }
    assert!(invalid.is_empty(), "invalid configurations: {invalid:#?}");
    assert!(checked >= 50, "found only {checked} configurations");
}

#[test]
fn documented_command_lines_parse() {
    let mut failures = Vec::new();
    let mut checked = 0;
    let mut check = |location: &str, script: &str, is_inline: bool| {
        for words in shell::invocations(script) {
            checked += 1;
            let arguments: Vec<&str> = words.iter().map(String::as_str).collect();
            let Err(error) = parse(&arguments) else { continue };
            let is_accepted = match error.kind() {
                ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => true,
                // Prose can name a command without its arguments.
                ErrorKind::MissingRequiredArgument
                | ErrorKind::MissingSubcommand
                | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => is_inline,
                _ => false,
            };
            if !is_accepted {
                failures.push(format!("{location}: collector {}\n{error}", words.join(" ")));
            }
        }
    };
    for page in markdown::pages() {
        for block in page.blocks.iter().filter(|block| ["sh", "console"].contains(&block.language.as_str())) {
            check(&block.location, &block.text, false);
        }
        for span in page.inline_code() {
            check(&page.path, &span, true);
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(checked >= 100, "found only {checked} command lines");
}

#[test]
fn readme_counts_missing_components_and_those_without_effect() {
    let readme = markdown::pages().into_iter().find(|page| page.path == "README.md").unwrap();

    // The reference builds the two lists that the README links to from the same sources.
    let missing = runtime::UNIMPLEMENTED_COMPONENTS.len();
    let without_effect = registry::all().iter().filter(|component| component.alternative.is_some()).count();

    for claim in [format!("[{missing} are missing]"), format!("[{without_effect} load but have no effect]")] {
        assert!(readme.prose.contains(&claim), "README.md does not contain `{claim}`");
    }
}

#[test]
fn invalid_snippets_are_detected() {
    let validates = |excerpt: &str| succeeds(&["validate"], &[&complete(excerpt)]);
    assert!(validates("clustering {\nenabled = true\n}\n"));
    assert!(!validates("clustering {\nenable = true\n}\n"));
    let kind = parse(&["cluster", "nodes", "--unknown"]).err().map(|error| error.kind());
    assert_eq!(kind, Some(ErrorKind::UnknownArgument));
}
