//! Tests configuration errors against the golden files in `tests/broken`. `UPDATE_GOLDEN=1` regenerates them.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use runtime::{LoadError, Source, validate};
use syntax::{Diagnostics, Severity, Stability};

use crate::support::{FAMILIES, Harness};

fn render(diagnostics: &Diagnostics) -> String {
    let mut text = String::new();
    for diagnostic in diagnostics {
        let severity = if diagnostic.severity == Severity::Error { "error" } else { "warning" };
        writeln!(text, "{severity} {diagnostic}").unwrap();
        if let Some(help) = &diagnostic.help {
            writeln!(text, "    {help}").unwrap();
        }
    }
    text
}

fn source(name: &str) -> Source {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/broken").join(format!("{name}.alloy"));
    Source::text(format!("{name}.alloy"), fs::read_to_string(path).unwrap())
}

fn assert_golden(name: &str, actual: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/broken").join(format!("{name}.txt"));
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        fs::write(&path, actual).unwrap();
    }
    let expected = fs::read_to_string(&path).unwrap_or_default();
    assert_eq!(actual, expected, "{}", path.display());
}

async fn load_rejected(harness: &Harness, source: Source) -> Diagnostics {
    match harness.controller.load(source).await {
        Err(LoadError::Rejected(findings)) => findings.diagnostics,
        other => panic!("{other:?}"),
    }
}

/// Asserts that loading and validation report the same structural errors, and that loading builds nothing.
async fn assert_structural_errors(name: &str) {
    let harness = Harness::new();
    let actual = render(&load_rejected(&harness, source(name)).await);
    assert_golden(name, &actual);
    assert_eq!(render(&validate_source(&source(name))), actual);
    assert!(harness.director.events().is_empty());
    assert!(harness.controller.components().is_empty());
}

fn validate_source(source: &Source) -> Diagnostics {
    validate(source, FAMILIES, Stability::GenerallyAvailable, "1.2.3").diagnostics
}

macro_rules! golden {
    ($($name:ident),*) => {$(
        #[tokio::test]
        async fn $name() {
            assert_structural_errors(stringify!($name)).await;
        }
    )*};
}

golden!(
    unknown_names,
    labels,
    duplicates,
    stability,
    references,
    cycles,
    not_supported,
    top_level,
    syntax,
    evaluation,
    types,
    write_to,
    foreign,
    modules
);

#[tokio::test]
async fn build_errors_fail_the_load_and_nothing_runs() {
    let harness = Harness::new();
    let config = r#"
        fake.node "good" { }
        fake.node "bad" { build_error = "the moon is not in the right phase" }
        fake.node "late" { count = fake.node.words.out }
        fake.node "words" { value = "many" }"#;
    assert_eq!(render(&validate_source(&Source::text("test.alloy", config))), "");
    let actual = render(&load_rejected(&harness, Source::text("test.alloy", config)).await);
    let expected = "error test.alloy:3:9: Failed to build component: building component: the moon is not in the right phase\n\
                    error test.alloy:4:36: fake.node.words.out should be number, got string\n    \
                    an example of the syntax is `count = 10`. A typed attribute.\n";
    assert_eq!(actual, expected);
    // The valid components were built, but none of them runs.
    assert_eq!(
        harness.director.events_of(&["build", "run"]),
        ["build fake.node.good", "build fake.node.words"]
    );
    assert!(harness.controller.components().is_empty());
    assert_eq!(harness.controller.config_hash(), None);
}

