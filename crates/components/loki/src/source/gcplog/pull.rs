//! Reads a pull subscription with the unary calls of `google.pubsub.v1.Subscriber`.
//!
//! Each worker pulls a batch, forwards it, extends its lease until the receipt completes, and only then
//! acknowledges it. Pub/Sub distributes messages among subscribers, so cluster nodes need no coordination.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use component::{ClassifiedError, ErrorKind};
use futures_util::future::join_all;
use http::Request;
use http_body_util::{BodyExt as _, Full, Limited};
use model::flow::Downstream as _;
use model::{LabelsBuilder, Receipt};
use net::{
    Client, ClientOptions, CloudAuthConfig, Environment, GoogleIamConfig, Http2Use, HttpClientConfig,
    ProxyConfig, grpc,
};
use pacing::{Backoff, Jitter};
use prost::Message;
use push_source::PushState;
use stages::Warning;
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;

use super::{Arguments, GcpLog, Limit, PullConfig, entry};
use crate::source::remote::Batch;

const MAX_WORKERS: usize = 8;
/// Pub/Sub's limits for one response (<https://cloud.google.com/pubsub/quotas#resource_limits>).
const MAX_BATCH_MESSAGES: usize = 1000;
const MAX_BATCH_BYTES: u64 = 10 << 20;
/// Allows for the acknowledgment IDs and attributes of a full batch.
const MAX_RESPONSE_BYTES: usize = 16 << 20;
/// How long Pub/Sub may hold a `Pull` call while there are no messages.
const PULL_TIMEOUT: Duration = Duration::from_secs(60);
const CALL_TIMEOUT: Duration = Duration::from_secs(15);
/// The delay after an empty response or under backpressure.
const IDLE_DELAY: Duration = Duration::from_millis(250);
/// Leases are extended at this interval, which is below the shortest acknowledgment deadline of 10 seconds.
const EXTENSION_INTERVAL: Duration = Duration::from_secs(5);
const LEASE_SECONDS: i32 = 60;
/// How long an acknowledgment is retried. After the lease, Pub/Sub resends the messages in any case.
const ACKNOWLEDGE_RETRY_PERIOD: Duration = Duration::from_secs(LEASE_SECONDS as u64);
/// How long a shutdown waits for forwarded batches to become durable and to be acknowledged. The writers need
/// the rest of the shutdown deadline.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
const DEADLINE_EXCEEDED: u16 = 4;

/// Returns the full resource name of the subscription.
pub(super) fn subscription_name(config: &PullConfig) -> String {
    if config.subscription.starts_with("projects/") {
        return config.subscription.clone();
    }
    format!("projects/{}/subscriptions/{}", config.project_id, config.subscription)
}

/// Returns the number of workers and their batch size, which together stay within the limits.
pub(super) fn concurrency(limit: &Limit) -> (usize, usize) {
    let messages = match usize::try_from(limit.max_outstanding_messages) {
        Ok(0) => 1000,
        other => other.unwrap_or(usize::MAX),
    };
    let by_size = match limit.max_outstanding_bytes.0 {
        0 => MAX_WORKERS,
        bytes => usize::try_from(bytes / MAX_BATCH_BYTES).unwrap_or(MAX_WORKERS),
    };
    // Several smaller batches keep messages arriving while one batch waits for its delivery.
    let workers = messages.div_ceil(250).min(by_size).clamp(1, MAX_WORKERS);
    (workers, (messages / workers).min(MAX_BATCH_MESSAGES))
}

/// Pulls whenever the arguments have a `pull` block.
pub(super) async fn run(state: Arc<PushState<GcpLog>>, environment: Environment) -> Infallible {
    let mut updates = state.push.arguments.subscribe();
    loop {
        let arguments = updates.borrow_and_update().clone();
        if let Some(config) = &arguments.pull {
            match Subscriber::new(&state, &arguments, config, &environment) {
                Ok(subscriber) => {
                    // Workers finish their batches after an update, so a reload causes no duplicates.
                    let (workers, batch_size) = concurrency(&config.limit);
                    let workers: Vec<_> =
                        (0..workers).map(|_| subscriber.work(batch_size, updates.clone())).collect();
                    join_all(workers).await;
                }
                Err(error) => *state.push.pull_error.lock() = Some(error.into()),
            }
        }
        // `state` owns the sender, so this cannot fail.
        let _ = updates.changed().await;
    }
}

