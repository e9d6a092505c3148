//! The admission and the rights of each kind of caller.

use std::sync::Arc;

use axum::body::Body;
use component::Requester;
use futures_util::StreamExt as _;

use super::*;
use crate::testing::{TestNode, router_paths};

const LOCAL: &str = "127.0.0.1:1";
const REMOTE: &str = "192.0.2.1:1";
const EXPOSE: &str = "prometheus.expose \"out\" { }\nprometheus.relabel \"other\" { forward_to = [] }";
/// The header for the user `a` and the password `b`.
const PASSWORD: (&str, &str) = ("authorization", "Basic YTpi");

fn policy(node: &TestNode, mode: AccessMode, prefix: &str) -> Policy {
    let access = AccessControl { gate: Gate::with_prefix(prefix), mode, ..AccessControl::default() };
    access.gate.sync_with_config(&node.api.controller);
    Policy { access, controller: node.api.controller.clone(), cluster: None }
}

fn set_password(policy: &Policy, password: &str, filter: &str) {
    let block = format!("auth {{\nbasic {{\nusername = \"a\"\npassword = {password:?}\n}}\n{filter}\n}}");
    policy.access.gate.set(&syntax::decode_str(&block, &syntax::Scope::new()).unwrap()).unwrap();
}

/// Describes a request of root, as which a proxy or a sidecar may run too.
fn evidence(policy: &Policy, from: &str, path: &str, headers: &[(&'static str, &str)]) -> Evidence {
    let mut request = Request::get(path).header("host", "localhost:12345").body(()).unwrap();
    for (name, value) in headers {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }

    let socket = ClientSocket { address: from.parse().unwrap(), is_own_address: false, is_owner: true };
    policy.inspect(&request, Connection { socket, channel: Channel::Plain, meets_tls_policy: false })
}

fn denial(policy: &Policy, from: &str, path: &str, headers: &[(&'static str, &str)]) -> Option<Denial> {
    policy.admit(&evidence(policy, from, path, headers)).err()
}

#[tokio::test]
async fn local_mode_opens_only_the_public_routes_to_other_hosts() {
    let node = TestNode::start(EXPOSE).await;

    for base in ["", "/ui"] {
        let (open, local) = (policy(&node, AccessMode::Open, base), policy(&node, AccessMode::Local, base));
        let mut paths = router_paths(base);
        for id in ["expose.out", "expose.missing", "relabel.other", "relabel.other/prometheus.expose.out"] {
            paths.insert(format!("/api/v0/component/prometheus.{id}/metrics"));
        }

        for path in &paths {
            assert_eq!((denial(&open, REMOTE, path, &[]), denial(&local, LOCAL, path, &[])), (None, None));
        }

        paths.retain(|path| denial(&local, REMOTE, path, &[]) != Some(Denial::NotLocal));
        let expected = [
            "/-/healthy",
            "/-/ready",
            "/metrics",
            "/api/v0/component/prometheus.expose.out/metrics",
            &format!("{base}/metrics"),
            &format!("{base}/api/v1/cluster/scale"),
        ];
        assert_eq!(paths, expected.map(str::to_owned).into());
    }
}

#[tokio::test]
async fn sidecars_proxies_and_other_sites_are_not_local() {
    let node = TestNode::start("").await;
    let policy = policy(&node, AccessMode::Local, "");

    assert_eq!(denial(&policy, "[::1]:1", "/", &[]), None);
    assert_eq!(denial(&policy, "127.0.0.6:1", "/", &[]), Some(Denial::NotLocal));
    for header in [("x-forwarded-for", "127.0.0.1"), ("forwarded", "for=a"), ("host", "other.example")] {
        assert_eq!(denial(&policy, LOCAL, "/", &[header]), Some(Denial::NotLocal), "{header:?}");
    }
}

#[tokio::test]
async fn password_opens_local_mode_even_for_paths_that_its_filter_exempts() {
    let node = TestNode::start("").await;
    let policy = policy(&node, AccessMode::Local, "");
    set_password(&policy, "b", "filter { paths = [\"/-/reload\"] }");

    assert_eq!(denial(&policy, REMOTE, "/config", &[]), Some(Denial::Password));
    assert_eq!(denial(&policy, REMOTE, "/config", &[PASSWORD]), None);
    assert_eq!(denial(&policy, REMOTE, "/metrics", &[]), None);
    assert_eq!(denial(&policy, LOCAL, "/config", &[]), None);
    assert_eq!(denial(&policy, LOCAL, "/-/reload", &[]), Some(Denial::Password));
}

#[tokio::test]
async fn unknown_host_name_needs_a_password() {
    let node = TestNode::start("").await;
    let mut policy = policy(&node, AccessMode::Open, "");
    policy.access.hosts = AllowedHosts::only(["proxy.example"]);
    let other_site = ("host", "other.example:12345");

    assert_eq!(denial(&policy, LOCAL, "/metrics", &[other_site]), Some(Denial::Host));

    let proxied = policy.admit(&evidence(&policy, LOCAL, "/", &[("host", "proxy.example")])).unwrap();
    assert!(!proxied.has(Right::ReadTelemetry, None));

    set_password(&policy, "b", "");
    assert_eq!(denial(&policy, LOCAL, "/", &[other_site, PASSWORD]), None);
}

#[test]
fn rights_follow_the_caller_and_the_livedebugging_block() {
    let remote = Caller::default();
    let user = Caller { is_owner: false, ..Caller::OWNER };
    let own_address = Caller { location: Location::OwnAddress, ..Caller::OWNER };
    let other_site = Caller { is_cross_origin: true, ..Caller::OWNER };

    for (caller, live_debugging, expected) in [
        (Caller::OWNER, None, [true, true, true, true]),
        (Caller::OWNER, Some(false), [true, true, true, false]),
        (user, None, [true, true, true, false]),
        (Caller { is_member: true, ..remote }, None, [true, true, true, false]),
        (own_address, None, [true, true, false, false]),
        (Caller { is_owner: false, ..own_address }, None, [true, false, false, false]),
        (Caller { is_owner: true, ..remote }, None, [true, false, false, false]),
        (remote, Some(false), [true, false, false, false]),
        (remote, Some(true), [true, false, true, true]),
        (other_site, Some(true), [false, false, false, true]),
    ] {
        let rights = [Right::Reload, Right::SetLogLevel, Right::Replay, Right::ReadTelemetry];
        assert_eq!(rights.map(|right| caller.has(right, live_debugging)), expected, "{caller:?}");
    }

    assert_eq!(Caller::OWNER.requester(), Requester::Owner);
    assert_eq!([remote, user, own_address, other_site].map(Caller::requester), [Requester::Other; 4]);
}

#[tokio::test]
async fn stream_ends_once_its_password_is_no_longer_valid() {
    let node = TestNode::start("").await;
    let policy = Arc::new(policy(&node, AccessMode::Open, ""));

    for is_idle in [false, true] {
        let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
        let chunks = futures_util::stream::poll_fn(move |context| receiver.poll_recv(context));
        let body = Body::from_stream(chunks.map(std::io::Result::<&str>::Ok));
        let evidence = evidence(&policy, REMOTE, "/", &[PASSWORD]);
        let mut stream = policy.while_admitted(evidence, body).into_data_stream();

        set_password(&policy, "b", "");
        sender.send("before").unwrap();
        assert_eq!(stream.next().await.unwrap().unwrap(), "before");

        set_password(&policy, "changed", "");
        if !is_idle {
            sender.send("after").unwrap();
        }
        assert!(stream.next().await.unwrap().is_err());
    }
}
