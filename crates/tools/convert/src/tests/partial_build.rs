//! Conversions in a build that has only the components for metrics.

use super::*;

static METRICS_ONLY: Families =
    &[discovery_components::COMPONENTS, host_exporters::COMPONENTS, prometheus_components::COMPONENTS];

/// Returns the errors of a conversion, one per line.
fn errors(text: &str) -> String {
    let mut report = Report::new(METRICS_ONLY);
    let error = convert(text, None, "", Clustering::Unspecified, &mut report).err();

    let reported = report.lines.into_iter().filter(|line| line.starts_with("(Error)"));
    Vec::from_iter(error.into_iter().chain(reported)).join("\n")
}

#[test]
fn omitted_component_is_reported_with_the_remedy() {
    for text in [
        "receivers: {otlp: {protocols: {grpc: }}}\nexporters: {otlp: {endpoint: 'a:1'}}\n\
         service: {pipelines: {traces: {receivers: [otlp], exporters: [otlp]}}}",
        "clients: [{url: 'http://a/push'}]\n\
         scrape_configs: [{job_name: a, static_configs: [{labels: {__path__: /a.log}}]}]",
        "metrics: {global: {remote_write: [{url: 'http://a/write'}]}}\n\
         integrations: {redis_exporter: {enabled: true, redis_addr: 'a:1'}}",
    ] {
        let errors = errors(text);

        assert!(errors.contains("cargo install --locked") && errors.lines().count() == 1, "{text}\n{errors}");
    }
}

#[test]
fn prometheus_file_needs_no_other_components() {
    let text = "scrape_configs: [{job_name: a, static_configs: [{targets: ['a:1']}]}]\n\
                remote_write: [{url: 'http://a/write'}]";

    assert_eq!(errors(text), "");
}
