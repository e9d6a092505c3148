//! Secrets in the exports of the components and modules that they come from.

use syntax::Stability;

use crate::support::Harness;

async fn details(harness: &Harness, id: &str) -> String {
    let mut details = harness.controller.component_json(id).await.unwrap();
    // The literal arguments of the fakes stand for the content of a file.
    if id.starts_with("fake.node.file") {
        return details["exports"].take().to_string();
    }
    details.to_string()
}

#[tokio::test]
async fn encoded_origin_of_a_secret_is_hidden_until_its_user_is_removed() {
    let files = r#"
        fake.node "file" { value = "eyJwIjoiYSJ9" }
        fake.node "file_public" { value = "readable" }
        fake.node "other" { value = fake.node.file_public.out }
    "#;
    let user = r#"
        fake.node "user" { password = encoding.from_json(encoding.from_base64(fake.node.file.out)).p }
    "#;

    let harness = Harness::running(&[files, user].concat()).await;
    assert!(!details(&harness, "fake.node.file").await.contains("eyJw"));
    assert!(details(&harness, "fake.node.file_public").await.contains("readable"));

    // A removed component is released by a reload after it has stopped.
    let is_readable = async {
        while !details(&harness, "fake.node.file").await.contains("eyJw") {
            harness.load(files).await.unwrap();
        }
    };
    tokio::time::timeout(crate::support::TEST_TIMEOUT, is_readable).await.unwrap();
}

#[tokio::test]
async fn origin_is_hidden_while_the_user_waits_or_fails() {
    let harness = Harness::new();
    let config = r#"
        fake.node "file_a" { value = "awaited" }
        fake.node "file_b" { late = true }
        fake.node "late" { late = true }
        fake.node "waits" {
            password = fake.node.file_a.out
            value    = fake.node.late.out
        }
        fake.node "fails" { password = encoding.from_json(fake.node.file_b.out).p }
    "#;
    harness.load(config).await.unwrap();
    let malformed = syntax::Value::String("{malformed".into());
    harness.director.send_command("fake.node.file_b", crate::support::FakeCommand::Export(malformed));
    harness.wait_for_health("fake.node.fails", "unhealthy").await;

    assert!(!details(&harness, "fake.node.file_a").await.contains("awaited"));
    assert!(!details(&harness, "fake.node.file_b").await.contains("malformed"));
}

#[tokio::test]
async fn only_the_external_parts_of_a_url_are_masked() {
    let harness = Harness::with(|options| options.stability = Stability::Experimental);
    let config = r#"
        fake.node "file" { value = " sesame\n" }
        fake.node "file_host" { value = "parts" }
        declare "user" {
            argument "settings" { }
            fake.node "a" {
                value = string.format("http://%s/in/%s/push", argument.settings.value.host, argument.settings.value.id)
            }
        }
        user "u" { settings = {host = fake.node.file_host.out, id = string.trim_space(fake.node.file.out)} }
        foreach "f" {
            collection = [{id = string.to_upper(string.trim_space(fake.node.file.out)), db = "main"}]
            var        = "it"
            template {
                fake.node "a" { value = "http://items/?code=" + it.id + "&db=" + it["db"] }
            }
        }
    "#;
    harness.load(config).await.unwrap();

    // The items are created after the collection has been evaluated.
    let has_item = async {
        while harness.controller.components().len() < 6 {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
    };
    tokio::time::timeout(crate::support::TEST_TIMEOUT, has_item).await.unwrap();

    let mut all = String::new();
    for component in harness.controller.components() {
        all += &details(&harness, &component.id).await;
    }
    assert!(!all.to_lowercase().contains("sesame"), "{all}");
    assert!(all.contains("http://parts/in/xxxxx/push") && all.contains("?code=xxxxx&db=main"), "{all}");
}

#[tokio::test]
async fn literal_that_a_module_exports_to_a_secret_is_hidden() {
    let config = r#"
        declare "store" {
            export "word" { value = "hunter2" }
            export "name" { value = "readable" }
        }
        store "s" { }
        fake.node "user" { password = store.s.word }
    "#;
    let harness = Harness::running(config).await;

    let source = harness.controller.sources().get("test.alloy").unwrap().to_string();
    for text in [details(&harness, "store.s").await, source] {
        assert!(!text.contains("hunter2") && text.contains("readable"), "{text}");
    }
}
