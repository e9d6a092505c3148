//! Tests of backend discovery. The integration tests cover sending over sockets.

use serde_json::json;
use syntax::Scope;
use testkit::server::{Server, build_response};

use super::*;

fn resolver(source: &str) -> Result<ResolverConfig, String> {
    let config: ResolverConfig =
        syntax::decode_str(source, &Scope::new()).map_err(|error| error.to_string())?;
    config.check().map(|()| config)
}

#[tokio::test]
async fn static_and_dns_resolvers_find_backends() {
    for (source, expected) in [
        ("static { hostnames = [\"b:1\", \"a\", \"a\"] }", ["a", "b:1"].as_slice()),
        ("dns {\nhostname = \"127.0.0.1\"\nport = \"5000\"\n}", &["127.0.0.1:5000"]),
    ] {
        let metrics = self_metrics::Metrics::detached();
        let mut resolver = Resolver::new(&resolver(source).unwrap(), ResolverMetrics::new(&metrics).unwrap());
        resolver.changed().await;
        assert_eq!(resolver.addresses(), expected);
        let kind = source.split(' ').next().unwrap();
        for line in [
            format!("otelcol_loadbalancer_num_backends{{resolver=\"{kind}\"}} {}\n", expected.len()),
            format!("otelcol_loadbalancer_num_backend_updates_total{{resolver=\"{kind}\"}} 1\n"),
            format!("otelcol_loadbalancer_num_resolutions_total{{resolver=\"{kind}\",success=\"true\"}} 1\n"),
        ] {
            assert!(metrics.text().contains(&line), "{line}{}", metrics.text());
        }
    }
}

#[tokio::test]
async fn cloud_map_resolver_queries_service_instances() {
    let instances = json!({"Instances": [
        {"Attributes": {"AWS_INSTANCE_IPV4": "192.0.2.1", "AWS_INSTANCE_PORT": "5000"}},
        {"Attributes": {"AWS_INSTANCE_IPV6": "2001:db8::1"}},
        {"Attributes": {"AWS_INSTANCE_CNAME": "other.example"}},
    ]});
    let server = Server::start(move |_| build_response(200, instances.to_string())).await;
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let api = cloud_map::Api::new((client, server.url("/")).into());
    for (port, expected) in
        [("null", ["192.0.2.1:5000", "[2001:db8::1]:4317"]), ("7", ["192.0.2.1:7", "[2001:db8::1]:7"])]
    {
        let source = format!(
            "aws_cloud_map {{\nnamespace = \"n\"\nservice_name = \"s\"\ntimeout = \"1m\"\nport = {port}\n}}"
        );
        let config = resolver(&source).unwrap().aws_cloud_map.unwrap();
        assert_eq!(cloud_map::discover(config, api.clone()).await.unwrap(), expected);
    }
    let request: serde_json::Value = serde_json::from_slice(server.take()[0].body()).unwrap();
    assert_eq!(
        request,
        json!({"NamespaceName": "n", "ServiceName": "s", "HealthStatus": "HEALTHY", "MaxResults": 1000})
    );
}

#[test]
fn exactly_one_valid_resolver_is_required() {
    for invalid in [
        "",
        "static { hostnames = [] }",
        "static { hostnames = [\"a\"] }\ndns { hostname = \"a\" }",
        "dns {\nhostname = \"a\"\nport = \"x\"\n}",
    ] {
        assert!(resolver(invalid).unwrap_err().starts_with("resolver"), "{invalid}");
    }
}
