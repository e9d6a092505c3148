//! Tests authentication with tokens, kubeconfigs and credential plugins.

use kubernetes::object::Pod;
use kubernetes::{Access, Query, Watches};
use net::HttpClientConfig;
use testkit::kubernetes::ApiServer;
use testkit::until;

use crate::pod;

/// Applies a typical role and binding that let the account watch pods in namespace `a`.
fn allow_pods(server: &ApiServer) {
    server.apply(serde_json::json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "pods", "namespace": "a"},
        "rules": [{"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]}],
    }));
    server.apply(serde_json::json!({
        "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "pods", "namespace": "a"},
        "subjects": [{"kind": "ServiceAccount", "name": "collector", "namespace": "monitoring"}],
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "pods"},
    }));
}

#[tokio::test]
async fn token_file_is_reread_and_rbac_applies() {
    let server = ApiServer::start().await;
    server.apply(pod("p", "1"));
    server.allow("first", "monitoring", "collector");
    allow_pods(&server);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("token");
    std::fs::write(&file, "first").unwrap();
    let client =
        HttpClientConfig { bearer_token_file: file.display().to_string(), ..HttpClientConfig::default() };
    let access = Access::Server { url: server.url().parse().unwrap(), client: Box::new(client) };
    let view = |namespace: &str| {
        Watches::shared().view::<Pod>(&access, Query { namespace: namespace.to_owned(), ..Query::default() })
    };
    let (allowed, all_namespaces) = (view("a"), view(""));
    until("the list of the allowed namespace", || allowed.is_complete()).await;
    until("an authorization error", || all_namespaces.last_error().is_some()).await;
    let (_, error) = all_namespaces.last_error().unwrap();
    assert_eq!(error.status, Some(403));
    assert!(
        error.message.contains("system:serviceaccount:monitoring:collector") && !all_namespaces.is_complete()
    );

    server.revoke("first");
    server.allow("second!", "monitoring", "collector");
    std::fs::write(&file, "second!").unwrap();
    server.disconnect();
    server.apply(pod("q", "1"));
    until("changes with the new token", || allowed.objects().iter().count() == 2).await;
}

#[cfg(unix)]
#[tokio::test]
async fn credential_plugin_reruns_when_token_expires() {
    use std::os::unix::fs::PermissionsExt as _;

    let server = ApiServer::start().await;
    server.allow("t1", "monitoring", "collector");
    allow_pods(&server);
    let dir = tempfile::tempdir().unwrap();
    let plugin_path = dir.path().join("who");
    // Counts how often it was run.
    std::fs::write(
        &plugin_path,
        "#!/bin/sh\nread n 2>/dev/null < \"$COUNT\" || n=0\nn=$((n+1)); echo $n > \"$COUNT\"\n\
         echo '{\"kind\":\"ExecCredential\",\"status\":{\"token\":\"t'$n'\",\"expirationTimestamp\":\"2020-01-01T00:00:00Z\"}}'\n",
    )
    .unwrap();
    std::fs::set_permissions(&plugin_path, std::fs::Permissions::from_mode(0o755)).unwrap();
    let config = dir.path().join("config");
    let text = format!(
        "current-context: x\ncontexts: [{{name: x, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: '{}'}}}}]\n\
         users: [{{name: u, user: {{exec: {{apiVersion: client.authentication.k8s.io/v1, command: ./who, args: null, env: [{{name: COUNT, value: '{}'}}]}}}}}}]\n",
        server.url(),
        dir.path().join("count").display(),
    );
    std::fs::write(&config, text).unwrap();
    let query = Query { namespace: "a".to_owned(), ..Query::default() };
    let view = Watches::shared().view::<Pod>(&Access::Kubeconfig(config), query);
    until("the initial list", || view.is_complete()).await;
    server.revoke("t1");
    server.allow("t2", "monitoring", "collector");
    server.disconnect();
    server.apply(pod("p", "1"));
    until("a change with the next token", || view.objects().iter().count() == 1).await;
}

