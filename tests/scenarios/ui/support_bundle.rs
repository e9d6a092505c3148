//! The support bundle at `/-/support` contains all diagnostics and no secrets.

use std::io::Read as _;

use bytes::Bytes;
use harness::Collector;

const SECRET: &str = "marked-secret-77f2";

/// The secret appears in component arguments, passes through two modules and is exported again.
fn config() -> String {
    let inner = "declare \"inner\" {\n\targument \"login\" { }\n\n\tprometheus.remote_write \"out\" {\n\t\tendpoint {\n\t\t\turl = \
                 \"http://127.0.0.1:1/\"\n\n\t\t\tbasic_auth {\n\t\t\t\tusername = \"me\"\n\t\t\t\tpassword = argument.login.value\n\t\t\t}\n\t\t}\n\t}\n\n\t\
                 export \"login\" {\n\t\tvalue = argument.login.value\n\t}\n}\n";
    let outer = "declare \"outer\" {\n\targument \"word\" { }\n\n\tinner \"a\" {\n\t\tlogin = string.join([argument.word.value], \"\")\n\t}\n}\n";
    format!(
        "{inner}\n{outer}\nouter \"x\" {{\n\tword = \"{SECRET}\"\n}}\n\nimport.string \"lib\" {{\n\tcontent = `declare \"y\" {{\n\
         prometheus.remote_write \"z\" {{ endpoint {{ url = \"http://127.0.0.1:1/\" \n bearer_token = \"{SECRET}\" }} }}\n}}`\n}}\n\nlib.y \"y\" {{ }}\n"
    ) + &embedded_secrets()
}

/// The secret in URLs and in inline configurations.
fn embedded_secrets() -> String {
    format!(
        r#"
prometheus.remote_write "query" {{
	endpoint {{ url = "http://127.0.0.1:1/write?token={SECRET}" }}
}}
loki.write "user" {{
	endpoint {{ url = "http://{SECRET}@127.0.0.1:1/push?api_key={SECRET}" }}
}}
discovery.http "list" {{ url = "http://127.0.0.1:1/targets?token={SECRET}" }}
prometheus.exporter.blackbox "b" {{
	config = "modules: {{a: {{prober: http, http: {{bearer_token: {SECRET}}}}}}}"
}}
prometheus.exporter.snmp "s" {{
	config = "auths: {{a: {{community: {SECRET}}}}}"
}}
"#
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn support_bundle_has_diagnostics_and_no_secrets() {
    let collector = Collector::with(&config()).experimental().start().await;
    let client = net::Client::new(&net::HttpClientConfig::default(), net::ClientOptions::default()).unwrap();
    let request = http::Request::get(collector.url("/-/support?duration=1")).body(Bytes::new().into());
    let response = client.send(request.unwrap()).await.unwrap();
    assert_eq!(
        (response.status().as_u16(), &response.headers()["content-type"]),
        (200, &"application/zip".parse().unwrap())
    );
    let bundle = net::read_body(response, 64 << 20).await.unwrap();
    let mut zip = zip::ZipArchive::new(std::io::Cursor::new(bundle)).unwrap();
    let mut files = Vec::new();
    for index in 0..zip.len() {
        let (mut file, mut text) = (zip.by_index(index).unwrap(), String::new());
        file.read_to_string(&mut text).unwrap();
        let name = file.name().unwrap().into_owned();
        assert!(!text.contains(SECRET), "{name}: {text}");
        files.push((name, text));
    }
    let has_file_with =
        |end: &str, part: &str| files.iter().any(|(name, text)| name.ends_with(end) && text.contains(part));
    assert!(has_file_with("alloy-metrics-sample-end.txt", "alloy_config_hash"), "{files:?}");
    assert!(
        has_file_with("alloy-components.json", "outer.x") && has_file_with("alloy-logs.txt", "msg=listening")
    );
    assert!(has_file_with("collector-component-details.json", "outer.x/inner.a/prometheus.remote_write.out"));
    assert!(
        has_file_with("config.alloy", "declare \"outer\"")
            && has_file_with("import.string.lib", "declare \"y\"")
    );
    for page in ["components/outer.x", "components/outer.x/inner.a"] {
        let (status, text) = collector.get(&format!("/api/v0/web/{page}")).await;
        assert!(status == 200 && text.contains("(secret)") && !text.contains(SECRET), "{text}");
    }
    assert_eq!(collector.get("/-/support?duration=31").await.0, 400);
    collector.stop().await;
    assert!(!collector.log().contains(SECRET));
}
