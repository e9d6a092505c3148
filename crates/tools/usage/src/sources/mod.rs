//! Finds the queries in dashboards, rules and autoscalers, at any depth, so that every kind of wrapper works.

mod content;
mod context;
mod data_source;
mod embedded;
mod file_detection;
mod library_panel;
mod malformed;
mod references;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use serde_json::Value;

use crate::query::{Consumer, Query};
use crate::{links, variable_query};
use context::Context;
use data_source::Language;
use library_panel::LibraryPanel;
use references::DashboardIndex;

/// The metrics that Grafana queries for the service graph of Tempo. Dashboards do not store those queries.
const SERVICE_GRAPH_METRICS: &str = r#"{__name__=~"traces_(service_graph|spanmetrics)_.+"}"#;

/// The queries that have been read.
#[derive(Default)]
pub struct Sources {
    pub(crate) queries: Vec<Query>,
    /// The users of each library panel, by its UID.
    used_library_panels: BTreeMap<String, Vec<Context>>,
    /// The library panels, by their UIDs.
    library_panels: BTreeMap<String, LibraryPanel>,
    dashboards: DashboardIndex,
    /// The times of the first and the last logged query.
    pub(crate) logged: Option<[jiff::Timestamp; 2]>,
    pub(crate) logged_queries: HashSet<(String, Consumer)>,
}

impl Sources {
    /// Returns the number of queries, including repeated ones.
    #[must_use]
    pub fn count(&self) -> usize {
        self.queries.len()
    }

    /// Adds the dashboards and rules in a JSON or YAML text.
    ///
    /// # Errors
    /// Fails if the text, or a file inside it, is malformed, or has queries that cannot be read.
    pub fn add_document(&mut self, origin: &str, text: &str) -> Result<(), String> {
        let documents = parse(origin, text)?;

        // Empty YAML documents are normal, for example in the output of `helm template`.
        if origin.ends_with(".json") && documents.iter().any(is_empty_export) {
            return Err(format!("{origin}: it is an empty export; export it again or remove it"));
        }

        documents.iter().try_for_each(|document| self.add_value(origin, document))
    }

    /// Like [`Sources::add_document`], for a parsed one.
    ///
    /// # Errors
    /// Fails if a file inside it is malformed, or if it has queries that cannot be read.
    pub fn add_value(&mut self, origin: &str, document: &Value) -> Result<(), String> {
        let is_error = |value: &Value| value["message"].is_string() || value["error"].is_string();
        if document.is_string() || is_error(document) || items(document).iter().any(is_error) {
            return Err(format!(
                "{origin}: it is plain text or the error of a failed export; fix or remove it"
            ));
        }

        self.visit(document, &Context::new(origin))?;
        self.resolve_library_panels()
    }