/// Waits until the forwarded batches are acknowledged, because Pub/Sub would resend them after a restart.
pub(super) async fn drain(state: Arc<PushState<GcpLog>>) {
    if state.push.deliveries.try_write().is_ok() {
        return;
    }

    state.downstream().flush_all(());
    if tokio::time::timeout(DRAIN_TIMEOUT, state.push.deliveries.write()).await.is_err() {
        tracing::warn!(
            component_id = &*state.id,
            "stopped before all forwarded Pub/Sub messages were acknowledged; they will be sent again"
        );
    }
}

struct Subscriber<'a> {
    state: &'a PushState<GcpLog>,
    arguments: &'a Arguments,
    config: &'a PullConfig,
    client: Client,
    url: String,
    name: String,
    malformed: Warning,
    failed: Warning,
}

impl<'a> Subscriber<'a> {
    fn new(
        state: &'a PushState<GcpLog>,
        arguments: &'a Arguments,
        config: &'a PullConfig,
        environment: &Environment,
    ) -> Result<Self, String> {
        let (mut http, mut cloud) = (HttpClientConfig::default(), CloudAuthConfig::default());
        let url = if let Some(host) = environment.get("PUBSUB_EMULATOR_HOST") {
            format!("http://{host}")
        } else {
            http.proxy = ProxyConfig::from_environment();
            cloud.google_iam = Some(GoogleIamConfig::default());
            "https://pubsub.googleapis.com".to_owned()
        };
        let options = ClientOptions {
            http2: Http2Use::Always,
            google_scope: "https://www.googleapis.com/auth/pubsub",
            environment: environment.clone(),
            ..ClientOptions::default()
        };
        let errors = state.push.pull_errors.with_label_values(&[config.project_id.as_str()]);
        Ok(Self {
            state,
            arguments,
            config,
            client: Client::with_cloud_auth(&http, &cloud, options).map_err(|error| error.to_string())?,
            url,
            name: subscription_name(config),
            malformed: Warning::new(errors.clone(), &state.id, "dropped a malformed Pub/Sub message"),
            failed: Warning::new(errors, &state.id, "failed to receive Pub/Sub messages"),
        })
    }

