//! Tests that need no real server.

use std::path::Path;

use component::Services;
use syntax::Scope;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;

fn exporter(arguments: &str) -> Result<Mysql, String> {
    let arguments = syntax::decode_str(arguments, &Scope::new()).map_err(|error| error.to_string())?;
    let setup = Setup::detached("prometheus.exporter.mysql.a", Path::new("/nowhere"), Services::default());
    Mysql::new(&arguments, &setup).map_err(|error| error.to_string())
}

#[test]
fn instance_label_omits_credentials() {
    for (source, instance) in [
        ("root:pa@ss/w@tcp(db:3307)/shop?tls=true", "tcp(db:3307)/shop"),
        ("root@(db)/", "tcp(db:3306)/"),
        ("root@/", "tcp(127.0.0.1:3306)/"),
        ("a:b@unix(/run/mysqld/mysqld.sock)/", "unix(/run/mysqld/mysqld.sock)/"),
        ("a@tcp([::1]:3306)/", "tcp([::1]:3306)/"),
        ("a@tcp6([::1]:3307)/", "tcp6([::1]:3307)/"),
        ("a@tcp4(db)/", "tcp4(db:3306)/"),
    ] {
        assert_eq!(exporter(&format!("data_source_name = {source:?}")).unwrap().source.instance(), instance);
    }
}

#[test]
fn invalid_source_error_does_not_leak_password() {
    for source in
        ["root:hunter2@tcp(db:3306)", "root:hunter2@udp(db)/", "root:hunter2@tcp(db/", "root:hunter2@/?tls=x"]
    {
        let error = exporter(&format!("data_source_name = {source:?}")).map(drop).unwrap_err();
        assert!(error.contains("data_source_name") && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn selects_collectors_like_alloy() {
    let names = |extra: &str| {
        let exporter = exporter(&format!("data_source_name = \"root@/\"\n{extra}")).unwrap();
        exporter.collectors.iter().map(|collector| collector.name).collect::<Vec<_>>()
    };
    assert_eq!(names("").len(), 6);
    assert_eq!(
        names("set_collectors = [\"mysql.user\"]\nenable_collectors = [\"heartbeat\"]"),
        ["heartbeat", "mysql.user"]
    );
    let warning =
        exporter("data_source_name = \"root@/\"\nenable_collectors = [\"perf\"]").unwrap().degradation();
    assert_eq!(warning.as_deref(), Some("ignoring unknown collectors: perf"));
}

/// Returns the connection error from a mock server that switches to `plugin` and then denies access.
async fn authentication_error(plugin: &str) -> String {
    let handshake = [
        &b"\x0a8.0.0\0\x01\0\0\0abcdefgh\0\x01\x82\x21\x02\0\x08\0\x15"[..],
        &[0; 10][..],
        &b"ijklmnopqrst\0mysql_native_password\0"[..],
    ]
    .concat();
    let switch = [&b"\xfe"[..], plugin.as_bytes(), &b"\0"[..], &[b'n'; 32][..]].concat();
    let denial = b"\xff\x15\x04#28000Access denied".to_vec();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await?;
        for (sequence, packet) in [(0_u8, handshake), (2, switch), (4, denial)] {
            stream.write_all(&[packet.len() as u8, 0, 0, sequence]).await?;
            stream.write_all(&packet).await?;
            let length = stream.read_u32_le().await? & 0x00ff_ffff;
            let mut response = vec![0_u8; length as usize];
            stream.read_exact(&mut response).await?;
        }
        Ok::<(), std::io::Error>(())
    });
    let exporter = exporter(&format!("data_source_name = \"root:hunter2@tcp({address})/\"")).unwrap();
    exporter.connect().await.map(drop).unwrap_err().message
}

#[tokio::test]
async fn ed25519_exchange_completes() {
    let error = authentication_error("client_ed25519").await;
    assert!(error.contains("Access denied"), "{error}");
}

#[tokio::test]
async fn unsupported_plugin_error_names_the_remedy() {
    let error = authentication_error("sha256_password").await;
    assert!(error.contains("sha256_password is not supported") && error.contains("ALTER USER"), "{error}");
}
