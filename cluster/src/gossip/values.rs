//! Converts a record to and from gossip's keys and values.

use chitchat::NodeState;

use crate::{
    auth::{KeyId, KeyIds},
    membership::{Backlogs, Identity, MAX_NAME_BYTES, Phase, Record, Side, State},
    ownership::KeysDigest,
    placement::Version,
    transport::wire::sanitize,
};

pub(super) fn key_values(record: &Record) -> Vec<(String, String)> {
    let targets =
        record.targets.map(|targets| ("targets", format!("{}:{:016x}", targets.count, targets.sum)));

    let key_ids =
        record.key_ids.map(|ids| ("key_ids", Vec::from_iter(ids.iter().map(|id| id.to_string())).join(" ")));

    // The counter comes last: gossip spreads values in the order in which they were set.
    let others = [
        ("state", record.state.as_str().to_owned()),
        ("phase", record.phase.number().to_string()),
        ("ready", record.ready.to_string()),
        ("left", record.left.to_string()),
        ("version", record.version.clone()),
        ("config_hash", record.config_hash.clone()),
        ("full_config_hash", record.full_config_hash.clone()),
        ("placement", format!("{} {}", record.placement.epoch, record.placement.digest)),
        ("load", record.load.to_string()),
        ("zone", record.zone.clone()),
        ("internal_keys", record.internal_keys.to_string()),
        ("uncompared_keys", record.uncompared_keys.to_string()),
        ("has_stalled", record.has_stalled.to_string()),
        ("side", record.side.number().to_string()),
        ("is_seed", record.is_seed.to_string()),
        ("policy", record.policy.to_string()),
        ("backlogs", record.backlogs.to_string()),
        ("counter", record.counter.to_string()),
    ];

    targets.into_iter().chain(key_ids).chain(others).map(|(key, value)| (key.to_owned(), value)).collect()
}

/// Parses a digest written by `key_values`.
fn digest(text: &str) -> Option<KeysDigest> {
    let (count, sum) = text.split_once(':')?;
    Some(KeysDigest { count: count.parse().ok()?, sum: u64::from_str_radix(sum, 16).ok()? })
}

/// The record, once it has arrived completely.
pub(super) fn record(identity: Identity, state: &NodeState) -> Option<Record> {
    if identity.name.is_empty() || identity.name.len() > MAX_NAME_BYTES {
        return None;
    }

    let state_name = state.get("state")?;
    Some(Record {
        identity,
        state: State::ALL.into_iter().find(|state| state.as_str() == state_name)?,
        phase: Phase::from_number(state.get("phase")?.parse().ok()?)?,
        ready: state.get("ready")? == "true",
        left: state.get("left")? == "true",
        counter: state.get("counter")?.parse().ok()?,
        version: sanitize(state.get("version")?),
        config_hash: sanitize(state.get("config_hash")?),
        full_config_hash: state.get("full_config_hash").map(sanitize).unwrap_or_default(),
        placement: state.get("placement").and_then(placement).unwrap_or_default(),
        load: state.get("load").and_then(|load| load.parse().ok()).unwrap_or_default(),
        zone: state.get("zone").map(sanitize).unwrap_or_default(),
        targets: state.get("targets").and_then(digest),
        has_stalled: state.get("has_stalled") == Some("true"),
        side: state.get("side").and_then(|side| side.parse().ok()).map(Side::from_number).unwrap_or_default(),
        is_seed: state.get("is_seed") == Some("true"),
        key_ids: state.get("key_ids").and_then(key_ids),
        internal_keys: state.get("internal_keys").and_then(|keys| keys.parse().ok()).unwrap_or_default(),
        uncompared_keys: state.get("uncompared_keys").and_then(|keys| keys.parse().ok()).unwrap_or_default(),
        policy: state.get("policy").and_then(|policy| policy.parse().ok()).unwrap_or_default(),
        backlogs: state.get("backlogs").map_or(Backlogs::Unknown, Backlogs::parse),
    })
}

fn key_ids(text: &str) -> Option<KeyIds> {
    let mut ids = text.split(' ').map_while(|id| u16::from_str_radix(id, 16).ok()).map(KeyId);
    Some(KeyIds { active: ids.next()?, secondary: ids.next() })
}

fn placement(text: &str) -> Option<Version> {
    let (epoch, digest) = text.split_once(' ')?;
    Some(Version { epoch: epoch.parse().ok()?, digest: digest.parse().ok()? })
}
