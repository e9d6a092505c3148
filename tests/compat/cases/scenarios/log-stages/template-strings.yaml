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
  - name: strings
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_ToLower"
          template = `{{ ToLower .s }}|{{ ToUpper .s }}|{{ ToUpper "ßǆ" }}|{{ ToLower "İΣΑΣ" }}|{{ upper .s }}|{{ lower .s }}`
        }
        stage.template {
          source = "t_Replace"
          template = `{{ Replace .csv "," "+" 2 }}|{{ Replace .csv "" "." -1 }}|{{ Replace .csv "," "+" 0 }}|{{ replace "," "" .csv }}`
        }
        stage.template {
          source = "t_Trim"
          template = `{{ Trim .csv "ac" }}|{{ TrimLeft .csv "a," }}|{{ TrimRight .csv ",c" }}|{{ TrimPrefix .csv "a," }}|{{ TrimSuffix .csv "c" }}|{{ TrimSpace " \u00a0x\n" }}`
        }
        stage.template {
          source = "t_trim"
          template = `{{ trim " x " }}|{{ trimAll "ac" .csv }}|{{ trimall "a" .csv }}|{{ trimPrefix "a" .csv }}|{{ trimSuffix ",c" .csv }}`
        }
        stage.template {
          source = "t_title"
          template = `{{ title .s }}|{{ untitle "Hello World ÉA" }}|{{ swapcase .s }}|{{ title "it's o.k" }}`
        }
        stage.template {
          source = "t_snakecase"
          template = `{{ snakecase .s }}|{{ snakecase "HTTPServer" }}|{{ snakecase "a1B2 c__d" }}|{{ snakecase "Bld4Floor3rd" }}`
        }
        stage.template {
          source = "t_kebabcase"
          template = `{{ kebabcase .s }}|{{ kebabcase "NoHTTPS" }}|{{ camelcase .s }}|{{ camelcase "_a__b_c" }}|{{ camelcase "http_server" }}`
        }
        stage.template {
          source = "t_abbrev"
          template = `{{ abbrev 8 "hello world" }}|{{ abbrev 3 "hello" }}|{{ abbrevboth 5 10 "1234 5678 9123" }}|{{ initials "a b  cd" }}|{{ nospace " a b\tc" }}`
        }
        stage.template {
          source = "t_trunc"
          template = "{{ trunc 3 .s }}|{{ trunc -3 .s }}|{{ trunc 99 .csv }}|{{ trunc 0 .s }}|{{ substr 0 5 .s }}|{{ substr -1 2 .s }}|{{ substr 2 -1 .csv }}|{{ substr 2 99 .csv }}"
        }
        stage.template {
          source = "t_substr"
          template = "{{ substr 9 2 .csv }}"
        }
        stage.template {
          source = "t_repeat"
          template = `{{ repeat 3 "ab" }}|{{ repeat 0 "a" }}|{{ indent 2 "a\nb" }}|{{ nindent 1 "a" }}`
        }
        stage.template {
          source = "t_repeat2"
          template = `{{ repeat -1 "a" }}`
        }
        stage.template {
          source = "t_wrap"
          template = `{{ wrap 5 "aa bb cc dddddddd e" }}|{{ wrapWith 4 "/" "aa bb cccccccc d" }}`
        }
        stage.template {
          source = "t_contains"
          template = `{{ contains "," .csv }}|{{ hasPrefix "a" .csv }}|{{ hasSuffix "x" .csv }}|{{ plural "one" "many" 1 }}|{{ plural "one" "many" 0 }}|{{ hello }}`
        }
        stage.template {
          source = "t_quote"
          template = `{{ quote .s 1 "a\"\n\x01" }}|{{ squote .n 1 }}|{{ cat "a" 1 .none 2.5 }}|{{ toString 1.0 }}|{{ toStrings (list 1 "a" nil) }}`
        }
        stage.template {
          source = "t_split"
          template = `{{ split "," .csv }}|{{ (split "," .csv)._1 }}|{{ splitn "," 2 .csv }}|{{ splitList "," .csv }}|{{ splitList "" "aé" }}|{{ join "-" (list 1 nil "a") }}|{{ join "-" .n }}|{{ sortAlpha (list "b" 10 "A" 9) }}`
        }
        stage.template {
          source = "t_regexMatch"
          template = `{{ regexMatch "^a" .csv }}|{{ mustRegexMatch "x" .csv }}|{{ regexFind "[b-c]" .csv }}|{{ mustRegexFind "z" .csv }}|{{ regexFindAll "\\w" .csv 2 }}|{{ mustRegexFindAll "\\w*" .csv -1 }}|{{ regexQuoteMeta "a.b-c[d] #&~" }}`
        }
        stage.template {
          source = "t_regexReplaceAll"
          template = `{{ regexReplaceAll "(\\w)," .csv "${1}$1x$$" }}|{{ mustRegexReplaceAll "x*" "aé" "-" }}|{{ regexReplaceAllLiteral "," .csv "$1" }}|{{ mustRegexReplaceAllLiteral "a" .csv "$0" }}`
        }
        stage.template {
          source = "t_regexSplit"
          template = `{{ regexSplit "," .csv -1 }}|{{ mustRegexSplit ",*" .csv 2 }}|{{ regexSplit "" "abc" -1 }}|{{ regexSplit "," .csv 0 }}`
        }
        stage.template {
          source = "t_regexMatch2"
          template = `{{ regexMatch "(" .csv }}`
        }
        stage.template {
          source = "t_mustRegexMatch"
          template = `{{ mustRegexMatch "(" .csv }}`
        }
        stage.template {
          source = "t_base"
          template = `{{ base "/a/b.c/" }}|{{ dir "/a/b/../c" }}|{{ ext "a.tar.gz" }}|{{ clean "a//b/./../c/" }}|{{ isAbs "/a" }}|{{ base "" }}|{{ osBase "a/b" }}|{{ osDir "a" }}|{{ osExt "a.b/c" }}|{{ osClean "/.." }}|{{ osIsAbs "a" }}`
        }
        stage.template {
          source = "t_urlParse"
          template = `{{ urlParse "https://u:p@example.com:8/a%20b?q=1#f" }}|{{ urlParse "mailto:a@b" }}|{{ urlParse "/p?x" }}`
        }
        stage.template {
          source = "t_urlJoin"
          template = `{{ urlJoin (dict "scheme" "http" "host" "example.com" "path" "a b" "query" "x=1" "fragment" "f g" "userinfo" "u:p") }}`
        }
        stage.template {
          source = "t_len"
          template = `{{ len (randAlpha 5) }}|{{ len (randAlphaNum 6) }}|{{ len (randNumeric 7) }}|{{ len (randAscii 8) }}|{{ len (randBytes 9) }}|{{ randInt 3 4 }}|{{ len uuidv4 }}|{{ shuffle "aaa" }}`
        }
        stage.template {
          source = "t_env"
          template = `{{ env "UNSET" }}|{{ expandenv "a$UNSET-${UNSET}b" }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: encodings
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_Hash"
          template = `{{ Hash "salt" .s }}|{{ Sha2Hash "salt" .s }}|{{ sha1sum .s }}|{{ sha256sum .e }}|{{ sha512sum .n }}|{{ adler32sum .s }}`
        }
        stage.template {
          source = "t_b64enc"
          template = `{{ b64enc .s }}|{{ b64dec "w6k=" }}|{{ b64dec "YQ==\n" }}|{{ b32enc .s }}|{{ b32dec "ME======" }}`
        }
        stage.template {
          source = "t_len"
          template = `{{ len (bcrypt "a") }}|{{ htpasswd "a:b" "c" }}|{{ htpasswd "a" "b" | trunc 9 }}`
        }
        stage.template {
          source = "t_toJson"
          template = `{{ toJson (dict "b" (list 1 2.0 nil true) "a" "<é>") }}|{{ toRawJson "<&>" }}|{{ toPrettyJson (dict "a" (list 1) "b" (dict) "c" (list)) }}|{{ toJson .none }}|{{ toJson 1e21 }}|{{ toJson 1e-7 }}`
        }
        stage.template {
          source = "t_mustToJson"
          template = "{{ mustToJson .s }}|{{ mustToRawJson (list 1) }}|{{ mustToPrettyJson (list 1 2) }}"
        }
        stage.template {
          source = "t_fromJson"
          template = `{{ fromJson "{\"a\":[1,2.5,null,1000000,1e21],\"b\":{}}" }}|{{ (fromJson "{\"a\":12345678}").a }}|{{ fromJson "x" }}|{{ mustFromJson "true" }}`
        }
        stage.template {
          source = "t_mustFromJson"
          template = `{{ mustFromJson "x" }}`
        }
        stage.template {
          source = "t_html"
          template = `{{ html "<a href='x'>\"&\x00" }}|{{ js "<a>'\"\\=é\n\u2028" }}|{{ urlquery "a b&é/~" 1 }}`
        }
        stage.template {
          source = "t_semver"
          template = `{{ semver "v1.2.3-rc.1+b" }}|{{ (semver "1.2").Minor }}|{{ (semver "1.2.3-a").Prerelease }}|{{ (semver "1.2.3").Compare (semver "1.10.0") }}|{{ (semver "v1.2").Original }}`
        }
        stage.template {
          source = "t_semverCompare"
          template = `{{ semverCompare "^1.2" "1.9.0" }}|{{ semverCompare "~1.2.3" "1.3.0" }}|{{ semverCompare ">=1, <2 || 3.x" "3.1.0" }}|{{ semverCompare ">1" "2.0.0-a" }}|{{ semverCompare "1 - 2" "2.5.0" }}`
        }
        stage.template {
          source = "t_semver2"
          template = `{{ semver "x" }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: decoding-errors
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_b64dec"
          template = `{{ b64dec "!" }}`
        }
        stage.template {
          source = "t_b32dec"
          template = `{{ b32dec "!" }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: cut-inside-character
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_trunc"
          template = `{{ trunc 1 "é" | b64enc }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: key-functions
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.template {
          source = "t_decryptAES"
          template = `{{ decryptAES "k" (encryptAES "k" "text") }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - s="Hello, wörld_x-y HTTPServer2" n=42 f=2.5 e= csv=a,b,,c
  - name: connector-after-punctuation
    with:
      STAGES: |
        stage.template {
          source = "t_case"
          template = `{{ snakecase .Entry }}|{{ kebabcase .Entry }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - a "-" b
        - /api/_search.-Old
        - a-.b_ -c
  - name: nospace-non-ascii
    with:
      STAGES: |
        stage.template {
          source = "t_nospace"
          template = `{{ nospace .Entry }}`
        }
        stage.structured_metadata { regex = "^t_" }
      LINES:
        - é b
differences:
  - summary: The template function `nospace` keeps non-ASCII characters. Alloy converts each of their bytes to a character.
    reason: The text is not corrupted.
    cases: [nospace-non-ascii]
  - summary: A template function that cuts inside a character yields U+FFFD. Alloy yields invalid UTF-8.
    reason: The result is valid UTF-8.
    cases: [cut-inside-character]
  - summary: Templates that encrypt, generate keys or resolve host names are rejected at load time.
    reason: These functions block the pipeline or handle private keys.
    cases: [key-functions]
