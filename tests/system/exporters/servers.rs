//! Web servers, caches and network devices.

use std::io::Read as _;

use harness::exporters::{TestEnv, assert_same, scrape};
use harness::{TIMEOUT, debian_file, free_port, get, wait_until};
use process_kit::process::Signal;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

#[tokio::test]
async fn apache_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    let modules = ["mpm_event", "authz_core", "status"].map(|name| {
        let file = debian_file(&format!("usr/lib/apache2/modules/mod_{name}.so"));
        format!("LoadModule {name}_module {}\n", file.display())
    });
    let config = format!(
        "{}ServerName localhost\nListen 127.0.0.1:{port}\nErrorLog errors\nPidFile pid\nSetHandler server-status\n",
        modules.concat()
    );
    let server = format!("usr/sbin/apache2 -X -d {} -f {}", env.path(""), env.write("apache.conf", &config));
    env.start("server", env.unprivileged_command(&server));
    let status = format!("http://127.0.0.1:{port}/?auto");
    env.start_collector(&format!("prometheus.exporter.apache \"a\" {{ scrape_uri = {status:?} }}"), None)
        .await;
    env.wait_until_up("server", "apache.a", "apache_up{}").await;
    let flags = format!("--telemetry.address=127.0.0.1:PORT --scrape_uri={status}");
    let reference_url = env.start_reference("apache", &flags, None).await;
    assert_same(&reference_url, &env.exporter_url("apache.a"), 30, &[]).await;
    env.assert_tracks_server_state("server", "apache.a", "apache_up{}").await;
}

#[tokio::test]
async fn squid_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    let config = format!(
        "http_port 127.0.0.1:{port}\nhttp_access allow localhost\npid_filename none\naccess_log none\n\
         cache_log /dev/null\nmime_table /dev/null\nicon_directory {0}\nerror_directory {1}\n\
         unlinkd_program /bin/true\nlogfile_daemon /bin/true\npinger_enable off\ndns_nameservers 127.0.0.1\n\
         visible_hostname localhost\nshutdown_lifetime 0 seconds\n",
        env.path(""),
        debian_file("usr/share/squid-langpack/templates").display()
    );
    // The service name also names Squid's shared memory, so it must be unique.
    let server = format!("usr/sbin/squid -N -d1 -n test{port} -f {}", env.write("squid.conf", &config));
    env.start("server", env.unprivileged_command(&server));
    env.start_collector(
        &format!("prometheus.exporter.squid \"a\" {{ address = \"127.0.0.1:{port}\" }}"),
        None,
    )
    .await;
    let up = "squid_up{host=127.0.0.1}";
    env.wait_until_up("server", "squid.a", up).await;
    let flags = format!("-listen 127.0.0.1:PORT -squid-hostname 127.0.0.1 -squid-port {port}");
    let reference_url = env.start_reference("squid", &flags, None).await;
    // Debian's version exposes percentiles as counters.
    assert_same(&reference_url, &env.exporter_url("squid.a"), 100, &["0 TYPE counter", "5 TYPE counter"])
        .await;
    env.assert_tracks_server_state("server", "squid.a", up).await;
}

/// Converts the collector's built-in modules to the format of Debian's snmp_exporter.
fn snmp_modules(names: &[&str]) -> String {
    let compressed = include_bytes!("../../../crates/components/exporters/src/snmp/modules.json.gz");
    let mut text = String::new();
    flate2::read::GzDecoder::new(&compressed[..]).read_to_string(&mut text).unwrap();
    let all: Value = serde_json::from_str(&text).unwrap();
    let text: String = names.iter().map(|name| format!("{name}: {}\n", all["modules"][name])).collect();
    // snmp_exporter requires unquoted enumeration keys.
    (0..1000).fold(text, |text, number| text.replace(&format!("\"{number}\":"), &format!("{number}: ")))
}

#[tokio::test]
async fn snmp_metrics_match_reference() {
    let (mut env, port) = (TestEnv::new(), free_port());
    let config = format!("agentaddress udp:127.0.0.1:{port}\nrocommunity public 127.0.0.1\n");
    let server = format!("usr/sbin/snmpd -f -Lo -I -smux -C -c {}", env.write("snmpd.conf", &config));
    let mut server = env.command(&server);
    server.env("MIBS", "").env("SNMP_PERSISTENT_DIR", env.path("snmp"));
    env.start("server", server);
    env.start_collector("prometheus.exporter.snmp \"a\" { }", None).await;
    let modules =
        [("system", 30), ("if_mib", 30), ("hrStorage", 20), ("ucd_memory", 15), ("ucd_la_table", 6)];
    let file = env.write("snmp.yml", &snmp_modules(&modules.map(|(name, _)| name)));
    let reference_url =
        env.start_reference("snmp", &format!("--config.file={file}"), None).await.replace("metrics", "snmp");
    let probe_url = |page: &str, module: &str| format!("{page}?target=127.0.0.1:{port}&module={module}");
    let our_url = env.exporter_url("snmp.a");
    wait_until("snmpd responds", TIMEOUT, async || get(&probe_url(&our_url, "system")).await.0 == 200).await;
    for (module, min_count) in modules {
        assert_same(
            &probe_url(&reference_url, module),
            &probe_url(&our_url, module),
            min_count,
            &["snmp_scrape_"],
        )
        .await;
    }
    // If the device is unreachable, the scrape itself fails.
    env.process("server").stop(TIMEOUT).await.unwrap();
    let urls = [&reference_url, &our_url].map(|page| probe_url(page, "system"));
    let ((reference_status, _), (our_status, _)) = tokio::join!(get(&urls[0]), get(&urls[1]));
    assert_eq!((reference_status, our_status), (500, 500));
}

