//! The relabeling playground: applies edited rules to a component's real input, without changing anything.
//!
//! Secrets are masked in the input before any rule runs. Otherwise a rule could copy a secret to another
//! label, or reveal it by whether a regular expression matches.

mod evaluation;
mod input;
mod label_text;
mod rule_text;
mod test_case;
#[cfg(test)]
mod tests;

use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::extract::{Path, RawQuery, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use model::Labels;
use model::relabel::Rule;
use node_state::listing::contains_all_words;
use node_state::origin;
use node_state::target_labels::{HIDDEN, example_id};
use serde::Serialize;
use serde_json::json;
use tokio::sync::Semaphore;

use crate::{Api, error_response, respond_on_data_runtime, success};
use evaluation::Evaluator;
pub(crate) use evaluation::{Comparison, Difference, Outcome, Trace};
pub(crate) use input::InputKind;
use input::Inputs;
pub(crate) use label_text::format as format_labels;
pub(crate) use rule_text::Finding;
pub(crate) use test_case::TestCase;

/// The time limit of an experiment, which covers compiling the rules, finding the example, and counting.
const TIME_LIMIT: Duration = Duration::from_secs(4);
/// Limits the evaluations, each of which occupies a core.
static EVALUATIONS: Semaphore = Semaphore::const_new(2);
/// How long a request waits for other evaluations.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(10);

/// The parameters of a request.
#[derive(Debug, Default)]
pub(crate) struct Experiment {
    /// The edited rules. `None` selects the running ones.
    pub rules: Option<String>,
    /// An example that the user has entered. It takes precedence over `q` and `example`.
    pub labels: String,
    /// Words that the example must contain. They take precedence over `example`.
    pub q: String,
    /// The [`example_id`] of the example.
    pub example: String,
}

impl Experiment {
    /// Reads the parameters of a query or form.
    pub fn from_parameters(parameters: impl IntoIterator<Item = (String, String)>) -> Self {
        let mut experiment = Self::default();
        for (name, value) in parameters {
            match &*name {
                "rules" => experiment.rules = Some(value),
                "labels" => experiment.labels = value,
                "q" => experiment.q = value,
                "example" => experiment.example = value,
                _ => {}
            }
        }
        experiment
    }
}

/// The result of an experiment.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    pub kind: InputKind,
    /// The text that was evaluated.
    #[serde(skip)]
    pub text: String,
    /// The errors and warnings in that text.
    pub findings: Vec<Finding>,
    /// The formatted rules, unless they have errors.
    pub rules: Option<String>,
    /// Whether they contain the mask of a secret in the running rules.
    pub has_masked_secrets: bool,
    /// The effect of each rule on one input.
    pub example: Option<Trace>,
    /// The effect on all inputs.
    pub counts: Comparison,
    pub test: Option<TestCase>,
}

/// Why there is no report.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum ReportFailure {
    UnknownComponent,
    Busy,
}

impl ReportFailure {
    /// The message for [`ReportFailure::Busy`].
    pub const BUSY: &str = "Other playground requests are still running. Try again.";
}

/// Handles `/api/v1/relabel/{id}`. The parameters are in the query of a GET or the form of a POST.
pub(crate) async fn evaluate(
    State(api): State<Api>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
    form: Bytes,
) -> Response {
    let query = query.unwrap_or_default();
    let parameters = [query.as_bytes(), &form].into_iter().flat_map(url::form_urlencoded::parse);
    let experiment = Experiment::from_parameters(parameters.map(|(name, value)| (name.into(), value.into())));

    let data = api.data_runtime.clone();
    let response = async move {
        match run(&api, &id, &experiment).await {
            Ok(report) => axum::Json(success(json!(report), Vec::new())).into_response(),
            Err(ReportFailure::Busy) => {
                error_response(StatusCode::SERVICE_UNAVAILABLE, "unavailable", ReportFailure::BUSY)
            }
            Err(ReportFailure::UnknownComponent) => {
                let error =
                    format!("{id:?} is not a running discovery.relabel, prometheus.relabel or loki.relabel");
                error_response(StatusCode::NOT_FOUND, "not_found", &error)
            }
        }
    };
    respond_on_data_runtime(&data, response).await
}

/// Runs an experiment. It blocks the thread for up to a few seconds.
pub(crate) async fn run(api: &Api, id: &str, experiment: &Experiment) -> Result<Report, ReportFailure> {
    let components = api.controller.components();
    let component = components.iter().find(|info| info.id == id).ok_or(ReportFailure::UnknownComponent)?;
    let kind = InputKind::of_component(&component.name).ok_or(ReportFailure::UnknownComponent)?;
    let running = origin::exported_rules(&api.controller, id).ok_or(ReportFailure::UnknownComponent)?;

    let Ok(Ok(_permit)) = tokio::time::timeout(QUEUE_TIMEOUT, EVALUATIONS.acquire()).await else {
        return Err(ReportFailure::Busy);
    };

    let deadline = Instant::now() + TIME_LIMIT;

    let has_secrets = running.configs().any(|config| rule_text::masked(config) != *config);
    // The baseline is masked like the displayed text, so that unedited rules never differ from it.
    let running: Vec<_> = running.configs().map(rule_text::masked).collect();
    let text = experiment.rules.clone().unwrap_or_else(|| rule_text::format(&running));
    let running: Vec<Rule> =
        running.into_iter().filter_map(|config| Rule::new(config, kind.name_scheme()).ok()).collect();
    let edited = rule_text::parse(&text, kind.name_scheme(), deadline);

    let inputs = Inputs::collect(api, &components, id, kind);
    let example = select_example(&inputs, experiment, deadline);
    let example = example.map(|labels| Evaluator { kind, deadline }.trace(&edited.rules, labels));
    let counts = Evaluator { kind, deadline }.compare(&running, &edited.rules, &inputs);

    let rules = edited.formatted;
    let test = match (&rules, &example) {
        (Some(rules), Some(example)) if Instant::now() < deadline => {
            let subject = test_case::Subject { api, components: &components, component, kind, deadline };
            subject.test_case(rules, &edited.rules, example, &inputs).await
        }
        _ => None,
    };

    let has_masked_secrets = has_secrets && rules.as_ref().is_some_and(|rules| rules.contains(HIDDEN));
    Ok(Report { kind, text, findings: edited.findings, rules, has_masked_secrets, example, counts, test })
}

fn select_example(inputs: &Inputs, experiment: &Experiment, deadline: Instant) -> Option<Labels> {
    let entered = label_text::parse(&experiment.labels);
    if !entered.is_empty() {
        return Some(entered);
    }

    let mut candidates = inputs.iter().take_while(|_| Instant::now() < deadline).flatten();
    if !experiment.q.is_empty() {
        return candidates.find(|labels| contains_all_words(&labels.to_string(), &experiment.q));
    }

    // A link may name a target that has since disappeared.
    let first = candidates.next()?;
    if experiment.example.is_empty() || example_id(&first) == experiment.example {
        return Some(first);
    }
    candidates.find(|labels| example_id(labels) == experiment.example).or(Some(first))
}
