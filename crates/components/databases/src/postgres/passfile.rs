//! Reads the password file (<https://www.postgresql.org/docs/current/libpq-pgpass.html>).

use std::path::PathBuf;

use component::ClassifiedError;

use super::source::DataSource;

/// Returns the stored password for a source with a single host. An error explains why the file is unusable.
pub async fn password(source: &DataSource) -> Result<Option<String>, ClassifiedError> {
    let path = match (source.get("passfile"), std::env::home_dir()) {
        (Some(path), _) => PathBuf::from(path),
        (None, Some(home)) => home.join(".pgpass"),
        (None, None) => return Ok(None),
    };
    let describe = |error: std::io::Error| {
        net::classified(error).context(format_args!("failed to read {}", path.display()))
    };
    let metadata = match tokio::fs::metadata(&path).await {
        Ok(metadata) => metadata,
        // The default file is optional.
        Err(_) if source.get("passfile").is_none() => return Ok(None),
        Err(error) => return Err(describe(error)),
    };
    if platform::fs::mode(&metadata).is_some_and(|mode| mode & 0o077 != 0) {
        return Err(format!(
            "{} is ignored because other users have access; set its mode to 0600",
            path.display()
        )
        .into());
    }
    let content = tokio::fs::read(&path).await.map_err(describe)?;
    Ok(find_password(&String::from_utf8_lossy(&content), source))
}

/// Returns the password of the first matching `host:port:database:user:password` line.
fn find_password(content: &str, source: &DataSource) -> Option<String> {
    let (user, port) = (source.user(), source.port().to_string());
    let database = source.get("dbname").unwrap_or(&user);
    let is_match = |pattern: &str, value: &str| pattern == "*" || pattern == value;
    for line in content.lines().filter(|line| !line.starts_with('#')) {
        let fields = split_fields(line);
        if fields.len() >= 5
            && (is_match(&fields[0], source.host())
                || (fields[0] == "localhost" && source.host().starts_with('/')))
            && is_match(&fields[1], &port)
            && is_match(&fields[2], database)
            && is_match(&fields[3], &user)
        {
            return Some(fields[4].clone());
        }
    }
    None
}

/// Splits a line at colons. A backslash escapes the next character.
fn split_fields(line: &str) -> Vec<String> {
    let (mut fields, mut field) = (Vec::new(), String::new());
    let mut characters = line.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => field.push(characters.next().unwrap_or('\\')),
            ':' => fields.push(std::mem::take(&mut field)),
            _ => field.push(character),
        }
    }
    fields.push(field);
    fields
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[tokio::test]
    async fn uses_first_matching_line_of_a_private_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pgpass");
        std::fs::write(&path, "# comment\ndb:5433:*:me:a\\:b\nlocalhost:*:me:me:local\n*:*:*:me:other\n")
            .unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
        let source =
            |text: &str| DataSource::parse(&format!("passfile='{}' {text}", path.display())).unwrap();
        for (text, expected) in [
            ("host=db port=5433 user=me", Some("a:b")),
            ("host=/run/pg user=me", Some("local")),
            ("host=db user=me", Some("other")),
            ("host=db user=you", None),
        ] {
            assert_eq!(password(&source(text)).await.unwrap().as_deref(), expected, "{text}");
        }
        assert_eq!(source("user=me").settings().count(), 0);
        std::fs::set_permissions(&path, Permissions::from_mode(0o644)).unwrap();
        assert!(password(&source("user=me")).await.unwrap_err().message.contains("0600"));
    }
}
