//! Suggests components for an ID that does not exist.

use anyhow::{Result, bail};
use serde::Deserialize;

use super::encode_id;
use crate::cli::cluster::client::ClientArgs;
use crate::cli::cluster::table::{enumerate, printable};

/// The number of modules that are searched. Each takes a request, and `foreach` can create thousands.
const MAX_MODULES: usize = 100;
/// The number of IDs in the error message.
const MAX_SUGGESTIONS: usize = 10;

/// An element of `/api/v0/web/components`.
#[derive(Deserialize)]
struct Component {
    #[serde(rename = "localID")]
    local_id: String,
    #[serde(rename = "moduleID", default)]
    module_id: String,
    #[serde(rename = "createdModuleIDs", default)]
    created_modules: Vec<String>,
}

impl Component {
    fn id(&self) -> String {
        match self.module_id.as_str() {
            "" => self.local_id.clone(),
            module => format!("{module}/{}", self.local_id),
        }
    }
}

/// Fails with suggestions unless the node has a component with this ID.
pub(super) async fn ensure_component(client: &ClientArgs, id: &str) -> Result<()> {
    let ids = component_ids(client).await?;

    if !ids.iter().any(|known| known == id) {
        bail!("there is no component {id:?}; {}", printable(&suggest(id, &ids)));
    }
    Ok(())
}

async fn component_ids(client: &ClientArgs) -> Result<Vec<String>> {
    let mut components: Vec<Component> = client.get("/api/v0/web/components").await?;
    let mut modules = vec!["remotecfg".to_owned()];
    let mut ids = Vec::new();

    for index in 0..=MAX_MODULES {
        ids.extend(components.iter().map(Component::id));
        modules.extend(components.into_iter().flat_map(|component| component.created_modules));

        // The module may not exist, or may have stopped since its parent was listed.
        let Some(module) = modules.get(index) else { break };
        let path = format!("/api/v0/web/modules/{}/components", encode_id(module));
        components = client.get(&path).await.unwrap_or_default();
    }

    ids.sort();
    ids.dedup();
    Ok(ids)
}

fn suggest(id: &str, ids: &[String]) -> String {
    // A label or a type alone, or an ID without its module.
    let mut similar: Vec<String> = ids.iter().filter(|known| known.contains(id)).cloned().collect();
    if similar.is_empty() {
        similar.extend(syntax::closest_dotted(id, ids.iter().map(String::as_str)).map(str::to_owned));
    }

    match similar.len() {
        0 if ids.is_empty() => "the node runs no components".to_owned(),
        0 => format!("the node runs {}", enumerate(ids, MAX_SUGGESTIONS)),
        1 => format!("did you mean {}?", similar[0]),
        _ => format!("did you mean one of {}?", enumerate(&similar, MAX_SUGGESTIONS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partial_and_misspelled_ids_get_suggestions() {
        let ids = ["logs.default/loki.process.pods", "loki.write.default"].map(str::to_owned);

        for (id, expected) in [
            ("loki.process.pods", "did you mean logs.default/loki.process.pods?"),
            ("loki.write.defalt", "did you mean loki.write.default?"),
            ("loki", "did you mean one of logs.default/loki.process.pods, loki.write.default?"),
            ("other", "the node runs logs.default/loki.process.pods, loki.write.default"),
        ] {
            assert_eq!(suggest(id, &ids), expected);
        }
    }
}
