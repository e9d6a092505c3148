//! Selects processes and names their groups.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};

use gotmpl::{Template, Value};
use model::re2;
use regex::Regex;

use super::MatcherArguments;
use super::procfs::ProcessInfo;

/// A compiled `matcher` block.
pub struct Matcher {
    comm: Vec<String>,
    exe: Vec<String>,
    /// The regular expressions and the names of their capture groups.
    cmdline: Vec<(Regex, Vec<Option<Box<str>>>)>,
    name: Template,
}

impl Matcher {
    pub fn new(arguments: &MatcherArguments) -> Result<Self, String> {
        if arguments.comm.is_empty() && arguments.exe.is_empty() && arguments.cmdline.is_empty() {
            return Err("matcher: at least one of comm, exe and cmdline is required".to_owned());
        }
        let compile = |text: &String| {
            let invalid = |error: re2::SyntaxError| format!("matcher: cmdline {text:?}: {error}");
            let translated = re2::translate(text).map_err(invalid)?;
            Ok::<_, String>((translated.compile().map_err(invalid)?, translated.group_names))
        };
        let name = if arguments.name.is_empty() { "{{.ExeBase}}" } else { &arguments.name };
        let name =
            Template::new("name").parse(name).map_err(|error| format!("matcher: name {name:?}: {error}"))?;
        let cmdline = arguments.cmdline.iter().map(compile).collect::<Result<_, _>>()?;
        Ok(Self { comm: arguments.comm.clone(), exe: arguments.exe.clone(), cmdline, name })
    }

    /// Returns the group name if the process matches.
    pub fn group_name(&self, process: &ProcessInfo) -> Option<String> {
        let program = process.cmdline.first().map(String::as_str);
        if !self.comm.is_empty() && !self.comm.contains(&process.comm) {
            return None;
        }
        let is_program = |exe: &String| program.is_some_and(|path| exe == path || exe == base_name(path));
        if !self.exe.is_empty() && !self.exe.iter().any(is_program) {
            return None;
        }
        let line = process.cmdline.join(" ");
        let mut matches = BTreeMap::new();
        for (pattern, names) in &self.cmdline {
            let captures = pattern.captures(&line)?;
            for (group_name, name) in names.iter().enumerate() {
                let text = captures.get(group_name).map_or("", |text| text.as_str());
                if let Some(name) = name {
                    matches.insert(Arc::from(&**name), Value::String(text.into()));
                }
            }
        }
        let program = program.unwrap_or(&process.comm);
        let text = |text: &str| Value::String(text.into());
        let groups = process.cgroups.iter().map(|path| text(path)).collect::<Vec<_>>();
        let data: BTreeMap<Arc<str>, Value> = [
            ("Comm", text(&process.comm)),
            ("ExeBase", text(base_name(program))),
            ("ExeFull", text(program)),
            ("Username", text(user(&process.uid))),
            ("PID", Value::Int(process.pid.into())),
            ("StartTime", text(&process.start_time())),
            ("Cgroups", Value::List(groups.into())),
            ("Matches", Value::Map(matches.into())),
        ]
        .into_iter()
        .map(|(name, value)| (Arc::from(name), value))
        .collect();
        self.name.execute_to_string(&Value::Map(data.into())).ok()
    }
}

/// Returns the last component of a path.
fn base_name(path: &str) -> &str {
    path.trim_end_matches('/').rsplit('/').next().unwrap_or(path)
}

/// Returns the name of a user, or the ID if it is not in `/etc/passwd`.
fn user(uid: &str) -> &str {
    static USERS: OnceLock<HashMap<String, String>> = OnceLock::new();
    let users = USERS.get_or_init(|| {
        let text = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        let user = |line: &str| {
            let mut fields = line.split(':');
            let name = fields.next()?.to_owned();
            Some((fields.nth(1)?.to_owned(), name))
        };
        text.lines().filter_map(user).collect()
    });
    users.get(uid).map_or(uid, |name| name)
}
