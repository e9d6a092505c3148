//! Tests that findings about a converted file cite the user's own lines.

use std::sync::Arc;

use runtime::{Conversion, Source, SourceConverter};
use syntax::Stability;

use super::*;

/// Converts the file at this path, even if it has errors.
#[derive(Debug)]
struct Converter(PathBuf);

impl SourceConverter for Converter {
    fn convert(&self, text: &str) -> Result<Conversion, String> {
        let mut report = Report::new(catalog::test_families());
        let text = convert_with_files(
            text,
            &mut SourceFiles::of(&self.0),
            None,
            "",
            Clustering::Unspecified,
            &mut report,
        )?;

        Ok(Conversion { origins: report.origins_of(&text), text, warnings: Vec::new() })
    }
}

/// Validates the first of these files, and returns the file name and line of each error.
fn error_locations(files: &[(&str, &str)]) -> Vec<String> {
    let directory = tempfile::tempdir().unwrap();
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).unwrap();
    }

    let path = directory.path().join(files[0].0);
    let source = Source::read(&path).unwrap().converted(Arc::new(Converter(path))).unwrap();
    let findings = runtime::validate(&source, catalog::test_families(), Stability::GenerallyAvailable, "");
    assert!(!findings.render_plain().contains(" | "), "generated text is quoted");

    let location = |error: &syntax::Diagnostic| {
        format!("{}:{}", Path::new(&*error.file).file_name().unwrap().display(), error.start().line)
    };
    findings.diagnostics.split().0.iter().map(location).collect()
}

#[test]
fn substituted_value_is_reported_at_its_line() {
    let file = "service:
  telemetry: {logs: {level: '${env:ABSENT:-loud}'}}
  pipelines: {logs: {receivers: [otlp], processors: [batch], exporters: [otlphttp]}}
receivers: {otlp: {protocols: {grpc: }}}
processors:
  batch:
    timeout: 200ms
    send_batch_size: ${env:ABSENT:-many}
exporters:
  otlphttp:
    endpoint: http://m
    headers: {a: b, c: d}
    retry_on_failure:
      enabled: true
      max_interval: ${env:ABSENT:-long}";

    assert_eq!(error_locations(&[("o.yaml", file)]), ["o.yaml:2", "o.yaml:8", "o.yaml:15"]);
}

#[test]
fn error_in_an_included_file_names_that_file() {
    let main = "scrape_config_files: [jobs.yml]\nremote_write:\n- url: http://m\n  remote_timeout: soon";
    let jobs = "scrape_configs:\n- job_name: a\n  sample_limit: many";

    assert_eq!(error_locations(&[("p.yml", main), ("jobs.yml", jobs)]), ["jobs.yml:3", "p.yml:4"]);
}
