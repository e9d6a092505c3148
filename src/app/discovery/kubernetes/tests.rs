//! Tests the `k8s` provider against a mock API server with TLS on loopback.

use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;

use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto;
use net::Environment;
use parking_lot::Mutex;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::{TcpListener, TcpSocket};
use tokio_rustls::TlsAcceptor;

use super::*;

/// A request that the API server received.
#[derive(Clone, Debug)]
struct RecordedRequest {
    path: String,
    query: Vec<(String, String)>,
    token: String,
}

impl RecordedRequest {
    fn query(&self, key: &str) -> Option<&str> {
        self.query.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }
}

type Handler = dyn Fn(&RecordedRequest) -> (u16, String) + Send + Sync;

/// A mock API server, and a pod's credentials for it.
struct MockApiServer {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    service_account_dir: TempDir,
    ca: String,
}

impl MockApiServer {
    async fn start(handler: impl Fn(&RecordedRequest) -> (u16, String) + Send + Sync + 'static) -> Self {
        let (acceptor, ca) = acceptor();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Arc::default();
        let service_account_dir = tempfile::tempdir().unwrap();
        std::fs::write(service_account_dir.path().join("token"), "first-token\n").unwrap();
        std::fs::write(service_account_dir.path().join("ca.crt"), &ca).unwrap();
        tokio::spawn(serve(listener, acceptor, Arc::new(handler), Arc::clone(&requests)));
        Self { address, requests, service_account_dir, ca }
    }

    fn environment_for_pod(&self) -> HostEnvironment {
        let (host, port) = (self.address.ip().to_string(), self.address.port().to_string());
        let environment =
            Environment::from_pairs([("KUBERNETES_SERVICE_HOST", &host), ("KUBERNETES_SERVICE_PORT", &port)]);
        HostEnvironment { environment, service_account: self.service_account_dir.path().to_owned() }
    }

    fn source(&self, flag: &str) -> Kubernetes {
        Kubernetes::new(&Pairs::parse(flag).unwrap(), self.environment_for_pod()).unwrap()
    }

    fn last_request(&self) -> RecordedRequest {
        self.requests.lock().last().cloned().unwrap()
    }
}