#[cfg(unix)]
#[tokio::test]
async fn plugin_receives_cluster_info_and_user_can_impersonate() {
    use std::os::unix::fs::PermissionsExt as _;

    let server = ApiServer::start().await;
    let dir = tempfile::tempdir().unwrap();
    let (plugin_path, info_file) = (dir.path().join("who"), dir.path().join("exec-info"));
    let script = format!(
        "#!/bin/sh\necho \"$KUBERNETES_EXEC_INFO\" > {}\necho '{{\"status\":{{\"token\":\"t\"}}}}'\n",
        info_file.display()
    );
    std::fs::write(&plugin_path, script).unwrap();
    std::fs::set_permissions(&plugin_path, std::fs::Permissions::from_mode(0o755)).unwrap();
    let extension = "{name: client.authentication.k8s.io/exec, extension: {garden: {name: g}}}";
    let config = dir.path().join("config");
    let text = format!(
        "current-context: x\ncontexts: [{{name: x, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: '{}', certificate-authority-data: YXV0aG9yaXR5, insecure-skip-tls-verify: true, extensions: [{extension}]}}}}]\n\
         users: [{{name: u, user: {{as: jane, as-groups: [a, b], exec: {{apiVersion: client.authentication.k8s.io/v1, command: ./who, provideClusterInfo: true}}}}}}]\n",
        server.url(),
    );
    std::fs::write(&config, text).unwrap();
    let view = Watches::shared().view::<Pod>(&Access::Kubeconfig(config), Query::default());
    until("the initial list", || view.is_complete()).await;
    let info: serde_json::Value = serde_json::from_str(&std::fs::read_to_string(info_file).unwrap()).unwrap();
    let cluster = &info["spec"]["cluster"];
    assert_eq!(cluster["server"], server.url());
    assert_eq!(cluster["certificate-authority-data"], "YXV0aG9yaXR5");
    assert_eq!(cluster["config"]["garden"]["name"], "g");
    let headers = server.requests()[0].headers.clone();
    assert_eq!(headers["impersonate-user"], "jane");
    assert_eq!(headers.get_all("impersonate-group").iter().collect::<Vec<_>>(), ["a", "b"]);
}

#[tokio::test]
async fn reports_invalid_kubeconfig() {
    let dir = tempfile::tempdir().unwrap();
    for (text, expected) in [
        ("hunter2: [", "invalid kubeconfig (line 1)"),
        ("{}", "the context named by current-context was not found"),
        (
            "users: [{name: a, user: null}, {name: b, user: {as-groups: null}}]",
            "current-context was not found",
        ),
    ] {
        let path = dir.path().join(expected.len().to_string());
        std::fs::write(&path, text).unwrap();
        let view = Watches::shared().view::<Pod>(&Access::Kubeconfig(path.clone()), Query::default());
        until("a watch error", || view.last_error().is_some()).await;
        let message = view.last_error().unwrap().1.message;
        assert!(message.contains(expected) && message.contains(&path.display().to_string()), "{message}");
        assert!(!message.contains("hunter2"));
    }
}

#[tokio::test]
async fn static_token_overrides_credential_plugin() {
    let server = ApiServer::start().await;
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("config");
    let text = format!(
        "current-context: x\ncontexts: [{{name: x, context: {{cluster: c, user: u}}}}]\n\
         clusters: [{{name: c, cluster: {{server: '{}'}}}}]\n\
         users: [{{name: u, user: {{token: t, exec: {{command: ./missing}}}}}}]\n",
        server.url(),
    );
    std::fs::write(&config, text).unwrap();
    let view = Watches::shared().view::<Pod>(&Access::Kubeconfig(config), Query::default());
    until("the initial list", || view.is_complete()).await;
    assert_eq!(server.requests()[0].headers["authorization"], "Bearer t");
}
