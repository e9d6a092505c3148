//! Tests decoding and validation of the arguments, and the redaction of secrets.

use net::{Client, ClientOptions, CloudAuthConfig, HttpClientConfig, TlsVersion};
use syntax::{Block, Scope};

fn decode(source: &str) -> Result<HttpClientConfig, String> {
    syntax::decode_str(source, &Scope::new()).map_err(|error| error.to_string())
}

const ALL_ARGUMENTS: &str = r#"
    proxy_url = "http://me:hunter2@proxy:3128"
    no_proxy = "example.org"
    proxy_connect_header = { "X-A" = ["hunter2"] }
    follow_redirects = false
    enable_http2 = false
    http_headers = { "X-B" = ["hunter2"] }
    oauth2 {
        client_id = "id"
        client_secret = "hunter2"
        token_url = "https://token/"
        scopes = ["a"]
        endpoint_params = { p = "q" }
        proxy_url = "http://other:3128"
        tls_config {
            key_pem = "hunter2"
            cert_pem = "c"
        }
    }
    tls_config {
        ca_pem = "c"
        cert_file = "/c"
        key_file = "/k"
        server_name = "s"
        insecure_skip_verify = true
        min_version = "TLS12"
    }
"#;

#[test]
fn empty_block_uses_defaults() {
    let config = decode("").unwrap();
    assert_eq!(config, HttpClientConfig::default());
    assert!(config.follow_redirects && config.enable_http2.is_none());
    assert_eq!(HttpClientConfig::defaults(), Some(config));
}

#[test]
fn decodes_all_arguments_and_redacts_secrets() {
    let config = decode(ALL_ARGUMENTS).unwrap();
    assert_eq!(config.tls_config.min_version, Some(TlsVersion::Tls12));
    assert_eq!(config.oauth2.as_ref().unwrap().proxy.proxy_url.to_string(), "http://other:3128");
    assert_eq!(config.http_headers["X-B"][0].expose(), "hunter2");
    assert!(!format!("{config:?}").contains("hunter2"), "{config:?}");
    assert!(!format!("{:?}", config.to_body()).contains("hunter2"), "{:?}", config.to_body());
}

#[test]
fn rejects_conflicting_arguments_with_alloy_messages() {
    let auth_conflict_message = "at most one of basic_auth, authorization, oauth2, bearer_token & bearer_token_file must be configured";
    for (source, message) in [
        ("bearer_token = \"a\"\nbearer_token_file = \"/b\"", auth_conflict_message),
        ("bearer_token = \"a\"\nbasic_auth {\n}", auth_conflict_message),
        ("authorization {\n}\nbasic_auth {\n}", auth_conflict_message),
        (
            "basic_auth {\n password = \"a\"\n password_file = \"/b\"\n}",
            "at most one of basic_auth password & password_file must be configured",
        ),
        (
            "authorization {\n credentials = \"a\"\n credentials_file = \"/b\"\n}",
            "at most one of authorization credentials & credentials_file must be configured",
        ),
        (
            "authorization {\n type = \"Basic\"\n}",
            "authorization type cannot be set to \"basic\", use \"basic_auth\" block instead",
        ),
        ("oauth2 {\n}", "oauth2 client_id must be configured"),
        (
            "oauth2 {\n client_id = \"a\"\n token_url = \"http://t\"\n \
             grant_type = \"urn:ietf:params:oauth:grant-type:jwt-bearer\"\n}",
            "either oauth2 client_certificate_key or client_certificate_key_file must be configured",
        ),
        ("oauth2 {\n client_id = \"a\"\n client_secret = \"b\"\n}", "oauth2 token_url must be configured"),
        (
            "tls_config {\n ca_pem = \"a\"\n ca_file = \"/b\"\n}",
            "at most one of ca_pem and ca_file must be configured",
        ),
        (
            "tls_config {\n cert_pem = \"a\"\n}",
            "exactly one of key_pem or key_file must be configured when a client certificate is configured",
        ),
        (
            "tls_config {\n key_file = \"/a\"\n}",
            "exactly one of cert_pem or cert_file must be configured when a client key is configured",
        ),
        ("no_proxy = \"a\"", "if no_proxy is configured, proxy_url must also be configured"),
        (
            "proxy_url = \"http://a\"\nno_proxy = \"a, 10.0.0.0/33\"",
            "no_proxy: entry 2 is not a valid CIDR range; write a range as 10.0.0.0/8, and a host without a \
             scheme or path",
        ),
        (
            "proxy_from_environment = true\nproxy_url = \"http://a\"",
            "if proxy_from_environment is configured, proxy_url must not be configured",
        ),
        (
            "http_headers = { \"Authorization\" = [\"hunter2\"] }",
            "setting header \"Authorization\" is not allowed",
        ),
        ("http_headers = { \"A B\" = [\"hunter2\"] }", "\"A B\" is not a valid header name"),
        (
            "http_headers = { \"A\" = [\"hunter2\\nx\"] }",
            "the value of header \"A\" contains invalid characters",
        ),
        ("tls_config {\n min_version = \"TLS9\"\n}", "TLS9"),
        (
            "proxy_url = \"ftp://u:hunter2@h\"",
            "has the scheme \"ftp\"; only http, https, socks5 and socks5h are supported",
        ),
    ] {
        let error = decode(source).unwrap_err();
        assert!(error.contains(message) && !error.contains("hunter2"), "{source}: {error}");
    }
}