fn acceptor() -> (TlsAcceptor, String) {
    let ca_key = KeyPair::generate().unwrap();
    let mut ca = CertificateParams::new(Vec::new()).unwrap();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let pem = ca.self_signed(&ca_key).unwrap().pem();
    let key = KeyPair::generate().unwrap();
    let cert = CertificateParams::new(vec!["127.0.0.1".to_owned()])
        .unwrap()
        .signed_by(&key, &Issuer::new(ca, ca_key))
        .unwrap();
    let builder = rustls::ServerConfig::builder_with_provider(Arc::new(net::ring_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let chain: Vec<CertificateDer<'static>> = vec![cert.der().clone()];
    let mut config =
        builder.with_single_cert(chain, PrivateKeyDer::try_from(key.serialize_der()).unwrap()).unwrap();
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    (TlsAcceptor::from(Arc::new(config)), pem)
}

async fn serve(
    listener: TcpListener,
    acceptor: TlsAcceptor,
    handler: Arc<Handler>,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
) {
    while let Ok((socket, _)) = listener.accept().await {
        let acceptor = acceptor.clone();
        let handler = handler.clone();
        let requests = requests.clone();
        tokio::spawn(async move {
            let Ok(stream) = acceptor.accept(socket).await else { return };
            let service = hyper::service::service_fn(move |request: Request<Incoming>| {
                let handler = handler.clone();
                let requests = requests.clone();
                async move {
                    let query =
                        url::form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
                            .into_owned()
                            .collect();
                    let token = request
                        .headers()
                        .get("authorization")
                        .map(|value| value.to_str().unwrap().to_owned());
                    let recorded_request = RecordedRequest {
                        path: request.uri().path().to_owned(),
                        query,
                        token: token.unwrap_or_default(),
                    };
                    requests.lock().push(recorded_request.clone());
                    let (status, body) = handler(&recorded_request);
                    Ok::<_, Infallible>(
                        Response::builder().status(status).body(axum::body::Body::from(body)).unwrap(),
                    )
                }
            });
            drop(
                auto::Builder::new(TokioExecutor::new())
                    .serve_connection(TokioIo::new(stream), service)
                    .await,
            );
        });
    }
}

fn pod(phase: &str, ip: &str) -> Value {
    let status = if ip.is_empty() {
        json!({ "phase": phase })
    } else {
        json!({ "phase": phase, "podIP": ip, "hostIP": "192.168.0.1" })
    };
    let containers = json!([{ "name": "c", "image": "i", "ports": [{ "name": "http", "containerPort": 80, "hostPort": 8080 }, { "containerPort": 81 }] }]);
    json!({ "metadata": { "name": "p", "namespace": "n", "uid": "u" }, "spec": { "containers": containers }, "status": status })
}

fn with_port(mut pod: Value, port: &str) -> Value {
    pod["metadata"]["annotations"] = json!({ PORT_ANNOTATION: port });
    pod
}

fn list(items: &[Value], next: &str) -> (u16, String) {
    let metadata = if next.is_empty() {
        json!({ "resourceVersion": "1" })
    } else {
        json!({ "resourceVersion": "1", "continue": next })
    };
    (200, json!({ "kind": "PodList", "apiVersion": "v1", "metadata": metadata, "items": items }).to_string())
}

fn error_response(code: u16, message: &str) -> (u16, String) {
    (code, json!({ "kind": "Status", "status": "Failure", "message": message, "code": code }).to_string())
}

async fn peer_addresses(source: &Kubernetes) -> Vec<String> {
    let peers = source.peers().await.unwrap_or_else(|error| panic!("{error}"));
    peers
        .into_iter()
        .map(|(ip, port)| port.map_or(ip.to_string(), |port| SocketAddr::new(ip, port).to_string()))
        .collect()
}

async fn error(source: &Kubernetes) -> DiscoveryError {
    source.peers().await.unwrap_err()
}

#[tokio::test]
async fn running_and_pending_pods_are_peers_even_if_not_ready() {
    let api = MockApiServer::start(|_| {
        let mut unready = pod("Running", "10.0.0.2");
        unready["status"]["conditions"] = json!([{ "type": "Ready", "status": "False" }]);
        let pods = [
            pod("Running", "10.0.0.1"),
            unready,
            pod("Pending", "10.0.0.3"),
            pod("Pending", ""),
            pod("Succeeded", "10.0.0.4"),
            pod("Failed", "10.0.0.5"),
            pod("Running", "fd00::1"),
        ];
        list(&pods, "")
    })
    .await;
    let source = api.source(r#"provider=k8s namespace=monitoring label_selector="app=a,tier in (x, y)" field_selector="spec.nodeName=n""#);
    assert_eq!(peer_addresses(&source).await, ["10.0.0.1", "10.0.0.2", "10.0.0.3", "fd00::1"]);
    let recorded = api.last_request();
    assert_eq!(recorded.path, "/api/v1/namespaces/monitoring/pods");
    assert_eq!(recorded.query("labelSelector"), Some("app=a,tier in (x, y)"));
    assert_eq!(recorded.query("fieldSelector"), Some("spec.nodeName=n"));
    assert_eq!(recorded.query("limit"), Some("500"));
    assert_eq!(recorded.token, "Bearer first-token");
    assert_eq!((source.name(), format!("{source:?}").as_str()), ("k8s", "Kubernetes"));
}

#[tokio::test]
async fn ports_and_host_addresses_match_go_discover() {
    let api = MockApiServer::start(|_| {
        let pod = || pod("Running", "10.0.0.1");
        list(
            &[pod(), with_port(pod(), "http"), with_port(pod(), "9999"), with_port(pod(), "no-such-port")],
            "",
        )
    })
    .await;
    assert_eq!(
        peer_addresses(&api.source("provider=k8s")).await,
        ["10.0.0.1", "10.0.0.1:80", "10.0.0.1:9999"]
    );
    assert_eq!(api.last_request().path, "/api/v1/namespaces/default/pods");
    assert_eq!(
        peer_addresses(&api.source("provider=k8s host_network=true")).await,
        ["192.168.0.1", "192.168.0.1:8080", "192.168.0.1:9999"]
    );
}

#[tokio::test]
async fn lists_are_paginated_up_to_a_page_limit() {
    let api = MockApiServer::start(|recorded| match recorded.query("continue") {
        None => list(&[pod("Running", "10.0.0.1")], "page 2/&"),
        Some("page 2/&") => list(&[pod("Running", "10.0.0.2")], ""),
        Some(other) => panic!("{other}"),
    })
    .await;
    assert_eq!(peer_addresses(&api.source("provider=k8s")).await, ["10.0.0.1", "10.0.0.2"]);
    let endless = MockApiServer::start(|_| list(&[], "again")).await;
    let error = error(&endless.source("provider=k8s")).await;
    assert!(
        error.cause.contains("more than 10000 pods") && error.remedy.contains("label_selector"),
        "{error:?}"
    );
    assert_eq!(endless.requests.lock().len(), MAX_PAGES);
}

#[tokio::test]
async fn uses_renewed_token() {
    let api = MockApiServer::start(|_| list(&[pod("Running", "10.0.0.1")], "")).await;
    let source = api.source("provider=k8s");
    peer_addresses(&source).await;
    std::fs::write(api.service_account_dir.path().join("token"), "second-token-that-is-longer").unwrap();
    peer_addresses(&source).await;
    assert_eq!(api.last_request().token, "Bearer second-token-that-is-longer");
}

#[tokio::test]
async fn api_errors_name_the_missing_rule_and_omit_selectors() {
    let flag = "provider=k8s namespace=monitoring label_selector=\"secret in (hunter2)\"";
    let forbidden =
        "pods is forbidden: User \"system:serviceaccount:monitoring:default\" cannot list resource \"pods\"";
    for (code, message, cause, remedy) in [
        (401, "Unauthorized", "401", "automountServiceAccountToken"),
        (
            403,
            forbidden,
            "system:serviceaccount:monitoring:default",
            "namespace monitoring with the rule apiGroups: [\"\"], resources: [\"pods\"], verbs: [\"list\"]",
        ),
        (400, "unable to parse requirement: hunter2", "400", "label_selector"),
        (404, "not found", "404", "Kubernetes API server"),
        (410, "the provided continue parameter is too old", "changed during pagination", "will be retried"),
        (500, "hunter2", "500", "will be retried"),
    ] {
        let api = MockApiServer::start(move |_| error_response(code, message)).await;
        let error = error(&api.source(flag)).await;
        assert!(error.cause.contains(cause) && error.remedy.contains(remedy), "{error:?}");
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
}

#[tokio::test]
async fn invalid_or_oversized_pod_list_is_an_error() {
    for body in ["", "hunter2", "{}"] {
        let api = MockApiServer::start(move |_| (200, body.to_owned())).await;
        let error = error(&api.source("provider=k8s")).await;
        assert!(error.cause.contains("not a list of pods") && !error.cause.contains("hunter2"), "{error:?}");
    }
    let huge = MockApiServer::start(|_| (200, " ".repeat((64 << 20) + 1))).await;
    let error = error(&huge.source("provider=k8s")).await;
    assert!(error.cause.contains("larger than") && error.remedy.contains("label_selector"), "{error:?}");
}

#[tokio::test]
async fn transport_errors_name_the_step_and_omit_the_query() {
    let flag = "provider=k8s label_selector=\"secret in (hunter2)\"";
    let api = MockApiServer::start(|_| list(&[], "")).await;
    std::fs::write(api.service_account_dir.path().join("ca.crt"), acceptor().1).unwrap();
    let wrong_ca = error(&api.source(flag)).await;
    assert!(wrong_ca.cause.contains("tls:") && wrong_ca.remedy.contains("ca.crt"), "{wrong_ca:?}");
    std::fs::write(api.service_account_dir.path().join("ca.crt"), &api.ca).unwrap();
    std::fs::remove_file(api.service_account_dir.path().join("token")).unwrap();
    let no_token = error(&api.source(flag)).await;
    assert!(
        no_token.cause.contains("credentials:") && no_token.remedy.contains("automountServiceAccountToken"),
        "{no_token:?}"
    );

    // A socket that is only bound refuses connections, and keeps other tests from getting the port.
    let closed = TcpSocket::new_v4().unwrap();
    closed.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
    let closed_address = closed.local_addr().unwrap();
    let (host, port) = (closed_address.ip().to_string(), closed_address.port().to_string());
    let environment =
        Environment::from_pairs([("KUBERNETES_SERVICE_HOST", &host), ("KUBERNETES_SERVICE_PORT", &port)]);
    std::fs::write(api.service_account_dir.path().join("token"), "t").unwrap();
    let context = HostEnvironment { environment, service_account: api.service_account_dir.path().to_owned() };
    let connect_error = error(&Kubernetes::new(&Pairs::parse(flag).unwrap(), context).unwrap()).await;
    assert!(
        connect_error.cause.contains("connect:") && connect_error.remedy.contains("network policies"),
        "{connect_error:?}"
    );
    for error in [wrong_ca, no_token, connect_error] {
        assert!(!format!("{error:?}").contains("hunter2"), "{error:?}");
    }
}

#[tokio::test]
async fn kubeconfig_provides_server_and_credentials() {
    let api = MockApiServer::start(|_| list(&[pod("Running", "10.0.0.1")], "")).await;
    let dir = api.service_account_dir.path();
    let kubeconfig = |user: &str, ca: &str| {
        let text = format!(
            "apiVersion: v1\nkind: Config\npreferences: {{}}\ncurrent-context: me@here\ncontexts:\n- name: other\n  context: {{cluster: x, user: y}}\n\
             - name: me@here\n  context: {{cluster: here, user: me, namespace: ignored}}\nclusters:\n- name: here\n  cluster:\n    server: \
             https://{}/prefix/\n    {ca}\nusers:\n- name: me\n  user: {{{user}}}\n",
            api.address
        );
        let path = dir.join("config");
        std::fs::write(&path, text).unwrap();
        path
    };
    let outside_cluster = || HostEnvironment {
        environment: Environment::from_pairs([("HOME", "/nowhere")]),
        service_account: "/nowhere".into(),
    };
    let source = |path: &Path| {
        let flag = format!("provider=k8s namespace=n kubeconfig={}", path.display());
        Kubernetes::new(&Pairs::parse(&flag).unwrap(), outside_cluster())
    };
    let data = base64::Engine::encode(&base64::engine::general_purpose::STANDARD, &api.ca);
    let inline = format!("certificate-authority-data: {data}");
    assert_eq!(
        peer_addresses(&source(&kubeconfig("token: of-the-user", &inline)).unwrap()).await,
        ["10.0.0.1"]
    );
    assert_eq!(
        (api.last_request().path.as_str(), api.last_request().token.as_str()),
        ("/prefix/api/v1/namespaces/n/pods", "Bearer of-the-user")
    );
    assert_eq!(
        peer_addresses(&source(&kubeconfig("tokenFile: token", "certificate-authority: ca.crt")).unwrap())
            .await,
        ["10.0.0.1"]
    );
    assert_eq!(api.last_request().token, "Bearer first-token");
    assert_eq!(
        peer_addresses(
            &source(&kubeconfig("username: u, password: p", "insecure-skip-tls-verify: true")).unwrap()
        )
        .await,
        ["10.0.0.1"]
    );
    assert_eq!(api.last_request().token, "Basic dTpw");
    for (user, ca, expected_text) in [
        ("token: hunter2, client-key-data: hunter2", "", "client-key-data is not valid base64"),
        ("token: [hunter2]", "", "invalid kubeconfig"),
        ("token: hunter2", "proxy-url: 'ftp://hunter2'", "proxy-url"),
    ] {
        let path = kubeconfig(user, ca);
        let error = source(&path).unwrap_err().to_string();
        assert!(
            error.contains(expected_text)
                && error.contains(&path.display().to_string())
                && !error.contains("hunter2"),
            "{error}"
        );
    }
    let missing = source(Path::new("/nowhere/config")).unwrap_err();
    assert!(format!("{missing:#}").contains("/nowhere/config"), "{missing:#}");
}

#[test]
fn kubeconfig_is_required_outside_kubernetes() {
    let context = HostEnvironment {
        environment: Environment::from_pairs([("HOME", "/nowhere")]),
        service_account: "/nowhere".into(),
    };
    let error = Kubernetes::new(&Pairs::parse("provider=k8s").unwrap(), context).unwrap_err().to_string();
    assert!(error.contains("KUBERNETES_SERVICE_HOST") && error.contains("kubeconfig=FILE"), "{error}");
}

#[tokio::test]
async fn service_endpoints_are_listed_only_with_permission() {
    use cluster::ServiceEndpoints as _;

    for (allowed, expected) in [(true, vec![IpAddr::from([10, 0, 0, 1])]), (false, Vec::new())] {
        let api = MockApiServer::start(move |recorded| {
            if recorded.path.ends_with("/selfsubjectaccessreviews") {
                return (201, json!({ "status": { "allowed": allowed } }).to_string());
            }
            let slice = |name: &str, ip: &str| {
                let endpoint = json!({ "addresses": [ip], "conditions": { "ready": false } });
                json!({ "metadata": { "name": name }, "endpoints": [endpoint] })
            };
            let items = [slice("v4", "10.0.0.1"), slice("v6", "fd00::1")];
            (200, json!({ "metadata": {}, "items": items }).to_string())
        })
        .await;
        std::fs::write(api.service_account_dir.path().join("namespace"), "monitoring").unwrap();
        let services = super::super::services::ServiceEndpointsClient::new(
            api.environment_for_pod(),
            [10, 0, 0, 9].into(),
        );
        assert_eq!(services.list("peers", None).await.unwrap_or_default(), expected);
        let last = api.last_request();
        if allowed {
            assert_eq!(last.path, "/apis/discovery.k8s.io/v1/namespaces/monitoring/endpointslices");
            let selector = "kubernetes.io/service-name=peers,service.kubernetes.io/headless";
            assert_eq!(last.query("labelSelector"), Some(selector));
        } else {
            assert!(services.addresses("peers").await.is_empty());
            assert_eq!(api.requests.lock().len(), 1, "a denied node lists nothing and backs off");
        }
    }
}
