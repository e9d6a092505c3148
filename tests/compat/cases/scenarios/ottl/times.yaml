# Times and durations. The body of each log record is the input.
defaults:
  config: |
    otelcol.receiver.otlp "in" {
      http { endpoint = "${IN}" }
      output { logs = [otelcol.processor.transform.p.input] }
    }
    otelcol.processor.transform "p" {
      log_statements {
        context    = "log"
        statements = [
          ${STATEMENTS}
        ]
      }
      output { logs = [otelcol.exporter.otlphttp.out.input] }
    }
  send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: "${RECORDS}"}]}]}}]
cases:
  - name: parse
    with:
      STATEMENTS: |
        `set(attributes["%Y-%m-%dT%H:%M:%SZ"], FormatTime(Time(body, "%Y-%m-%dT%H:%M:%SZ"), "%F %T.%s %z"))`,
        `set(attributes["%Y-%m-%dT%H:%M:%S%z"], FormatTime(Time(body, "%Y-%m-%dT%H:%M:%S%z"), "%F %T.%s %z"))`,
        `set(attributes["%FT%T.%f%j"], FormatTime(Time(body, "%FT%T.%f%j"), "%F %T.%s %z"))`,
        `set(attributes["%F %T"], FormatTime(Time(body, "%F %T"), "%F %T.%s %z"))`,
        `set(attributes["%F %T,%L"], FormatTime(Time(body, "%F %T,%L"), "%F %T.%s %z"))`,
        `set(attributes["%F %T America/New_York"], FormatTime(Time(body, "%F %T", "America/New_York"), "%F %T.%s %z"))`,
        `set(attributes["%F %T %Z Europe/Berlin"], FormatTime(Time(body, "%F %T %Z", "Europe/Berlin"), "%F %T.%s %z"))`,
        `set(attributes["%F %T %Z"], FormatTime(Time(body, "%F %T %Z"), "%F %T.%s %z"))`,
        `set(attributes["%d/%b/%Y:%H:%M:%S %z"], FormatTime(Time(body, "%d/%b/%Y:%H:%M:%S %z"), "%F %T.%s %z"))`,
        `set(attributes["%a, %d %b %Y %T %Z"], FormatTime(Time(body, "%a, %d %b %Y %T %Z"), "%F %T.%s %z"))`,
        `set(attributes["%A %B %e %Y %l:%M %p"], FormatTime(Time(body, "%A %B %e %Y %l:%M %p"), "%F %T.%s %z"))`,
        `set(attributes["%D %r"], FormatTime(Time(body, "%D %r"), "%F %T.%s %z"))`,
        `set(attributes["%y%m%d %R"], FormatTime(Time(body, "%y%m%d %R"), "%F %T.%s %z"))`,
        `set(attributes["%c"], FormatTime(Time(body, "%c"), "%F %T.%s %z"))`,
        `set(attributes["%Y%m%d%H%M%S"], FormatTime(Time(body, "%Y%m%d%H%M%S"), "%F %T.%s %z"))`,
        `set(attributes["%F"], FormatTime(Time(body, "%F"), "%F %T.%s %z"))`,
        `set(attributes["%F %T %i"], FormatTime(Time(body, "%F %T %i"), "%F %T.%s %z"))`,
        `set(attributes["%F %T %k"], FormatTime(Time(body, "%F %T %k"), "%F %T.%s %z"))`,
        `set(attributes["%F %T %w"], FormatTime(Time(body, "%F %T %w"), "%F %T.%s %z"))`,
        `set(attributes["%q/%g/%Y"], FormatTime(Time(body, "%q/%g/%Y"), "%F %T.%s %z"))`,
        `set(attributes["%F %I:%M %P"], FormatTime(Time(body, "%F %I:%M %P"), "%F %T.%s %z"))`,
        `set(attributes["%d %B %Y UTC de-DE"], FormatTime(Time(body, "%d %B %Y", "UTC", "de-DE"), "%F %T.%s %z"))`,
        `set(attributes["%A %d %b %Y Europe/Paris fr"], FormatTime(Time(body, "%A %d %b %Y", "Europe/Paris", "fr"), "%F %T.%s %z"))`,
      RECORDS:
        - {body: {stringValue: "2023-06-01T14:00:05Z"}}
        - {body: {stringValue: "2023-06-01T14:00:05.123456789Z"}}
        - {body: {stringValue: "2023-06-01T14:00:05-0730"}}
        - {body: {stringValue: "2023-06-01T14:00:05.250+02:00"}}
        - {body: {stringValue: "2023-06-01 14:00:05"}}
        - {body: {stringValue: "2023-06-01 14:00:05,250"}}
        - {body: {stringValue: "2023-03-12 02:30:00"}}
        - {body: {stringValue: "2022-11-06 01:30:00"}}
        - {body: {stringValue: "2023-02-29 00:00:00"}}
        - {body: {stringValue: "2020-02-29 23:59:59"}}
        - {body: {stringValue: "2023-06-01 24:00:00"}}
        - {body: {stringValue: "2023-06-01 23:59:60"}}
        - {body: {stringValue: "2023-06-01 14:00:05 CEST"}}
        - {body: {stringValue: "2023-06-01 14:00:05 UTC"}}
        - {body: {stringValue: "2023-06-01 14:00:05 EST"}}
        - {body: {stringValue: "2023-06-01 14:00:05 GMT+3"}}
        - {body: {stringValue: "2023-06-01 14:00:05 PDT"}}
        - {body: {stringValue: "01/Jun/2023:14:00:05 +0000"}}
        - {body: {stringValue: "01/JUN/2023:14:00:05 +0100"}}
        - {body: {stringValue: "Thu, 01 Jun 2023 14:00:05 GMT"}}
        - {body: {stringValue: "Monday June  1 2023 2:00 PM"}}
        - {body: {stringValue: "06/01/2023 12:00:05 am"}}
        - {body: {stringValue: "06/01/2023 02:00:05 PM"}}
        - {body: {stringValue: "690601 14:00"}}
        - {body: {stringValue: "680601 14:00"}}
        - {body: {stringValue: "Thu Jun 01 14:00:05 2023"}}
        - {body: {stringValue: "20230601140005"}}
        - {body: {stringValue: "1600-01-01"}}
        - {body: {stringValue: "0001-01-01"}}
        - {body: {stringValue: "2023-06-01 14:00:05 +02"}}
        - {body: {stringValue: "2023-06-01 14:00:05 +02:30:15"}}
        - {body: {stringValue: "2023-06-01 14:00:05 -023015"}}
        - {body: {stringValue: "6/1/2023"}}
        - {body: {stringValue: "2023-06-01 12:30 am"}}
        - {body: {stringValue: "01 März 2023"}}
        - {body: {stringValue: "jeudi 01 juin 2023"}}
        - {body: {stringValue: " 2023-06-01"}}
        - {body: {stringValue: "2023-06-01 "}}
        - {body: {stringValue: ""}}
  - name: "parse-random"
    with:
      STATEMENTS: |
        `set(attributes["%FT%T%z"], FormatTime(Time(body, "%FT%T%z"), "%F %T.%s %z"))`,
        `set(attributes["%FT%T Australia/Lord_Howe"], FormatTime(Time(body, "%FT%T", "Australia/Lord_Howe"), "%F %T.%s %z"))`,
    random:
      seed: 4
      count: 150
      rules:
        start: ["<<year>>-<<month>>-<<day>>T<<hour>>:<<sixty>>:<<sixty>><<fraction>><<zone>>"]
        year: ["1969", "1970", "2000", "2020", "2023", "1900", "2100"]
        month: ["01", "02", "02", "04", "10", "12", "06", "13"]
        day: ["01", "02", "15", "28", "29", "30", "31"]
        hour: ["00", "01", "02", "12", "23", "7"]
        sixty: ["00", "07", "30", "59", "15", "45", "01", "29", "58", "60"]
        fraction: ["", "", ".5", ",25", ".000000001", ".1234567891"]
        zone: ["", "", "", Z, "+0000", "-0330", "+1400", "+2400"]
    send: [{otlp: {resourceLogs: [{scopeLogs: [{logRecords: [{body: {stringValue: "${RANDOM}"}}]}]}]}}]
  - name: format
    with:
      STATEMENTS: |
        `set(attributes["%Y %y"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%Y %y"))`,
        `set(attributes["%m %q"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%m %q"))`,
        `set(attributes["%b %h %B"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%b %h %B"))`,
        `set(attributes["%d %e %g"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%d %e %g"))`,
        `set(attributes["%a %A"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%a %A"))`,
        `set(attributes["%H %l %I"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%H %l %I"))`,
        `set(attributes["%p %P"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%p %P"))`,
        `set(attributes["%M %S"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%M %S"))`,
        `set(attributes["%S.%L"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%S.%L"))`,
        `set(attributes["%S,%f"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%S,%f"))`,
        `set(attributes["%S.%s"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%S.%s"))`,
        `set(attributes["%Z"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%Z"))`,
        `set(attributes["%z"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%z"))`,
        `set(attributes["%w %i %j %k"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%w %i %j %k"))`,
        `set(attributes["%D %x %F"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%D %x %F"))`,
        `set(attributes["%T %X %r %R"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%T %X %r %R"))`,
        `set(attributes["%c"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%c"))`,
        `set(attributes["%%%t%n"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%%%t%n"))`,
        `set(attributes["at %Hh"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "at %Hh"))`,
        `set(attributes["%Y_%d"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%Y_%d"))`,
        `set(attributes["%Y%m%d%H%M%S"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%Y%m%d%H%M%S"))`,
        `set(attributes["%q%g"], FormatTime(Time(body, "%FT%T%z", "Europe/Berlin"), "%q%g"))`,
        `set(attributes["Year"], Year(Time(body, "%FT%T%z")))`,
        `set(attributes["Month"], Month(Time(body, "%FT%T%z")))`,
        `set(attributes["Day"], Day(Time(body, "%FT%T%z")))`,
        `set(attributes["Hour"], Hour(Time(body, "%FT%T%z")))`,
        `set(attributes["Minute"], Minute(Time(body, "%FT%T%z")))`,
        `set(attributes["Second"], Second(Time(body, "%FT%T%z")))`,
        `set(attributes["Nanosecond"], Nanosecond(Time(body, "%FT%T%z")))`,
        `set(attributes["Weekday"], Weekday(Time(body, "%FT%T%z")))`,
        `set(attributes["UnixSeconds"], UnixSeconds(Time(body, "%FT%T%z")))`,
        `set(attributes["UnixMilli"], UnixMilli(Time(body, "%FT%T%z")))`,
        `set(attributes["UnixMicro"], UnixMicro(Time(body, "%FT%T%z")))`,
        `set(attributes["UnixNano"], UnixNano(Time(body, "%FT%T%z")))`,
        `set(attributes["String"], String(Time(body, "%FT%T%z")))`,
        `set(attributes["truncate 1ms"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("1ms"))))`,
        `set(attributes["truncate 7m"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("7m"))))`,
        `set(attributes["truncate 24h"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("24h"))))`,
        `set(attributes["truncate 168h"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("168h"))))`,
        `set(attributes["truncate 0s"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("0s"))))`,
        `set(attributes["truncate -1h"], UnixNano(TruncateTime(Time(body, "%FT%T%z"), Duration("-1h"))))`,
        `set(attributes["UnixNano#2"], UnixNano(Time(body, "%FT%T%z") + Duration("36h") - Duration("1ns")))`,
        `set(attributes["Seconds"], Seconds(Time(body, "%FT%T%z") - Unix(1000000000)))`,
      RECORDS:
        - {body: {stringValue: "2023-01-05T00:04:05Z"}}
        - {body: {stringValue: "2023-07-15T12:00:00.120+0200"}}
        - {body: {stringValue: "2023-11-25T23:59:59.000999999-0330"}}
        - {body: {stringValue: "1969-12-31T23:59:59.5Z"}}
        - {body: {stringValue: "1500-03-01T13:00:00+0000"}}
  - name: "format-layout-elements"
    with:
      STATEMENTS: |
        `set(attributes["%o"], FormatTime(Time(body, "%FT%T%z"), "%o"))`,
        `set(attributes["%Y_%g"], FormatTime(Time(body, "%FT%T%z"), "%Y_%g"))`,
        `set(attributes["Jan %d"], FormatTime(Time(body, "%FT%T%z"), "Jan %d"))`,
      RECORDS: [{body: {stringValue: "2023-11-25T00:00:00Z"}}]
  - name: durations
    with:
      STATEMENTS: |
        `set(attributes["Nanoseconds"], Nanoseconds(Duration(body)))`,
        `set(attributes["Microseconds"], Microseconds(Duration(body)))`,
        `set(attributes["Milliseconds"], Milliseconds(Duration(body)))`,
        `set(attributes["Seconds"], Seconds(Duration(body)))`,
        `set(attributes["Minutes"], Minutes(Duration(body)))`,
        `set(attributes["Hours"], Hours(Duration(body)))`,
        `set(attributes["Nanoseconds#2"], Nanoseconds(Duration(body) + Duration(body)))`,
        `set(attributes["Nanoseconds#3"], Nanoseconds(Duration(body) * 2))`,
      RECORDS:
        - {body: {stringValue: "0"}}
        - {body: {stringValue: "-0"}}
        - {body: {stringValue: "1"}}
        - {body: {stringValue: "1h30m"}}
        - {body: {stringValue: "-1.5s"}}
        - {body: {stringValue: "+2m"}}
        - {body: {stringValue: ".5s"}}
        - {body: {stringValue: "1.s"}}
        - {body: {stringValue: "1us"}}
        - {body: {stringValue: "1µs"}}
        - {body: {stringValue: "1μs"}}
        - {body: {stringValue: "1.9ns"}}
        - {body: {stringValue: "1d"}}
        - {body: {stringValue: "1w"}}
        - {body: {stringValue: "1h 30m"}}
        - {body: {stringValue: "1H"}}
        - {body: {stringValue: "1s1h"}}
        - {body: {stringValue: "1h-1m"}}
        - {body: {stringValue: "1234567h8m9.123456789s"}}
        - {body: {stringValue: "0.1h"}}
        - {body: {stringValue: "100.000000001s"}}
        - {body: {stringValue: "2562047h47m16.854775807s"}}
        - {body: {stringValue: "2562047h47m16.854775808s"}}
        - {body: {stringValue: "1e3s"}}
        - {body: {stringValue: s}}
        - {body: {stringValue: ""}}
        - {body: {stringValue: " 1s"}}
differences:
  - summary: "`FormatTime` writes literal text unchanged, and `%o` is a space-padded month. Alloy replaces text that resembles a Go layout, such as `Jan` or `_`, and writes `_11` for `%o`."
    reason: "The output follows the documented directives."
    cases: ["format-layout-elements"]
  - summary: "`Time` accepts some inputs that Alloy rejects, such as an offset in another style than the directive specifies, or fractional seconds and `%r` in some formats."
    reason: "These inputs are unambiguous, so the record gets its timestamp instead of an error."
    cases: [parse]
  - summary: "`Time` reads `14:00:05 GMT+3` as 14:00:05 at +03:00. Alloy reads it as 17:00:05 at +03:00."
    reason: "The text is a local time. Go's parser treats it as UTC, so its result is off by the offset."
    cases: [parse]
depend_on_time_zone: [parse]
