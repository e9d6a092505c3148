//! Tests that several exports of a library panel do not multiply its queries.

use super::*;

const DASHBOARDS: usize = 10;

/// Reads dashboards that each export and use one library panel, and returns the number of queries.
fn count_queries(model_of: impl Fn(usize) -> Value) -> usize {
    let mut sources = Sources::default();

    for index in 0..DASHBOARDS {
        let export = json!({"uid": "u", "name": "n", "model": model_of(index)});
        let document = json!({"__elements": {"u": export}, "panels": [{"libraryPanel": {"uid": "u"}}]});

        sources.add_value("file", &document).unwrap();
    }
    sources.count()
}

#[test]
fn each_model_is_read_once_for_each_user() {
    let plain = count_queries(|index| json!({"targets": [{"expr": format!("app_total > {index}")}]}));
    assert_eq!(plain, DASHBOARDS * DASHBOARDS);

    let self_referring = count_queries(
        |index| json!({"libraryPanel": {"uid": "u"}, "targets": [{"expr": format!("app_total > {index}")}]}),
    );
    assert_eq!(self_referring, DASHBOARDS * DASHBOARDS);
}

#[test]
fn exports_that_differ_only_in_metadata_are_one_model() {
    let count = count_queries(|index| {
        json!({
            "id": index,
            "gridPos": {"y": index},
            "pluginVersion": format!("11.{index}.0"),
            "libraryPanel": {"uid": "u", "version": index, "meta": {"connectedDashboards": index}},
            "targets": [{"expr": "app_total"}],
        })
    });

    assert_eq!(count, DASHBOARDS);
}

#[test]
fn user_that_precedes_a_new_export_in_its_document_is_read() {
    let export = |query: &str| json!({"uid": "u", "name": "n", "model": {"targets": [{"expr": query}]}});
    let user = json!({"libraryPanel": {"uid": "u"}});

    let mut sources = Sources::default();
    for query in ["app_total", "db_total"] {
        sources.add_value("file", &json!([user, export(query)])).unwrap();
    }

    assert_eq!(sources.count(), 4);
}
