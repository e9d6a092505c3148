//! Cluster nodes share a polling receiver without a `clustering` block, unless their tenants differ.

use bytes::Bytes;
use testkit::server::{Server, build_response};

use crate::support::node::start_node_in_dir;
use crate::support::{TIMEOUT, get, wait_until};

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

    let dir = tempfile::tempdir().unwrap();
    let configuration =
        pipeline("token", "Authorization", &server) + &pipeline("tenant", "X-Scope-OrgID", &server);
    std::fs::write(dir.path().join("config.alloy"), configuration).unwrap();

    let flags = ["--stability.level=public-preview".to_owned()];
    let start =
        |name: &str, peer| start_node_in_dir(dir.path(), name, peer, &flags, &[("NODE", name.to_owned())]);
    let (first, first_address) = start("first", None);
    first.wait_until_ready(&format!("http://{first_address}/-/ready"), TIMEOUT).await.unwrap();
    let (second, second_address) = start("second", Some(&first_address));
    second.wait_until_ready(&format!("http://{second_address}/-/ready"), TIMEOUT).await.unwrap();

    let nodes_with = async |label: &str, health: &str| {
        let mut count = 0;
        for address in [&first_address, &second_address] {
            let url = format!("http://{address}/api/v0/web/components/otelcol.receiver.nginx.{label}");
            count += usize::from(get(&url).await.1.contains(health));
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
