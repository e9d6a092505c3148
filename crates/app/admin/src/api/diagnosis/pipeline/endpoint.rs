//! Adds the endpoints of a `prometheus.remote_write` to a pipeline, with the state of their queues.

use component::{EndpointCondition, HealthCause, HealthState};
use model::relabel::NameScheme;
use prometheus_components::remote_write::Arguments;
use runtime::ComponentInfo;
use xxhash_rust::xxh3::xxh3_64;

use super::{Action, Endpoint, OperationId, PipelineBuilder};
use crate::advice;
use crate::api::delivery::EndpointStatus;
use crate::api::diagnosis::rejections::Rejection;
use crate::api::diagnosis::report::{Outcome, Stage, Step};
use crate::api::diagnosis::rules::RuleChain;
use crate::ui::number;

/// A queue has a backlog if it is behind by this much more than a scrape interval.
const MAX_LAG_SECONDS: u64 = 60;

impl PipelineBuilder<'_> {
    pub(super) fn add_writer(&mut self, writer: &ComponentInfo, arguments: &Arguments) -> OperationId {
        let api = self.api;
        if arguments.endpoint.is_empty() {
            let step = Step::failed(Stage::Forwarding, format!("{} has no endpoint", writer.id));
            return self.add_end(step.at(&writer.location).with_remedy("Add an endpoint block."));
        }

        let owner = format!("write_relabel_config in {}", writer.id);
        let mut endpoints = Vec::new();
        for (index, endpoint) in arguments.endpoint.iter().enumerate() {
            let chain = RuleChain::of_blocks(&endpoint.write_relabel_config, NameScheme::Utf8);
            let locate = |rule| {
                api.controller
                    .block_location(&writer.id, &[("endpoint", index), ("write_relabel_config", rule)])
            };
            let rules = self.add_rules(Stage::WriteRules, &owner, chain, locate);

            let status = self.take_status(writer, arguments, index);
            let queue = self.add_queue(writer, arguments, index, status.as_ref());
            let labels =
                self.add_operation(Action::AddMissingLabels(arguments.external_labels.clone()), None);

            // The error quotes a series as it enters the writer.
            let rejection = self.add_rejection(writer, &endpoint.url.to_string(), status.as_ref());
            self.connect(rejection, vec![labels]);
            self.connect(labels, vec![rules]);
            self.connect(rules, vec![queue]);
            endpoints.push(rejection);
        }

        let operation = self.add_operation(Action::Pass, None);
        self.connect(operation, endpoints);
        operation
    }

    fn last_rejection(&self, status: Option<&EndpointStatus>) -> Option<&Rejection> {
        let EndpointStatus { component, name, .. } = status?;
        self.rejections.iter().find(|rejection| rejection.writer == *component && rejection.endpoint == *name)
    }

    fn add_rejection(
        &mut self,
        writer: &ComponentInfo,
        url: &str,
        status: Option<&EndpointStatus>,
    ) -> OperationId {
        let Some(rejection) = self.last_rejection(status) else {
            return self.add_operation(Action::Pass, None);
        };

        // An old rejection can still be the cause, because a sample with a fixed timestamp is sent only once.
        let outcome =
            if rejection.is_recent(self.interval) { Outcome::NotSent } else { Outcome::Unconfirmed };
        let message = rejection.message.clone();
        let step = rejection.step(url, outcome).at(&writer.location);

        let end = self.add_step(step);
        self.add_operation(Action::RejectQuoted(message, end), None)
    }

    fn add_queue(
        &mut self,
        writer: &ComponentInfo,
        arguments: &Arguments,
        index: usize,
        status: Option<&EndpointStatus>,
    ) -> OperationId {
        let endpoint = &arguments.endpoint[index];
        let url = endpoint.url.to_string();
        let location =
            self.api.controller.block_location(&writer.id, &[("endpoint", index)]).unwrap_or_default();

        let collision = self.add_collision(Stage::Forwarding, &writer.id, &location);

        let native =
            Step::failed(Stage::WriteRules, format!("{} does not send native histograms", writer.id));
        let native = native.at(&location).with_remedy("Set send_native_histograms = true in the endpoint.");
        let native_histogram = (!endpoint.send_native_histograms).then(|| self.add_step(native));

        let passage = status.map(|status| {
            let certain = status.lost_samples.saturating_sub(status.unconfirmed_samples);
            let [pending, mut lost] = [status.waiting_samples, certain].map(number);
            if status.unconfirmed_samples > 0 {
                lost = format!("{lost}; {} more are unconfirmed", number(status.unconfirmed_samples));
            }

            self.add_step(Step::passed(
                Stage::Queue,
                format!("{} has {pending} samples pending, and has lost {lost}", writer.id),
            ))
        });

        let max_lag = MAX_LAG_SECONDS + self.interval.as_secs();
        let mut delivery = delivery(writer, &url, status, max_lag);
        if let Some(rejection) = self.last_rejection(status)
            && rejection.is_recent(self.interval)
            && delivery.outcome == Outcome::Sent
        {
            delivery = rejection.step(&url, Outcome::Unconfirmed);
        }
        let delivery = self.add_step(delivery.at(&location));

        let tenant = endpoint.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("x-scope-orgid"));
        let tenant = tenant.map_or("", |(_, value)| value.expose());
        let destination = xxh3_64(format!("{} {tenant}", endpoint.url.identity()).as_bytes());
        self.add_operation(
            Action::Send(Endpoint { destination, delivery, collision, native_histogram }),
            passage,
        )
    }

    /// Removes the status of an endpoint. Unnamed endpoints with the same URL are listed in their order.
    fn take_status(
        &mut self,
        writer: &ComponentInfo,
        arguments: &Arguments,
        index: usize,
    ) -> Option<EndpointStatus> {
        let endpoint = &arguments.endpoint[index];
        let base = |url: &str| {
            url::Url::parse(url)
                .ok()
                .map(|url| url[url::Position::BeforeHost..url::Position::AfterPath].to_owned())
        };

        let position = self.statuses.iter().position(|status| {
            let is_named = arguments.endpoint.iter().any(|other| other.name == status.name);
            let has_url =
                endpoint.name.is_empty() && !is_named && base(&status.url) == base(&endpoint.url.to_string());
            status.component == writer.id && (status.name == endpoint.name || has_url)
        })?;
        Some(self.statuses.remove(position))
    }
}