    /// Processes batches until the arguments change.
    async fn work(&self, batch_size: usize, mut updates: watch::Receiver<Arc<Arguments>>) {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(10), Jitter::Equal);
        let mut delay = Duration::ZERO;
        loop {
            let pulled = tokio::select! {
                biased;
                _ = updates.changed() => return,
                pulled = self.pull(batch_size, delay) => pulled,
            };
            let is_empty = pulled.as_ref().is_ok_and(Vec::is_empty);
            let result = match pulled {
                Ok(messages) if !is_empty => self.deliver(messages).await,
                other => other.map(drop),
            };
            if let Err(error) = &result {
                self.failed.add_with_detail(&error.message);
                delay = backoff.next_delay();
            } else {
                backoff.reset();
                delay = if is_empty { IDLE_DELAY } else { Duration::ZERO };
            }
            *self.state.push.pull_error.lock() = result.err();
        }
    }

    /// Waits for `delay` and for capacity, and then for messages.
    async fn pull(
        &self,
        batch_size: usize,
        delay: Duration,
    ) -> Result<Vec<ReceivedMessage>, ClassifiedError> {
        tokio::time::sleep(delay).await;
        while self.state.check_capacity(()).is_err() || !memory::budget().admits_input() {
            tokio::time::sleep(IDLE_DELAY).await;
        }
        let request = PullRequest { subscription: self.name.clone(), max_messages: batch_size as i32 };
        let body = self.call("Pull", request.encode_to_vec(), PULL_TIMEOUT).await?;
        let response =
            PullResponse::decode(body).map_err(|error| format!("invalid Pull response: {error}"))?;
        let labels = [self.config.project_id.as_str(), self.config.subscription.as_str()];
        self.state.push.last_pull.with_label_values(&labels).set(crate::now() as f64 / 1e9);
        Ok(response.received_messages)
    }

    /// Forwards the messages, and acknowledges them if they are delivered. Otherwise releases them.
    async fn deliver(&self, messages: Vec<ReceivedMessage>) -> Result<(), ClassifiedError> {
        let _delivery = self.state.push.deliveries.read().await;

        let ids: Vec<String> = messages.iter().map(|received| received.ack_id.clone()).collect();
        let (sender, mut completion) = oneshot::channel();
        let receipt = Receipt::new(move |is_delivered| {
            // The receiver is gone if the component has stopped.
            let _ = sender.send(is_delivered);
        });
        let is_forwarded = self.forward(messages, receipt);
        let is_delivered = is_forwarded
            && loop {
                match tokio::time::timeout(EXTENSION_INTERVAL, &mut completion).await {
                    Ok(result) => break result.unwrap_or(false),
                    Err(_) => {
                        if let Err(error) = self.set_deadline(&ids, LEASE_SECONDS).await {
                            self.failed.add_with_detail(&error.message);
                        }
                    }
                }
            };
        if !is_delivered {
            self.set_deadline(&ids, 0).await?;
            return Err("messages were not delivered, and Pub/Sub will resend them; check the memory limit \
                        and the components in forward_to"
                .into());
        }
        self.acknowledge(ids).await
    }

    /// Acknowledges delivered messages. Giving up causes duplicates, so it retries through a short outage.
    async fn acknowledge(&self, ids: Vec<String>) -> Result<(), ClassifiedError> {
        let request = AcknowledgeRequest { subscription: self.name.clone(), ack_ids: ids };
        let deadline = Instant::now() + ACKNOWLEDGE_RETRY_PERIOD;
        let mut backoff = Backoff::new(Duration::from_millis(50), Duration::from_secs(2), Jitter::Equal);

        loop {
            match self.call("Acknowledge", request.encode_to_vec(), CALL_TIMEOUT).await {
                Err(error) if Instant::now() < deadline => *self.state.push.pull_error.lock() = Some(error),
                result => return result.map(drop),
            }
            tokio::time::sleep(backoff.next_delay()).await;
        }
    }

    /// Converts and forwards the messages. Returns false if there is no capacity for them.
    fn forward(&self, messages: Vec<ReceivedMessage>, receipt: Receipt) -> bool {
        let size: usize = messages.iter().map(Message::encoded_len).sum();
        let Ok(_reservation) = memory::budget().reserve(size) else { return false };
        if self.state.check_capacity(()).is_err() {
            return false;
        }
        let (mut batch, rules) = (Batch::default(), self.arguments.relabel_rules.as_ref());
        for received in messages {
            let data = received.message.unwrap_or_default().data;
            // A malformed message is acknowledged with its batch, because a retry would fail again.
            if let Err(error) =
                entry::add(&mut batch, &data, LabelsBuilder::default(), &self.config.format, rules)
            {
                self.malformed.add_with_detail(error);
            }
        }
        let downstream = self.state.downstream();
        let ((), is_rejected) = component::detect_rejection(|| batch.send(&downstream, &[], &receipt));
        if is_rejected {
            return false;
        }
        receipt.acknowledge();
        // The worker is idle until the delivery, so a writer must not wait for more lines. Flushing a stage
        // would split the incomplete records of all its sources.
        downstream.for_each_queue((), |queue| queue.flush());
        let pulled = self.state.push.pulled.with_label_values(&[self.config.project_id.as_str()]);
        pulled.inc_by(batch.lines.len() as u64);
        true
    }

    async fn set_deadline(&self, ids: &[String], seconds: i32) -> Result<(), ClassifiedError> {
        let request = ModifyAckDeadlineRequest {
            subscription: self.name.clone(),
            ack_deadline_seconds: seconds,
            ack_ids: ids.to_vec(),
        };
        self.call("ModifyAckDeadline", request.encode_to_vec(), CALL_TIMEOUT).await.map(drop)
    }

    /// Makes a unary call and returns the response message.
    async fn call(
        &self,
        method: &str,
        message: Vec<u8>,
        timeout: Duration,
    ) -> Result<Bytes, ClassifiedError> {
        let request = Request::post(format!("{}/google.pubsub.v1.Subscriber/{method}", self.url))
            .header("content-type", "application/grpc")
            .header("te", "trailers")
            .header("grpc-timeout", format!("{}S", timeout.as_secs()))
            .body(Full::new(grpc::frame(&message)))
            .map_err(|error| format!("{method}: {error}"))?;
        // The margin lets the server's deadline expire first.
        let timeout = timeout + Duration::from_secs(5);
        match tokio::time::timeout(timeout, self.exchange(method, request)).await {
            Ok(result) => result.map_err(|error| error.context(method)),
            Err(_) => Err(ErrorKind::Timeout.error(format!("{method}: no response within {timeout:?}"))),
        }
    }

    async fn exchange(&self, method: &str, request: Request<Full<Bytes>>) -> Result<Bytes, ClassifiedError> {
        let response = self.client.send(request).await.map_err(net::classified)?;
        let (parts, body) = response.into_parts();
        let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
        let body =
            body.map_err(|error| net::BodyError::interrupted(&*error).kind().error(error.to_string()))?;

        let code = grpc::status_code(body.trailers().unwrap_or(&parts.headers));
        let remedy = match code {
            Some(0) => {
                return grpc::uncompressed_message(&body.to_bytes())
                    .ok_or_else(|| "the response has no message".into());
            }
            Some(DEADLINE_EXCEEDED) if method == "Pull" => return Ok(Bytes::new()),
            Some(3 | 5) => "the subscription was not found or is invalid; check project_id and subscription",
            Some(7 | 16) => "access was denied; grant roles/pubsub.subscriber to the credentials",
            Some(8) => "a Pub/Sub quota is exhausted; raise the quota if this persists",
            Some(_) => "the call failed and will be retried",
            None => {
                return Err(ErrorKind::of_status(parts.status.as_u16())
                    .error(format!("the response has HTTP status {} and no gRPC status", parts.status)));
            }
        };
        Err(format!("gRPC status {}: {remedy}", code.unwrap_or_default()).into())
    }
}