#[test]
fn validation_builds_nothing() {
    let actual =
        validate_source(&Source::text("test.alloy", r#"fake.node "a" { build_panic = "never built" }"#));
    assert!(actual.is_empty(), "{actual}");
}

#[test]
fn validation_reports_deprecations_and_evaluates_version() {
    let config = "fake.node \"a\" {\n\tvalue = to_upper(\"x\")\n\tcount = constants.version\n}";
    let actual = render(&validate_source(&Source::text("test.alloy", config)));
    assert!(actual.starts_with("warning test.alloy:2:10: "), "{actual}");
    assert!(actual.contains("error test.alloy:3:10: constants.version should be number"), "{actual}");
}

#[tokio::test]
async fn lower_stability_level_allows_experimental_components() {
    let harness = Harness::with(|options| options.stability = Stability::Experimental);
    harness.load(r#"fake.experimental "a" { }"#).await.unwrap();
}

#[tokio::test]
async fn a_component_that_shadows_the_library_loads_with_a_warning() {
    let harness = Harness::new();
    let config = r#"
        string.fake "a" { }
        fake.node "b" {
            value  = string.to_upper("works")
            inputs = [string.fake.a]
        }"#;
    let report = harness.load(config).await.unwrap();
    assert_eq!(
        render(&report.warnings.diagnostics),
        "warning test.alloy:2:9: component string.fake.a shadows string of the standard library\n"
    );
    assert_eq!(report.components, 2);
}

#[tokio::test]
async fn deprecated_names_produce_a_warning() {
    let harness = Harness::new();
    let report = harness.load(r#"fake.node "a" { value = to_upper("x") }"#).await.unwrap();
    let messages: Vec<&str> =
        report.warnings.diagnostics.iter().map(|warning| warning.message.as_str()).collect();
    assert_eq!(messages.len(), 1, "{messages:?}");
    assert!(messages[0].contains("to_upper"), "{messages:?}");
}

#[tokio::test]
async fn live_debugging_follows_the_config_block() {
    let harness = Harness::new();
    for (block, expected) in
        [("", None), ("livedebugging { enabled = true }", Some(true)), ("livedebugging { }", Some(false))]
    {
        harness.load(&format!("{block}\nfake.node \"a\" {{ value = 1 }}")).await.unwrap();
        assert_eq!(harness.controller.live_debugging(), expected, "{block}");
    }
}

#[tokio::test]
async fn the_files_of_a_directory_are_one_unit() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("b.alloy"), r#"fake.node "b" { value = fake.node.a.out }"#).unwrap();
    fs::write(dir.path().join("a.alloy"), r#"fake.node "a" { value = 1 }"#).unwrap();
    let harness = Harness::new();
    harness.controller.load(Source::read(dir.path()).unwrap()).await.unwrap();
    assert_eq!(harness.director.events_of(&["build"]), ["build fake.node.a", "build fake.node.b"]);
    fs::write(dir.path().join("c.alloy"), r#"fake.node "a" { }"#).unwrap();
    let error = harness.controller.reload().await.unwrap_err().to_string();
    let first = dir.path().join("a.alloy").display().to_string();
    assert!(
        error.contains("c.alloy:1:1: block fake.node.a already declared at")
            && error.contains(&format!("{first}:1:1")),
        "{error}"
    );
}

#[tokio::test]
async fn rendered_error_includes_the_location() {
    let harness = Harness::new();
    let error = harness.load("fake.nod \"a\" { }\n").await.unwrap_err();
    assert!(
        error
            .render_plain()
            .contains("test.alloy:1:1: cannot find the definition of component name \"fake.nod\"")
    );
    assert!(!error.is_applied());
}

#[test]
fn omitted_component_is_named_with_the_command_that_installs_it() {
    for name in ["prometheus.exporter.redis", "loki.write", "import.git"] {
        let source = Source::text("test.alloy", format!("{name} \"a\" {{ }}"));
        // A reload reports the findings in this form.
        let actual = validate(&source, FAMILIES, Stability::GenerallyAvailable, "1.2.3").to_string();
        let help = format!("lacks `{name}`; to get all components, run `cargo install --locked --path .`");

        assert!(actual.contains(&help), "{actual}");
    }
}

#[test]
fn exponential_module_expansion_yields_one_error() {
    let level = |depth: usize| {
        let uses: String = (0..10).map(|label| format!("d{} \"a{label}\" {{ }}\n", depth - 1)).collect();
        format!("declare \"d{depth}\" {{\n{uses}}}\n")
    };
    let text = (1..=12).map(level).collect::<String>() + "declare \"d0\" { }\nd12 \"a\" { }";
    let actual = validate_source(&Source::text("test.alloy", text));
    assert!(actual.len() == 1 && render(&actual).contains("more than 100000 blocks"), "{actual}");
}

#[test]
fn import_cycles_and_pipes_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let import = |name: &str| format!("import.file \"{name}\" {{ filename = {:?} }}", dir.path().join(name));
    fs::write(dir.path().join("a"), import("b")).unwrap();
    fs::write(dir.path().join("b"), import("a")).unwrap();
    assert!(std::process::Command::new("mkfifo").arg(dir.path().join("pipe")).status().unwrap().success());
    for (name, expected) in [
        ("a", "import.file.a creates an import cycle (in import.file.a/import.file.b,"),
        ("pipe", "neither a file nor a directory"),
    ] {
        let actual = render(&validate_source(&Source::text("test.alloy", import(name))));
        assert!(actual.contains(expected), "{actual}");
    }
}

#[tokio::test]
async fn notices_follow_the_running_configuration() {
    let harness = Harness::new();
    harness.load("tracing { send_traceparent = true }").await.unwrap();
    let notices: Vec<String> =
        harness.controller.notices().iter().map(|notice| notice.diagnostic.to_string()).collect();
    assert_eq!(notices, [r#"test.alloy:1:11: argument "send_traceparent" is not supported"#]);
    harness.load("tracing { }").await.unwrap();
    assert!(harness.controller.notices().is_empty());
}

#[test]
fn large_module_gets_corrections_for_a_bounded_number_of_names() {
    let job = |n: usize| {
        format!("fake.node \"job_{n}\" {{ inputs = [fake.node.sinc.out, fake.node.jop_{n}.out] }}\n")
    };
    let text = (0..200).map(job).collect::<String>() + "fake.node \"sink\" { }";
    let source = Source::text("test.alloy", text);

    let findings = validate(&source, FAMILIES, Stability::GenerallyAvailable, "1");

    let corrected = findings.diagnostics.iter().filter(|error| error.help.is_some());
    assert_eq!((findings.diagnostics.len(), corrected.count()), (400, 200 + 9));
}
