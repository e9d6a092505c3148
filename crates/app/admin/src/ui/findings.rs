//! Renders problems and warnings, on the overview and on the pages of components.

use std::time::{Duration, UNIX_EPOCH};

use super::page::{self, Inline, Line, Part, ProblemView, State, link};
use super::{playground, query};
use crate::Api;
use crate::api::overview::findings::by_cause;
use crate::api::overview::report::{Finding, FindingKind, Severity};
use crate::api::playground::InputKind;
use crate::api::problems::{self, Problem};

/// The maximum number of listed findings.
const MAX_FINDINGS: usize = 20;
/// The maximum number of components, and of nodes, that are listed for a finding.
const MAX_SUBJECTS: usize = 5;
/// The number of jobs whose targets a link selects. Proxies commonly reject requests above 8 KiB.
const MAX_LINKED_CAUSES: usize = 500;

/// Returns the numbers of problems and of warnings on this node.
pub(super) fn local_counts(api: &Api) -> (usize, usize) {
    let (warnings, problems): (Vec<_>, Vec<_>) =
        problems::local_problems(api).into_iter().partition(Problem::is_warning);

    (by_cause(&problems).len(), by_cause(&warnings).len())
}

/// Lists findings in full.
pub(super) fn problem_list(api: &Api, findings: &[Finding]) -> Part {
    Part::Problems(views(api, findings), findings.len().saturating_sub(MAX_FINDINGS))
}

/// Lists findings behind a one-line summary.
pub(super) fn warning_list(api: &Api, findings: &[Finding]) -> Part {
    Part::Warnings(views(api, findings), findings.len().saturating_sub(MAX_FINDINGS))
}

fn views(api: &Api, findings: &[Finding]) -> Vec<ProblemView> {
    let nodes = api.cluster.as_ref().map_or(1, |cluster| cluster.peers().len());

    let view = |finding: &Finding| ProblemView {
        state: if finding.state == Severity::Unhealthy { State::Unhealthy } else { State::Degraded },
        title: finding.title.clone(),
        subject: subject(finding, nodes),
        error: finding.error.clone(),
        since: finding.since_ms.map(|ms| UNIX_EPOCH + Duration::from_millis(ms)),
        impact: finding.impact.clone(),
        advice: finding.advice.clone(),
        details_link: details_link(finding),
    };
    findings.iter().take(MAX_FINDINGS).map(view).collect()
}

/// Lists the affected components and nodes.
fn subject(finding: &Finding, nodes: usize) -> Line {
    let mut subject = component_links(&finding.components, |id| page::component(id));

    subject.push(Inline::Text(match finding.nodes.len() {
        _ if nodes == 1 => String::new(),
        affected if affected == nodes && nodes > 2 => format!(" on all {nodes} nodes"),
        affected if affected > MAX_SUBJECTS => {
            format!(" on {} and {} more", finding.nodes[..MAX_SUBJECTS].join(", "), affected - MAX_SUBJECTS)
        }
        _ => format!(" on {}", finding.nodes.join(", ")),
    }));
    subject
}

/// Links to the first components, and counts the others.
pub(super) fn component_links(ids: &[String], to_link: impl Fn(&String) -> Inline) -> Line {
    let mut line = page::join_inlines(ids.iter().take(MAX_SUBJECTS).map(to_link), ", ");

    if ids.len() > MAX_SUBJECTS {
        line.push(Inline::Text(format!(" and {} more", ids.len() - MAX_SUBJECTS)));
    }
    line
}

/// Links to the page on which a finding can be examined.
fn details_link(finding: &Finding) -> Option<Inline> {
    match (finding.kind, finding.components.as_slice()) {
        (FindingKind::DifferentConfigurations, _) => Some(link("/config", "Compare the nodes")),
        (FindingKind::Targets, _) => {
            let causes = finding.cause_ids[..finding.cause_ids.len().min(MAX_LINKED_CAUSES)].join(".");
            Some(link(query("/targets", [("health", "down"), ("cause", &causes)]), "Show these targets"))
        }
        (FindingKind::DeadLetters, _) => Some(link("/#section-dead-letters", "Show the dead letters")),
        (FindingKind::Loss, _) => Some(link("/history", "Show the history")),
        (FindingKind::DeadEnd, [id, ..]) => {
            let (name, _label) = id.rsplit('/').next()?.rsplit_once('.')?;
            InputKind::of_component(name).map(|_| link(playground::location(id, ""), "Try other rules"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestNode;
    use crate::ui::html;

    #[tokio::test]
    async fn warnings_are_folded_and_their_markup_stays_text() {
        let node = TestNode::start("prometheus.echo \"out\" { }").await;
        let warning = Finding {
            state: Severity::Degraded,
            kind: FindingKind::Other,
            title: "<img>".to_owned(),
            components: vec!["<img>".to_owned()],
            nodes: Vec::new(),
            error: "<img>".to_owned(),
            impact: String::new(),
            advice: None,
            since_ms: None,
            cause_ids: Vec::new(),
        };

        let html = html::render(&[warning_list(&node.api, &[warning])], "");

        assert!(html.contains("<details id=\"warnings\"><summary>"), "{html}");
        assert!(html.contains("&lt;img&gt;") && !html.contains("<img>"), "{html}");
    }
}
