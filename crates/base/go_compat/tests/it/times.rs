//! Durations and time layouts.

use go_compat::duration;
use go_compat::time::{Layout, Time};
use jiff::SignedDuration;
use jiff::tz::TimeZone;
use proptest::prelude::*;

use crate::table;

#[test]
fn durations_match_go() {
    for [input, nanos, text] in table("durations") {
        match duration::parse(&input) {
            Ok(parsed) => {
                assert_eq!(parsed.to_string(), nanos, "{input}");
                assert_eq!(duration::format_signed(SignedDuration::from_nanos(parsed)), text);
            }
            Err(error) => assert_eq!(error.to_string(), text),
        }
    }
}

#[test]
fn layouts_match_go() {
    for [layout, zone, input, utc, formatted] in table("times") {
        let zone = TimeZone::get(&zone).unwrap();
        let Some(instant) = Layout::new(&layout).parse(&input).and_then(|fields| fields.instant(&zone))
        else {
            assert_eq!(utc, "", "{layout}: {input}");
            continue;
        };

        assert_eq!(Time::new(instant, &TimeZone::UTC).to_string(), utc, "{layout}: {input}");
        assert_eq!(Time::new(instant, &zone).format(&layout), formatted, "{layout}: {input}");
    }
}

#[test]
fn parsed_time_keeps_its_zone() {
    for (layout, input, expected) in [
        ("3pm -0700", "9PM +0130", "0000-01-01 21:00:00 +0130 +0130"),
        ("2006 MST", "2010 PST", "2010-01-01 00:00:00 +0000 PST"),
        ("2006 MST", "2010 GMT+3", "2010-01-01 00:00:00 +0300 GMT"),
    ] {
        let time = Layout::new(layout).parse(input).unwrap().time(&TimeZone::UTC).unwrap();
        assert_eq!(time.to_string(), expected);
    }
}

proptest! {
    #[test]
    fn arbitrary_text_does_not_panic(layout in "[0-9JanMonSTZ:.,_ -]{0,6}", text in "[0-9A-Z:., +-]{0,8}|.*") {
        let layout = Layout::new(&layout);
        let _ = layout.parse(&text).and_then(|fields| fields.time(&TimeZone::UTC));
        let _ = layout.parse_lenient(&text, &|_, _| None);
    }
}
