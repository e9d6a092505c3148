//! Parses RFC 5424, RFC 3164 and nonconforming messages. Parsing never fails: anything unrecognized becomes
//! the message text.

use std::borrow::Cow;
use std::net::Ipv6Addr;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::rfc3339;

/// Alloy's severity and facility names (go-syslog, `severityLevels` and `FacilityKeywords`).
const SEVERITIES: [&str; 8] =
    ["emergency", "alert", "critical", "error", "warning", "notice", "informational", "debug"];
const FACILITIES: [&str; 24] = [
    "kern", "user", "mail", "daemon", "auth", "syslog", "lpr", "news", "uucp", "cron", "authpriv", "ftp",
    "ntp", "security", "console", "cron2", "local0", "local1", "local2", "local3", "local4", "local5",
    "local6", "local7",
];
const MONTHS: [&str; 12] =
    ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
const SECOND: i64 = 1_000_000_000;
/// The maximum lengths of a tag and a host name in RFC 3164 messages, as in go-syslog.
const MAX_TAG_LEN: usize = 48;
const MAX_HOST_LEN: usize = 255;
/// The highest priority that has a facility name.
const MAX_PRIORITY: u8 = 191;

/// A parsed message. Missing fields are empty.
#[derive(Debug, Default, PartialEq)]
pub struct Message<'a> {
    /// Whether the message has the required priority.
    pub has_priority: bool,
    /// The priority: eight times the facility plus the severity.
    pub priority: u8,
    /// Whether the format is RFC 5424.
    pub is_rfc5424: bool,
    /// The protocol version of an RFC 5424 message.
    pub version: u16,
    /// The name of the severity.
    pub severity: &'a str,
    /// The name of the facility.
    pub facility: &'a str,
    /// Nanoseconds since the epoch.
    pub time: Option<i64>,
    /// The host name.
    pub host: &'a str,
    /// The application name, or the tag of RFC 3164.
    pub app: &'a str,
    /// The process ID.
    pub process: &'a str,
    /// The message ID.
    pub id: &'a str,
    /// The message counter of Cisco devices.
    pub counter: &'a str,
    /// The sequence number of Cisco devices.
    pub sequence: &'a str,
    /// Structured data: element, name and value. An element without parameters has an empty name.
    pub structured_data: Vec<(&'a str, &'a str, Cow<'a, str>)>,
    /// The text after the header.
    pub text: &'a str,
}

impl<'a> Message<'a> {
    /// Parses a message. `now` determines the year of timestamps that have none.
    pub fn parse(text: &'a str, now: i64) -> Self {
        Self::parse_in(text, now, &TimeZone::UTC)
    }

    /// Like [`Message::parse`], with the time zone of timestamps that have no offset.
    pub fn parse_in(text: &'a str, now: i64, time_zone: &TimeZone) -> Self {
        let mut message = Self::with_priority(text, MAX_PRIORITY);
        let rest = message.text;
        if let Some((version, header)) = rest.split_once(' ')
            && message.has_priority
            && let Ok(version @ 1..1000) = version.parse::<u16>()
            && message.parse_rfc5424(header).is_some()
        {
            message.version = version;
            return message;
        }
        message.parse_rfc3164(rest, now, time_zone);
        for field in [&mut message.host, &mut message.app, &mut message.process] {
            if *field == "-" {
                *field = "";
            }
        }
        message
    }

    /// Parses only the priority, and trims the text.
    pub fn raw(text: &'a str) -> Self {
        let message = Self::with_priority(text, u8::MAX);
        Self { text: message.text.trim(), ..message }
    }

    fn with_priority(text: &'a str, max: u8) -> Self {
        let priority = text.strip_prefix('<').and_then(|rest| rest.split_once('>'));
        let priority = priority.filter(|(number, _)| !number.starts_with('+'));
        match priority.and_then(|(number, rest)| Some((number.parse::<u8>().ok()?, rest))) {
            Some((number, rest)) if number <= max => Self {
                has_priority: true,
                priority: number,
                severity: SEVERITIES[usize::from(number % 8)],
                facility: FACILITIES.get(usize::from(number / 8)).copied().unwrap_or_default(),
                text: rest,
                ..Self::default()
            },
            _ => Self { text, ..Self::default() },
        }
    }

