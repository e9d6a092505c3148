defaults:
  config: |
    loki.source.api "in" {
      http {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      use_incoming_timestamp = true
      forward_to             = [loki.process.p.receiver]
    }
    loki.process "p" {
      forward_to = [loki.write.out.receiver]
      ${STAGES}
    }
  send:
    - logs: '${LINES}'
cases:
  - name: named
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "ANSIC"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "UnixDate"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="2"}`
          stage.timestamp {
            source = "t"
            format = "RubyDate"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="3"}`
          stage.timestamp {
            source = "t"
            format = "RFC822"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="4"}`
          stage.timestamp {
            source = "t"
            format = "RFC822Z"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="5"}`
          stage.timestamp {
            source = "t"
            format = "RFC850"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="6"}`
          stage.timestamp {
            source = "t"
            format = "RFC1123"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="7"}`
          stage.timestamp {
            source = "t"
            format = "RFC1123Z"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="8"}`
          stage.timestamp {
            source = "t"
            format = "RFC3339"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="9"}`
          stage.timestamp {
            source = "t"
            format = "RFC3339Nano"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="10"}`
          stage.timestamp {
            source = "t"
            format = "Unix"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="11"}`
          stage.timestamp {
            source = "t"
            format = "UnixMs"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="12"}`
          stage.timestamp {
            source = "t"
            format = "UnixUs"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
        stage.match {
          selector = `{job="13"}`
          stage.timestamp {
            source = "t"
            format = "UnixNs"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Asia/Tokyo"
          }
        }
      LINES:
        - {line: 'Sat May  6 07:08:09 2023', labels: {job: '0'}}
        - {line: 'Mon may 6 7:08:09.5 2023', labels: {job: '0'}}
        - {line: 'Sat May  6 07:08:09 UTC 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 CEST 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 PST 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 GMT 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 GMT+24 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 UTC+3 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 +03 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 -0330 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 +3 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 ChST 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 WITA 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 ABCD 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 ABCDT 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 ABCDE 2023', labels: {job: '1'}}
        - {line: 'Sat May  6 07:08:09 Z 2023', labels: {job: '1'}}
        - {line: 'Sat May 06 07:08:09 -0130 2023', labels: {job: '2'}}
        - {line: '06 May 69 07:08 UTC', labels: {job: '3'}}
        - {line: '06 May 23 07:08 EST', labels: {job: '3'}}
        - {line: '06 May 23 07:08 +0200', labels: {job: '4'}}
        - {line: '06 May 23 07:08 +2500', labels: {job: '4'}}
        - {line: '06 May 23 07:08 +0061', labels: {job: '4'}}
        - {line: '06 May 23 07:08 +2460', labels: {job: '4'}}
        - {line: 'Saturday, 06-May-23 07:08:09 UTC', labels: {job: '5'}}
        - {line: 'Sat, 06 May 2023 07:08:09 GMT', labels: {job: '6'}}
        - {line: 'Sat, 6 May 2023 07:08:09 GMT', labels: {job: '6'}}
        - {line: 'Sat, 06 May 2023 07:08:09 +0530', labels: {job: '7'}}
        - {line: '2023-05-06T07:08:09Z', labels: {job: '8'}}
        - {line: '2023-05-06T07:08:09.5-07:00', labels: {job: '8'}}
        - {line: '2023-05-06 07:08:09Z', labels: {job: '8'}}
        - {line: '2023-05-06T07:08:09', labels: {job: '8'}}
        - {line: '2023-05-06T07:08:60Z', labels: {job: '8'}}
        - {line: '2023-05-06T24:00:00Z', labels: {job: '8'}}
        - {line: '2023-05-06T07:08:09+0200', labels: {job: '8'}}
        - {line: '2023-05-06T07:08:09.123456789Z', labels: {job: '9'}}
        - {line: '2023-05-06T07:08:09,1234567891Z', labels: {job: '9'}}
        - {line: '1600000000', labels: {job: '10'}}
        - {line: '1600000000.5', labels: {job: '10'}}
        - {line: '.5', labels: {job: '10'}}
        - {line: '1600000000.123456789', labels: {job: '10'}}
        - {line: '1600000000.1234567891', labels: {job: '10'}}
        - {line: '1600000000.000001', labels: {job: '10'}}
        - {line: '+1600000000', labels: {job: '10'}}
        - {line: '-1.5', labels: {job: '10'}}
        - {line: '1.6e9', labels: {job: '10'}}
        - {line: '0', labels: {job: '10'}}
        - {line: ' 1', labels: {job: '10'}}
        - {line: '1.2.3', labels: {job: '10'}}
        - {line: '1600000000123', labels: {job: '11'}}
        - {line: '1600000000123.5', labels: {job: '11'}}
        - {line: '-1', labels: {job: '11'}}
        - {line: '1600000000123456', labels: {job: '12'}}
        - {line: '1600000000123456789', labels: {job: '13'}}
        - {line: '9223372036854775808', labels: {job: '13'}}
  - name: layouts
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04:05.000"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04:05.999"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="2"}`
          stage.timestamp {
            source = "t"
            format = "06/1/2 3:4:5 PM"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="3"}`
          stage.timestamp {
            source = "t"
            format = "2006 3pm"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="4"}`
          stage.timestamp {
            source = "t"
            format = "2006 002"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="5"}`
          stage.timestamp {
            source = "t"
            format = "2006 __2"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="6"}`
          stage.timestamp {
            source = "t"
            format = "2006-__2"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="7"}`
          stage.timestamp {
            source = "t"
            format = "2006-002"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="8"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 002"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="9"}`
          stage.timestamp {
            source = "t"
            format = "January _2 2006"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="10"}`
          stage.timestamp {
            source = "t"
            format = "20060102150405Z0700"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="11"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02T15Z07"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="12"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 -07:00:00"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="13"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04 -0700 MST"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="14"}`
          stage.timestamp {
            source = "t"
            format = "Jan 02 2006 15:04:05 MST-0700"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="15"}`
          stage.timestamp {
            source = "t"
            format = "x_2006 Month"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="16"}`
          stage.timestamp {
            source = "t"
            format = "[02/Jan/2006:15:04:05 -0700]"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="17"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04:05:000"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="18"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 "
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
      LINES:
        - {line: '2023-05-06 07:08:09.123', labels: {job: '0'}}
        - {line: '2023-05-06 07:08:09,123', labels: {job: '0'}}
        - {line: '2023-05-06 07:08:09.1234', labels: {job: '0'}}
        - {line: '2023-05-06 07:08:09', labels: {job: '0'}}
        - {line: '2023-05-06 07:08:09', labels: {job: '1'}}
        - {line: '2023-05-06 07:08:09.123456', labels: {job: '1'}}
        - {line: '23/5/6 12:0:0 AM', labels: {job: '2'}}
        - {line: '23/5/6 12:0:0 PM', labels: {job: '2'}}
        - {line: '23/5/6 1:2:3 PM', labels: {job: '2'}}
        - {line: '23/5/6 0:2:3 PM', labels: {job: '2'}}
        - {line: '23/5/6 13:2:3 PM', labels: {job: '2'}}
        - {line: '2023 1pm', labels: {job: '3'}}
        - {line: '2020 060', labels: {job: '4'}}
        - {line: '2023 366', labels: {job: '4'}}
        - {line: '2023 60', labels: {job: '4'}}
        - {line: '2023 000', labels: {job: '4'}}
        - {line: '2023  60', labels: {job: '4'}}
        - {line: '2023 60', labels: {job: '5'}}
        - {line: '2023   6', labels: {job: '5'}}
        - {line: '2023 060', labels: {job: '5'}}
        - {line: '2023- 60', labels: {job: '6'}}
        - {line: '2023-6', labels: {job: '6'}}
        - {line: '2023-  6', labels: {job: '6'}}
        - {line: '2023- 60', labels: {job: '7'}}
        - {line: '2023-060', labels: {job: '7'}}
        - {line: '2023-03-01 060', labels: {job: '8'}}
        - {line: '2023-03-02 060', labels: {job: '8'}}
        - {line: '2023-04-01 060', labels: {job: '8'}}
        - {line: May 6 2023, labels: {job: '9'}}
        - {line: SEPTEMBER 16 2022, labels: {job: '9'}}
        - {line: Sep 16 2022, labels: {job: '9'}}
        - {line: '20230506070809Z', labels: {job: '10'}}
        - {line: '20230506070809+0100', labels: {job: '10'}}
        - {line: '2023-05-06T07+02', labels: {job: '11'}}
        - {line: '2023-05-06T07Z', labels: {job: '11'}}
        - {line: '2023-05-06 +01:02:03', labels: {job: '12'}}
        - {line: '2023-05-06 Z', labels: {job: '12'}}
        - {line: '2023-05-06 07:08 +0200 CEST', labels: {job: '13'}}
        - {line: '2023-05-06 07:08 +0200 UTC', labels: {job: '13'}}
        - {line: '2023-05-06 07:08 +0200 GMT', labels: {job: '13'}}
        - {line: '2023-05-06 07:08 +0300 +03', labels: {job: '13'}}
        - {line: 'May 06 2023 07:08:09 GMT+0200', labels: {job: '14'}}
        - {line: 'May 06 2023 07:08:09 GMT-0700', labels: {job: '14'}}
        - {line: x_2023 Month, labels: {job: '15'}}
        - {line: '[06/May/2023:07:08:09 +0000]', labels: {job: '16'}}
        - {line: '[06/May/2023:07:08:09 +0000] ', labels: {job: '16'}}
        - {line: '2023-05-06 07:08:09:123', labels: {job: '17'}}
        - {line: '2023-05-06 07:08:09:000', labels: {job: '17'}}
        - {line: '2023-05-06', labels: {job: '18'}}
        - {line: '2023-05-06   ', labels: {job: '18'}}
  - name: location
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Europe/Berlin"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04 MST"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Europe/Berlin"
          }
        }
        stage.match {
          selector = `{job="2"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04Z07:00"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
            location = "Europe/Berlin"
          }
        }
      LINES:
        - {line: '2023-01-06 07:08', labels: {job: '0'}}
        - {line: '2023-07-06 07:08', labels: {job: '0'}}
        - {line: '2023-03-26 02:30', labels: {job: '0'}}
        - {line: '2023-10-29 02:30', labels: {job: '0'}}
        - {line: '1940-07-01 00:00', labels: {job: '0'}}
        - {line: '2023-10-29 02:30 CEST', labels: {job: '1'}}
        - {line: '2023-10-29 02:30 CET', labels: {job: '1'}}
        - {line: '2023-07-06 07:08 CET', labels: {job: '1'}}
        - {line: '2023-07-06 07:08 PST', labels: {job: '1'}}
        - {line: '2023-07-06 07:08 UTC', labels: {job: '1'}}
        - {line: '2023-07-06 07:08 GMT', labels: {job: '1'}}
        - {line: '2023-07-06 07:08Z', labels: {job: '2'}}
        - {line: '2023-07-06 07:08-01:00', labels: {job: '2'}}
  - name: random
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.timestamp {
          source = "t"
          format = "2006-01-02T15:04:05Z07:00"
          action_on_failure = "skip"
          action_on_duplicate_timestamp = "keep"
          fallback_formats = ["2006-1-2 3:04:05.000 PM", "2006-01-_2 15:04:05 MST", "06-Jan-02 15:04:05,999 -0700", "2006-01-02 15:04:05"]
          location = "America/New_York"
        }
      LINES:
        - '${RANDOM}'
    random:
      seed: 4
      count: 250
      rules:
        start: ['<<year>>-<<month>>-<<day>>T<<time>><<fraction>><<offset>>', '<<year>>-<<month>>-<<day>> <<time>>.123 <<half>>', '<<year>>-<<month>>-<<day>>
            <<time>><<fraction>> <<zone>>', '21-<<name>>-<<day>> <<time>><<fraction>> -0330', '<<year>>-<<month>>-<<day>> <<time>><<fraction>>']
        year: ['2020', '2023', '1999']
        month: ['02', '03', '11', '12', '3']
        name: [Feb, mar, NOV, June]
        day: ['05', '12', '29', '01', '31', ' 5', '5']
        time: ['00:00:00', '01:30:00', '02:30:59', '12:00:01', '23:59:59', '7:08:09']
        fraction: ['', '', '.5', ',25', '.123456789', '.0000000001', '.']
        offset: [Z, '+02:00', '-00:30', '+24:00', '+14:60', z]
        half: [AM, PM]
        zone: [EST, EDT, UTC, GMT, CET, '-05']
  - name: arguments
    vary: [loki.process]
    vary_except: ['stage\.logfmt']
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.p.receiver]
      }
      loki.process "p" {
        forward_to = [loki.write.out.receiver]
        stage.logfmt { mapping = {t = ""} }
        stage.timestamp {
          source = "t"
          format = "2006-01-02T15:04"
          fallback_formats = ["Unix"]
          location = "Europe/Berlin"
        }
      }
    with:
      LINES:
        - '0 t=bad'
        - '1 t=2023-05-06T07:08'
        - '2 t=2023-05-06T07:08'
        - '3 t=bad'
        - '4'
        - {line: '5 t=bad', labels: {job: b}}
        - '6 t=2023-05-06T07:08'
        - '7 t=1600000000'
        - '8 t=2023-05-06T07:08'
  - name: out-of-range
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "UnixMs"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "Unix"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
      LINES:
        - {line: '1600000000123456', labels: {job: '0'}}
        - {line: '1600000000.-5', labels: {job: '1'}}
  - name: lenient
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 3:04 PM"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "2006 3pm"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="2"}`
          stage.timestamp {
            source = "t"
            format = "Unix"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
      LINES:
        - {line: '2023-05-06 1:02 pm', labels: {job: '0'}}
        - {line: '2023 1PM', labels: {job: '1'}}
        - {line: '1600000000.', labels: {job: '2'}}
        - {line: '1600000000.12345678901234567890', labels: {job: '2'}}
  - name: offset-after-zone
    with:
      STAGES: |
        stage.regex { expression = "(?s)^(?P<t>.*)$" }
        stage.match {
          selector = `{job="0"}`
          stage.timestamp {
            source = "t"
            format = "UnixDate"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
        stage.match {
          selector = `{job="1"}`
          stage.timestamp {
            source = "t"
            format = "2006-01-02 15:04 MST-0700"
            action_on_failure = "skip"
            action_on_duplicate_timestamp = "keep"
          }
        }
      LINES:
        - {line: 'Sat May  6 07:08:09 GMT+3 2023', labels: {job: '0'}}
        - {line: '2023-05-06 07:08 UTC+0200', labels: {job: '1'}}
differences:
  - summary: '`stage.timestamp` treats a Unix time that overflows or has a negative fraction as a failure. Alloy sets a wrong time.'
    reason: Loki rejects or misplaces a line with such a time.
    cases: [out-of-range]
  - summary: '`stage.timestamp` accepts `AM` and `PM` in either case, and Unix times with an empty or very long fraction. Alloy fails to parse them.'
    reason: The time is unambiguous.
    cases: [lenient]
  - summary: '`stage.timestamp` applies the offset in `GMT+3` and `UTC+0200`. Alloy ignores it.'
    reason: The timestamp is otherwise wrong by that offset.
    cases: [offset-after-zone]
depend_on_time_zone: [named]
