//! Tests against mock cloud metadata services.

use serde_json::json;
use syntax::Scope;
use testkit::server::{Server, build_response};

use super::*;

/// Returns the response of the AWS, Google or Azure service, if the request has the required header.
fn mock_response(path: &str, has_header: impl Fn(&str) -> bool) -> Option<String> {
    Some(match path {
        "/latest/api/token" if has_header("x-aws-ec2-metadata-token-ttl-seconds") => "t".to_owned(),
        "/latest/dynamic/instance-identity/document" if has_header("x-aws-ec2-metadata-token") => {
            json!({"region": "eu-1", "availabilityZone": "eu-1a", "accountId": "7", "instanceId": "i-1", "imageId": "ami", "instanceType": "t3"}).to_string()
        }
        "/latest/meta-data/tags/instance" if has_header("x-aws-ec2-metadata-token") => "team\nother".to_owned(),
        "/latest/meta-data/tags/instance/team" if has_header("x-aws-ec2-metadata-token") => "blue".to_owned(),
        "/computeMetadata/v1/" if has_header("metadata-flavor") => json!({
            "project": {"projectId": "p"},
            "instance": {"id": 12, "name": "vm", "zone": "projects/1/zones/europe-west1-b", "machineType": "projects/1/machineTypes/e2", "attributes": {"cluster-name": "c"}},
        })
        .to_string(),
        "/metadata/instance/compute" if has_header("metadata") => {
            json!({"location": "west", "name": "vm", "osProfile": {"computerName": "vm0"}, "vmId": "v", "resourceGroupName": "MC_shop_prod_west", "tagsList": [{"name": "team", "value": "red"}]}).to_string()
        }
        "/info" => json!({"Name": "moby", "OSType": "linux", "Containers": 3}).to_string(),
        "/version" => json!({"major": "1", "gitVersion": "v1.33.5-eks-113cf36"}).to_string(),
        "/" => json!({"DockerId": "own"}).to_string(),
        "/task" => {
            let logs = json!({"awslogs-group": "g", "awslogs-region": "eu-1", "awslogs-stream": "s"});
            let container = |id| json!({"DockerId": id, "Type": "NORMAL", "KnownStatus": "RUNNING", "LogDriver": "awslogs", "LogOptions": logs});
            json!({
                "Cluster": "shop", "TaskARN": "arn:aws:ecs:eu-1:7:task/shop/t1", "Family": "web", "Revision": "5", "LaunchType": "FARGATE",
                "Containers": [container("own"), container("web")],
            })
            .to_string()
        }
        _ => return None,
    })
}

fn render(detected: &DetectedAttributes) -> String {
    let pairs: Vec<String> =
        detected.iter().map(|(name, value)| format!("{name}={}", value.to_text())).collect();
    pairs.join(" ")
}

#[tokio::test]
async fn container_platform_detectors_return_attributes() {
    let server = start_mock_cloud().await;
    let url = server.url("");
    let host = url.replace("http", "tcp");
    let api = Api::new(
        Access::Server { url: url.parse().unwrap(), client: Box::default() },
        HostEnvironment::from_process(),
    );
    let source = "eks { resource_attributes {\nhost.type { enabled = true }\ncloud.provider { enabled = false }\n} }\noutput {}";
    let settings: Arguments = syntax::decode_str(source, &Scope::new()).unwrap();
    let defaults = &settings.aks;
    assert_eq!(render(&platforms::docker(&host, defaults).await.unwrap()), "host.name=moby os.type=linux");
    assert_eq!(
        render(&platforms::aks(&url, defaults).await.unwrap()),
        "cloud.provider=azure cloud.platform=azure.aks"
    );
    assert_eq!(
        render(&platforms::eks(&api, &url, defaults).await.unwrap()),
        "cloud.provider=aws cloud.platform=aws_eks"
    );
    let customized = platforms::eks(&api, &url, &settings.eks).await.unwrap();
    assert_eq!(render(&customized), "cloud.platform=aws_eks host.type=t3");
    assert_eq!(
        render(&platforms::ecs(&url, defaults).await.unwrap()),
        "cloud.provider=aws cloud.platform=aws_ecs cloud.region=eu-1 cloud.account.id=7 aws.ecs.cluster.arn=arn:aws:ecs:eu-1:7:cluster/shop \
         aws.ecs.task.arn=arn:aws:ecs:eu-1:7:task/shop/t1 aws.ecs.task.id=t1 aws.ecs.task.family=web aws.ecs.task.revision=5 \
         aws.ecs.launchtype=fargate aws.log.group.names=[\"g\"] aws.log.group.arns=[\"arn:aws:logs:eu-1:7:log-group:g\"] \
         aws.log.stream.names=[\"s\"] aws.log.stream.arns=[\"arn:aws:logs:eu-1:7:log-group:g:log-stream:s\"]"
    );
}