    /// Makes the mnemonic of a Cisco message its tag. Without `has_counter`, a single number before the
    /// timestamp is the sequence number.
    pub fn apply_cisco_components(&mut self, has_counter: bool) {
        if !has_counter && self.sequence.is_empty() {
            self.sequence = std::mem::take(&mut self.counter);
        }
        if !self.is_rfc5424 && self.app.is_empty() && starts_with_mnemonic(self.text) {
            self.parse_tag(self.text);
        }
    }

    /// Parses an RFC 5424 message from the timestamp on. Returns `None` for other formats.
    fn parse_rfc5424(&mut self, text: &'a str) -> Option<()> {
        let mut words = text.splitn(6, ' ');
        let mut word = || words.next().map(|word| if word == "-" { "" } else { word });
        let time = word()?;
        let [host, app, process, id] = [word()?, word()?, word()?, word()?];
        if !time.is_empty() {
            self.time = Some(rfc3339(time)?);
        }
        let (data, text) = parse_structured_data(words.next()?)?;
        (self.host, self.app, self.process, self.id, self.structured_data) = (host, app, process, id, data);
        self.is_rfc5424 = true;
        self.text = text.strip_prefix('\u{feff}').unwrap_or(text);
        Some(())
    }

    /// Parses RFC 3164 and Cisco's variant: `17: 000123: host: *Apr 11 10:02:08.123 UTC: %SYS-5-X: text`.
    fn parse_rfc3164(&mut self, text: &'a str, now: i64, time_zone: &TimeZone) {
        let header = text.trim_start_matches(' ');
        // A device that has the counter disabled may still send its colon.
        let (counter, rest) = match header.strip_prefix(": ") {
            Some(rest) if !split_number(rest).0.is_empty() => ("0", rest),
            _ => split_number(header),
        };
        let (sequence, rest) = split_number(rest);
        let parse_timestamp =
            |rest: &'a str| split_timestamp(rest.trim_start_matches(['*', '.']), now, time_zone);
        let parse_host_and_timestamp = || {
            let (host, rest) = rest.split_once(": ")?;
            (!host.contains(' ')).then_some((host, parse_timestamp(rest)?))
        };
        let (host, (time, rest)) = match parse_timestamp(rest)
            .map(|parse_timestamp| ("", parse_timestamp))
            .or_else(parse_host_and_timestamp)
        {
            Some(parsed) => parsed,
            None if counter.is_empty() => return self.parse_tag(text),
            None => {
                // Devices without a clock send their uptime.
                self.counter = counter;
                self.text =
                    rest.split_once(": ").filter(|(time, _)| is_uptime(time)).map_or(rest, |(_, rest)| rest);
                return;
            }
        };
        (self.counter, self.sequence, self.host, self.time) = (counter, sequence, host, Some(time));
        let rest = rest.trim_start_matches(' ');
        let (zone, after) = rest.split_once(": ").unwrap_or((" ", ""));
        // Only Cisco's format has a time zone here. In other messages, an uppercase word is a tag.
        let is_cisco = !counter.is_empty() || !host.is_empty() || starts_with_mnemonic(after);
        if zone.is_empty() || (is_cisco && zone.chars().all(|char| char.is_ascii_uppercase())) {
            self.text = after;
        } else if self.host.is_empty()
            && let Some((host, rest)) = rest.split_once(' ')
            && is_host(host)
            && !rest.trim_start_matches(' ').is_empty()
        {
            self.host = host;
            let rest = rest.trim_start_matches(' ');
            match rest.strip_prefix(": ").filter(|rest| starts_with_mnemonic(rest)) {
                // Cisco's firewalls send a separate colon after the host.
                Some(rest) => self.text = rest,
                None => self.parse_tag(rest),
            }
        } else {
            self.parse_tag(rest);
        }
    }

