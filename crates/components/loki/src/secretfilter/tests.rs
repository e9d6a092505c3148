//! Redaction tests. Secrets are assembled at run time so that secret scanners do not flag this file.

use std::path::Path;

use component::Services;

use super::*;

fn filter(arguments: &str) -> Result<(SecretFilter, Setup), String> {
    let setup = Setup::detached("loki.secretfilter.x", Path::new("/nowhere"), Services::default());
    let text = format!("forward_to = []\n{arguments}");
    let arguments: Arguments = syntax::decode_str(&text, &syntax::Scope::new()).unwrap();
    let filter = SecretFilter::new(&arguments, &setup).map_err(|error| error.to_string())?;
    Ok((filter, setup))
}

#[test]
fn service_keys_are_redacted_and_other_text_is_kept() {
    let (filter, setup) = filter("redact_with = \"<$SECRET_NAME>\"\norigin_label = \"app\"").unwrap();
    let (letters, hex) = ("aB3dE5gH7".repeat(12), "0123456789abcdef".repeat(5));
    for (line, expected) in [
        (format!("key AKIA{} used", "ABCDEFGH23456723"), "key <aws-access-token> used"),
        (format!("x=ghp_{}", &letters[..36]), "x=<github-pat>"),
        (format!("{{\"token\":\"glpat-{}\"}}", &letters[..20]), "{\"token\":\"<gitlab-pat>\"}"),
        (format!("a dop_v1_{} b", &hex[..64]), "a <digitalocean-pat> b"),
        (format!("GET /?t=ey{}.ey{}.{}", &letters[..30], &letters[..30], &letters[..30]), "GET /?t=<jwt>"),
        ("to postgres://me:hunter2@db/x".to_owned(), "to postgres://me:<url-password>@db/x"),
        ("to postgres://me:$9x@Word19@db/x".to_owned(), "to postgres://me:<url-password>@db/x"),
        ("http://u:the@h the other".to_owned(), "http://u:<url-password>@h the other"),
        (
            "redis://u:abc@h password=abc9Xk27QpLm4v".to_owned(),
            "redis://u:<url-password>@h password=<generic-api-key>",
        ),
        (format!("Authorization: Bearer {}", &letters[..20]), "Authorization: Bearer <authorization-header>"),
        (format!("password={}", "kX9$".replace('$', "_vQ2mZ7pLw4")), "password=<generic-api-key>"),
    ] {
        assert_eq!(filter.filter(&line, "a").line, expected, "{line}");
    }
    for line in [
        "",
        "GET http://host:80/a?mail=b@c 200",
        "GET /api/v1/tokens/refresh 200",
        "token=true secret: none password=***",
        "token_id= total=123.456 foo password= user=alice-smith-42",
        "authentication=kubernetes.io/service-account-token",
        "password = $PASSWORD",
        "level=info msg=\"key rotated\" took=12ms",
    ] {
        assert_eq!(filter.filter(line, "a").line, line);
    }
    let metrics = setup.metrics().text();
    assert!(metrics.contains("loki_secretfilter_secrets_redacted_total 12"), "{metrics}");
    assert!(metrics.contains("origin=\"a\",rule=\"github-pat\"} 1"), "{metrics}");
}

#[test]
fn unspecific_names_are_redacted_only_before_random_values() {
    let (filter, _) = filter("redact_with = \"<$SECRET_NAME>\"").unwrap();
    let random = "aB3dE5gH7kX9".repeat(2);
    for name in ["key=", "GET /maps?key=", "STRIPE_KEY: ", "api = ", "access=", "password=admin-"] {
        let line = format!("{name}{random}");
        let redacted = filter.filter(&line, "").line;
        assert!(redacted.ends_with("<generic-api-key>"), "{redacted}");
    }
    for line in [
        format!("public_key={random}"),
        format!("key_id={random}"),
        "key=default/nginx-7c5ddbdf54-x2v9q".to_owned(),
        "key=cache_1f75143a9bd0".to_owned(),
        "api=/v1/1f75143a9bd0c2e8".to_owned(),
    ] {
        assert_eq!(filter.filter(&line, "").line, line);
    }
}

#[test]
fn each_of_many_secrets_is_also_redacted_where_it_repeats() {
    let (filter, _) = filter("redact_percent = 100").unwrap();
    let line: String = (0..5000).map(|n| format!("db://u:pass{n:05}@h pass{n:05} ")).collect();

    assert_eq!(filter.filter(&line, "").line, "db://u:REDACTED@h REDACTED ".repeat(5000));
}

