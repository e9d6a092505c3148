//! Converts routes, inhibition rules and time intervals to Alertmanager's format.

use serde_json::{Map, Value, json};

/// The AlertmanagerConfig that is being converted.
pub(super) struct ConfigOwner<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// Whether it applies only to alerts from its own namespace.
    pub is_namespace_scoped: bool,
}

impl ConfigOwner<'_> {
    /// Prefixes a name with the object's namespace and name, so that it cannot collide with other objects.
    pub fn qualify(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.namespace, self.name)
    }

    /// Converts the object's top-level route. It sets `continue`, so that alerts also reach the routes of
    /// other objects.
    pub fn top_level_route(&self, route: &Value, receivers: &[String]) -> Result<Value, String> {
        let mut converted = self.route(route, receivers)?;
        converted["continue"] = true.into();
        if self.is_namespace_scoped {
            converted["matchers"] = self.scoped_matchers(&route["matchers"]).into();
        }
        Ok(converted)
    }

    fn route(&self, route: &Value, receivers: &[String]) -> Result<Value, String> {
        let mut converted = Map::new();
        let receiver = route["receiver"].as_str().unwrap_or_default();
        if !receiver.is_empty() {
            if !receivers.iter().any(|defined| defined == receiver) {
                return Err(format!("a route references the undefined receiver {receiver:?}"));
            }
            converted.insert("receiver".to_owned(), self.qualify(receiver).into());
        }
        for (operator_name, alertmanager_name) in [
            ("groupBy", "group_by"),
            ("groupWait", "group_wait"),
            ("groupInterval", "group_interval"),
            ("repeatInterval", "repeat_interval"),
            ("continue", "continue"),
        ] {
            if let Some(value) = route.get(operator_name).filter(|value| !value.is_null()) {
                converted.insert(alertmanager_name.to_owned(), value.clone());
            }
        }
        for (operator_name, alertmanager_name) in
            [("muteTimeIntervals", "mute_time_intervals"), ("activeTimeIntervals", "active_time_intervals")]
        {
            let names: Vec<String> = texts(&route[operator_name]).map(|name| self.qualify(name)).collect();
            if !names.is_empty() {
                converted.insert(alertmanager_name.to_owned(), names.into());
            }
        }
        let matchers = matchers(&route["matchers"]);
        if !matchers.is_empty() {
            converted.insert("matchers".to_owned(), matchers.into());
        }
        let routes: Result<Vec<Value>, String> =
            list(&route["routes"]).iter().map(|route| self.route(route, receivers)).collect();
        let routes = routes?;
        if !routes.is_empty() {
            converted.insert("routes".to_owned(), routes.into());
        }
        Ok(converted.into())
    }

    /// Converts an inhibition rule.
    pub fn inhibition(&self, rule: &Value) -> Value {
        json!({
            "source_matchers": self.scoped_matchers(&rule["sourceMatch"]),
            "target_matchers": self.scoped_matchers(&rule["targetMatch"]),
            "equal": list(&rule["equal"]),
        })
    }

    fn scoped_matchers(&self, configured: &Value) -> Vec<String> {
        let mut matchers = matchers(configured);
        let namespace_matcher = format!("namespace={}", quoted(self.namespace));
        if self.is_namespace_scoped && !matchers.contains(&namespace_matcher) {
            matchers.push(namespace_matcher);
        }
        matchers
    }

    /// Converts a time interval, during which a route is muted or active.
    pub fn interval(&self, interval: &Value) -> Value {
        let times = |interval: &Value| {
            let mut converted = Map::new();
            for (operator_name, alertmanager_name) in [
                ("times", "times"),
                ("weekdays", "weekdays"),
                ("daysOfMonth", "days_of_month"),
                ("months", "months"),
                ("years", "years"),
            ] {
                let ranges: Vec<Value> = list(&interval[operator_name]).iter().map(range).collect();
                if !ranges.is_empty() {
                    converted.insert(alertmanager_name.to_owned(), ranges.into());
                }
            }
            Value::from(converted)
        };
        let intervals: Vec<Value> = list(&interval["timeIntervals"]).iter().map(times).collect();
        json!({"name": self.qualify(interval["name"].as_str().unwrap_or_default()), "time_intervals": intervals})
    }
}

fn range(range: &Value) -> Value {
    match (&range["startTime"], &range["start"]) {
        (Value::String(start), _) => json!({"start_time": start, "end_time": range["endTime"]}),
        (_, Value::Number(start)) => {
            format!("{start}:{}", range.get("end").unwrap_or(&range["start"])).into()
        }
        _ => range.as_str().unwrap_or_default().to_lowercase().into(),
    }
}

fn matchers(configured: &Value) -> Vec<String> {
    let matcher = |matcher: &Value| {
        let text = |field: &str| matcher[field].as_str().unwrap_or_default().to_owned();
        let operator = match &*text("matchType") {
            "" if matcher["regex"] == true => "=~".to_owned(),
            "" => "=".to_owned(),
            operator => operator.to_owned(),
        };
        format!("{}{operator}{}", text("name"), quoted(&text("value")))
    };
    list(configured).iter().map(matcher).collect()
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('\n', "\\n").replace('"', "\\\""))
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn texts(value: &Value) -> impl Iterator<Item = &str> {
    list(value).iter().filter_map(Value::as_str)
}
