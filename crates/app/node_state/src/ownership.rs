//! Formats a key's ownership for the API: its owner, how it was acquired, and the next candidates.

use cluster::Basis;
use cluster::ownership::{CandidateInfo, Owner, Phase, StartReason};
use scrape::Target;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The state of a key on a node that only marks its series stale.
pub const NOT_DISCOVERED: &str = "no longer discovered here";

/// A node's view of a key, in the format of the API and of the peer response.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct View {
    /// The node whose view this is.
    pub node: String,
    /// The key's phase on that node. It is text, because other releases may have other phases.
    pub stands: String,
    /// The node that should own the key.
    pub proposes: String,
    /// The rule that proposes it.
    pub because: String,
    /// When the node acquired the key, in RFC 3339.
    pub since: Option<String>,
    /// How it acquired the key.
    pub reason: String,
    /// The targets of the key in the API's format, if the node holds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub targets: Option<Vec<Value>>,
}

impl View {
    /// Whether the node owns the key.
    pub fn is_held(&self) -> bool {
        self.stands == phase(Phase::Held)
    }
}

/// A node that may own a key.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Candidate {
    /// Its name.
    pub node: String,
    /// The rule that proposes it.
    pub because: &'static str,
    /// Whether it has discovered the target.
    pub knows_target: bool,
}

/// The claim domain of a target: its pool's, unless it has inherited that of another component.
pub fn claim_domain(pool: &str, target: &Target) -> String {
    let component = cluster::domain_without_rank(pool);
    format!("{}{}", target.domain.as_deref().unwrap_or(component), &pool[component.len()..])
}

/// Adds a key's ownership details to a target. Does nothing without clustering.
pub fn add_ownership(target: &mut Value, owner: Option<&Owner>) {
    let Some(owner) = owner else { return };
    target["ownerReason"] = reason(owner).into();
    target["ownerSince"] = owner.since_ms.map(format_timestamp).into();
    target["placedBy"] = basis(owner.basis).into();
    if let Some(last) = &owner.last_move {
        let direction = if last.arrived { "from" } else { "to" };
        target["lastMove"] = json!({ "at": format_timestamp(last.at_ms), direction: last.peer.as_deref().unwrap_or_default() });
    }
}

/// Formats a node's view of a key.
pub fn view(node: &str, owner: &Owner) -> View {
    View {
        node: node.to_owned(),
        stands: phase(owner.phase).to_owned(),
        proposes: owner.proposed.as_deref().unwrap_or_default().to_owned(),
        because: basis(owner.basis).to_owned(),
        since: owner.since_ms.map(format_timestamp),
        reason: reason(owner),
        targets: None,
    }
}

/// Formats a candidate for a key.
pub fn candidate(info: &CandidateInfo) -> Candidate {
    Candidate { node: info.name.to_string(), because: basis(info.basis), knows_target: info.discovered }
}

/// Describes whether a target is scraped from its own zone.
pub fn compare_zones(target_zone: &str, owner_zone: &str) -> String {
    match target_zone == owner_zone {
        true => format!("{target_zone}, same as its node: targets prefer a node in their zone"),
        false => format!(
            "{target_zone}, but its node is in {owner_zone}: load balancing and replica spreading take precedence"
        ),
    }
}

/// Milliseconds since the epoch as RFC 3339.
pub fn format_timestamp(ms: u64) -> String {
    let at = i64::try_from(ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    at.unwrap_or_default().to_string()
}

/// The rule that proposes a node, as the API names it.
pub fn basis(basis: Basis) -> &'static str {
    match basis {
        Basis::Ring => "ring",
        Basis::Table => "table",
        Basis::Backup => "backup",
        Basis::Fallback => "fallback",
    }
}

fn phase(phase: Phase) -> &'static str {
    match phase {
        Phase::Idle => "left to others",
        Phase::Wanting => "being claimed",
        Phase::Held => "held",
        Phase::Left => NOT_DISCOVERED,
        Phase::Releasing => "being stopped for another node",
        Phase::Granted => "on its way to another node",
    }
}

/// Describes how the owner acquired the key. Empty if it is not held.
fn reason(owner: &Owner) -> String {
    match &owner.reason {
        None => String::new(),
        Some(StartReason::Free { left: None }) => "it had no owner".to_owned(),
        Some(StartReason::Free { left: Some(departed) }) => format!("its intended owner {departed} is gone"),
        Some(StartReason::Handover { from }) => format!("taken over from {from}"),
        Some(StartReason::Returned { by }) => format!("{by} did not accept it"),
        Some(StartReason::Rescheduled) => "its interval changed".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use cluster::ownership::Move;

    use super::*;

    fn owner(reason: Option<StartReason>) -> Owner {
        let last_move = Some(Move { at_ms: 1_700_000_000_000, arrived: true, peer: Some("b".into()) });
        let since_ms = reason.as_ref().map(|_| 1_700_000_000_500);
        Owner {
            domain: "d".into(),
            key: 1,
            phase: Phase::Held,
            proposed: Some("a".into()),
            basis: Basis::Table,
            since_ms,
            reason,
            last_move,
        }
    }

    #[test]
    fn target_gets_ownership_time_and_reason() {
        let mut target = json!({});
        add_ownership(&mut target, Some(&owner(Some(StartReason::Handover { from: "b".into() }))));
        let expected = json!({
            "ownerReason": "taken over from b",
            "ownerSince": "2023-11-14T22:13:20.5Z",
            "placedBy": "table",
            "lastMove": { "at": "2023-11-14T22:13:20Z", "from": "b" },
        });
        assert_eq!(target, expected);
    }

    #[test]
    fn view_of_unowned_key_names_the_proposed_node() {
        let view = view("c", &Owner { phase: Phase::Idle, ..owner(None) });
        let expected = json!({
            "node": "c", "stands": "left to others", "proposes": "a", "because": "table",
            "since": null, "reason": "",
        });
        assert_eq!(json!(view), expected);
    }
}