#[test]
fn redact_percent_keeps_a_prefix() {
    let line = format!("x=ghp_{}", "aB3d".repeat(9));
    let redact = |arguments| filter(arguments).unwrap().0.filter(&line, "").line.into_owned();
    assert_eq!(redact(""), "x=ghp_aB3d...");
    assert_eq!(redact("redact_percent = 100"), "x=REDACTED");
    assert_eq!(redact("redact_percent = 0"), "x=ghp_aB3d...");
    assert_eq!(redact("rate = 0"), line);
}

#[test]
fn gitleaks_config_is_interpreted_as_in_gitleaks() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rules.toml");
    let load = |text: &str| {
        std::fs::write(&path, text).unwrap();
        filter(&format!("gitleaks_config = {path:?}\nredact_with = \"<$SECRET_NAME:$SECRET_HASH>\""))
    };
    let custom = "\u{feff}[[rules]]\r\nid = \"own\"\r\nregex = '''own-(\\d+)-(\\d+)'''\r\nsecretGroup = 2\r\n\
               [[rules.allowlists]]\r\ncondition = \"AND\"\r\nregexes = ['9$']\r\nstopwords = [\"1\"]\r\n";
    let (custom_filter, _) = load(custom).unwrap();
    let github = format!("ghp_{}", "aB3d".repeat(9));
    let redacted = "own-1-<own:12c6fc06c99a462375eeb3f43dfd832b08ca9e17>";
    assert_eq!(
        custom_filter.filter(&format!("own-1-22x {github}"), "").line,
        format!("{redacted}x {github}")
    );
    assert_eq!(custom_filter.filter("own-1-19 own-1-29", "").line.matches("<own:").count(), 1);
    let extended = format!("[extend]\nuseDefault = true\ndisabledRules = [\"jwt\"]\n{}", &custom[3..]);
    assert!(load(&extended).unwrap().0.filter(&github, "").line.starts_with("<github-pat:"));
    for (text, expected) in [
        ("[[rules]]\nid = \"a\"\nregex = '('", "rule \"a\": "),
        ("[[rules]\n", "rules.toml: TOML parse error at line 1"),
        (
            "[[rules]]\nid = \"a\"\nregex = 'a'\n[[allowlists]]\nregexTarget = 'x'",
            "unknown regexTarget \"x\"; expected",
        ),
    ] {
        let error = load(text).map(|_| ()).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn timed_out_line_is_labeled_or_dropped() {
    let (filter, setup) = filter("processing_timeout = \"1ns\"").unwrap();
    assert!(filter.filter("a token=x", "").is_timed_out);
    assert!(setup.metrics().text().contains("loki_secretfilter_lines_timed_out_total"));
    let mut streams = vec![[("app", "a")].into_iter().collect::<Labels>()];
    assert_eq!(
        (timed_out_stream(&mut streams, 1, 0), timed_out_stream(&mut streams, 1, 0), streams.len()),
        (1, 1, 2)
    );
}

#[test]
fn builtin_rules_compile_and_have_distinct_ids() {
    let rules = rules::load("").unwrap();
    let mut ids = std::collections::BTreeSet::new();
    for rule in &rules {
        assert!(rule.regex().is_some() && !rule.keywords.is_empty() && ids.insert(&rule.id), "{}", rule.id);
    }
}

#[test]
fn prefixed_tokens_and_named_values_are_redacted() {
    let (filter, _) = filter("redact_with = \"<$SECRET_NAME>\"").unwrap();
    let letters = "aB3dE5gH7jK9mN1pQ2sT4vW6yZ8".repeat(2);
    for (line, expected) in [
        (format!("a pnu_{} b", &letters[..36]), "a <prefect-api-token> b"),
        (format!("a gldt-{} b", &letters[..20]), "a <gitlab-deploy-token> b"),
        (format!("ZENDESK_ID={} b", &letters[..40]), "ZENDESK_ID=<zendesk-secret-key> b"),
        (format!("{{\"datadog\": \"{}\"}}", &letters[..40]), "{\"datadog\": \"<datadog-access-token>\"}"),
        (format!("curl -u me:{} host", &letters[..9]), "curl -u <curl-auth-user> host"),
        ("zendesk=unavailable".to_owned(), "zendesk=unavailable"),
    ] {
        assert_eq!(filter.filter(&line, "").line, expected, "{line}");
    }
}
