//! Tests with a sample device table.

use async_snmp::Value;
use component::exporter::text;

use super::config::EnumNames;
use super::text::IndexPart;
use super::*;

const CONFIG: &str = r"
modules:
  ports:
    walk: [1.2]
    metrics:
    - {name: octets, oid: 1.2.1, type: counter, indexes: [{labelname: port, type: gauge}],
       lookups: [{labels: [port], labelname: descr, oid: 1.2.2, type: DisplayString}, {labels: [], labelname: port}]}
    - {name: state, oid: 1.2.3, type: EnumAsStateSet, enum_values: {1: up, 2: down}, indexes: [{labelname: port, type: gauge}]}
    - {name: flags, oid: 1.2.4, type: Bits, enum_values: {0: a, 9: b}}
    - {name: version, oid: 1.2.5, type: DisplayString, regex_extracts: {Major: [{regex: 'v(\d+).*'}]}}
    - {name: made, oid: 1.2.6, type: DateAndTime, scale: 2, offset: 1}
";

#[test]
fn values_are_converted_as_the_module_defines() {
    let config = Config::parse(CONFIG).unwrap();
    let values = Values::from([
        (vec![1, 2, 1, 7], Value::Counter64(5)),
        (vec![1, 2, 2, 7], Value::OctetString("eth\u{e9}".as_bytes().into())),
        (vec![1, 2, 3, 7], Value::Integer(2)),
        (vec![1, 2, 4, 0], Value::OctetString(vec![0, 0x40].into())),
        (vec![1, 2, 5, 0], Value::OctetString("v12.3".into())),
        (vec![1, 2, 6, 0], Value::OctetString(vec![7, 178, 1, 1, 1, 0, 10, 0, b'+', 1, 0].into())),
    ]);
    let mut page = metrics::DeviceMetrics::default();
    page.add("ports", &config.modules["ports"], &values, &RequestStats::default(), Instant::now());
    let mut out = Families::default();
    page.write(&RequestStats::default(), &mut out);
    let page = text(&out.0);
    for line in [
        "octets{descr=\"eth\u{e9}\"} 5",
        "state{port=\"7\",state=\"down\"} 1",
        "state{port=\"7\",state=\"up\"} 0",
        "flags{flags=\"a\"} 0",
        "flags{flags=\"b\"} 1",
        "versionMajor 12",
        "made 21",
    ] {
        assert!(page.lines().any(|actual| actual == line), "{line}\n{page}");
    }
}

#[test]
fn index_parts_are_parsed_by_type() {
    let read = |kind, size, is_implied, numbers: &[u32]| {
        IndexPart { kind, size, is_implied, names: &EnumNames::new() }.read(numbers)
    };
    assert_eq!(read("InetAddress", 0, false, &[1, 4, 10, 0, 0, 1, 9]), ("10.0.0.1".to_owned(), 6));
    assert_eq!(read("PhysAddress48", 0, false, &[0, 1, 2, 255]), ("00:01:02:FF:00:00".to_owned(), 6));
    assert_eq!(read("DisplayString", 0, false, &[2, 97, 98, 7]), ("ab".to_owned(), 3));
    assert_eq!(read("OctetString", 0, true, &[97, 98]), ("0x6162".to_owned(), 2));
    // A length that the device claims must not cause an unbounded allocation.
    assert!(read("OctetString", 0, false, &[u32::MAX]).1 < 70_000);
}

#[test]
fn builtin_modules_load_and_invalid_configs_are_rejected() {
    let builtin = Config::builtin().unwrap();
    assert!(builtin.modules.len() > 40 && builtin.auths.contains_key("public_v2"));
    for (text, expected) in [
        ("auths: {a: {version: 4}}", "auth a: SNMP version must be 1, 2 or 3"),
        (
            "auths: {a: {version: 3, username: b, security_level: authPriv, password: secret99}}",
            "priv password",
        ),
        ("modules: {a: {walk: [x]}}", "invalid OID \"x\""),
    ] {
        let error = Config::parse(text).map(drop).unwrap_err();
        assert!(error.contains(expected) && !error.contains("secret99"), "{error}");
    }
}

#[test]
fn keys_without_a_value_are_accepted() {
    let text = "auths:\n  a:\n    community:\n    version:\nmodules:\n  m:\n    walk: [1.2]\n    \
                timeout:\n    retries:\n    metrics:\n    - help:\n      name: n\n      \
                oid: 1.2.1\n      type: gauge\n";
    let config = Config::parse(text).unwrap();
    let module = &config.modules["m"];
    assert!(config.auths["a"].credentials("").is_ok());
    assert_eq!((module.walk_params.retries, &*module.metrics[0].name), (3, "n"));
}

#[test]
fn inline_config_is_secret() {
    let source = "config = `auths: {a: {community: hunter2}}`";
    let arguments: Arguments = syntax::decode_str(source, &syntax::Scope::new()).unwrap();
    let rendered = format!("{arguments:?} {}", syntax::json::statements(&arguments.to_body()));
    assert!(!rendered.contains("hunter2"), "{rendered}");
}

#[tokio::test]
async fn session_opens_with_des_privacy() {
    let text = "auths: {a: {version: 3, username: b, security_level: authPriv, password: secret99, \
                priv_password: secret88}}";
    let auth = Config::parse(text).unwrap().auths["a"].credentials("").unwrap();
    let device = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = device.local_addr().unwrap().to_string();
    let deadline = tokio::time::Instant::now() + Duration::from_secs(30);
    assert_eq!(Session::open(&address, auth, &WalkParams::default(), deadline).await.err(), None);
}

#[test]
fn device_is_allowed_only_with_its_own_auth() {
    let select = |body: &str, query: &str| {
        let arguments: Arguments = syntax::decode_str(body, &syntax::Scope::new()).unwrap();
        let snmp = Snmp { config: arguments.load_config().unwrap(), devices: arguments.devices(), arguments };
        let parameters = url::form_urlencoded::parse(query.as_bytes()).into_owned().collect();
        snmp.selection(&Scrape { parameters, ..Scrape::with_timeout(Duration::ZERO) })
    };
    let listed =
        r#"targets = [{ name = "a", address = "one", auth = "x" }, { name = "b", address = "two" }]"#;

    for query in
        ["target=one&auth=x", "target=a&auth=x&module=system", "target=two", "target=b&auth=public_v2"]
    {
        assert_eq!(select(listed, query), Selection::Allowed, "{query}");
    }
    for query in ["", "target=three&auth=x", "target=two&auth=x", "target=one", "target=two&snmp_context=c"] {
        assert_eq!(select(listed, query), Selection::OutsideList, "{query}");
    }
    assert_eq!(select("", "target=one"), Selection::WithoutList);
    assert_eq!(select("allow_any_target = true", "target=one"), Selection::Allowed);
}
