//! The `syslog_parser` operator, which `otelcol.receiver.syslog` also applies to every message.

use std::borrow::Cow;
use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use syslog::Message;

use crate::compile::Transform;
use crate::entry::{Entry, Map, Value, expect_text, text_value};
use crate::parsers::ParserSettings;
use crate::settings::Settings;

/// The OTLP severity number and the text for each syslog severity.
const SEVERITIES: [(u8, &str); 8] = [
    (21, "emerg"),
    (19, "alert"),
    (18, "crit"),
    (17, "err"),
    (13, "warning"),
    (10, "notice"),
    (9, "info"),
    (5, "debug"),
];

/// The settings of a [`SyslogParser`], named as in the configuration.
#[derive(Clone, Copy, Debug, Default)]
pub struct SyslogOptions<'a> {
    /// `rfc5424` or `rfc3164`.
    pub protocol: &'a str,
    /// The time zone of RFC 3164 timestamps. An empty name is UTC.
    pub location: &'a str,
    /// Whether messages start with their length.
    pub enable_octet_counting: bool,
    /// The maximum length of an octet-counted message, or 0 for no limit.
    pub max_octets: usize,
    /// Whether messages may lack a priority.
    pub allow_skip_pri_header: bool,
    /// `LF`, `NUL` or empty.
    pub non_transparent_framing_trailer: &'a str,
}

/// Parses syslog messages into attributes, a timestamp and a severity.
#[derive(Clone, Debug)]
pub struct SyslogParser {
    is_rfc5424: bool,
    time_zone: TimeZone,
    /// The length limit, if messages are octet-counted.
    max_octets: Option<usize>,
    allows_no_priority: bool,
    trailer: Option<char>,
}

/// A parsed message.
struct Parsed {
    fields: Map<'static>,
    time: u64,
    priority: Option<u8>,
}

impl SyslogParser {
    /// Creates a parser.
    ///
    /// # Errors
    /// Returns an error if an option is invalid or contradicts another one.
    pub fn new(options: SyslogOptions<'_>) -> Result<Self, String> {
        let is_rfc5424 = match options.protocol.to_ascii_lowercase().as_str() {
            "rfc5424" => true,
            "rfc3164" => false,
            other => return Err(format!("protocol {other:?} must be \"rfc5424\" or \"rfc3164\"")),
        };
        let trailer = match options.non_transparent_framing_trailer {
            "" => None,
            "LF" => Some('\n'),
            "NUL" => Some('\0'),
            other => {
                return Err(format!("non_transparent_framing_trailer {other:?} must be \"LF\" or \"NUL\""));
            }
        };
        if options.enable_octet_counting && trailer.is_some() {
            return Err(
                "set only one of enable_octet_counting and non_transparent_framing_trailer".to_owned()
            );
        }
        if !is_rfc5424 && trailer.is_some() {
            return Err("non_transparent_framing_trailer requires rfc5424".to_owned());
        }
        let time_zone = match options.location {
            "" | "UTC" => TimeZone::UTC,
            "Local" => TimeZone::system(),
            name => TimeZone::get(name).map_err(|_| {
                format!("location {name:?} must be an IANA time zone such as \"Europe/Paris\"")
            })?,
        };
        let max_octets = if options.max_octets == 0 { usize::MAX } else { options.max_octets };
        Ok(Self {
            is_rfc5424,
            time_zone,
            max_octets: options.enable_octet_counting.then_some(max_octets),
            allows_no_priority: options.allow_skip_pri_header,
            trailer,
        })
    }

    /// Returns a parser for messages that have neither a length prefix nor a trailer, such as datagrams.
    #[must_use]
    pub fn without_framing(self) -> Self {
        Self { max_octets: None, trailer: None, ..self }
    }

    /// Parses the body of an entry into its attributes. The body stays unchanged.
    ///
    /// # Errors
    /// Returns an error, which does not quote the message, if the body is not in the configured format.
    pub fn apply(&self, entry: &mut Entry<'_>) -> Result<(), String> {
        let Parsed { fields, time, priority } = self.parse(expect_text(&entry.body)?, entry.observed_time)?;
        for (key, value) in fields {
            entry.set_attribute(key, value);
        }
        entry.time = time;
        set_severity(entry, priority);
        Ok(())
    }

    fn parse(&self, mut text: &str, now: u64) -> Result<Parsed, &'static str> {
        if let Some(max) = self.max_octets {
            let prefix =
                text.split_once(' ').and_then(|(length, rest)| Some((length.parse::<usize>().ok()?, rest)));
            let (length, rest) =
                prefix.ok_or("the message has no length prefix; disable enable_octet_counting")?;
            if length > max {
                return Err("the message is longer than max_octets");
            }
            text = rest.get(..length).unwrap_or(rest);
        }
        if let Some(trailer) = self.trailer {
            text = text.strip_suffix(trailer).unwrap_or(text);
        }
        let lacks_priority = self.allows_no_priority && !text.starts_with('<');
        let text: Cow<'_, str> = if lacks_priority { format!("<0>{text}").into() } else { text.into() };
        let message = Message::parse_in(&text, now as i64, &self.time_zone);
        if !message.has_priority {
            return Err(
                "the message has no valid priority; for senders that omit it, set allow_skip_pri_header",
            );
        }
        if message.is_rfc5424 != self.is_rfc5424 || (!message.is_rfc5424 && message.time.is_none()) {
            return Err("the header of the message is malformed, or not in the format that protocol selects");
        }
        let priority = (!lacks_priority).then_some(message.priority);
        let time = message.time.and_then(|time| u64::try_from(time).ok()).unwrap_or(0);
        Ok(Parsed { fields: fields(&message, priority), time, priority })
    }
}

