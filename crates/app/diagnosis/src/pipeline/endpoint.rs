//! Adds the endpoints of a `prometheus.remote_write` to a pipeline, with the state of their queues.

use std::collections::HashMap;
use std::time::Duration;

use component::{EndpointCondition, EndpointReport, HealthCause, HealthState};
use model::LabelsBuilder;
use model::relabel::NameScheme;
use node_state::advice;
use node_state::numbers::number;
use prometheus_components::remote_write::Arguments;
use runtime::ComponentInfo;
use xxhash_rust::xxh3::xxh3_64;

use super::{Action, Endpoint, OperationId, PipelineBuilder, StepId};
use crate::report::{Outcome, Stage, Step};
use crate::rules::RuleChain;

/// A queue has a backlog if it is behind by this much more than a scrape interval.
pub(crate) const MAX_LAG: Duration = Duration::from_secs(60);

/// The step at which the series of each tenant of an endpoint end.
pub(super) struct TenantSteps {
    label: String,
    default: String,
    state: EndpointState,
    known: HashMap<String, StepId>,
}

impl TenantSteps {
    pub fn step_for(&mut self, labels: &LabelsBuilder, steps: &mut Vec<Step>) -> StepId {
        let tenant = labels.get(&self.label).unwrap_or(&self.default);
        *self.known.entry(tenant.to_owned()).or_insert_with(|| {
            steps.push(self.state.delivery(Some(tenant)));
            StepId(steps.len() - 1)
        })
    }

    pub fn contains(&self, step: StepId) -> bool {
        self.known.values().any(|known| *known == step)
    }
}

/// What is known about an endpoint.
#[derive(Clone)]
pub(crate) struct EndpointState {
    pub report: EndpointReport,
    pub location: String,
    /// The time between the items of the subject.
    pub interval: Duration,
    /// The scraped source of the items, if they have one.
    pub source: Option<u64>,
}

impl EndpointState {
    /// Describes what happens to the items of a tenant. Receivers do not respond for each item.
    pub fn delivery(&self, tenant: Option<&str>) -> Step {
        let EndpointReport { url, delivered, .. } = &self.report;
        let of_tenant = tenant.map(|tenant| format!(" of the tenant {tenant:?}")).unwrap_or_default();

        let step = self
            .failure(tenant)
            .or_else(|| self.backlog())
            .or_else(|| self.rejection(Outcome::Unconfirmed).filter(|_| self.is_rejecting()));
        let step = step.unwrap_or_else(|| match delivered {
            0 => Step::new(
                Stage::Queue,
                Outcome::Pending,
                format!("the first request to {url} is still queued"),
            )
            .with_remedy("Wait for batch_send_deadline."),
            _ => Step::passed(Stage::Receiver, format!("{url} accepts the requests{of_tenant}")),
        });
        step.at(&self.location)
    }

    fn failure(&self, tenant: Option<&str>) -> Option<Step> {
        let EndpointReport { url, items, failure, delayed_tenants, fails_only_for_tenants, .. } =
            &self.report;
        let step = |outcome, state: &str, error: &component::ClassifiedError, remedy| {
            let remedy = advice::for_error(error.kind, &error.message).unwrap_or(remedy);
            Step::new(Stage::Receiver, outcome, format!("the endpoint {url} {state}: {error}"))
                .with_remedy(remedy)
        };

        if let Some((name, error)) = delayed_tenants.iter().find(|(name, _)| Some(&**name) == tenant) {
            return Some(step(
                Outcome::NotSent,
                &format!("fails for the tenant {name:?}"),
                error,
                "Check the backend.",
            ));
        }
        let (condition, error) = failure.as_ref()?;
        Some(match condition {
            EndpointCondition::Failing if *fails_only_for_tenants && tenant.is_some() => return None,
            EndpointCondition::Failing
                if *fails_only_for_tenants && delayed_tenants.iter().all(|(name, _)| !name.is_empty()) =>
            {
                step(Outcome::Unconfirmed, "fails for some tenants", error, "Check the backend.")
            }
            EndpointCondition::Failing => step(Outcome::NotSent, "fails", error, "Check the backend."),
            EndpointCondition::RateLimited => {
                step(Outcome::Pending, "is rate limited", error, "Raise the limit, or send less.")
            }
            EndpointCondition::Rejecting | EndpointCondition::RejectingLargeShare => step(
                Outcome::Unconfirmed,
                &format!("has rejected {items}"),
                error,
                "Fix the cause that the backend names.",
            ),
        })
    }

