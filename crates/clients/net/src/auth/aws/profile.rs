//! The shared AWS files: `~/.aws/credentials` for keys and `~/.aws/config` for other settings, each with one
//! section per profile.

use std::path::{Path, PathBuf};

use aws_config::profile::Profile as Settings;
use aws_runtime::env_config::file::{EnvConfigFileKind, EnvConfigFiles};
use aws_types::os_shim_internal::{Env, Fs};
use error_kind::ClassifiedError;
use futures_util::FutureExt;
use syntax::Secret;

use super::Keys;
use crate::environment::Environment;
use crate::error::format_chain;
use crate::file;

/// The name of the generated profile from which the SDK reads the SSO settings.
pub(super) const SSO_PROFILE: &str = "collector-generated-sso";
/// The settings that select the SSO account and endpoint.
const SSO_SETTINGS: [&str; 8] = [
    "sso_session",
    "sso_account_id",
    "sso_role_name",
    "endpoint_url",
    "ignore_configured_endpoint_urls",
    "services",
    "use_dualstack_endpoint",
    "use_fips_endpoint",
];

/// A profile's settings by lowercase name. The credentials file takes precedence over the config file.
#[derive(Default)]
pub(super) struct Profile(Option<Settings>);

impl Profile {
    /// Returns a setting, treating an empty value as unset.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.as_ref()?.get(name).filter(|value| !value.is_empty())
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
    /// Fails if a file exists but cannot be read or parsed.
    pub(super) fn read(&self, name: &str) -> Result<Option<Profile>, ClassifiedError> {
        let (files, fs, env) = (self.files("")?, Fs::default(), Env::from_slice(&[]));
        // The contents are in memory, so the future completes without waiting.
        let parsed = aws_config::profile::load(&fs, &env, &files, None).now_or_never();
        let profiles = parsed
            .ok_or_else(|| format!("cannot load {}", self.display_paths()))?
            .map_err(|error| format!("invalid {}: {}", self.display_paths(), format_chain(&error)))?;
        Ok(profiles.get_profile(name).map(|settings| Profile(Some(settings.clone()))))
    }

    /// Returns both files with the SSO settings of `profile` copied to [`SSO_PROFILE`]. With the original
    /// profile, the SDK would assume its role, and would reject settings that repeat those of its session.
    ///
    /// # Errors
    /// Fails if a file exists but cannot be read.
    pub(super) fn sso_files(&self, profile: &Profile) -> Result<EnvConfigFiles, ClassifiedError> {
        let mut names = SSO_SETTINGS.to_vec();
        if profile.get("sso_session").is_none() {
            names.extend(["sso_region", "sso_start_url"]);
        }
        let mut lines = vec![format!("[profile {SSO_PROFILE}]")];
        lines.extend(names.into_iter().filter_map(|name| Some(format!("{name} = {}", profile.get(name)?))));
        self.files(&lines.join("\n"))
    }

    /// Reads both files for the SDK, which would treat an unreadable file as empty. `extra_config` is
    /// appended to the config file.
    fn files(&self, extra_config: &str) -> Result<EnvConfigFiles, ClassifiedError> {
        Ok(EnvConfigFiles::builder()
            .with_contents(EnvConfigFileKind::Config, read_settings(&self.config)? + extra_config)
            .with_contents(EnvConfigFileKind::Credentials, read_settings(&self.credentials)?)
            .build())
    }

    /// Formats both paths for error messages.
    pub(super) fn display_paths(&self) -> String {
        format!("{} or {}", self.credentials.display(), self.config.display())
    }
}

/// Returns the section headers and top-level settings of a file, which may be missing. Other lines become
/// empty, because the SDK would reject them or append them to the preceding value.
fn read_settings(path: &Path) -> Result<String, ClassifiedError> {
    if !path.exists() {
        return Ok(String::new());
    }
    let (_, text) = file::read(path)?;
    let mut settings = String::new();
    let mut in_section = false;
    for line in text.lines() {
        if line.trim_start().starts_with('[') {
            in_section = true;
            settings.push_str(line.trim_start());
        } else if in_section && line.contains('=') && !line.starts_with([' ', '\t']) {
            settings.push_str(line);
        }
        settings.push('\n');
    }
    Ok(settings)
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
    fn ignores_lines_that_are_not_settings() {
        let config = "stray = 1\n [default]\n  # comment\nregion = a\n  # comment\nstray\n";
        assert_eq!(read(config, "", "default").unwrap().get("region"), Some("a"));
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
