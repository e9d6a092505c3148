//! Tests that a stream of changes resumes without gaps or repetitions.

use kubernetes::Changes;
use kubernetes::object::{Event, Object as _};

use super::*;

#[tokio::test]
async fn restart_during_a_paginated_list_repeats_no_event() {
    let server = ApiServer::start().await;

    // The list is sorted by name, so its first page has the newest events.
    let names: Vec<String> = (0..1200).rev().map(|number| format!("e{number:04}")).collect();
    for name in &names {
        server.apply(
            json!({"apiVersion": "v1", "kind": "Event", "metadata": {"name": name, "namespace": "a"}}),
        );
    }
    server.compact();

    let api = Watches::shared().api(&access(&server));
    let mut position = Box::<str>::default();
    let mut received = Vec::new();
    while received.len() < names.len() {
        let mut changes = Changes::<Event>::open(api.clone(), Query::default(), &position).await.unwrap();
        let batch = changes.next().await.unwrap();

        received.extend(batch.objects.iter().map(|event| event.meta().name().to_string()));
        position = batch.version.unwrap_or(position);
    }

    assert_eq!(received, names);
}
