//! Finds unhealthy components. A source that fails in both agents produces equal output, so the comparison
//! alone would not reveal it.

use std::net::SocketAddr;

use process_kit::process::Process;
use serde::Deserialize;

/// An element of `/api/v0/web/components`, which has the same format in both agents.
#[derive(Deserialize)]
struct Component {
    #[serde(rename = "localID")]
    id: String,
    health: Health,
}

#[derive(Deserialize)]
struct Health {
    state: String,
    #[serde(default)]
    message: String,
}

/// Returns a warning for each unhealthy top-level component of the agent that listens on `address`.
pub async fn warnings(process: &Process, address: SocketAddr) -> Vec<String> {
    match process.get_json::<Vec<Component>>(&format!("http://{address}/api/v0/web/components")).await {
        Ok(components) => describe(process.name(), &components),
        Err(error) => vec![format!("failed to get the component health of {error}")],
    }
}

fn describe(agent: &str, components: &[Component]) -> Vec<String> {
    components
        .iter()
        .filter(|component| matches!(component.health.state.as_str(), "unhealthy" | "exited"))
        .map(|Component { id, health }| format!("{agent}: {id} is {}: {}", health.state, health.message))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_failed_components_are_reported() {
        let components: Vec<Component> = serde_json::from_str(
            r#"[{"localID": "a.x", "health": {"state": "healthy", "message": "started"}},
                {"localID": "b.x", "health": {"state": "unhealthy", "message": "permission denied"}}]"#,
        )
        .unwrap();
        assert_eq!(describe("Alloy", &components), ["Alloy: b.x is unhealthy: permission denied"]);
    }
}