    /// Parses `app[123]: text`. The tag ends at the first colon or bracket. It is removed from the text only
    /// if a colon and a space follow, so that formats such as `CEF:0|...` stay intact.
    fn parse_tag(&mut self, text: &'a str) {
        self.text = text;
        let end = text.find(|char: char| !char.is_ascii_graphic() || char == ':' || char == '[');
        let (app, rest) = text.split_at(end.unwrap_or(text.len()));
        if app.is_empty() || app.len() > MAX_TAG_LEN || !rest.starts_with([':', '[']) {
            return;
        }
        let (process, rest) = rest
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            .filter(|(process, _)| !process.contains('['))
            .unwrap_or(("", rest));
        if let Some(rest) = rest.strip_prefix(": ").filter(|rest| !rest.is_empty()) {
            (self.app, self.process, self.text) = (app, process, rest);
        } else if self.time.is_some() {
            // Without a timestamp, the message is not RFC 3164 and its first word is unlikely to be a tag.
            (self.app, self.process) = (app, process);
        }
    }
}

/// Whether the word in the host position is a host. Senders without one continue with a tag or text, such as
/// `app[12]:` or `CEF:0|...`.
fn is_host(word: &str) -> bool {
    let is_name_byte = |byte: u8| byte.is_ascii_graphic() && byte != b':' && byte != b'[';
    let address = word.split_once('%').map_or(word, |(address, _)| address);
    (word.len() <= MAX_HOST_LEN && word.bytes().all(is_name_byte)) || address.parse::<Ipv6Addr>().is_ok()
}

/// Whether the text starts with the ID of a Cisco message, such as `%SYS-5-CONFIG_I`.
fn starts_with_mnemonic(text: &str) -> bool {
    text.strip_prefix('%').is_some_and(|rest| rest.starts_with(|char: char| char.is_ascii_uppercase()))
}

/// `00:20:10`, or `1w2d`
fn is_uptime(text: &str) -> bool {
    text.starts_with(|char: char| char.is_ascii_digit())
        && text.bytes().all(|byte| b"0123456789:.ywdhm".contains(&byte))
}

/// Splits off a leading number followed by a colon.
fn split_number(text: &str) -> (&str, &str) {
    match text.split_once(": ") {
        Some((number, rest)) if !number.is_empty() && number.bytes().all(|byte| byte.is_ascii_digit()) => {
            (number, rest)
        }
        _ => ("", text),
    }
}

/// Splits off a timestamp and the space after it: `Apr 11 10:02:08` with an optional fraction, or RFC 3339.
fn split_timestamp<'a>(text: &'a str, now: i64, time_zone: &TimeZone) -> Option<(i64, &'a str)> {
    if let Some((time, rest)) = text.split_once(' ')
        && let Some(time) = rfc3339(time)
    {
        return Some((time, rest));
    }
    let month = MONTHS.iter().position(|month| text.starts_with(month))? as i8 + 1;
    let (day, rest) = text.get(3..)?.strip_prefix(' ')?.trim_start().split_once(' ')?;
    let with_year = rest.split_once(' ').filter(|(year, _)| year.len() == 4);
    let (year, rest) = match with_year.and_then(|(year, rest)| Some((year.parse::<i16>().ok()?, rest))) {
        Some((year, rest)) => (Some(year), rest),
        None => (None, rest),
    };
    let end = rest.bytes().position(|byte| !matches!(byte, b'0'..=b'9' | b':' | b'.'));
    let clock = rest[..end.unwrap_or(rest.len())].trim_end_matches(':');
    let after = &rest[clock.len()..];
    let (clock, fraction) = clock.split_once('.').unwrap_or((clock, ""));
    let mut parts = clock.split(':').map(|part| part.parse::<i8>().ok());
    let [hour, minute, second] = [parts.next()??, parts.next()??, parts.next()??];
    let nanos = format!("{fraction:0<9}").get(..9)?.parse().ok()?;
    // Use the year closest to now, because December's logs may arrive in January.
    let this_year =
        jiff::Timestamp::from_nanosecond(now.into()).ok()?.to_zoned_datetime(TimeZone::UTC).year();
    let years = year.map_or(this_year - 1..=this_year + 1, |year| year..=year);
    let times = years.filter_map(|year| {
        let time = DateTime::new(year, month, day.parse().ok()?, hour, minute, second, nanos).ok()?;
        let time = time.to_zoned_datetime(time_zone.clone()).ok()?.timestamp();
        time.as_second().checked_mul(SECOND)?.checked_add(i64::from(time.subsec_nanosecond()))
    });
    let time = times.min_by_key(|time| time.abs_diff(now))?;
    Some((time, after.strip_prefix(' ').unwrap_or(after)))
}