/// Describes what happens to the items in a queue. Receivers do not respond for each item.
pub(crate) fn delivery(
    writer: &ComponentInfo,
    url: &str,
    status: Option<&EndpointStatus>,
    max_lag: u64,
) -> Step {
    let health = &writer.health;
    let has_own_error =
        health.state >= HealthState::Unhealthy && !matches!(health.cause, HealthCause::Endpoints(_));
    let Some(status) = status.filter(|_| !has_own_error) else {
        return Step::new(
            Stage::Queue,
            Outcome::Unconfirmed,
            format!("{} reports: {}", writer.id, health.message),
        );
    };

    let failures =
        if let HealthCause::Endpoints(failures) = &health.cause { failures.as_slice() } else { &[] };
    if let Some(failure) = failures.iter().find(|failure| failure.name == status.name) {
        let rejected = format!("has rejected {}", status.items);
        let (outcome, state, remedy) = match failure.condition {
            EndpointCondition::Failing => (Outcome::NotSent, "fails", "Check the receiver."),
            EndpointCondition::RateLimited => {
                (Outcome::Pending, "is rate limited", "Raise the limit, or send less.")
            }
            EndpointCondition::Rejecting | EndpointCondition::RejectingLargeShare => {
                (Outcome::Unconfirmed, rejected.as_str(), "Fix the cause that the receiver names.")
            }
        };

        // The kind of error is that of the component, which can have several.
        let advice = advice::for_error(health.error_kind, &failure.error).filter(|_| failures.len() == 1);
        let text = format!("the endpoint {url} {state}: {}", failure.error);
        return Step::new(Stage::Receiver, outcome, text).with_remedy(advice.unwrap_or(remedy));
    }

    match status.behind_seconds.filter(|lag| *lag > max_lag && status.waiting_samples > 0) {
        Some(lag) => {
            Step::new(Stage::Queue, Outcome::Pending, format!("the queue for {url} is {lag} s behind"))
                .with_remedy("If the lag grows, check the receiver's latency and max_shards.")
        }
        None if status.sent_samples == 0 => {
            Step::new(Stage::Queue, Outcome::Pending, format!("the first request to {url} is still queued"))
                .with_remedy("Wait for batch_send_deadline.")
        }
        None => Step::passed(Stage::Receiver, format!("{url} accepts the requests")),
    }
}