async fn start_mock_cloud() -> Server {
    Server::start(|request| {
        match mock_response(request.uri().path(), |name| request.headers().contains_key(name)) {
            Some(content) => build_response(200, content),
            None => build_response(404, ""),
        }
    })
    .await
}

#[tokio::test]
async fn cloud_detectors_return_attributes() {
    let server = start_mock_cloud().await;
    let url = server.url("");
    for (detector, expected) in [
        (
            "ec2",
            "cloud.provider=aws cloud.platform=aws_ec2 cloud.region=eu-1 cloud.account.id=7 cloud.availability_zone=eu-1a host.id=i-1 host.image.id=ami host.type=t3 ec2.tag.team=blue",
        ),
        (
            "gcp",
            "cloud.provider=gcp cloud.platform=gcp_kubernetes_engine cloud.account.id=p cloud.availability_zone=europe-west1-b cloud.region=europe-west1 k8s.cluster.name=c host.id=12 host.type=e2 host.name=vm",
        ),
        (
            "azure",
            "cloud.provider=azure cloud.platform=azure.vm cloud.region=west host.id=v host.name=vm0 azure.vm.name=vm azure.resourcegroup.name=MC_shop_prod_west azure.tag.team=red",
        ),
    ] {
        let tags = "ec2 { tags = [\"^te\"] }\nazure { tags = [\".*\"] }";
        let source = format!("detectors = [{detector:?}]\n{tags}\noutput {{}}");
        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        let detected = detect(&arguments, &url, &url, &HealthCell::default()).await;
        assert_eq!(render(&detected), expected);
    }
}

#[tokio::test]
async fn unreachable_metadata_service_degrades_health() {
    let source = "detectors = [\"ec2\", \"system\"]\noutput {}";
    let arguments: Arguments = syntax::decode_str(source, &Scope::new()).unwrap();
    let health = HealthCell::default();
    let detected = detect(&arguments, "http://127.0.0.1:1", "http://127.0.0.1:1", &health).await;
    assert!(detected.iter().any(|(name, _)| name == "host.name"));
    assert!(health.get().is_degraded && health.get().message.contains("ec2: "), "{}", health.get().message);
}

#[test]
fn detector_sets_the_schema_url_unless_the_sender_has() {
    let schema_urls = |detector: &str| -> Vec<String> {
        let source = format!("detectors = [{detector:?}]\noutput {{}}");
        let arguments: Arguments = syntax::decode_str(&source, &Scope::new()).unwrap();
        let setup = Setup::detached("x", std::path::Path::new("/nowhere"), component::Services::default());
        let processor = ResourceDetection::new(&arguments, &setup).unwrap();
        processor.detected.set(vec![("host.name".to_owned(), "a".into())]).unwrap();

        let (consumer, collected) = (Consumer::new("to"), testkit::CollectedTelemetry::default());
        consumer.fill(collected.clone());
        let scopes = json!([{"spans": [{"name": "a"}]}]);
        let request =
            json!({"resourceSpans": [{"scopeSpans": scopes}, {"scopeSpans": scopes, "schemaUrl": "own"}]});
        let bytes = otlp::from_json(otlp::Kind::Traces, request.to_string().as_bytes()).unwrap();
        let telemetry = Telemetry::validate(otlp::Kind::Traces, bytes.into()).unwrap();
        processor.apply(telemetry, &Fanout::new(vec![consumer], &setup).unwrap());

        let output = collected.take().remove(0);
        output.resources().map(|group| group.resource().schema_url().into_owned()).collect()
    };

    assert_eq!(schema_urls("system"), [SCHEMA_URL, "own"]);
    assert_eq!(schema_urls("env"), ["", "own"]);
}