type Elements<'a> = Vec<(&'a str, &'a str, Cow<'a, str>)>;

/// Parses structured data (`-` if absent), and returns it with the remaining text.
fn parse_structured_data(mut text: &str) -> Option<(Elements<'_>, &str)> {
    let mut parameters = Vec::new();
    if let Some(rest) = text.strip_prefix('-') {
        return (rest.is_empty() || rest.starts_with(' ')).then(|| (parameters, rest.get(1..).unwrap_or("")));
    }
    while let Some(rest) = text.strip_prefix('[') {
        let end = rest.find([' ', ']'])?;
        let id = &rest[..end];
        text = &rest[end..];
        if text.starts_with(']') {
            parameters.push((id, "", Cow::Borrowed("")));
        }
        while let Some(rest) = text.strip_prefix(' ') {
            let (name, value) = rest.split_once("=\"")?;
            let (value, rest) = parse_param_value(value)?;
            parameters.push((id, name, value));
            text = rest;
        }
        text = text.strip_prefix(']')?;
    }
    (text.is_empty() || text.starts_with(' ')).then(|| (parameters, text.get(1..).unwrap_or("")))
}

/// Parses a value up to its closing quote. Only `"`, `\` and `]` are escaped (RFC 5424, section 6.3.3).
fn parse_param_value(text: &str) -> Option<(Cow<'_, str>, &str)> {
    let mut is_escaped = false;
    let end = text.bytes().position(|byte| {
        let is_closing_quote = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_closing_quote
    })?;
    let (value, rest) = (&text[..end], &text[end + 1..]);
    if !value.contains('\\') {
        return Some((value.into(), rest));
    }
    let mut unescaped = String::with_capacity(value.len());
    let mut chars = value.chars().peekable();
    while let Some(char) = chars.next() {
        match chars.peek() {
            Some('"' | '\\' | ']') if char == '\\' => unescaped.extend(chars.next()),
            _ => unescaped.push(char),
        }
    }
    Some((unescaped.into(), rest))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn facility_names_match_alloy() {
        let names = ["<78>", "<96>", "<104>", "<112>", "<120>"].map(|text| Message::raw(text).facility);
        assert_eq!(names, ["cron", "ntp", "security", "console", "cron2"]);
    }

    /// 2026-01-15 12:00 UTC
    const NOW: i64 = 1_768_478_400 * SECOND;

    #[test]
    fn rfc_5424_messages_are_parsed() {
        let text = "<165>1 2003-10-11T22:14:15.003Z mymachine.example.com evntslog 12 ID47 \
                    [exampleSDID@32473 iut=\"3\" eventSource=\"a\\\"]b\\c\"][x@1] \u{feff}An application event";
        let message = Message::parse(text, NOW);
        assert_eq!(
            (message.severity, message.facility, message.time),
            ("notice", "local4", Some(1_065_910_455_003_000_000))
        );
        assert_eq!(
            (message.host, message.app, message.process, message.id),
            ("mymachine.example.com", "evntslog", "12", "ID47")
        );
        let data: Vec<String> =
            message.structured_data.iter().map(|(id, name, value)| format!("{id} {name} {value}")).collect();
        assert_eq!(data, ["exampleSDID@32473 iut 3", "exampleSDID@32473 eventSource a\"]b\\c", "x@1  "]);
        assert_eq!(message.text, "An application event");
        let message = Message::parse("<0>1 - - - - - -", NOW);
        assert_eq!(
            (message.severity, message.facility, message.text, message.time),
            ("emergency", "kern", "", None)
        );
    }

    #[test]
    fn rfc_3164_messages_are_parsed_with_the_nearest_year() {
        let message = Message::parse("<34>Dec 11 22:14:15 mymachine su[7]: 'su root' failed", NOW);
        assert_eq!(
            (message.host, message.app, message.process, message.text),
            ("mymachine", "su", "7", "'su root' failed")
        );
        assert_eq!(message.time, Some(1_765_491_255 * SECOND));
        let message = Message::parse("<13>Jan  1 00:00:00 host Message", NOW);
        assert_eq!((message.host, message.app, message.text), ("host", "", "Message"));
        assert_eq!(message.time, Some(1_767_225_600 * SECOND));
        let message = Message::parse("<13>2026-01-02T03:04:05+01:00 host app: text", NOW);
        assert_eq!((message.host, message.app, message.text), ("host", "app", "text"));
    }

    #[test]
    fn uppercase_tag_is_not_a_time_zone() {
        for tag in ["ERROR", "CRON", "DHCP"] {
            let text = format!("<30>Jan  2 03:04:05 {tag}: disk failed");
            let message = Message::parse(&text, NOW);
            assert_eq!((message.host, message.app, message.text), ("", tag, "disk failed"));
        }
        let message = Message::parse("<189>Jan  2 03:04:05 CET: %SYS-5-X: y", NOW);
        assert_eq!((message.app, message.text), ("", "%SYS-5-X: y"));
    }

    #[test]
    fn cisco_messages_are_parsed() {
        let text = "<189>269614: 000123: core1: *Apr 11 10:02:08.123 UTC: %LINK-3-UPDOWN: Interface down";
        let message = Message::parse(text, NOW);
        assert_eq!((message.counter, message.sequence, message.host), ("269614", "000123", "core1"));
        assert_eq!(
            (message.text, message.time.unwrap() % SECOND),
            ("%LINK-3-UPDOWN: Interface down", 123_000_000)
        );
        assert_eq!(Message::parse("<189>17: Apr 11 10:02:08: %SYS-5-X: y", NOW).text, "%SYS-5-X: y");
        for (text, host, counter, seconds) in [
            ("<166>Dec 22 2026 17:58:20 asa1 : %ASA-6-302014: x", "asa1", "", Some(1_797_962_300)),
            ("<189>86: *Dec 22 2026 17:58:20: %ASA-6-302014: x", "", "86", Some(1_797_962_300)),
            ("<189>82: 00:20:10: %ASA-6-302014: x", "", "82", None),
        ] {
            let message = Message::parse(text, NOW);
            assert_eq!(
                (message.host, message.counter, message.text),
                (host, counter, "%ASA-6-302014: x"),
                "{text}"
            );
            assert_eq!(message.time.map(|time| time / SECOND), seconds, "{text}");
        }
        let message = Message::parse("<13>Dec 22 17:59:00 myapp[12]: hello", NOW);
        assert_eq!((message.host, message.app, message.process, message.text), ("", "myapp", "12", "hello"));
    }

    #[test]
    fn tag_ends_at_the_first_colon_or_bracket() {
        for (content, app, process) in [
            ("CEF:0|Maker|Router|msg=a: b", "CEF", ""),
            ("backup[12] has ended", "backup", "12"),
            ("backup[12]:done", "backup", "12"),
            ("two words: text", "", ""),
            ("[12] text", "", ""),
        ] {
            let text = format!("<14>Jan  2 03:04:05 gate {content}");
            let message = Message::parse(&text, NOW);
            assert_eq!((message.app, message.process, message.text), (app, process, content));
        }
        assert_eq!(Message::parse("http://x", NOW).app, "");
    }

    #[test]
    fn unrecognized_input_becomes_message_text() {
        for text in ["hello", "http://x", "<999>a", "<13>no time: here", "<13>1 x", "<", ""] {
            let message = Message::parse(text, NOW);
            assert!(text.ends_with(message.text) && message.time.is_none(), "{text}: {message:?}");
        }
        assert_eq!(Message::parse("<13>CEF:0|a|b", NOW).text, "CEF:0|a|b");
    }

    proptest! {
        #[test]
        fn arbitrary_text_does_not_panic(text in "(<[0-9]{1,3}>)?(1 |Apr 1|[0-9: ]{0,5})?.*") {
            let message = Message::parse(&text, NOW);
            prop_assert!(text.ends_with(message.text));
        }
    }

    #[test]
    fn year_outside_the_timestamp_range_is_not_a_timestamp() {
        for year in ["9000", "0001"] {
            let text = format!("<13>Apr 1 {year} 12:00:00 host app: text");
            assert_eq!(Message::parse(&text, NOW).time, None, "{text}");
        }
    }
}
