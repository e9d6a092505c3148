//! Cluster nodes share a polling receiver without a `clustering` block, unless their tenants differ.

use bytes::Bytes;
use harness::{Collector, TIMEOUT, wait_until};
use testkit::server::{Server, build_response};

const STATUS: &str =
    "Active connections: 1\nserver accepts handled requests\n 1 1 1\nReading: 0 Writing: 1 Waiting: 0\n";

/// Returns a pipeline from NGINX to a receiver. The header is a secret, which only the exporter evaluates.
fn pipeline(label: &str, header: &str, server: &Server) -> String {
    let url = server.url("");
    format!(
        r#"otelcol.receiver.nginx "{label}" {{
            endpoint = "{url}/status"
            collection_interval = "200ms"
            output {{ metrics = [otelcol.exporter.otlphttp.{label}.input] }}
        }}
        otelcol.auth.headers "{label}" {{
            header {{
                key = "{header}"
                value = sys.env("NODE")
            }}
        }}
        otelcol.exporter.otlphttp "{label}" {{
            client {{
                endpoint = "{url}"
                auth = otelcol.auth.headers.{label}.handler
            }}
        }}
        "#
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_with_different_tokens_share_nginx_but_those_with_different_tenants_do_not() {
    let server = Server::start(|request| {
        let body = if request.uri().path() == "/status" { STATUS } else { "" };
        build_response(200, Bytes::from_static(body.as_bytes()))
    })
    .await;

    let configuration =
        pipeline("token", "Authorization", &server) + &pipeline("tenant", "X-Scope-OrgID", &server);

    let launcher =
        |name| Collector::with(&configuration).flag("--stability.level=public-preview").env("NODE", name);
    let first = launcher("first").node("first", None).start().await;
    let second = launcher("second").node("second", Some(&first)).start().await;

    let nodes_with = async |label: &str, health: &str| {
        let mut count = 0;
        for node in [&first, &second] {
            let path = format!("/api/v0/web/components/otelcol.receiver.nginx.{label}");
            count += usize::from(node.get(&path).await.1.contains(health));
        }
        count
    };
    wait_until("one node polls for both tokens, and each for its own tenant", TIMEOUT, || async {
        nodes_with("token", "\"collecting\"").await == 1
            && nodes_with("token", "another node of the cluster").await == 1
            && nodes_with("tenant", "\"collecting\"").await == 2
    })
    .await;
}
