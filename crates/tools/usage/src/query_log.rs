//! Reads the query log of Prometheus, and the query statistics in the log of Mimir's query frontend.

use std::sync::LazyLock;
use std::time::Duration;

use jiff::Timestamp;
use regex::Regex;
use serde_json::Value;

use crate::query::{Consumer, Query};
use crate::sources::Sources;
use crate::variables::pattern;

/// A field of a logfmt line.
static FIELD: LazyLock<Regex> = LazyLock::new(|| pattern(r#"([^\s=]+)=("(?:[^"\\]|\\.)*"|\S*)"#));

impl Sources {
    /// Adds the query in one line of a log, and returns whether it has any.
    ///
    /// # Errors
    /// Fails if the line is malformed, because it may have had a query.
    pub fn add_log_line(&mut self, origin: &str, line: &str) -> Result<bool, String> {
        let line = line.trim_start_matches('\u{feff}').trim();
        let entry = if line.starts_with('{') || line.contains("\"params\":") {
            serde_json::from_str(line)
        } else {
            parse_logfmt(line)
        };
        let entry = entry.map_err(|error| format!("{origin}: {error}; fix or remove the line"))?;

        let fields = [&entry["params"]["query"], &entry["param_query"], &entry["param_match[]"]];
        let Some(text) = fields.into_iter().find_map(Value::as_str) else {
            if line.contains("param_query") || line.contains("param_match") {
                return Err(format!(
                    "{origin}: the query cannot be read; remove any prefix or wrapper, or the line"
                ));
            }
            return Ok(false);
        };

        if let Some(time) =
            ["ts", "time"].into_iter().find_map(|key| entry[key].as_str()?.parse::<Timestamp>().ok())
        {
            let [first, last] = self.logged.unwrap_or([time; 2]);
            self.logged = Some([first.min(time), last.max(time)]);
        }

        let is_rule = entry["ruleGroup"].is_object()
            || entry["user_agent"].as_str().is_some_and(|agent| agent.starts_with("mimir/"));
        let consumer = if is_rule { Consumer::Rule { offset: Duration::ZERO } } else { Consumer::Viewer };
        if self.logged_queries.insert((text.to_owned(), consumer)) {
            self.queries.push(Query {
                text: text.to_owned(),
                origin: origin.to_owned(),
                consumer,
                variables: None,
                is_logged: true,
            });
        }
        Ok(true)
    }

    /// Returns the time between the first and the last logged query.
    #[must_use]
    pub fn logged_period(&self) -> Duration {
        self.logged.map_or(Duration::ZERO, |[first, last]| last.duration_since(first).unsigned_abs())
    }
}

fn parse_logfmt(line: &str) -> serde_json::Result<Value> {
    if !line.contains("param_") {
        return Ok(Value::Null);
    }

    let field = |found: regex::Captures<'_>| {
        let value =
            if found[2].starts_with('"') { serde_json::from_str(&found[2])? } else { Value::from(&found[2]) };
        Ok((found[1].to_owned(), value))
    };
    FIELD.captures_iter(line).map(field).collect::<Result<_, _>>().map(Value::Object)
}
