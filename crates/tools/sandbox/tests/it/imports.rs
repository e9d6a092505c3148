//! Tests imports whose source differs between instances or is known only at run time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::time::Duration;

use loadtest::scenario::{Action, ConfigChange, Scenario, Step};
use runtime::{Source, validate};
use syntax::Stability;

use crate::{FAMILIES, JOB, isolate, isolate_scenario};

/// A definition that imports the file in its argument.
const STAGE: &str = r#"
declare "stage" {
    argument "file" {}
    import.file "m" { filename = argument.file.value }
    m.used "a" {}
}
"#;
/// An import whose content only a running node can read.
const FROM_CONFIG_MAP: &str = r#"
remote.kubernetes.configmap "modules" {
    namespace = "production"
    name      = "modules"
}
import.string "lib" { content = remote.kubernetes.configmap.modules.data["lib.alloy"] }
"#;

/// Returns a module with a job. It uses an unset variable, so validation names each instance that runs it.
fn module(variable: &str) -> String {
    let rule = format!("rule {{\ntarget_label = \"a\"\nreplacement = sys.env({variable:?})\n}}");
    format!("declare \"used\" {{{JOB}prometheus.relabel \"r\" {{\nforward_to = []\n{rule}\n}}\n}}")
}

/// Returns the warnings about a valid configuration, one per line.
fn warnings(config: &str) -> String {
    let findings = validate(&Source::text("result", config), &FAMILIES, Stability::Experimental, "");
    assert!(!findings.diagnostics.has_errors(), "{}\n{config}", findings.diagnostics);
    findings.diagnostics.iter().map(|diagnostic| diagnostic.message.clone() + "\n").collect()
}

#[track_caller]
fn assert_runs(config: &str, instance: &str, variable: &str) {
    let warnings = warnings(config);
    assert!(warnings.lines().any(|line| line.contains(variable) && line.contains(instance)), "{warnings}");
}

fn with_modules(config: &str, scenario: Scenario) -> loadtest::engine::Isolated {
    let (team, site) = (module("UNSET_TEAM"), module("UNSET_SITE"));
    let files = [("config.alloy", config), ("team", &team), ("site", &site), ("stage.alloy", STAGE)];
    isolate_scenario(&files, scenario).unwrap()
}

#[test]
fn each_instance_runs_its_own_module() {
    let direct = format!("{STAGE}stage \"a\" {{ file = \"team\" }}\nstage \"b\" {{ file = \"site\" }}");
    let forwarded = r#"
        import.file "s" { filename = "stage.alloy" }
        declare "inner" {
            argument "name" {}
            s.stage "x" { file = argument.name.value }
        }
        declare "outer" {
            argument "name" {
                optional = true
                default  = "site"
            }
            inner "x" { name = argument.name.value }
        }
        outer "a" { name = "team" }
        outer "b" {}"#;
    let items = r#"
        foreach "f" {
            collection = ["team", "site"]
            var        = "name"
            template {
                local.file "m" { filename = module_path + "/" + name }
                import.string "m" { content = local.file.m.content }
                m.used "a" {}
            }
        }"#;

    for (config, team, site) in [
        (&*direct, "stage.a/", "stage.b/"),
        (forwarded, "outer.a/", "outer.b/"),
        (items, "_team_1/", "_site_1/"),
    ] {
        let isolated = with_modules(config, Scenario::default());
        assert_eq!(isolated.jobs, 2);
        assert!(!isolated.notes.concat().contains("placeholder"), "{:?}", isolated.notes);

        let config = isolated.config.unwrap();
        assert_runs(&config, team, "UNSET_TEAM");
        assert_runs(&config, site, "UNSET_SITE");
    }
}

#[test]
fn instances_with_one_source_share_its_job() {
    let config = format!("{STAGE}stage \"a\" {{ file = \"team\" }}\nstage \"b\" {{ file = \"team\" }}");
    assert_eq!(with_modules(&config, Scenario::default()).jobs, 1);
}

#[test]
fn appended_instance_runs_its_own_module() {
    let append = ConfigChange::Append("stage \"b\" { file = \"site\" }".to_owned());
    let action = Action::Configure(append, Duration::ZERO);
    let step = Step { at: Duration::ZERO, action, allow: Default::default(), detection: None, line: 0 };
    let scenario = Scenario { steps: vec![step], ..Scenario::default() };

    let isolated = with_modules(&format!("{STAGE}stage \"a\" {{ file = \"team\" }}"), scenario);

    assert_runs(&(isolated.config.unwrap() + &isolated.changes[0]), "stage.b/", "UNSET_SITE");
}