    fn backlog(&self) -> Option<Step> {
        let EndpointReport { url, shared_lag, pending, overdue_sources, .. } = &self.report;
        if *shared_lag <= MAX_LAG + self.interval || *pending == 0 {
            return None;
        }

        let lag = shared_lag.as_secs();
        match self.source.filter(|_| !overdue_sources.is_empty()) {
            None => Some(
                Step::new(Stage::Queue, Outcome::Pending, format!("the queue for {url} is {lag} s behind"))
                    .with_remedy("If the lag grows, check the backend's latency and max_shards."),
            ),
            Some(source) => overdue_sources.contains(&source).then(|| {
                let text = format!(
                    "the samples for {url} wait until another node has sent earlier ones of the target"
                );
                Step::new(Stage::Queue, Outcome::Pending, text)
                    .with_remedy("Check that node with collector cluster delivery.")
            }),
        }
    }

    /// Whether the last rejection can concern the last scrape. Health omits one that a success has followed.
    fn is_rejecting(&self) -> bool {
        let is_recent = |(age, _): &(Duration, _)| *age <= self.interval + MAX_LAG;
        self.report.items == self_metrics::items::SAMPLES
            && self.report.last_rejection.as_ref().is_some_and(is_recent)
    }

    fn rejection(&self, outcome: Outcome) -> Option<Step> {
        let (age, error) = self.report.last_rejection.as_ref()?;
        let age = syntax::format_duration(Duration::from_secs(age.as_secs()));
        let text = format!("the endpoint {} rejected samples {age} ago: {error}", self.report.url);
        Some(Step::new(Stage::Receiver, outcome, text).with_remedy("Fix the cause that the backend names."))
    }
}

/// Reports a writer whose own error leaves the state of its endpoints unknown.
pub(crate) fn unknown_delivery(writer: &ComponentInfo) -> Step {
    Step::new(Stage::Queue, Outcome::Unconfirmed, format!("{} reports: {}", writer.id, writer.health.message))
}

/// Whether a writer has an error that is not about single endpoints.
pub(crate) fn has_own_error(writer: &ComponentInfo) -> bool {
    writer.health.state >= HealthState::Unhealthy && !matches!(writer.health.cause, HealthCause::Endpoints(_))
}

