//! Groups telemetry by a key of its resources, in one pass.

use std::collections::{BTreeMap, BTreeSet};

use otlp::{RequestWriter, Resource, Telemetry};

/// Divides telemetry into its resource groups, in order. Every group carries the receipt of its data.
pub(crate) fn split_by_resource(telemetry: Telemetry) -> Vec<Telemetry> {
    if telemetry.resources().nth(1).is_none() {
        return vec![telemetry];
    }

    let mut positions = 0_usize..;
    group_by_resource(telemetry, |_| positions.next()).into_values().collect()
}

/// Divides telemetry by the text of a resource attribute, which is empty where the attribute is missing.
pub(crate) fn group_by_attribute(telemetry: Telemetry, key: &str) -> BTreeMap<String, Telemetry> {
    let value_of = |resource: &Resource<'_>| {
        resource.attributes().get(key).map(|value| value.to_text().into_owned()).unwrap_or_default()
    };

    // A request usually has one value, and then needs no copy.
    let values = BTreeSet::from_iter(telemetry.resources().map(|group| value_of(&group.resource())));
    match values.len() {
        0 | 1 => BTreeMap::from([(values.into_iter().next().unwrap_or_default(), telemetry)]),
        _ => group_by_resource(telemetry, value_of),
    }
}

/// Divides telemetry by the key of each resource. Every group carries the receipts of its data.
pub(super) fn group_by_resource<K: Ord>(
    telemetry: Telemetry,
    mut key_of: impl FnMut(&Resource<'_>) -> K,
) -> BTreeMap<K, Telemetry> {
    let kind = telemetry.kind();
    let mut groups = BTreeMap::new();

    for part in telemetry.into_parts() {
        let content = Telemetry::from_part(kind, part.content());
        let mut requests: BTreeMap<K, Vec<u8>> = BTreeMap::new();
        for group in content.resources() {
            let request = requests.entry(key_of(&group.resource())).or_default();
            RequestWriter::new(request).encoded_resource_group(group.content());
        }

        for (key, request) in requests {
            // Validation counts the items. It cannot fail, because the resources come from a valid request.
            let Ok(group) = Telemetry::validate(kind, request.into()) else { continue };
            let group = group.with_origin_and_receipt(part.origin.clone(), &part.receipt);
            groups.entry(key).or_insert_with(|| Telemetry::empty(kind)).append(group);
        }
        part.receipt.acknowledge();
    }

    groups
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::{Arc, OnceLock};

    use model::Receipt;
    use model::flow::Signal as _;
    use otlp::{Kind, Otlp};

    use super::*;

    /// Returns one resource for each value of the attribute `team`, with a number of spans.
    pub(crate) fn spans_of_teams(teams: &[(&str, usize)]) -> Telemetry {
        let resources = teams.iter().map(|(team, spans)| {
            let attribute = serde_json::json!({"key": "team", "value": {"stringValue": team}});
            serde_json::json!({
                "resource": {"attributes": Vec::from_iter((!team.is_empty()).then_some(attribute))},
                "scopeSpans": [{"spans": vec![serde_json::json!({"name": "get"}); *spans]}],
            })
        });

        let request = serde_json::json!({"resourceSpans": Vec::from_iter(resources)}).to_string();
        Telemetry::validate(Kind::Traces, otlp::from_json(Kind::Traces, request.as_bytes()).unwrap().into())
            .unwrap()
    }

    #[test]
    fn each_resource_is_visited_once_and_the_receipt_waits_for_all_groups() {
        let mut resource_with_one_record = Vec::new();
        RequestWriter::new(&mut resource_with_one_record)
            .resource_group(|group| group.scope_group(|group| group.log_record(|_| {})));
        let result = Arc::new(OnceLock::new());
        let reported = result.clone();
        let receipt = Receipt::new(move |is_safe| reported.set(is_safe).unwrap());
        let telemetry =
            Telemetry::validate(Kind::Logs, resource_with_one_record.repeat(6000).into()).unwrap();
        let telemetry = telemetry.with_origin_and_receipt(None, &receipt);
        receipt.acknowledge();

        let mut visits = 0;
        let groups = group_by_resource(telemetry, |_| {
            visits += 1;
            visits % 3000
        });
        assert_eq!((visits, groups.len()), (6000, 3000));

        for group in groups.into_values() {
            assert_eq!((group.items(), result.get()), (2, None));
            Otlp::acknowledge(group);
        }
        assert_eq!(result.get(), Some(&true));
    }
}
