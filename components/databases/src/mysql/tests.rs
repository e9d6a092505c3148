//! Tests that need no server.

use std::path::Path;

use component::Services;
use syntax::Scope;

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