impl PipelineBuilder<'_> {
    pub(super) fn add_writer(&mut self, writer: &ComponentInfo, arguments: &Arguments) -> OperationId {
        let this_node = self.this_node;
        if arguments.endpoint.is_empty() {
            let step = Step::failed(Stage::Forwarding, format!("{} has no endpoint", writer.id));
            return self.add_end(step.at(&writer.location).with_remedy("Add an endpoint block."));
        }

        let owner = format!("write_relabel_config in {}", writer.id);
        let mut endpoints = Vec::new();
        for (index, endpoint) in arguments.endpoint.iter().enumerate() {
            let chain = RuleChain::of_blocks(&endpoint.write_relabel_config, NameScheme::Utf8);
            let locate = |rule| {
                this_node
                    .controller
                    .block_location(&writer.id, &[("endpoint", index), ("write_relabel_config", rule)])
            };
            let rules = self.add_rules(Stage::WriteRules, &owner, chain, locate);

            let state = self.take_state(writer, arguments, index);
            let queue = self.add_queue(writer, &arguments.endpoint[index], index, state.as_ref());
            let labels =
                self.add_operation(Action::AddMissingLabels(arguments.external_labels.clone()), None);

            // The error quotes a series as it enters the writer.
            let rejection = self.add_rejection(writer, state.as_ref());
            self.connect(rejection, vec![labels]);
            self.connect(labels, vec![rules]);
            self.connect(rules, vec![queue]);
            endpoints.push(rejection);
        }

        let operation = self.add_operation(Action::Pass, None);
        self.connect(operation, endpoints);
        operation
    }

    fn add_rejection(&mut self, writer: &ComponentInfo, state: Option<&EndpointState>) -> OperationId {
        // An old rejection can still be the cause, because a sample with a fixed timestamp is sent only once.
        let rejection = state.and_then(|state| {
            let outcome = if state.is_rejecting() { Outcome::NotSent } else { Outcome::Unconfirmed };
            state.rejection(outcome).zip(state.report.last_rejection.clone())
        });
        let Some((step, (_, error))) = rejection else { return self.add_operation(Action::Pass, None) };

        let end = self.add_step(step.at(&writer.location));
        self.add_operation(Action::RejectQuoted(error.message, end), None)
    }

    fn add_queue(
        &mut self,
        writer: &ComponentInfo,
        endpoint: &prometheus_components::remote_write::Endpoint,
        index: usize,
        state: Option<&EndpointState>,
    ) -> OperationId {
        let location =
            self.this_node.controller.block_location(&writer.id, &[("endpoint", index)]).unwrap_or_default();

        let collision = self.add_collision(Stage::Forwarding, &writer.id, &location);

        let native =
            Step::failed(Stage::WriteRules, format!("{} does not send native histograms", writer.id));
        let native = native.at(&location).with_remedy("Set send_native_histograms = true in the endpoint.");
        let native = if endpoint.send_native_histograms {
            state.and_then(|state| self.unsupported_histograms(writer, state))
        } else {
            Some(native)
        };
        let native_histogram = native.map(|step| self.add_step(step));

        let passage = state.map(|EndpointState { report, .. }| {
            let [pending, mut lost] = [report.pending, report.lost - report.unconfirmed].map(number);
            if report.unconfirmed > 0 {
                lost = format!("{lost}; {} more are unconfirmed", number(report.unconfirmed));
            }
            self.add_step(Step::passed(
                Stage::Queue,
                format!("{} has {pending} samples pending, and has lost {lost}", writer.id),
            ))
        });

        let state = state.filter(|_| !has_own_error(writer));
        let delivery = self.add_step(
            state.map_or_else(|| unknown_delivery(writer).at(&location), |state| state.delivery(None)),
        );
        let tenants = endpoint.tenant.as_ref().zip(state).map(|(tenant, state)| TenantSteps {
            label: tenant.label.clone(),
            default: tenant.default.clone(),
            state: state.clone(),
            known: HashMap::new(),
        });

        let tenant = endpoint.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("x-scope-orgid"));
        let tenant = tenant.map_or("", |(_, value)| value.expose());
        let destination = xxh3_64(format!("{} {tenant}", endpoint.url.identity()).as_bytes());
        self.add_operation(
            Action::Send(Endpoint { destination, delivery, collision, native_histogram, tenants }),
            passage,
        )
    }

    /// Reports an endpoint that drops native histograms which its protocol or its backend does not accept.
    fn unsupported_histograms(&self, writer: &ComponentInfo, state: &EndpointState) -> Option<Step> {
        let url = &state.report.url;
        let losses = self.this_node.flows.ongoing_losses(&self.this_node.controller);
        losses.iter().find(|loss| {
            (&loss.component, &loss.destination, loss.cause)
                == (&writer.id, url, self_metrics::LossCause::Unsupported)
        })?;

        // Under remote write 1.0, only those with custom buckets are dropped.
        let has_custom_buckets = self.scrape.is_some_and(|(target, _)| target.histograms.convert_classic);
        let outcome = if has_custom_buckets { Outcome::NotSent } else { Outcome::Unconfirmed };
        let step = Step::new(
            Stage::WriteRules,
            outcome,
            format!("the endpoint {url} does not accept some native histograms"),
        );
        Some(step.at(&state.location).with_remedy(
            "Enable them in the backend. For custom buckets, set protobuf_message to remote write 2.0.",
        ))
    }

    /// Removes the report of an endpoint. Unnamed endpoints with the same URL are listed in their order.
    fn take_state(
        &mut self,
        writer: &ComponentInfo,
        arguments: &Arguments,
        index: usize,
    ) -> Option<EndpointState> {
        let endpoint = &arguments.endpoint[index];
        let position = self.endpoints.iter().position(|(id, report)| {
            let is_named = arguments.endpoint.iter().any(|other| other.name == report.name);
            let has_url = endpoint.name.is_empty() && !is_named && report.url == endpoint.url.to_string();
            *id == writer.id && (report.name == endpoint.name || has_url)
        })?;

        Some(EndpointState {
            report: self.endpoints.remove(position).1,
            location: self
                .this_node
                .controller
                .block_location(&writer.id, &[("endpoint", index)])
                .unwrap_or_default(),
            interval: self.interval,
            source: self.scrape.map(|(target, _)| target.source()),
        })
    }
}