#[test]
fn only_the_instance_with_a_run_time_source_is_left_out() {
    let config = format!(
        "{FROM_CONFIG_MAP}{STAGE}stage \"a\" {{ file = remote.kubernetes.configmap.modules.data.file }}\n\
         stage \"b\" {{ file = \"site\" }}"
    );

    let isolated = with_modules(&config, Scenario::default());

    assert!(
        isolated.notes.concat().contains("declare.stage/import.file.m: left out"),
        "{:?}",
        isolated.notes
    );
    assert_runs(&isolated.config.unwrap(), "stage.b/", "UNSET_SITE");
}

#[test]
fn users_of_a_module_that_is_left_out_still_run() {
    let users = r#"
        lib.kubernetes "pods" { namespaces = ["a"] }
        lib.filter "f" { forward_to = [prometheus.remote_write.w.receiver] }
        lib.gateway "g" {}
        prometheus.scrape "filtered" {
            targets    = lib.kubernetes.pods.output
            job_name   = lib.kubernetes.pods.job
            forward_to = [lib.filter.f.receiver]
        }
        prometheus.scrape "direct" {
            targets    = lib.kubernetes.pods.output
            forward_to = [prometheus.remote_write.w.receiver]
        }
        otelcol.receiver.prometheus "p" {
            output { metrics = [lib.gateway.g.consumer] }
        }
        prometheus.remote_write "w" {
            endpoint { url = "http://production" }
        }"#;

    let isolated = isolate(&[("config.alloy", &format!("{FROM_CONFIG_MAP}{users}"))]).unwrap();

    let notes = isolated.notes.join("\n");
    assert_eq!(isolated.jobs, 2);
    assert!(notes.contains("import.string.lib: left out with its components"), "{notes}");
    assert!(notes.contains("prometheus.scrape.filtered: gets a writer"), "{notes}");
    assert!(!notes.contains("prometheus.scrape.direct: gets a writer"), "{notes}");
}

#[test]
fn template_gets_a_job_if_its_own_are_left_out() {
    let config = format!("{FROM_CONFIG_MAP}lib.all \"a\" {{ url = \"{{{{SD_URL}}}}\" }}");
    assert_eq!(isolate(&[("config.alloy", &config)]).unwrap().jobs, 1);

    let error = isolate(&[("config.alloy", &config.replace("{{SD_URL}}", ""))]).unwrap_err();
    assert!(error.contains("nothing scrapes metrics without import.string.lib"), "{error}");
}

#[test]
fn imports_of_unused_definitions_are_not_read() {
    let unused = "declare \"other\" {\nimport.file \"m\" { filename = \"absent\" }\nm.used \"a\" {}\n}";
    assert_eq!(isolate(&[("config.alloy", &format!("{STAGE}{unused}{JOB}"))]).unwrap().jobs, 1);
}

#[test]
fn definition_may_import_its_own_file_but_a_cycle_is_an_error() {
    let config = "import.file \"m\" { filename = \"own\" }\nm.all \"a\" {}";
    let import = "import.file \"own\" { filename = \"own\" }";
    let own = format!("declare \"all\" {{\n{import}\nown.used \"a\" {{}}\n}}\n{}", module("UNSET"));
    assert_runs(
        &isolate(&[("config.alloy", config), ("own", &own)]).unwrap().config.unwrap(),
        "m.all.a/",
        "UNSET",
    );

    let error = isolate(&[("config.alloy", config), ("own", import)]).unwrap_err();
    assert!(error.contains("remove the import cycle"), "{error}");
}

#[test]
fn document_is_downloaded_once_for_all_instances() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    // The listener closes after one request, so a second download would fail.
    let server = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let request = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n");

        let body = module("UNSET");
        write!(stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
        request
    });
    let config = format!(
        r#"declare "fetched" {{
            local.file "token" {{ filename = "token" }}
            remote.http "m" {{
                url = "http://{address}/"
                client {{ bearer_token = local.file.token.content }}
            }}
            import.string "m" {{ content = remote.http.m.content }}
            m.used "a" {{}}
        }}
        fetched "a" {{}}
        fetched "b" {{}}"#
    );

    assert_eq!(isolate(&[("config.alloy", &config), ("token", "letmein")]).unwrap().jobs, 1);
    assert!(server.join().unwrap().contains("Bearer letmein"));
}
