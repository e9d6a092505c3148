//! A client for the container details that the exporter needs from containerd
//! (<https://github.com/containerd/containerd/tree/main/api/services>).

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use http::Request;
use http_body_util::{BodyExt as _, Full, Limited};
use net::{Client, ClientOptions, Http2Use, HttpClientConfig, grpc};
use prost::Message;
use serde::Deserialize;

use super::runtimes::ContainerInfo;

/// The response size limit, as in cAdvisor's client.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
const TIMEOUT: Duration = Duration::from_secs(2);
/// The gRPC status code `NOT_FOUND`.
const NOT_FOUND: u16 = 5;

/// A client of the containerd daemon.
pub struct Containerd {
    client: Client,
    socket: PathBuf,
    namespace: String,
}

impl Containerd {
    pub fn new(socket: &str, namespace: &str) -> Result<Self, String> {
        let socket = PathBuf::from(socket.trim_start_matches("unix://"));
        let options = ClientOptions {
            http2: Http2Use::Always,
            socket: Some(socket.clone()),
            ..ClientOptions::default()
        };
        let client = Client::new(&HttpClientConfig::default(), options);
        let client = client.map_err(|error| format!("containerd_host: {error}"))?;
        Ok(Self { client, socket, namespace: namespace.to_owned() })
    }

    pub fn exists(&self) -> bool {
        self.socket.exists()
    }

    /// Looks up a container. Returns `None` if it is not in this namespace. `filter_env` filters its
    /// environment variables.
    pub async fn container(
        &self,
        id: &str,
        filter_env: impl Fn(Vec<String>) -> BTreeMap<String, String>,
    ) -> Result<Option<ContainerInfo>, String> {
        let id_request = IdRequest { id: id.to_owned() };
        let response: Option<GetContainerResponse> =
            self.call("containers.v1.Containers/Get", &id_request).await?;
        let Some(container) = response.and_then(|response| response.container) else { return Ok(None) };
        let task: Option<GetTaskResponse> = self.call("tasks.v1.Tasks/Get", &id_request).await?;
        let spec = container.spec.map(|spec| serde_json::from_slice::<Spec>(&spec.value).unwrap_or_default());
        // The other containers of a pod share the network namespace of its sandbox.
        let kind = container.labels.get("io.cri-containerd.kind").map(String::as_str);
        Ok(Some(ContainerInfo {
            name: container.id,
            image: container.image,
            has_network: kind == Some("sandbox"),
            labels: container.labels,
            env: filter_env(spec.unwrap_or_default().process.env),
            pid: task.and_then(|task| task.process).unwrap_or_default().pid,
            ..ContainerInfo::default()
        }))
    }

    /// Calls a method. Returns `None` if the object does not exist.
    async fn call<M: Message + Default>(
        &self,
        method: &str,
        id_request: &IdRequest,
    ) -> Result<Option<M>, String> {
        let to_error = |error: &dyn std::fmt::Display| format!("{}: {error}", self.socket.display());
        let request = Request::post(format!("http://containerd/containerd.services.{method}"))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("containerd-namespace", &self.namespace)
            .body(Full::new(grpc::frame(&id_request.encode_to_vec())))
            .map_err(|error| to_error(&error))?;
        let reply =
            async {
                let response = self.client.send(request).await.map_err(|error| to_error(&error))?;
                let code = grpc::status_code(response.headers());
                let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES).collect().await;
                let body = body.map_err(|error| to_error(&error))?;
                let code = code.or_else(|| body.trailers().and_then(grpc::status_code));
                match code {
                    Some(0) => Ok(grpc::uncompressed_message(&body.to_bytes())
                        .and_then(|message| M::decode(message).ok())),
                    Some(NOT_FOUND) => Ok(None),
                    code => Err(to_error(&format_args!(
                        "{method} failed with gRPC status code {}",
                        code.unwrap_or(2)
                    ))),
                }
            };
        let timed_out = || Err(to_error(&format_args!("no response within {TIMEOUT:?}")));
        tokio::time::timeout(TIMEOUT, reply).await.unwrap_or_else(|_| timed_out())
    }
}

#[derive(Clone, PartialEq, Message)]
struct IdRequest {
    #[prost(string, tag = "1")]
    id: String,
}

#[derive(Clone, PartialEq, Message)]
struct GetContainerResponse {
    #[prost(message, optional, tag = "1")]
    container: Option<Container>,
}

#[derive(Clone, PartialEq, Message)]
struct Container {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(btree_map = "string, string", tag = "2")]
    labels: BTreeMap<String, String>,
    #[prost(string, tag = "3")]
    image: String,
    #[prost(message, optional, tag = "5")]
    spec: Option<Any>,
}

#[derive(Clone, PartialEq, Message)]
struct Any {
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct GetTaskResponse {
    #[prost(message, optional, tag = "1")]
    process: Option<Process>,
}

#[derive(Clone, PartialEq, Message)]
struct Process {
    #[prost(uint32, tag = "3")]
    pid: u32,
}

/// The container's OCI runtime specification
/// (<https://github.com/opencontainers/runtime-spec/blob/main/config.md>).
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Spec {
    process: ProcessSpec,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ProcessSpec {
    env: Vec<String>,
}
