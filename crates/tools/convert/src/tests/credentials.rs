//! Tests of the variables in the credentials of Grafana Agent.

use super::*;

/// A variable that every environment has.
const VARIABLE: &str = "PATH";

fn converted_agent(file: &str) -> String {
    let file = file.replace("SECRET", &format!("${{{VARIABLE}}}"));

    converted_with(Format::Static, &file, "-config.expand-env").0
}

#[test]
fn credentials_are_read_at_run_time() {
    let text = converted_agent(
        "metrics:\n  global:\n    remote_write:\n    - url: http://m\n      \
         basic_auth: {username: u, password: SECRET}\n      headers: {X-Key: SECRET}\n  configs: [{name: a}]\n\
         logs: {configs: [{name: a, clients: [{url: 'http://l/push?token=SECRET'}]}]}\n\
         integrations:\n  blackbox:\n    enabled: ${COLLECTOR_TEST_NOT_SET:-true}\n    \
         blackbox_targets: [{name: n, address: 'http://n', module: m}]\n    \
         blackbox_config: {modules: {m: {prober: http, http: {bearer_token: SECRET}}}}\n\
         traces:\n  configs:\n  - receivers: {otlp: {protocols: {grpc: }}}\n    \
         remote_write: [{endpoint: 't:443', basic_auth: {username: u, password: SECRET}}]",
    );

    let lookup = format!("sys.env(\"{VARIABLE}\")");
    assert!(!text.contains(&std::env::var(VARIABLE).unwrap()), "{text}");
    assert_contains_all(
        &text,
        &[
            &format!("password = {lookup}"),
            &format!("\"X-Key\" = {lookup}"),
            &format!("url = \"http://l/push?token=\" + {lookup}"),
            &format!("bearer_token: '\" + string.replace({lookup}, \"'\", \"''\") + \"'"),
            "otelcol.auth.basic",
        ],
    );
}

#[test]
fn endpoint_name_depends_on_the_value_of_a_credential_variable() {
    let file = "metrics: {configs: [{name: a, remote_write: [{url: http://m, headers: {X-Key: 'SECRET'}}]}]}";
    let name = |text: String| text.split_once("\"a-").unwrap().1[..6].to_owned();

    let literal = file.replace("SECRET", &std::env::var(VARIABLE).unwrap());

    assert_eq!(name(converted_agent(file)), name(converted_agent(&literal)));
}
