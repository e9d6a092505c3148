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
  - name: numbers
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_add"
          template = `{{ add .n 1 "2" 2.9 }}|{{ add1 .n }}|{{ sub 1 .n }}|{{ mul .n 2 3 }}|{{ div .n 5 }}|{{ div -7 2 }}|{{ mod -7 2 }}|{{ add .f .e .none }}|{{ add 9223372036854775807 1 }}`
        }
        stage.template {
          source = "t_div"
          template = "{{ div 1 0 }}"
        }
        stage.template {
          source = "t_addf"
          template = "{{ addf .f 0.1 0.2 }}|{{ add1f .f }}|{{ subf 0.3 0.1 }}|{{ mulf .f 1.1 }}|{{ divf 1 3 }}|{{ divf 10 4 }}|{{ mulf 1000 1000 }}|{{ mulf 1e10 1e11 }}"
        }
        stage.template {
          source = "t_divf"
          template = "{{ divf 1 0 }}"
        }
        stage.template {
          source = "t_max"
          template = "{{ max 1 .n 3 }}|{{ min 1 .n -3 }}|{{ biggest 1 2 }}|{{ maxf 1 .f }}|{{ minf 3 .f }}|{{ ceil .f }}|{{ floor -2.5 }}|{{ round 2.345 2 }}|{{ round .f 0 }}|{{ round -2.5 0 }}|{{ round 2.44 1 0.4 }}"
        }
        stage.template {
          source = "t_atoi"
          template = `{{ atoi .n }}|{{ atoi .f }}|{{ int "0x1f" }}|{{ int "010" }}|{{ int "1.0" }}|{{ int .f }}|{{ int 2.9 }}|{{ int true }}|{{ int64 "1_000" }}|{{ int " 1" }}|{{ float64 "1e3" }}|{{ float64 "x" }}|{{ toDecimal "777" }}`
        }
        stage.template {
          source = "t_until"
          template = "{{ until 3 }}|{{ until -2 }}|{{ untilStep 1 8 3 }}|{{ untilStep 5 1 1 }}|{{ seq 3 }}|{{ seq 3 1 }}|{{ seq 0 2 5 }}|{{ seq 0 }}"
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: collections
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_list"
          template = `{{ list 1 "a" nil (list) }}|{{ tuple 1 }}|{{ first (list 1 2) }}|{{ last (list 1 2) }}|{{ rest (list 1 2) }}|{{ initial (list 1 2) }}|{{ first (list) }}|{{ rest (list) }}`
        }
        stage.template {
          source = "t_mustFirst"
          template = "{{ mustFirst (list 1) }}|{{ mustLast (list 1) }}|{{ mustRest (list 1) }}|{{ mustInitial (list 1) }}|{{ mustReverse (list 1 2) }}|{{ mustUniq (list 1 1) }}|{{ mustWithout (list 1 2) 1 }}|{{ mustHas 1 (list 1) }}|{{ mustCompact (list 0 1) }}"
        }
        stage.template {
          source = "t_append"
          template = "{{ append (list 1) 2 }}|{{ push (list) 1 }}|{{ prepend (list 1) 0 }}|{{ mustAppend (list) 1 }}|{{ mustPush (list) 1 }}|{{ mustPrepend (list) 1 }}|{{ concat (list 1) (list 2 3) }}"
        }
        stage.template {
          source = "t_reverse"
          template = `{{ reverse (list 1 2) }}|{{ uniq (list 1 "1" 1 1.0) }}|{{ without (list 1 2 3) 1 3 }}|{{ has "b" (splitList "," .csv) }}|{{ has 1 nil }}|{{ compact (splitList "," .csv) }}|{{ chunk 2 (list 1 2 3) }}|{{ mustChunk 5 (list 1) }}`
        }
        stage.template {
          source = "t_slice"
          template = "{{ slice (list 1 2 3) 1 }}|{{ slice (list 1 2 3) 1 2 }}|{{ mustSlice (list 1 2) }}|{{ slice (list) 0 }}"
        }
        stage.template {
          source = "t_slice2"
          template = "{{ slice (list 1) 0 5 }}"
        }
        stage.template {
          source = "t_first"
          template = "{{ first .s }}"
        }
        stage.template {
          source = "t_dict"
          template = `{{ dict "a" 1 "b" }}|{{ dict 1 2 }}|{{ get (dict "a" 1) "a" }}|{{ get (dict) "a" }}|{{ hasKey (dict "a" nil) "a" }}|{{ pluck "a" (dict "a" 1) (dict) (dict "a" 2) }}|{{ keys (dict "b" 1 "a" 2) | sortAlpha }}|{{ values (dict "a" 1) }}`
        }
        stage.template {
          source = "t_pick"
          template = `{{ pick (dict "a" 1 "b" 2) "a" "z" }}|{{ omit (dict "a" 1 "b" 2) "a" }}|{{ dig "a" "b" "d" (dict "a" (dict "b" 1)) }}|{{ dig "x" "d" (dict) }}|{{ deepCopy (list 1) }}|{{ mustDeepCopy (dict "a" 1) }}|{{ deepEqual (list 1) (list 1) }}`
        }
        stage.template {
          source = "t_merge"
          template = `{{ merge (dict "a" 1 "z" 0 "o" (dict "x" 1)) (dict "a" 2 "z" 3 "o" (dict "y" 2)) }}|{{ mergeOverwrite (dict "a" 1 "b" 1) (dict "a" 2 "b" 0) }}|{{ mustMerge (dict) (dict "a" 1) }}|{{ mustMergeOverwrite (dict "a" 1) (dict "a" 2) }}`
        }
        stage.template {
          source = "t_d"
          template = `{{ $d := dict "a" 1 }}{{ $_ := set $d "b" 2 }}{{ $_ := unset $d "a" }}{{ $d }}`
        }
        stage.template {
          source = "t_default"
          template = `{{ default "d" .e }}|{{ default "d" .none }}|{{ default "d" 0 }}|{{ default "d" "0" }}|{{ empty (list) }}|{{ empty .n }}|{{ coalesce .e .none .n }}|{{ coalesce .e }}|{{ all 1 .n }}|{{ any 0 .e }}|{{ ternary "a" "b" true }}`
        }
        stage.template {
          source = "t_typeOf"
          template = `{{ typeOf 1 }}|{{ typeOf .n }}|{{ typeOf 1.5 }}|{{ typeOf (list) }}|{{ typeOf (dict) }}|{{ typeOf nil }}|{{ kindOf (list) }}|{{ kindOf .none }}|{{ typeIs "string" .n }}|{{ typeIsLike "int" 1 }}|{{ kindIs "map" (dict) }}`
        }
        stage.template {
          source = "t_fail"
          template = `{{ fail "x" }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: dates
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_dateInZone"
          template = `{{ dateInZone "2006-01-02 15:04:05.000 MST -07:00 Mon _2 002 3PM" 1600000000 "Europe/Berlin" }}|{{ date_in_zone "Jan 06" 0 "UTC" }}|{{ htmlDateInZone 1600000000 "Asia/Tokyo" }}|{{ dateInZone "15 MST" 0 "Nowhere" }}`
        }
        stage.template {
          source = "t_date"
          template = `{{ date "2006-01" 1600000000 }}|{{ htmlDate 1600000000 | trunc 7 }}|{{ now | date "2006" | len }}|{{ ago now }}`
        }
        stage.template {
          source = "t_toDate"
          template = `{{ toDate "2006-01-02T15:04:05Z07:00" "2023-05-06T07:08:09.5+02:00" | unixEpoch }}|{{ toDate "2006" "x" }}|{{ (mustToDate "2006-01-02 -0700" "2023-05-06 +0130").UTC }}|{{ (toDate "2006 -0700" "2023 +0100").UnixNano }}`
        }
        stage.template {
          source = "t_t"
          template = `{{ $t := toDate "2006-01-02 15:04 -0700" "2023-05-06 07:08 +0130" }}{{ dateModify "-1.5h" $t }}|{{ date_modify "x" $t }}|{{ mustDateModify "1s" $t }}|{{ must_date_modify "1ms" $t | toJson }}|{{ $t.Format "15:04" }}|{{ $t.Year }}|{{ $t.Month }}|{{ $t.Weekday }}`
        }
        stage.template {
          source = "t_mustToDate"
          template = `{{ mustToDate "2006" "x" }}`
        }
        stage.template {
          source = "t_duration"
          template = `{{ duration "3725" }}|{{ duration (int64 95) }}|{{ duration "x" }}|{{ durationRound "2h10m" }}|{{ durationRound "800h" }}|{{ durationRound "59s" }}|{{ durationRound "x" }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: go-types
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_typeOf"
          template = `{{ typeOf (add 1 1) }}|{{ typeOf (splitList "," .csv) }}|{{ duration 95 }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: loose-arguments
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_upper"
          template = "{{ upper 1 }}"
        }
        stage.template {
          source = "t_trunc"
          template = `{{ trunc "2" .s }}`
        }
        stage.template {
          source = "t_slice"
          template = "{{ slice .csv 1 3 }}"
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: language
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_Entry"
          template = `{{ .Entry }}|{{ .Value }}|{{ .none }}|{{ .job }}|{{ index . "n" }}|{{ index . "none" }}|{{ len .s }}|{{ len (list 1) }}`
        }
        stage.template {
          source = "t_if"
          template = `{{ if eq .n "1" "42" }}a{{ else if .e }}b{{ else }}c{{ end }}{{ with .e }}x{{ else with .n }}{{ . }}{{ end }}`
        }
        stage.template {
          source = "t_range"
          template = `{{ range $i, $v := splitList "," .csv }}{{ if not $v }}{{ continue }}{{ end }}{{ $i }}{{ $v }}{{ if eq $v "b" }}{{ break }}{{ end }}{{ end }}{{ range 2 }}{{ . }}{{ end }}{{ range list }}x{{ else }}none{{ end }}`
        }
        stage.template {
          source = "t_define"
          template = `{{ define "x" }}<{{ . }}>{{ end }}{{ template "x" .n }}{{ block "y" .f }}{{ . }}{{ end }}`
        }
        stage.template {
          source = "t_trim"
          template = "trim {{- /* comment */ -}} med {{ $x := 1 }}{{ $x = 2 }}{{ $x }} {{ 'a' }} {{ 0x10 }} {{ 1e3 }} {{ 1.0 }} {{ 1e6 }}"
        }
        stage.template {
          source = "t_and"
          template = `{{ and .n .e }}|{{ or .e .none .n }}|{{ not .none }}|{{ ne .n .f }}|{{ lt .n .f }}|{{ le 1 1 }}|{{ gt 2.5 1.5 }}|{{ ge "a" "b" }}|{{ eq .none "a" }}`
        }
        stage.template {
          source = "t_eq"
          template = "{{ eq .n 42 }}"
        }
        stage.template {
          source = "t_lt"
          template = "{{ lt 1 1.5 }}"
        }
        stage.template {
          source = "t_lt2"
          template = `{{ lt .none "a" }}`
        }
        stage.template {
          source = "t_print"
          template = `{{ print 1 2 "a" "b" 3 nil }}|{{ println 1 "a" }}|{{ print .none }}`
        }
        stage.template {
          source = "t_printf"
          template = `{{ printf "%s %q %5s %-5s| %.2s %x %v" .n .s .n .n .s .n (list 1 "a") }}`
        }
        stage.template {
          source = "t_printf2"
          template = `{{ printf "%d %05d %+d %x %X %o %b %c %U %3d%%" 1 -42 1 255 255 8 5 233 233 7 }}`
        }
        stage.template {
          source = "t_printf3"
          template = `{{ printf "%f %.1f %8.3f %e %g %g %v %t %T" 1.5 0.25 2.5 1234.5 1e21 0.00001 1e6 true 1 }}`
        }
        stage.template {
          source = "t_printf4"
          template = `{{ printf "%d %s %f" .n 1 2 }}|{{ printf "%s" }}|{{ printf "a" 1 }}|{{ printf "%[2]s %[1]s" "a" "b" }}|{{ printf "%*d" 3 1 }}|{{ printf "%s" .none }}|{{ printf "%#v" .n }}`
        }
        stage.template {
          source = "t_index"
          template = `{{ index (list 1 2) 1 }}|{{ index (dict "a" (list 5)) "a" 0 }}|{{ index .n 0 }}`
        }
        stage.template {
          source = "t_index2"
          template = "{{ index (list 1) 3 }}"
        }
        stage.template {
          source = "t_n"
          template = "{{ .n.x }}"
        }
        stage.template {
          source = "t_none"
          template = "{{ .none.x }}"
        }
        stage.template {
          source = "t_len"
          template = "{{ len .none }}"
        }
        stage.template {
          source = "t_upper"
          template = "{{ upper .none }}"
        }
        stage.template {
          source = "t_e"
          template = "{{ .e }}"
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: arguments
    vary: [loki.process]
    vary_except: ['stage\.(json|structured_metadata)']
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
        stage.json { expressions = {v = ""} }
        stage.template {
          source = "v"
          template = `{{ if ne .Value "x" }}<{{ .Value }}>{{ end }}`
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - '{"v":1e6}'
        - '{"v":"x"}'
        - '{"v":null}'
        - plain
  - name: edit-json-line
    with:
      STAGES: |
        stage.template {
          source = "edited"
          template = `{{ $j := fromJson .Entry }}{{ $_ := unset $j "token" }}{{ $_ := set $j "n" 1 }}{{ toJson $j }}`
        }
        stage.output { source = "edited" }
      LINES:
        - '{"token":"a","msg":"b"}'
        - not JSON
        - '42'
differences:
  - summary: "`typeOf` yields `int` and `[]interface {}` where Alloy yields `int64` and `[]string`. `duration 95` yields `1m35s`, and `0s` in Alloy."
    reason: Template values do not carry Go types.
    cases: [go-types]
  - summary: Template functions accept arguments of another type, as in `upper 1`, `trunc "2"` and `slice` of a string. In Alloy, the template fails.
    reason: The template yields the intended value.
    cases: [loose-arguments]
  - summary: In templates, `printf "%f" 2` yields `2.000000`. Alloy yields `%!f(int=2)`.
    reason: The result is the intended number instead of an error marker.
    cases: [language]