fn fields(message: &Message<'_>, priority: Option<u8>) -> Map<'static> {
    let mut fields = Map::new();
    for (key, text) in [
        ("hostname", message.host),
        ("appname", message.app),
        ("proc_id", message.process),
        ("msg_id", message.id),
        ("message", message.text),
    ] {
        if !text.is_empty() {
            fields.push((key.into(), text_value(text)));
        }
    }
    if let Some(priority) = priority {
        fields.push(("priority".into(), Value::Int(priority.into())));
        fields.push(("facility".into(), Value::Int((priority / 8).into())));
        fields.push(("facility_text".into(), text_value(message.facility)));
    }
    if message.is_rfc5424 {
        fields.push(("version".into(), Value::Int(message.version.into())));
    }
    if !message.structured_data.is_empty() {
        fields.push(("structured_data".into(), structured_data(message)));
    }
    fields
}

/// Returns a map of elements, each a map of its parameters. For a repeated name, the last value wins.
fn structured_data(message: &Message<'_>) -> Value<'static> {
    let mut elements: BTreeMap<&str, BTreeMap<&str, &str>> = BTreeMap::new();
    // The parameters of an element share its ID. Comparing a long ID for each of them takes quadratic time.
    for element in message.structured_data.chunk_by(|a, b| std::ptr::eq(a.0, b.0)) {
        let named = element.iter().filter(|parameter| !parameter.1.is_empty());
        elements.entry(element[0].0).or_default().extend(named.map(|parameter| (parameter.1, &*parameter.2)));
    }
    let mut pairs = Map::new();
    for (id, parameters) in elements {
        let parameters: Map<'static> = parameters
            .into_iter()
            .map(|(name, value)| (Cow::Owned(name.to_owned()), text_value(value)))
            .collect();
        pairs.push((Cow::Owned(id.to_owned()), Value::Map(parameters)));
    }
    Value::Map(pairs)
}

fn set_severity(entry: &mut Entry<'_>, priority: Option<u8>) {
    if let Some(priority) = priority {
        let (number, text) = SEVERITIES[usize::from(priority % 8)];
        entry.severity = number;
        text.clone_into(&mut entry.severity_text);
    }
}

/// Builds the operator.
pub(crate) fn build(settings: &mut Settings) -> Result<Transform, String> {
    let protocol = settings.required_text("protocol")?;
    let location = settings.text("location", "")?;
    let trailer = settings.text("non_transparent_framing_trailer", "")?;
    let parser = SyslogParser::new(SyslogOptions {
        protocol: &protocol,
        location: &location,
        enable_octet_counting: settings.flag("enable_octet_counting", false)?,
        max_octets: settings.count("max_octets", 0)?,
        allow_skip_pri_header: settings.flag("allow_skip_pri_header", false)?,
        non_transparent_framing_trailer: &trailer,
    })?;
    let common = ParserSettings::new(settings)?;
    Ok(Box::new(move |entry: &mut Entry<'_>| {
        let Parsed { fields, time, priority } = parser.parse(common.input(entry)?, entry.observed_time)?;
        entry.time = time;
        set_severity(entry, priority);
        common.store(entry, Value::Map(fields))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2026-01-15 12:00 UTC
    const NOW: u64 = 1_768_478_400_000_000_000;

    fn parse(options: SyslogOptions<'_>, text: &str) -> Option<String> {
        let mut entry = Entry::new(text_value(text), NOW);
        SyslogParser::new(options).unwrap().apply(&mut entry).ok()?;
        Some(format!("{} {} {}", entry.time / 1_000_000_000, entry.severity, entry.attributes.to_text()))
    }

    #[test]
    fn options_select_the_accepted_format() {
        let rfc5424 = SyslogOptions { protocol: "rfc5424", ..SyslogOptions::default() };
        let counted = SyslogOptions { enable_octet_counting: true, max_octets: 30, ..rfc5424 };
        let rfc3164 = SyslogOptions { protocol: "rfc3164", ..rfc5424 };
        let lenient = SyslogOptions { location: "Asia/Tokyo", allow_skip_pri_header: true, ..rfc3164 };
        for (options, text, expected) in [
            (
                rfc5424,
                r#"<11>1 1970-01-01T00:00:05Z h - - - [a b="c"][d] m"#,
                Some(
                    r#"5 17 {"facility":1,"facility_text":"user","hostname":"h","message":"m","priority":11,"structured_data":{"a":{"b":"c"},"d":{}},"version":1}"#,
                ),
            ),
            (
                counted,
                "16 <0>1 - - - - - -",
                Some(r#"0 21 {"facility":0,"facility_text":"kern","priority":0,"version":1}"#),
            ),
            (
                lenient,
                "Jan 15 21:00:00 h a: m",
                Some(r#"1768478400 0 {"appname":"a","hostname":"h","message":"m"}"#),
            ),
            (counted, "31 <0>1 - - - - - - 12345678901234", None),
            (rfc5424, "<13>Jan 15 21:00:00 h a: m", None),
            (rfc3164, "Jan 15 21:00:00 h a: m", None),
            (rfc3164, "<13>text", None),
        ] {
            assert_eq!(parse(options, text).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn rfc3164_messages_can_be_octet_counted() {
        let options =
            SyslogOptions { protocol: "rfc3164", enable_octet_counting: true, ..SyslogOptions::default() };

        let parsed = parse(options, "28 <13>Jan 15 12:00:00 h a: m\nn").unwrap();

        assert!(parsed.starts_with("1768478400 10 ") && parsed.contains(r#""message":"m\nn""#), "{parsed}");
    }
}
