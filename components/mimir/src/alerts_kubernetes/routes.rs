//! Converts routes, inhibition rules and time intervals to Alertmanager's format.

use serde_json::{Map, Value, json};

/// The AlertmanagerConfig that is being converted.
pub(super) struct Home<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// Whether it applies only to alerts from its own namespace.
    pub is_confined: bool,
}

impl Home<'_> {
    /// Prefixes a name with the object's namespace and name, so that it cannot collide with other objects.
    pub fn own(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.namespace, self.name)
    }

    /// Converts the object's top-level route. It sets `continue`, so that alerts also reach the routes of
    /// other objects.
    pub fn first_route(&self, route: &Value, receivers: &[String]) -> Result<Value, String> {
        let mut turned = self.route(route, receivers)?;
        turned["continue"] = true.into();
        if self.is_confined {
            turned["matchers"] = self.confined(&route["matchers"]).into();
        }
        Ok(turned)
    }

    fn route(&self, route: &Value, receivers: &[String]) -> Result<Value, String> {
        let mut turned = Map::new();
        let receiver = route["receiver"].as_str().unwrap_or_default();
        if !receiver.is_empty() {
            if !receivers.iter().any(|known| known == receiver) {
                return Err(format!("a route references the undefined receiver {receiver:?}"));
            }
            turned.insert("receiver".to_owned(), self.own(receiver).into());
        }
        for (from, to) in [
            ("groupBy", "group_by"),
            ("groupWait", "group_wait"),
            ("groupInterval", "group_interval"),
            ("repeatInterval", "repeat_interval"),
            ("continue", "continue"),
        ] {
            if let Some(value) = route.get(from).filter(|value| !value.is_null()) {
                turned.insert(to.to_owned(), value.clone());
            }
        }
        for (from, to) in
            [("muteTimeIntervals", "mute_time_intervals"), ("activeTimeIntervals", "active_time_intervals")]
        {
            let names: Vec<String> = texts(&route[from]).map(|name| self.own(name)).collect();
            if !names.is_empty() {
                turned.insert(to.to_owned(), names.into());
            }
        }
        let matchers = matchers(&route["matchers"]);
        if !matchers.is_empty() {
            turned.insert("matchers".to_owned(), matchers.into());
        }
        let routes: Result<Vec<Value>, String> =
            list(&route["routes"]).iter().map(|route| self.route(route, receivers)).collect();
        let routes = routes?;
        if !routes.is_empty() {
            turned.insert("routes".to_owned(), routes.into());
        }
        Ok(turned.into())
    }

    /// Converts an inhibition rule.
    pub fn inhibition(&self, rule: &Value) -> Value {
        json!({
            "source_matchers": self.confined(&rule["sourceMatch"]),
            "target_matchers": self.confined(&rule["targetMatch"]),
            "equal": list(&rule["equal"]),
        })
    }

    fn confined(&self, given: &Value) -> Vec<String> {
        let mut matchers = matchers(given);
        let own = format!("namespace={}", quoted(self.namespace));
        if self.is_confined && !matchers.contains(&own) {
            matchers.push(own);
        }
        matchers
    }

    /// Converts a time interval, during which a route is muted or active.
    pub fn interval(&self, interval: &Value) -> Value {
        let times = |interval: &Value| {
            let mut turned = Map::new();
            for (from, to) in [
                ("times", "times"),
                ("weekdays", "weekdays"),
                ("daysOfMonth", "days_of_month"),
                ("months", "months"),
                ("years", "years"),
            ] {
                let ranges: Vec<Value> = list(&interval[from]).iter().map(range).collect();
                if !ranges.is_empty() {
                    turned.insert(to.to_owned(), ranges.into());
                }
            }
            Value::from(turned)
        };
        let intervals: Vec<Value> = list(&interval["timeIntervals"]).iter().map(times).collect();
        json!({"name": self.own(interval["name"].as_str().unwrap_or_default()), "time_intervals": intervals})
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

fn matchers(given: &Value) -> Vec<String> {
    let matcher = |matcher: &Value| {
        let text = |field: &str| matcher[field].as_str().unwrap_or_default().to_owned();
        let operator = match &*text("matchType") {
            "" if matcher["regex"] == true => "=~".to_owned(),
            "" => "=".to_owned(),
            operator => operator.to_owned(),
        };
        format!("{}{operator}{}", text("name"), quoted(&text("value")))
    };
    list(given).iter().map(matcher).collect()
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