    /// Adds one query for each line that is not empty or a comment.
    pub fn add_lines(&mut self, origin: &str, text: &str) {
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            if !line.is_empty() && !line.starts_with('#') {
                self.queries.push(Query {
                    text: line.to_owned(),
                    origin: format!("{origin}:{number}"),
                    variables: Some(Arc::default()),
                    ..Query::default()
                });
            }
        }
    }

    /// Records one export of a library panel. Exports differ if one is outdated or from another Grafana.
    fn add_library_panel(&mut self, uid: &str, origin: &str, exported: &Value) -> Result<(), String> {
        let panel = self.library_panels.entry(uid.to_owned()).or_default();
        origin.clone_into(&mut panel.origin);
        let Some(model) = panel.add_model(exported) else { return Ok(()) };

        // The dashboards that were resolved with the earlier models may use this one.
        let users = panel.users.clone();
        self.visit_library_model(uid, &model, &users)
    }

    /// Adds the queries of a library panel's model, or of a list of its models, once for each user.
    fn visit_library_model(&mut self, uid: &str, model: &Value, users: &[Context]) -> Result<(), String> {
        let unresolved = self.used_library_panels.remove_entry(uid);

        users.iter().try_for_each(|context| self.visit(model, context))?;

        // A model can refer to itself, which does not make it a user.
        self.used_library_panels.remove(uid);
        self.used_library_panels.extend(unresolved);
        Ok(())
    }

    /// Reads library panels with the variables of each dashboard that uses them.
    fn resolve_library_panels(&mut self) -> Result<(), String> {
        let resolved: Vec<_> =
            self.used_library_panels.extract_if(.., |uid, _| self.library_panels.contains_key(uid)).collect();

        for (uid, users) in resolved {
            let Some(panel) = self.library_panels.get_mut(&uid) else { continue };
            panel.users.extend_from_slice(&users);

            let models = Value::Array(panel.models.clone());
            self.visit_library_model(&uid, &models, &users)?;
        }
        Ok(())
    }

    /// Reads the library panels that no dashboard has referred to, because their dashboards may be elsewhere.
    pub(crate) fn read_remaining_library_panels(&mut self, ignored: &HashSet<String>) -> Result<(), String> {
        for (uid, panel) in &self.library_panels {
            if panel.users.is_empty() && !ignored.contains(uid) {
                self.used_library_panels.entry(uid.clone()).or_default().push(Context::new(&panel.origin));
            }
        }

        self.resolve_library_panels()
    }

    /// Returns an error message for each library panel or dashboard that is referred to, but was not read.
    pub(crate) fn missing(&self, ignored: &HashSet<String>) -> Vec<String> {
        let mut errors = self.missing_library_panels(ignored);
        errors.extend(self.dashboards.missing(ignored));
        errors
    }

    fn missing_library_panels(&self, ignored: &HashSet<String>) -> Vec<String> {
        let missing = self.used_library_panels.iter().filter(|(uid, _)| !ignored.contains(*uid));
        let describe = |(uid, users): (&String, &Vec<Context>)| {
            let origin = users[0].query.origin.escape_debug();
            format!(
                "{origin}: the library panel {uid:?} was not read; use --grafana, or pass --ignore {uid:?}"
            )
        };
        missing.map(describe).collect()
    }

    fn visit(&mut self, value: &Value, outer: &Context) -> Result<(), String> {
        let Value::Object(fields) = value else {
            return items(value).iter().try_for_each(|item| self.visit(item, outer));
        };

        // Only what is plain text in a Secret may reach an origin or a finding.
        if let Some(secrets) = embedded::secrets(value) {
            return secrets.iter().try_for_each(|secret| {
                embedded::check_secret(secret, &outer.query.origin)?;
                self.visit(&secret["stringData"], outer)
            });
        }

        let context = outer.within(value);
        let origin = &context.query.origin;
        if let Some(uid) =
            value["uid"].as_str().filter(|_| value["model"].is_object() && value["name"].is_string())
        {
            return self.add_library_panel(uid, origin, &value["model"]);
        }

        references::check(value, origin)?;
        self.dashboards.record(value, origin);
        if let Some(uid) = value["libraryPanel"]["uid"].as_str() {
            // The model replaces the data source of the panel that refers to it.
            let user = context.with_default_data_source();
            self.used_library_panels.entry(uid.to_owned()).or_default().push(user);
        }

        if context.data_source.language == Language::PromQl {
            for text in queries_of(value).into_iter().filter(|text| !text.trim().is_empty()) {
                self.queries.push(Query { text, ..context.query.clone() });
            }
        }
        if is_service_graph(value) {
            self.queries.push(Query { text: SERVICE_GRAPH_METRICS.to_owned(), ..context.query.clone() });
        }

        for destination in fields.values().filter_map(Value::as_str).flat_map(links::destinations) {
            self.visit(&destination, &context.behind_link())?;
        }

        for file in embedded::files(value, &context)? {
            for document in parse(&file.origin, &file.text)? {
                self.add_value(&file.origin, &document)?;
            }
        }

        let mut plain_fields = fields.iter().filter(|(key, _)| key.as_str() != embedded::BINARY_DATA);
        plain_fields.try_for_each(|(_, field)| self.visit(field, &context))
    }
}

/// Returns the documents of a JSON or YAML text.
fn parse(origin: &str, text: &str) -> Result<Vec<Value>, String> {
    let documents: Result<Vec<Value>, String> = match serde_json::from_str(text) {
        Ok(document) => Ok(vec![document]),
        Err(error) if origin.ends_with(".json") => Err(error.to_string()),
        Err(_) => serde_saphyr::from_str_multiple(text).map_err(|error| error.without_snippet().to_string()),
    };

    documents.map_err(|error| format!("{origin}: {error}; fix or remove it"))
}

/// Whether a document is what remains if a script extracts the dashboard from an error response.
fn is_empty_export(document: &Value) -> bool {
    let dashboard = document.get("dashboard").unwrap_or(document);

    dashboard.is_null() || dashboard.as_object().is_some_and(serde_json::Map::is_empty)
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the fields of an object, and none for another value.
fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Returns the query of a Prometheus trigger in a ScaledObject or ScaledJob of KEDA.
fn keda_query(trigger: &Value) -> Option<&str> {
    trigger["metadata"]["query"].as_str().filter(|_| trigger["type"] == "prometheus")
}

/// Whether a target of Tempo shows the service graph, which Grafana builds from metrics.
fn is_service_graph(target: &Value) -> bool {
    target["queryType"] == "serviceMap"
}

/// Returns the queries that an object has by itself.
fn queries_of(object: &Value) -> Vec<String> {
    let mut queries = Vec::from_iter(object["expr"].as_str().map(str::to_owned));
    queries.extend(keda_query(object).map(str::to_owned));
    let query = &object["query"];

    match object["type"].as_str().or(object["kind"].as_str()) {
        Some("alerting" | "recording") => queries.extend(query.as_str().map(str::to_owned)),
        Some("query" | "QueryVariable") => {
            // Schema version 2 has the fields of the variable and of its query in `spec`.
            let variable = object.get("spec").unwrap_or(object);
            let query = variable["query"].get("spec").unwrap_or(&variable["query"]);
            queries
                .extend([query, &variable["definition"]].into_iter().filter_map(variable_query::to_promql));
        }
        _ => {}
    }

    if !queries.is_empty() {
        let templates =
            ["annotations", "labels"].into_iter().filter_map(|key| object[key].as_object()).flatten();
        queries.extend(
            templates.filter_map(|(_, template)| template.as_str()).flat_map(crate::templates::queries),
        );
    }
    queries
}
