//! Test support: components that run as they do in the product, a mock queue, and HTTP requests.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use component::{Component, InstanceControl, RunError, Services, Setup, Stop};
use http::Request;
use http_body_util::{BodyExt as _, Full};
use model::flow::{Capacity, Consume, QueueControl, Signal as _, Visitor};
use net::Http2Use;
use otelcol_components::Consumer;
use otlp::{Kind, Otlp, RequestWriter, ScopeGroupWriter, Telemetry};
use parking_lot::Mutex;
use proto::write;
use push_source::{Push, PushComponent};
use syntax::{FromValue as _, Scope, Value};
use tokio::task::JoinHandle;

use crate::support::client;

/// A component with its run loop.
pub struct RunningComponent {
    pub setup: Setup,
    exports: Option<Value>,
    control: InstanceControl,
    task: JoinHandle<Result<(), RunError>>,
}

impl RunningComponent {
    pub fn start<C: Component>(source: &str, scope: &Scope, directory: &Path) -> Self {
        let setup = Setup::detached(C::NAME, directory, Services::default());
        let arguments = syntax::decode_str(source, scope).unwrap();
        let instance = setup.subcomponent::<C>("x", arguments, Services::default()).unwrap();
        Self { setup, exports: instance.exports, control: instance.control, task: tokio::spawn(instance.run) }
    }

    /// Starts a component that stores nothing.
    pub fn stateless<C: Component>(source: &str, scope: &Scope) -> Self {
        Self::start::<C>(source, scope, Path::new("/nowhere"))
    }

    pub fn export(&self, name: &str) -> Value {
        let Some(Value::Object(exports)) = &self.exports else { panic!("no exports") };
        exports.get(name).unwrap().clone()
    }

    pub fn input(&self) -> Consumer {
        Consumer::from_value(&self.export("input")).unwrap()
    }

    pub fn reload<C: Component>(&self, source: &str, scope: &Scope) {
        let arguments: C::Arguments = syntax::decode_str(source, scope).unwrap();
        assert!(self.control.update(Arc::new(arguments)));
    }

    /// Stops the component as SIGTERM does.
    pub async fn stop(self) {
        self.control.stop(Stop::Exit);
        self.task.await.unwrap().unwrap();
    }
}

/// Starts a receiver component.
pub fn listen<P: Push>(source: &str, scope: &Scope) -> (PushComponent<P>, Setup) {
    let setup = Setup::detached(P::NAME, Path::new("/nowhere"), Services::default());
    let arguments = syntax::decode_str(source, scope).unwrap();
    (PushComponent::build(arguments, &setup).unwrap().0, setup)
}

/// The capacity of a [`MockQueue`] in bytes.
const CAPACITY: usize = 5 << 20;

/// A queue with the rules of the real one: it reports that it is full at half of its capacity, and drops what
/// exceeds the capacity.
#[derive(Clone, Default)]
pub struct MockQueue(pub Arc<Mutex<QueueState>>);

#[derive(Default)]
pub struct QueueState {
    /// Reports that it is full, as with a disk queue at 90 % of its limit.
    pub is_stalled: bool,
    /// Drops receipts instead of acknowledging them.
    pub never_acknowledges: bool,
    pub bytes: usize,
    pub accepted: usize,
    pub dropped: usize,
}

impl MockQueue {
    pub fn input(&self) -> Consumer {
        let input = Consumer::new("queue");
        input.fill(self.clone());
        input
    }

    /// Empties the queue repeatedly until `items` have arrived. Fails if the queue dropped any.
    pub async fn drain(&self, items: usize) {
        testkit::until("all items arrive", || {
            let mut state = self.0.lock();
            assert_eq!(state.dropped, 0, "the queue overflowed");
            state.bytes = 0;
            state.accepted == items
        })
        .await;
    }
}

impl Consume<Otlp> for MockQueue {
    fn consume(&self, telemetry: Telemetry) {
        let mut state = self.0.lock();
        if state.bytes + telemetry.len() > CAPACITY {
            state.dropped += telemetry.items();
            return;
        }
        state.bytes += telemetry.len();
        state.accepted += telemetry.items();
        if !state.never_acknowledges {
            Otlp::acknowledge(telemetry);
        }
    }

    fn walk(&self, _: Kind, visitor: &mut dyn Visitor) {
        visitor.queue(self);
    }
}

impl QueueControl for MockQueue {
    fn capacity(&self) -> Capacity {
        let state = self.0.lock();
        if state.is_stalled || state.bytes > CAPACITY / 2 { Capacity::Full } else { Capacity::Available }
    }
}

/// A length-delimited protobuf field.
pub fn field(number: u32, content: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    write::bytes(number, content, &mut out);
    out
}

/// An export request with one resource, which has these attributes, and one scope with `items`.
pub fn export_request(attributes: &[(&str, &str)], items: impl FnOnce(&mut ScopeGroupWriter<'_>)) -> Bytes {
    let mut request = Vec::new();
    RequestWriter::new(&mut request).resource_group(|group| {
        group.resource(|resource| {
            for (key, value) in attributes {
                resource.attribute(key, &(*value).into());
            }
        });
        group.scope_group(items);
    });
    request.into()
}

pub const PROTOBUF: (&str, &str) = ("content-type", "application/x-protobuf");
pub const JSON: (&str, &str) = ("content-type", "application/json");
pub const GRPC_TRACES: &str = "/opentelemetry.proto.collector.trace.v1.TraceService/Export";
pub const GRPC_JAEGER: &str = "/jaeger.api_v2.CollectorService/PostSpans";

/// Sends a POST request and returns the HTTP status.
pub async fn post(address: SocketAddr, path: &str, headers: &[(&str, &str)], body: impl Into<Bytes>) -> u16 {
    let request = build(address, path, headers, body.into());
    client(Http2Use::Never).send(request).await.unwrap().status().as_u16()
}

/// Makes a gRPC call and returns the gRPC status.
pub async fn call(address: SocketAddr, path: &str, headers: &[(&str, &str)], message: &[u8]) -> u16 {
    let body = [&[0][..], &(message.len() as u32).to_be_bytes(), message].concat();
    let headers = [headers, &[("content-type", "application/grpc")]].concat();
    let client = client(Http2Use::Always);
    let response = client.send(build(address, path, &headers, body.into())).await.unwrap();
    let (mut parts, body) = response.into_parts();
    parts.headers.extend(body.collect().await.unwrap().trailers().cloned().unwrap_or_default());
    parts.headers["grpc-status"].to_str().unwrap().parse().unwrap()
}

fn build(address: SocketAddr, path: &str, headers: &[(&str, &str)], body: Bytes) -> Request<Full<Bytes>> {
    let request = Request::post(format!("http://{address}{path}"));
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(Full::new(body)).unwrap()
}

/// The value of the first series whose line starts with `prefix`.
pub fn metric(setup: &Setup, prefix: &str) -> Option<u64> {
    setup.metrics().text().lines().find(|line| line.starts_with(prefix))?.rsplit(' ').next()?.parse().ok()
}
