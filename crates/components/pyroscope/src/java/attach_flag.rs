//! Finds out whether a JVM has disabled its attach mechanism, without sending it a signal.

/// The performance counter whose first character is `1` if the JVM supports attaching (`runtimeService.cpp`
/// in OpenJDK). Its value follows the name after some padding.
const CAPABILITIES: &[u8] = b"sun.rt.jvmCapabilities\0";

/// Returns whether the JVM's performance counters report that attaching is disabled, if they report it at
/// all. They reflect options from any source, including files.
pub(super) fn is_disabled_in_counters(counters: &[u8]) -> Option<bool> {
    let start = counters.windows(CAPABILITIES.len()).position(|name| name == CAPABILITIES)?;
    match counters[start + CAPABILITIES.len()..].iter().find(|byte| **byte != 0)? {
        b'0' => Some(true),
        b'1' => Some(false),
        _ => None,
    }
}

/// Returns whether the options disable attaching. Both arguments have the format of `/proc`.
pub(super) fn is_disabled_by_options(command_line: &[u8], environment: &[u8]) -> bool {
    let command_line = String::from_utf8_lossy(command_line);
    let environment = String::from_utf8_lossy(environment);

    // The JVM reads its options in this order, and the last occurrence applies.
    let options = options_in(&environment, "JAVA_TOOL_OPTIONS=")
        .chain(options_in(&environment, "JDK_JAVA_OPTIONS="))
        .chain(command_line.split('\0'))
        .chain(options_in(&environment, "_JAVA_OPTIONS="));
    options.filter(|option| option.ends_with("DisableAttachMechanism")).last()
        == Some("-XX:+DisableAttachMechanism")
}

/// Returns the options in the variable whose assignment starts with `prefix`.
fn options_in<'a>(environment: &'a str, prefix: &str) -> impl Iterator<Item = &'a str> {
    let value = environment.split('\0').find_map(|variable| variable.strip_prefix(prefix));
    value.into_iter().flat_map(str::split_ascii_whitespace).map(|option| option.trim_matches(['"', '\'']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_option_applies() {
        let enabled = b"java\0-XX:-DisableAttachMechanism\0";
        for (variable, overrides_command_line) in
            [("JAVA_TOOL_OPTIONS", false), ("JDK_JAVA_OPTIONS", false), ("_JAVA_OPTIONS", true)]
        {
            let environment = format!("A=b\0{variable}=-Xmx1g '-XX:+DisableAttachMechanism'\0");
            assert!(is_disabled_by_options(b"java\0", environment.as_bytes()), "{variable}");
            assert_eq!(is_disabled_by_options(enabled, environment.as_bytes()), overrides_command_line);
        }
    }

    #[test]
    fn first_capability_is_attaching() {
        assert_eq!(is_disabled_in_counters(b"sun.rt.jvmCapabilities\0\x000100"), Some(true));
        assert_eq!(is_disabled_in_counters(b"sun.rt.jvmCapabilities\x001100"), Some(false));
        assert_eq!(is_disabled_in_counters(b"sun.rt.other\x000"), None);
    }
}