// The fields that are used from the messages in `google/pubsub/v1/pubsub.proto`.

#[derive(Clone, PartialEq, Message)]
struct PullRequest {
    #[prost(string, tag = "1")]
    subscription: String,
    #[prost(int32, tag = "3")]
    max_messages: i32,
}

#[derive(Clone, PartialEq, Message)]
struct PullResponse {
    #[prost(message, repeated, tag = "1")]
    received_messages: Vec<ReceivedMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct ReceivedMessage {
    #[prost(string, tag = "1")]
    ack_id: String,
    #[prost(message, optional, tag = "2")]
    message: Option<PubsubMessage>,
}

#[derive(Clone, PartialEq, Message)]
struct PubsubMessage {
    #[prost(bytes = "vec", tag = "1")]
    data: Vec<u8>,
}

#[derive(Clone, PartialEq, Message)]
struct AcknowledgeRequest {
    #[prost(string, tag = "1")]
    subscription: String,
    #[prost(string, repeated, tag = "2")]
    ack_ids: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct ModifyAckDeadlineRequest {
    #[prost(string, tag = "1")]
    subscription: String,
    #[prost(int32, tag = "3")]
    ack_deadline_seconds: i32,
    #[prost(string, repeated, tag = "4")]
    ack_ids: Vec<String>,
}
