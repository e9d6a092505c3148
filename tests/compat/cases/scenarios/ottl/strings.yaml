# String, pattern, hash and network converters. The body of each log record is the input.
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
  - name: case
    with:
      STATEMENTS: |
        `set(attributes["ToLowerCase"], ToLowerCase(body))`,
        `set(attributes["ToUpperCase"], ToUpperCase(body))`,
        `set(attributes["ToSnakeCase"], ToSnakeCase(body))`,
        `set(attributes["ToCamelCase"], ToCamelCase(body))`,
        `set(attributes["ConvertCase"], ConvertCase(body, "lower"))`,
        `set(attributes["ConvertCase#2"], ConvertCase(body, "upper"))`,
        `set(attributes["ConvertCase#3"], ConvertCase(body, "snake"))`,
        `set(attributes["ConvertCase#4"], ConvertCase(body, "camel"))`,
        `set(attributes["Trim"], Trim(body))`,
        `set(attributes["Trim#2"], Trim(body, "_ é"))`,
        `set(attributes["Trim#3"], Trim(body, ""))`,
        `set(attributes["Split"], Split(body, ""))`,
      RECORDS:
        - {body: {stringValue: HTTPRequest}}
        - {body: {stringValue: "http.request.ID2"}}
        - {body: {stringValue: userID}}
        - {body: {stringValue: "a1b2C3"}}
        - {body: {stringValue: "  two  words "}}
        - {body: {stringValue: "__a__b"}}
        - {body: {stringValue: "kebab-case"}}
        - {body: {stringValue: ABC_def}}
        - {body: {stringValue: A}}
        - {body: {stringValue: "éCole Été"}}
        - {body: {stringValue: "straße"}}
        - {body: {stringValue: "İstanbul"}}
        - {body: {stringValue: "ΟΔΟΣ"}}
        - {body: {stringValue: "ǅᾳ"}}
        - {body: {stringValue: "a/b:c"}}
        - {body: {stringValue: "\tTab\n"}}
        - {body: {stringValue: "v1.2.3"}}
        - {body: {stringValue: "JSONData2XML"}}
        - {body: {stringValue: aB}}
        - {body: {stringValue: "1a"}}
        - {body: {stringValue: ""}}
  - name: search
    with:
      STATEMENTS: |
        `set(attributes["Index"], Index(body, "b"))`,
        `set(attributes["Index#2"], Index(body, ""))`,
        `set(attributes["Split"], Split(body, ","))`,
        `set(attributes["Split#2"], Split(body, ",,"))`,
        `set(attributes["Substring"], Substring(body, 0, 2))`,
        `set(attributes["Substring#2"], Substring(body, 2, 10))`,
        `set(attributes["Substring#3"], Substring(body, 0, 0))`,
        `set(attributes["Substring#4"], Substring(body, -1, 1))`,
        `set(attributes["Substring#5"], Substring(body, 0, Len(body)))`,
        `set(attributes["HasPrefix"], HasPrefix(body, ""))`,
        `set(attributes["TrimPrefix"], TrimPrefix(body, "a,"))`,
        `set(attributes["TrimSuffix"], TrimSuffix(body, ","))`,
        `set(attributes["Len"], Len(body))`,
        `set(attributes["SHA256"], SHA256(body))`,
        `set(attributes["SHA512"], SHA512(body))`,
        `set(attributes["Base64Encode"], Base64Encode(body, "base64-raw"))`,
        `set(attributes["Base64Encode#2"], Base64Encode(body, "base64-url"))`,
        `set(attributes["Base64Encode#3"], Base64Encode(body, "base64-raw-url"))`,
        `set(attributes["IsMatch"], IsMatch(body, "^\\w+$"))`,
        `set(attributes["IsMatch#2"], IsMatch(body, "(?i)É"))`,
        `set(attributes["IsMatch#3"], IsMatch(body, "\\bb\\b"))`,
        `set(attributes["IsMatch#4"], IsMatch(body, "a.b"))`,
        `set(attributes["IsMatch#5"], IsMatch(body, "b$"))`,
        `set(attributes["IsMatch#6"], IsMatch(body, "[[:alpha:]]\\pL"))`,
        `set(attributes["IsMatch#7"], IsMatch(body, "\\Q?>\\E"))`,
        `set(attributes["IsMatch#8"], IsMatch("a,b", body))`,
        `set(attributes["ExtractPatterns"], ExtractPatterns(body, "(?P<x>a)?(?<y>b)"))`,
        `set(attributes["ExtractPatterns#2"], ExtractPatterns(body, "(?P<x>a)|(?P<x>b)"))`,
        `set(attributes["ExtractPatterns#3"], ExtractPatterns(body, "(?P<x>a).*(?P<x>b)"))`,
        `set(attributes["ExtractPatterns#4"], ExtractPatterns(body, "(.)(?P<rest>.*)"))`,
        `set(attributes["ExtractPatterns#5"], ExtractPatterns("ab", body))`,
      RECORDS:
        - {body: {stringValue: "a,b"}}
        - {body: {stringValue: "a,,,b,"}}
        - {body: {stringValue: "éb"}}
        - {body: {stringValue: "a\nb\n"}}
        - {body: {stringValue: ""}}
        - {body: {stringValue: "??>>~~"}}
        - {body: {stringValue: "("}}
        - {body: {stringValue: "(?P<n>.)"}}
  - name: decode
    with:
      STATEMENTS: |
        `set(attributes["Base64Decode"], Base64Decode(body))`,
        `set(attributes["Decode"], Decode(body, "base64"))`,
        `set(attributes["Decode#2"], Decode(body, "base64-raw"))`,
        `set(attributes["Decode#3"], Decode(body, "base64-url"))`,
        `set(attributes["Decode#4"], Decode(body, "base64-raw-url"))`,
      RECORDS:
        - {body: {stringValue: "aGk="}}
        - {body: {stringValue: aGk}}
        - {body: {stringValue: "aGl="}}
        - {body: {stringValue: "aGk=="}}
        - {body: {stringValue: "aG\nk=\r\n"}}
        - {body: {stringValue: "aG k="}}
        - {body: {stringValue: "Pz8+Pg=="}}
        - {body: {stringValue: "Pz8-Pg=="}}
        - {body: {stringValue: "Pz8-Pg"}}
        - {body: {stringValue: a}}
        - {body: {stringValue: "aGk=aGk="}}
        - {body: {stringValue: ""}}
        - {body: {bytesValue: "YUdrPQ=="}}
  - name: "character-sets"
    with:
      STATEMENTS: |
        `set(attributes["utf-8"], Decode(body, "utf-8"))`,
        `set(attributes["UTF8"], Decode(body, "UTF8"))`,
        `set(attributes["ascii"], Decode(body, "ascii"))`,
        `set(attributes["us-ascii"], Decode(body, "us-ascii"))`,
        `set(attributes["utf-16"], Decode(body, "utf-16"))`,
        `set(attributes["utf-16be"], Decode(body, "utf-16be"))`,
        `set(attributes["UTF-16LE"], Decode(body, "UTF-16LE"))`,
        `set(attributes["ISO-8859-1"], Decode(body, "ISO-8859-1"))`,
        `set(attributes["latin1"], Decode(body, "latin1"))`,
        `set(attributes["ISO-8859-2"], Decode(body, "ISO-8859-2"))`,
        `set(attributes["ISO-8859-9"], Decode(body, "ISO-8859-9"))`,
        `set(attributes["ISO-8859-15"], Decode(body, "ISO-8859-15"))`,
        `set(attributes["windows-1251"], Decode(body, "windows-1251"))`,
        `set(attributes["windows-1252"], Decode(body, "windows-1252"))`,
        `set(attributes["KOI8-R"], Decode(body, "KOI8-R"))`,
        `set(attributes["Shift_JIS"], Decode(body, "Shift_JIS"))`,
        `set(attributes["EUC-JP"], Decode(body, "EUC-JP"))`,
        `set(attributes["EUC-KR"], Decode(body, "EUC-KR"))`,
        `set(attributes["GBK"], Decode(body, "GBK"))`,
        `set(attributes["GB18030"], Decode(body, "GB18030"))`,
        `set(attributes["Big5"], Decode(body, "Big5"))`,
        `set(attributes["macintosh"], Decode(body, "macintosh"))`,
        `set(attributes["IBM866"], Decode(body, "IBM866"))`,
      RECORDS:
        - {body: {bytesValue: "YWI="}}
        - {body: {bytesValue: "w6k="}}
        - {body: {bytesValue: "sKHE4w=="}}
        - {body: {bytesValue: YQBi}}
        - {body: {bytesValue: "77u/YQ=="}}
  - name: "undefined-bytes"
    with:
      STATEMENTS: |
        `set(attributes["utf-8"], Decode(body, "utf-8"))`,
        `set(attributes["utf-16"], Decode(body, "utf-16"))`,
        `set(attributes["utf-16be"], Decode(body, "utf-16be"))`,
        `set(attributes["ISO-8859-1"], Decode(body, "ISO-8859-1"))`,
        `set(attributes["latin1"], Decode(body, "latin1"))`,
        `set(attributes["ISO-8859-2"], Decode(body, "ISO-8859-2"))`,
        `set(attributes["ISO-8859-9"], Decode(body, "ISO-8859-9"))`,
        `set(attributes["ISO-8859-15"], Decode(body, "ISO-8859-15"))`,
        `set(attributes["windows-1252"], Decode(body, "windows-1252"))`,
        `set(attributes["EUC-JP"], Decode(body, "EUC-JP"))`,
        `set(attributes["GBK"], Decode(body, "GBK"))`,
        `set(attributes["GB18030"], Decode(body, "GB18030"))`,
      RECORDS: [{body: {bytesValue: "gJM="}}, {body: {bytesValue: "//5hAA=="}}, {body: {bytesValue: "/v8AYQ=="}}]
  - name: network
    with:
      STATEMENTS: |
        `set(attributes["IsInCIDR"], IsInCIDR(body, ["10.0.0.0/8", "2001:db8::/32"]))`,
        `set(attributes["IsInCIDR#2"], IsInCIDR(body, ["10.1.2.3/31"]))`,
        `set(attributes["IsInCIDR#3"], IsInCIDR(body, ["0.0.0.0/0"]))`,
        `set(attributes["IsInCIDR#4"], IsInCIDR(body, ["::/0"]))`,
        `set(attributes["IsInCIDR#5"], IsInCIDR(body, ["::ffff:10.0.0.0/104"]))`,
        `set(attributes["IsInCIDR#6"], IsInCIDR("10.0.0.1", [body]))`,
        `set(attributes["CommunityID"], CommunityID(body, 1234, "192.0.2.1", 80))`,
        `set(attributes["CommunityID#2"], CommunityID(body, 8, "2001:db8::2", 0, "ICMP6"))`,
        `set(attributes["CommunityID#3"], CommunityID(body, 53, body, 1, "UDP", 7))`,
        `set(attributes["CommunityID#4"], CommunityID(body, 8, "192.0.2.1", 0, "ICMP"))`,
        `set(attributes["CommunityID#5"], CommunityID(body, 1, "192.0.2.1", 2, "sctp"))`,
        `set(attributes["CommunityID#6"], CommunityID(body, 65536, "192.0.2.1", 2))`,
        `set(attributes["CommunityID#7"], CommunityID(body, 1, "192.0.2.1", 2, seed = 65536))`,
      RECORDS:
        - {body: {stringValue: "10.1.2.2"}}
        - {body: {stringValue: "198.51.100.7"}}
        - {body: {stringValue: "2001:db8::1"}}
        - {body: {stringValue: "::ffff:10.0.0.1"}}
        - {body: {stringValue: "010.1.1.1"}}
        - {body: {stringValue: "fe80::1%eth0"}}
        - {body: {stringValue: "10.0.0.0/24"}}
        - {body: {stringValue: "10.0.0.0/+8"}}
        - {body: {stringValue: "10.0.0.0/08"}}
        - {body: {stringValue: name}}
        - {body: {stringValue: ""}}
  - name: url
    with:
      STATEMENTS: |
        `set(attributes["URL"], URL(body))`,
      RECORDS:
        - {body: {stringValue: "https://user:p%40ss@www.example.com:8443/a%20b/c.tar.gz?x=1&y=%20#frag%20x"}}
        - {body: {stringValue: "http://example.com"}}
        - {body: {stringValue: "http://example.com/"}}
        - {body: {stringValue: "//example.com/a"}}
        - {body: {stringValue: "/only/path.html?q"}}
        - {body: {stringValue: "example.com/a.b/c"}}
        - {body: {stringValue: "mailto:a@example.com"}}
        - {body: {stringValue: "http://[2001:db8::1]:80/x"}}
        - {body: {stringValue: "http://example.com:/x"}}
        - {body: {stringValue: "http://example.com:abc/"}}
        - {body: {stringValue: "http://example.com:99999/"}}
        - {body: {stringValue: "HTTP://EXAMPLE.com/A."}}
        - {body: {stringValue: "http://u@example.com?"}}
        - {body: {stringValue: "http://example.com/%zz"}}
        - {body: {stringValue: "http://exa mple.com/"}}
        - {body: {stringValue: "http://example.com/a b"}}
        - {body: {stringValue: "http://example.com/.hidden"}}
        - {body: {stringValue: "http://bücher.example/é#é"}}
        - {body: {stringValue: "file:///etc/x.conf"}}
        - {body: {stringValue: ""}}
        - {body: {stringValue: ":"}}
        - {body: {stringValue: "a:b:c"}}
        - {body: {stringValue: "?a=b"}}
        - {body: {stringValue: "http://example.com/a?b=%zz#c#d"}}
        - {body: {stringValue: "http://example.com/\n"}}
        - {body: {stringValue: "*"}}
        - {body: {stringValue: "http://:80"}}
        - {body: {stringValue: "1a://b"}}
        - {body: {stringValue: "http://a@b@example.com/"}}
  - name: "user-agent"
    with:
      STATEMENTS: |
        `set(attributes["UserAgent"], UserAgent(body))`,
      RECORDS:
        - {body: {stringValue: "Mozilla/5.0 (X11; Linux x86_64; rv:126.0) Gecko/20100101 Firefox/126.0"}}
        - body:
            stringValue: "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0.6099.71 Safari/537.36 Edg/120.0.2210.61"
        - body:
            stringValue: "Mozilla/5.0 (iPhone; CPU iPhone OS 17_1_2 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/17.1 Mobile/15E148 Safari/604.1"
        - {body: {stringValue: "Mozilla/5.0 (Linux; Android 14; Pixel 8) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/119.0.0.0 Mobile Safari/537.36"}}
        - {body: {stringValue: "Mozilla/5.0 (Macintosh; Intel Mac OS X 10_15_7) AppleWebKit/605.1.15 (KHTML, like Gecko) Version/16.6 Safari/605.1.15"}}
        - {body: {stringValue: "Mozilla/5.0 (compatible; Googlebot/2.1)"}}
        - {body: {stringValue: "curl/8.4.0"}}
        - {body: {stringValue: "Go-http-client/1.1"}}
        - {body: {stringValue: "python-requests/2.31.0"}}
        - {body: {stringValue: "okhttp/4.12.0"}}
        - {body: {stringValue: "kube-probe/1.28"}}
        - {body: {stringValue: unknown}}
        - {body: {stringValue: ""}}
        - {body: {intValue: 1}}
  - name: grok
    with:
      STATEMENTS: |
        `set(attributes["ExtractGrokPatterns"], ExtractGrokPatterns(body, "%{IP:ip} %{WORD:verb} %{URIPATHPARAM:path} %{NUMBER:bytes:int} %{NUMBER:time:float}", true))`,
        `set(attributes["ExtractGrokPatterns#2"], ExtractGrokPatterns(body, "%{WORD:a} %{INT}"))`,
        `set(attributes["ExtractGrokPatterns#3"], ExtractGrokPatterns(body, "%{TIMESTAMP_ISO8601:ts} %{LOGLEVEL:log.level} %{GREEDYDATA:message}", true))`,
        `set(attributes["ExtractGrokPatterns#4"], ExtractGrokPatterns(body, "%{COMMONAPACHELOG}", true))`,
        `set(attributes["ExtractGrokPatterns#5"], ExtractGrokPatterns(body, "%{SYSLOGLINE}", true))`,
        `set(attributes["ExtractGrokPatterns#6"], ExtractGrokPatterns(body, "^%{ID:id}(?: %{WORD:flag:boolean})?", true, ["ID=[a-z]+-%{INT:n:long}"]))`,
        `set(attributes["ExtractGrokPatterns#7"], ExtractGrokPatterns(body, "^%{NOTSPACE:n:int}", true))`,
        `set(attributes["ExtractGrokPatterns#8"], ExtractGrokPatterns(body, "^(?P<own>\\w+) %{DATA:empty}", true))`,
        `set(attributes["ExtractGrokPatterns#9"], ExtractGrokPatterns(body, "%{EMAILADDRESS:mail}|%{UUID:uuid}|%{MAC:mac}|%{QUOTEDSTRING:quoted}", true))`,
      RECORDS:
        - {body: {stringValue: "192.0.2.1 GET /a/b?c=1 512 0.25"}}
        - {body: {stringValue: "2001:db8::1 PUT /x 1.5 3"}}
        - {body: {stringValue: "2023-11-14T22:13:20.5Z WARN disk full"}}
        - {body: {stringValue: '192.0.2.1 - bob [14/Nov/2023:22:13:20 +0000] "GET /i.html HTTP/1.1" 200 23'}}
        - {body: {stringValue: "Nov 14 22:13:20 web sshd[42]: accepted"}}
        - {body: {stringValue: "job-17 true"}}
        - {body: {stringValue: "job-17 maybe"}}
        - {body: {stringValue: "job-17"}}
        - {body: {stringValue: "word 42"}}
        - {body: {stringValue: "a.b@example.com"}}
        - {body: {stringValue: "123e4567-e89b-12d3-a456-426614174000"}}
        - {body: {stringValue: "00:1a:2b:3c:4d:5e"}}
        - {body: {stringValue: ""}}
  - name: severity
    with:
      STATEMENTS: |
        `set(attributes["ParseSeverity"], ParseSeverity(body, {"error": [{"equals": ["err", "E"]}, {"range": "5xx"}], "warn": [{"range": {"min": 400, "max": 404}}], "info": [{"range": "2xx"}, {"range": "3xx"}]}))`,
        `set(attributes["ParseSeverity#2"], ParseSeverity(body, {"both": [{"equals": ["err"], "range": "4xx"}]}))`,
        `set(attributes["ParseSeverity#3"], ParseSeverity(body, {"none": []}))`,
        `set(attributes["ParseSeverity#4"], ParseSeverity(body, {"empty": [{}]}))`,
      RECORDS:
        - {body: {stringValue: err}}
        - {body: {stringValue: ERR}}
        - {body: {stringValue: "500"}}
        - {body: {intValue: 200}}
        - {body: {intValue: 399}}
        - {body: {intValue: 404}}
        - {body: {intValue: 405}}
        - {body: {intValue: 599}}
        - {body: {doubleValue: 500.0}}
        - {body: {boolValue: true}}
        - {body: {}}

differences:
  - summary: "`Decode` replaces invalid GBK, GB18030 and EUC-JP sequences differently from Alloy, and decodes the bytes 0x80 to 0x9f of ISO 8859-2 and ISO 8859-15 as control characters. Alloy writes U+FFFD for these bytes."
    reason: "The decoders follow the WHATWG Encoding Standard, and keep characters that Alloy replaces."
    cases: [undefined-bytes]
