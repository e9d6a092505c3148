//! Groups the failing targets of a component by their reason, so that each reason gets its own advice.

use std::collections::BTreeSet;

use scrape::{FailureKind, Target, TargetStatus};
use serde::{Deserialize, Serialize};

use crate::target_labels::{NAMESPACE, POD, first_of};
use crate::{advice, listing};

/// The number of reasons that are kept for a component. The targets page lists all of them.
const MAX_CAUSES: usize = 10;
/// The number of targets that are named for a reason, which fits into a title.
pub const MAX_NAMES: usize = 3;
/// The length of a name. A target controls its own labels.
const MAX_NAME_CHARS: usize = 100;

/// One reason for which targets are down.
#[derive(Clone, Debug, Deserialize, PartialEq, Serialize)]
pub struct FailureCause {
    /// The number of targets.
    pub targets: u64,
    /// The first [`MAX_NAMES`] of their names: the pod with its namespace, or else the `instance` label.
    pub names: BTreeSet<String>,
    /// The error of one of them, without its address.
    pub error: String,
    /// A remedy, if the error is recognized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advice: Option<String>,
    /// The HTTP status of their responses, if that is the reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    /// Whether they respond, but exceed a limit of their job.
    #[serde(default, rename = "exceedsLimit")]
    pub exceeds_limit: bool,
    /// The nodes that scrape them.
    #[serde(default)]
    pub nodes: BTreeSet<String>,
    /// When the first of them went down.
    #[serde(default, rename = "sinceMs")]
    pub since_ms: Option<u64>,
}

impl FailureCause {
    /// Returns the reason for which a target is down.
    pub fn of_target(node: &str, target: &Target, status: &TargetStatus) -> Self {
        let advice = status.failure_kind.and_then(advice::for_scrape);

        // The address may be that of a proxy, such as the API server or an exporter.
        let discovered = target.discovered.to_builder();
        let name = match first_of(&discovered, &NAMESPACE).zip(first_of(&discovered, &POD)) {
            Some((namespace, pod)) => format!("{namespace}/{pod}"),
            None => target.labels.get("instance").unwrap_or_else(|| target.address()).to_owned(),
        };
        let name: String = syntax::redact_urls(&name).chars().take(MAX_NAME_CHARS).collect();

        Self {
            targets: 1,
            names: BTreeSet::from([name]),
            error: listing::cause(&target.url, &status.last_error),
            advice: advice.map(str::to_owned),
            status: if let Some(FailureKind::Status(code)) = status.failure_kind { Some(code) } else { None },
            exceeds_limit: status.failure_kind == Some(FailureKind::LimitExceeded),
            nodes: BTreeSet::from([node.to_owned()]),
            since_ms: u64::try_from(status.health_changed_at).ok(),
        }
    }

    /// Identifies this reason in a pool. It is equal for the reasons that [`extend`] merges.
    pub fn id(&self, pool: &str) -> String {
        let key = format!("{pool} {:?} {}", self.status, self.advice.as_ref().unwrap_or(&self.error));
        format!("{:08x}", xxhash_rust::xxh3::xxh3_64(key.as_bytes()) as u32)
    }

    /// Errors contain details such as sample counts, so those with the same remedy count as one reason.
    fn is_same(&self, other: &Self) -> bool {
        (&self.advice, self.status) == (&other.advice, other.status)
            && (self.advice.is_some() || self.error == other.error)
    }
}

/// Adds reasons to a list, which then starts with the most common one.
pub fn extend(causes: &mut Vec<FailureCause>, added: impl IntoIterator<Item = FailureCause>) {
    for cause in added {
        if let Some(known) = causes.iter_mut().find(|known| known.is_same(&cause)) {
            known.targets += cause.targets;
            known.nodes.extend(cause.nodes);
            known.since_ms = known.since_ms.into_iter().chain(cause.since_ms).min();

            // Keeping the lowest names makes them the same in all jobs that scrape these targets.
            known.names.extend(cause.names);
            while known.names.len() > MAX_NAMES {
                known.names.pop_last();
            }
        } else if causes.len() < MAX_CAUSES {
            causes.push(cause);
        }
    }

    causes.sort_by_key(|cause| std::cmp::Reverse(cause.targets));
}

#[cfg(test)]
mod tests {
    use scrape::FailureKind;

    use super::*;

    fn cause(address: &str, failure_kind: Option<FailureKind>, error: &str) -> FailureCause {
        let target =
            Target::new(&[("__address__", address)].into_iter().collect(), &scrape::Config::default());
        let status = TargetStatus {
            last_error: format!("http://{address}/metrics: {error}").into(),
            failure_kind,
            ..TargetStatus::default()
        };
        FailureCause::of_target("node", &target.unwrap(), &status)
    }

    #[test]
    fn each_reason_has_its_own_advice_and_count() {
        let mut causes = Vec::new();

        extend(
            &mut causes,
            [
                cause("a:1", Some(FailureKind::Status(404)), "server returned HTTP status 404 Not Found"),
                cause(
                    "b:1",
                    Some(FailureKind::Unparsable),
                    "failed to parse the response: line 1: expected a metric name in \"<html>\"",
                ),
                cause(
                    "c:1",
                    Some(FailureKind::Unparsable),
                    "failed to parse the response: line 7: expected a value in \"certificate\"",
                ),
                cause(
                    "d:1",
                    Some(FailureKind::Status(503)),
                    "server returned HTTP status 503 Service Unavailable",
                ),
                cause("e:1", None, "something new"),
                cause("f:1", None, "something new"),
                cause("g:1", None, "something new"),
            ],
        );

        let summary: Vec<(u64, &str)> = causes
            .iter()
            .map(|cause| (cause.targets, cause.advice.as_deref().map_or("", |advice| &advice[..19])))
            .collect();
        assert_eq!(
            summary,
            [(3, ""), (2, "The response is not"), (1, "The path does not e"), (1, "The target reports ")]
        );
        assert_eq!(Vec::from_iter(&causes[0].names), ["e:1", "f:1", "g:1"]);
    }
}
