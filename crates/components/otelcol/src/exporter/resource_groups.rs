//! Groups telemetry by a key of its resources, in one pass.

use std::collections::BTreeMap;

use otlp::{RequestWriter, Resource, Telemetry};

/// Divides telemetry into its resource groups, in order. Every group carries the receipt of its data.
pub(crate) fn split_by_resource(telemetry: Telemetry) -> Vec<Telemetry> {
    if telemetry.resources().nth(1).is_none() {
        return vec![telemetry];
    }

    let mut positions = 0_usize..;
    group_by_resource(telemetry, |_| positions.next()).into_values().collect()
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
mod tests {
    use std::sync::{Arc, OnceLock};

    use model::Receipt;
    use model::flow::Signal as _;
    use otlp::{Kind, Otlp};

    use super::*;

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