#[test]
fn empty_proxy_url_means_no_proxy() {
    assert_eq!(decode("proxy_url = \"\"").unwrap(), HttpClientConfig::default());
}

#[test]
fn accepts_every_proxy_scheme() {
    for scheme in ["http", "https", "socks5", "socks5h"] {
        let config = decode(&format!("proxy_url = \"{scheme}://me:hunter2@proxy:3128\"")).unwrap();
        assert!(Client::new(&config, ClientOptions::default()).is_ok());
        assert_eq!(
            config.proxy.proxy_url.to_string().trim_end_matches('/'),
            format!("{scheme}://me:xxxxx@proxy:3128")
        );
    }
}

fn decode_cloud_auth(source: &str) -> Result<CloudAuthConfig, String> {
    syntax::decode_str(source, &Scope::new()).map_err(|error| error.to_string())
}

const ID: &str = "12345678-90ab-cdef-1234-567890ABCDEF";

#[test]
fn cloud_auth_defaults_match_alloy() {
    let config = decode_cloud_auth("sigv4 {\n}").unwrap();
    assert_eq!(config.sigv4.as_ref().unwrap().service_name, "aps");
    let config = decode_cloud_auth(&format!(
        "azuread {{\n workload_identity {{\n client_id = \"{ID}\"\n tenant_id = \"{ID}\"\n}}\n}}"
    ))
    .unwrap();
    let azuread = config.azuread.unwrap();
    assert_eq!((azuread.cloud.as_str(), azuread.scope.as_str()), ("AzurePublic", ""));
    assert_eq!(azuread.workload_identity.unwrap().token_file_path, "", "the environment selects the path");
    assert_eq!(decode_cloud_auth("google_iam {\n}").unwrap().google_iam.unwrap().credentials_file, "");
}

#[test]
fn cloud_auth_secrets_are_redacted() {
    let oauth =
        format!("oauth {{\n client_id = \"{ID}\"\n client_secret = \"hunter2\"\n tenant_id = \"t\"\n}}");
    let config = decode_cloud_auth(&format!(
        "sigv4 {{\n access_key = \"A\"\n secret_key = \"hunter2\"\n}}\nazuread {{\n {oauth}\n}}"
    ))
    .unwrap();
    assert!(!format!("{config:?}").contains("hunter2"), "{config:?}");
    assert!(!format!("{:?}", config.to_body()).contains("hunter2"));
}

#[test]
fn allows_at_most_one_authentication_method() {
    let message = "at most one of sigv4, azuread, google_iam, basic_auth, oauth2, bearer_token & bearer_token_file must be configured";
    for (cloud_source, http, is_valid) in [
        ("", "basic_auth {\n}", true),
        ("sigv4 {\n}", "", true),
        ("sigv4 {\n}\ngoogle_iam {\n}", "", false),
        ("sigv4 {\n}", "basic_auth {\n}", false),
        ("google_iam {\n}", "bearer_token = \"t\"", false),
        ("google_iam {\n}", "bearer_token_file = \"/t\"", false),
        ("google_iam {\n}", "authorization {\n}", false),
    ] {
        let result = decode_cloud_auth(cloud_source).unwrap().check_with(&decode(http).unwrap());
        let expected = if is_valid { Ok(()) } else { Err(syntax::Mistake::ExclusiveSettings.error(message)) };
        assert_eq!(result, expected, "{cloud_source} {http}");
    }
}

#[test]
fn rejects_invalid_cloud_auth_with_alloy_messages() {
    let identity = |id: &str| format!("managed_identity {{\n client_id = \"{id}\"\n}}");
    let oauth = |secret: &str, tenant: &str| {
        format!(
            "azuread {{\n oauth {{\n client_id = \"{ID}\"\n client_secret = \"{secret}\"\n tenant_id = \"{tenant}\"\n}}\n}}"
        )
    };
    for (source, expected) in [
        (
            "sigv4 {\n access_key = \"A\"\n}".to_owned(),
            "must provide an AWS SigV4 access key and secret key if credentials are specified",
        ),
        ("sigv4 {\n external_id = \"A\"\n}".to_owned(), "external_id can only be used with role_arn"),
        (
            "azuread {\n}".to_owned(),
            "must provide an Azure Managed Identity, Azure Workload Identity, Azure OAuth or Azure SDK",
        ),
        (
            format!("azuread {{\n {}\n sdk {{\n tenant_id = \"\"\n}}\n}}", identity(ID)),
            "cannot provide multiple authentication methods",
        ),
        (format!("azuread {{\n cloud = \"AzureMoon\"\n {}\n}}", identity(ID)), "AzureMoon"),
        (
            format!("azuread {{\n scope = \"a;b\"\n {}\n}}", identity(ID)),
            "the provided scope contains invalid characters",
        ),
        (
            format!("azuread {{\n {}\n}}", identity("12345678_90ab-cdef-1234-567890ABCDEF")),
            "the provided Azure Managed Identity client_id is invalid",
        ),
        (oauth("", "t"), "must provide an Azure OAuth client_secret"),
        (oauth("s", "a/../b"), "the provided Azure OAuth tenant_id is invalid"),
    ] {
        let error = decode_cloud_auth(&source).unwrap_err();
        assert!(error.contains(expected), "{source}: {error}");
    }
    for id in ["", ID, "1234567890abcdef1234567890abcdef", &format!("{{{ID}}}"), &format!("urn:uuid:{ID}")] {
        assert!(decode_cloud_auth(&format!("azuread {{\n {}\n}}", identity(id))).is_ok(), "{id}");
    }
}