#[tokio::test]
async fn blackbox_probes_match_reference() {
    let mut env = TestEnv::new();
    let modules = "modules: {http: {prober: http, http: {preferred_ip_protocol: ip4}}, tcp: {prober: tcp}}";
    env.start_collector(&format!("prometheus.exporter.blackbox \"a\" {{ config = {modules:?} }}"), None)
        .await;
    let flags = format!("--config.file={}", env.write("blackbox.yml", modules));
    let reference_url = env.start_reference("blackbox", &flags, None).await.replace("metrics", "probe");
    let (open_port, closed_port) = (env.collector().port(), free_port());
    for probe in [
        format!("module=http&target=http://127.0.0.1:{open_port}/-/ready"),
        format!("module=http&target=http://127.0.0.1:{open_port}/api/v0/component/none/metrics"),
        format!("module=http&target=http://127.0.0.1:{closed_port}/"),
        format!("module=tcp&target=127.0.0.1:{open_port}"),
        format!("module=tcp&target=127.0.0.1:{closed_port}"),
    ] {
        let our_url = format!("{}?{probe}", env.exporter_url("blackbox.a"));
        assert_same(
            &format!("{reference_url}?{probe}"),
            &our_url,
            4,
            &["duration_seconds{", "time_seconds{"],
        )
        .await;
    }
}

/// Debian has no reference exporter, so the expected values follow from the test's own requests.
#[tokio::test]
async fn memcached_metrics_reflect_requests() {
    let (mut env, port) = (TestEnv::new(), free_port());
    env.start("server", env.unprivileged_command(&format!("usr/bin/memcached -l 127.0.0.1 -p {port} -m 32")));
    let config = format!(
        "prometheus.exporter.memcached \"a\" {{\naddress = \"127.0.0.1:{port}\"\ntimeout = \"30s\"\n}}"
    );
    env.start_collector(&config, None).await;
    env.wait_until_up("server", "memcached.a", "memcached_up{}").await;
    let mut client = tokio::net::TcpStream::connect(("127.0.0.1", port)).await.unwrap();
    client.write_all(b"set a 0 0 3\r\ntea\r\nget a\r\nget a\r\nget b\r\nquit\r\n").await.unwrap();
    client.read_to_end(&mut Vec::new()).await.unwrap();
    let metrics = scrape(&env.exporter_url("memcached.a")).await;
    for (name, value) in [
        ("commands_total{command=get,status=hit}", 2),
        ("commands_total{command=get,status=miss}", 1),
        ("commands_total{command=set,status=hit}", 1),
        ("current_items{}", 1),
        ("slab_current_items{slab=1}", 1),
        ("limit_bytes{}", 32 << 20),
    ] {
        assert_eq!(metrics.get(&format!("memcached_{name}")), Some(&f64::from(value)), "{name}");
    }
    env.assert_tracks_server_state("server", "memcached.a", "memcached_up{}").await;
}

/// Debian has no reference exporter, so the expected values follow from the test's own requests.
#[tokio::test]
async fn dnsmasq_metrics_reflect_cache_and_leases() {
    let (mut env, port) = (TestEnv::new(), free_port());
    let server = format!(
        "usr/sbin/dnsmasq --no-daemon -C /dev/null -p {port} --listen-address=127.0.0.1 --bind-interfaces \
         --no-resolv --no-hosts --cache-size=321"
    );
    env.start("server", env.command(&server));
    let leases = env.write("leases", "1900000000 00:11:22:33:44:55 10.0.0.2 printer *\n");
    let config = format!(
        "prometheus.exporter.dnsmasq \"a\" {{\naddress = \"127.0.0.1:{port}\"\nleases_file = {leases:?}\n}}"
    );
    env.start_collector(&config, None).await;
    wait_until("dnsmasq responds", TIMEOUT, async || {
        get(&env.exporter_url("dnsmasq.a")).await.1.contains("cachesize")
    })
    .await;
    let metrics = scrape(&env.exporter_url("dnsmasq.a")).await;
    assert_eq!((metrics["dnsmasq_cachesize{}"], metrics["dnsmasq_leases{}"]), (321.0, 1.0));
    env.process("server").signal(Signal::Kill);
    env.process("server").exited().await;
    assert!(!get(&env.exporter_url("dnsmasq.a")).await.1.contains("dnsmasq_cachesize"));
}
