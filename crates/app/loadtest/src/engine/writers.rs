//! Rejects a user's configuration if it could send the synthetic series to a real backend.

use std::path::Path;

use syntax::ast::{Block, Body};

use super::config::WRITE_URL;
use crate::scenario::read_text;

/// The `otelcol.exporter.*` components that send nothing over the network.
const LOCAL_EXPORTERS: [&str; 4] = ["debug", "file", "loki", "prometheus"];
/// The maximum nesting of imported modules, which also ends import cycles.
const MAX_IMPORT_DEPTH: usize = 16;

/// Returns the location of the first block that could write elsewhere, and the remedy.
pub(super) fn check(text: &str) -> Result<(), String> {
    check_module(text, 0)
}

/// Like [`check`], for blocks that are appended to a configuration. The reload reports their syntax errors.
pub(super) fn check_appended(text: &str) -> Result<(), String> {
    check_body(&syntax::parse("", text).0.body, 0)
}

fn check_module(text: &str, depth: usize) -> Result<(), String> {
    let (file, diagnostics) = syntax::parse("configuration", text);
    if diagnostics.has_errors() {
        return Err(diagnostics.to_string());
    }
    check_body(&file.body, depth)
}

fn check_body(body: &Body, depth: usize) -> Result<(), String> {
    for block in body.blocks() {
        check_block(block, depth)
            .map_err(|reason| format!("line {}: {}: {reason}", block.span().start.line, block.id()))?;

        // `declare` and `foreach` contain components.
        check_body(&block.body, depth)?;
    }
    Ok(())
}

fn check_block(block: &Block, depth: usize) -> Result<(), String> {
    const LEAK: &str = "it could send synthetic series to a real backend";

    let name = block.full_name();
    let is_remote_exporter =
        name.strip_prefix("otelcol.exporter.").is_some_and(|kind| !LOCAL_EXPORTERS.contains(&kind));

    match name.as_str() {
        "prometheus.remote_write" | "prometheus.write.queue" if has_other_endpoint(block) => {
            Err(format!("{LEAK}; keep only an endpoint with url = \"{WRITE_URL}\""))
        }
        name if is_remote_exporter || name == "remotecfg" => Err(format!("{LEAK}; remove it")),
        name if name.starts_with("import.") => match module_text(block).filter(|_| depth < MAX_IMPORT_DEPTH) {
            Some(text) => check_module(&text, depth + 1),
            None => Err(
                "the module's writers cannot be checked; use import.file with the absolute path of one file"
                    .to_owned(),
            ),
        },
        _ => Ok(()),
    }
}

fn has_other_endpoint(writer: &Block) -> bool {
    let mut endpoints = writer.body.blocks().filter(|block| block.full_name() == "endpoint");
    endpoints.any(|endpoint| !literal(endpoint, "url").is_some_and(|url| url.starts_with(WRITE_URL)))
}

/// Returns the text of an imported module, if it is known before the nodes start.
fn module_text(import: &Block) -> Option<String> {
    match import.full_name().as_str() {
        "import.string" => literal(import, "content"),
        "import.file" => {
            // Each node has its own working directory.
            let path = literal(import, "filename").filter(|path| Path::new(path).is_absolute())?;
            read_text(Path::new(&path)).ok()
        }
        _ => None,
    }
}

fn literal(block: &Block, attribute: &str) -> Option<String> {
    block.body.attribute(attribute)?.value.string_literal()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOCK: &str = "endpoint { url = \"{{WRITE_URL}}\" }\n";
    const OTHER: &str = "endpoint { url = \"http://user:secret@backend.invalid\" }\n";

    fn writer(endpoints: &str) -> String {
        format!("prometheus.remote_write \"w\" {{\n{endpoints}}}\n")
    }

    #[test]
    fn every_route_to_another_backend_is_rejected() {
        for (text, location) in [
            (writer(MOCK) + &writer(OTHER), "line 4: prometheus.remote_write.w: "),
            (writer(&[MOCK, OTHER].concat()), "line 1: prometheus.remote_write.w: "),
            (writer("endpoint { url = sys.env(\"URL\") }\n"), "line 1: prometheus.remote_write.w: "),
            (format!("declare \"d\" {{\n{}}}", writer(OTHER)), "line 2: prometheus.remote_write.w: "),
            (
                format!("import.string \"m\" {{ content = `{}` }}", writer(OTHER)),
                "line 1: import.string.m: line 1",
            ),
            ("import.git \"m\" {}".to_owned(), "line 1: import.git.m: "),
            ("otelcol.exporter.otlp \"o\" {}".to_owned(), "line 1: otelcol.exporter.otlp.o: "),
            ("remotecfg {}".to_owned(), "line 1: remotecfg: "),
        ] {
            let error = check(&text).unwrap_err();
            assert!(error.starts_with(location) && !error.contains("secret"), "{error}");
            assert_eq!(check_appended(&text), Err(error));
        }
    }

    #[test]
    fn imported_file_is_accepted_unless_it_has_a_writer_or_a_cycle() {
        let module = tempfile::NamedTempFile::new().unwrap();
        let import = format!("import.file \"m\" {{ filename = {:?} }}\n", module.path());

        for (content, is_accepted) in
            [("otelcol.exporter.prometheus \"p\" {}", true), (&writer(OTHER), false), (&import, false)]
        {
            std::fs::write(module.path(), content).unwrap();
            assert_eq!(check(&(writer(MOCK) + &import)).is_ok(), is_accepted, "{content}");
        }
    }
}
