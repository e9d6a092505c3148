//! The shared AWS files: `~/.aws/credentials` for keys and `~/.aws/config` for other settings, each with one
//! section per profile.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use syntax::Secret;

use super::Keys;
use crate::environment::Environment;
use crate::file;

/// A profile's settings by lowercase name. The credentials file takes precedence over the config file.
#[derive(Default)]
pub(super) struct Profile(HashMap<String, String>);

impl Profile {
    /// Returns a setting, treating an empty value as unset.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    /// Returns the static keys in this profile.
    pub(super) fn keys(&self) -> Option<Keys> {
        let (id, secret) = (self.get("aws_access_key_id")?, self.get("aws_secret_access_key")?);
        Some(Keys {
            id: id.to_owned(),
            secret: Secret::new(secret),
            session_token: self.get("aws_session_token").map(Secret::new),
        })
    }
}

/// The paths of the config and credentials files.
pub(super) struct Profiles {
    config: PathBuf,
    credentials: PathBuf,
}

impl Profiles {
    /// Locates the files through environment variables, or else in the home directory.
    pub(super) fn new(environment: &Environment) -> Self {
        let home = environment.get("HOME").unwrap_or_default();
        let path = |variable: &str, name: &str| {
            environment.get(variable).map_or_else(|| Path::new(&home).join(".aws").join(name), PathBuf::from)
        };
        Self {
            config: path("AWS_CONFIG_FILE", "config"),
            credentials: path("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        }
    }

    /// Reads a profile. Returns `None` if neither file contains it.
    ///
    /// # Errors
    /// Fails if a file exists but cannot be read.
    pub(super) fn read(&self, name: &str) -> Result<Option<Profile>, String> {
        let mut profile: Option<Profile> = None;
        // The credentials file names a section after its profile. The config file uses `profile NAME`, except
        // for the default profile.
        for (path, has_prefix) in [(&self.config, true), (&self.credentials, false)] {
            if path.exists() {
                let (_, text) = file::read(path)?;
                for (key, value) in section(&text, name, has_prefix) {
                    profile.get_or_insert_default().0.insert(key, value);
                }
            }
        }
        Ok(profile)
    }

    /// Formats both paths for error messages.
    pub(super) fn display_paths(&self) -> String {
        format!("{} or {}", self.credentials.display(), self.config.display())
    }
}

/// Returns the settings of a section. An entry with an empty name marks that the section exists, even if it
/// is empty.
fn section(text: &str, profile_name: &str, has_prefix: bool) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    let mut in_section = false;
    for line in text.lines() {
        let trimmed = line.trim();
        if trimmed.is_empty() || trimmed.starts_with(['#', ';']) {
            continue;
        }
        if let Some(name) = trimmed.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
            in_section = is_profile(name.trim(), profile_name, has_prefix);
            if in_section {
                settings.push((String::new(), String::new()));
            }
        } else if in_section
            && !line.starts_with([' ', '\t']) // indented lines are nested settings, as under `s3 =`
            && let Some((key, value)) = trimmed.split_once('=')
        {
            settings.push((key.trim().to_lowercase(), without_comment(value).trim().to_owned()));
        }
    }
    settings
}

fn is_profile(section: &str, profile_name: &str, has_prefix: bool) -> bool {
    let prefixed =
        section.strip_prefix("profile").filter(|rest| rest.starts_with([' ', '\t'])).map(str::trim);
    match (has_prefix, profile_name) {
        (true, "default") => section == "default" || prefixed == Some("default"),
        (true, _) => prefixed == Some(profile_name),
        (false, _) => section == profile_name,
    }
}

/// Strips a trailing comment. A comment must follow whitespace, because keys may contain `#`.
fn without_comment(value: &str) -> &str {
    let starts_comment = |offset: &usize| value[..*offset].ends_with([' ', '\t']);
    let offset = value.match_indices(['#', ';']).map(|(offset, _)| offset).find(starts_comment);
    offset.map_or(value, |offset| &value[..offset])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(config: &str, credentials: &str, name: &str) -> Option<Profile> {
        let home = tempfile::tempdir().unwrap();
        std::fs::create_dir(home.path().join(".aws")).unwrap();
        std::fs::write(home.path().join(".aws/config"), config).unwrap();
        std::fs::write(home.path().join(".aws/credentials"), credentials).unwrap();
        Profiles::new(&Environment::from_pairs([("HOME", home.path().to_str().unwrap())])).read(name).unwrap()
    }

    const CREDENTIALS: &str = "[default]\naws_access_key_id = A\naws_secret_access_key = S#1 # note\n\n[other]\nAWS_ACCESS_KEY_ID=B\n\
                               aws_secret_access_key = T\naws_session_token=U\n";

    #[test]
    fn reads_keys_from_requested_profile() {
        let keys = read("", CREDENTIALS, "default").unwrap().keys().unwrap();
        assert_eq!((keys.id.as_str(), keys.secret.expose(), keys.session_token), ("A", "S#1", None));
        let keys = read("", CREDENTIALS, "other").unwrap().keys().unwrap();
        assert_eq!(
            (keys.id.as_str(), keys.secret.expose(), keys.session_token),
            ("B", "T", Some(Secret::new("U")))
        );
        assert!(read("", CREDENTIALS, "third").is_none());
    }

    #[test]
    fn credentials_file_overrides_config_file() {
        let config = "; comment\n[profile other]\nregion = eu-central-1\naws_access_key_id = wrong\ns3 =\n  region = nested\n[other]\nregion = no\n";
        let profile = read(config, CREDENTIALS, "other").unwrap();
        assert_eq!((profile.get("region"), profile.keys().unwrap().id.as_str()), (Some("eu-central-1"), "B"));
        assert_eq!(read("[default]\nregion = a", "", "default").unwrap().get("region"), Some("a"));
        assert_eq!(read("[profile default]\nregion = b", "", "default").unwrap().get("region"), Some("b"));
        assert!(read("[profile empty]\n", "", "empty").unwrap().keys().is_none());
    }

    #[test]
    fn files_can_be_relocated_or_missing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys");
        std::fs::write(&path, CREDENTIALS).unwrap();
        let environment = Environment::from_pairs([
            ("HOME", "/nowhere"),
            ("AWS_SHARED_CREDENTIALS_FILE", path.to_str().unwrap()),
        ]);
        assert!(Profiles::new(&environment).read("other").unwrap().is_some());
        let profiles = Profiles::new(&Environment::from_pairs([("HOME", "/nowhere")]));
        assert!(profiles.read("other").unwrap().is_none());
        assert_eq!(profiles.display_paths(), "/nowhere/.aws/credentials or /nowhere/.aws/config");
    }
}
