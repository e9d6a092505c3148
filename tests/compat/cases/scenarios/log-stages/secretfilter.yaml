defaults:
  send:
    - logs: '${LINES}'
cases:
  - name: arguments
    vary: [loki.secretfilter]
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.secretfilter.c.receiver]
      }
      loki.secretfilter "c" {
        gitleaks_config = "${DIR}/rules.toml"
        forward_to = [loki.write.out.receiver]
      }
    with:
      LINES:
        - a tok_1a2b3c4d5e b
        - tok_1a2b3c4d5e tok_9z8y7x6w5v4u3 tok_1a2b3c4d5e
        - tok_sample123
        - pw=aaaaaaaa
        - pass=x1y2z3w4v5 and x1y2z3w4v5
        - debug pw=x1y2z3w4v5
        - 'key: public123'
        - 'key: abcdefgh1234'
        - nothing
    files:
      rules.toml: |
        [[rules]]
        id = "token"
        regex = 'tok_[a-z0-9é]{6,}'
        keywords = ["TOK_"]
        [[rules.allowlists]]
        stopwords = ["sample"]
        [[rules]]
        id = "password"
        regex = '(pw|pass)=(\S+)'
        secretGroup = 2
        entropy = 2.0
        [[rules.allowlists]]
        regexTarget = "line"
        regexes = ['^debug']
        [[rules]]
        id = "generic-key"
        regex = 'key: (\w+)'
        [allowlist]
        regexes = ['^public']
  - name: placeholder
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.secretfilter.c.receiver]
      }
      loki.secretfilter "c" {
        redact_with = "<$SECRET_NAME:$SECRET_HASH>"
        origin_label = "job"
        gitleaks_config = "${DIR}/rules.toml"
        forward_to = [loki.write.out.receiver]
      }
      prometheus.scrape "self" {
        targets         = [{__address__ = "${AGENT}"}]
        scrape_interval = "500ms"
        scrape_timeout  = "500ms"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          action        = "keep"
          source_labels = ["__name__"]
          regex         = "loki_secretfilter_.*_total"
        }
      }
    with:
      LINES:
        - {line: tok_1a2b3c4d5e pw=x1y2z3w4v5, labels: {job: a}}
        - 'key: tok_1a2b3c4d5e'
    files:
      rules.toml: |
        [[rules]]
        id = "token"
        regex = 'tok_[a-z0-9é]{6,}'
        keywords = ["TOK_"]
        [[rules.allowlists]]
        stopwords = ["sample"]
        [[rules]]
        id = "password"
        regex = '(pw|pass)=(\S+)'
        secretGroup = 2
        entropy = 2.0
        [[rules.allowlists]]
        regexTarget = "line"
        regexes = ['^debug']
        [[rules]]
        id = "generic-key"
        regex = 'key: (\w+)'
        [allowlist]
        regexes = ['^public']
    quiet: 8
  - name: allow-comment
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.secretfilter.c.receiver]
      }
      loki.secretfilter "c" {
        gitleaks_config = "${DIR}/rules.toml"
        forward_to = [loki.write.out.receiver]
      }
    with:
      LINES:
        - tok_1a2b3c4d5e gitleaks:allow
    files:
      rules.toml: |
        [[rules]]
        id = "token"
        regex = 'tok_[a-z0-9é]{6,}'
        keywords = ["TOK_"]
        [[rules.allowlists]]
        stopwords = ["sample"]
        [[rules]]
        id = "password"
        regex = '(pw|pass)=(\S+)'
        secretGroup = 2
        entropy = 2.0
        [[rules.allowlists]]
        regexTarget = "line"
        regexes = ['^debug']
        [[rules]]
        id = "generic-key"
        regex = 'key: (\w+)'
        [allowlist]
        regexes = ['^public']
  - name: short-secret
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.secretfilter.c.receiver]
      }
      loki.secretfilter "c" {
        redact_percent = 100
        gitleaks_config = "${DIR}/rules.toml"
        forward_to = [loki.write.out.receiver]
      }
    with:
      LINES:
        - 'key: ab and a table'
    files:
      rules.toml: |
        [[rules]]
        id = "token"
        regex = 'tok_[a-z0-9é]{6,}'
        keywords = ["TOK_"]
        [[rules.allowlists]]
        stopwords = ["sample"]
        [[rules]]
        id = "password"
        regex = '(pw|pass)=(\S+)'
        secretGroup = 2
        entropy = 2.0
        [[rules.allowlists]]
        regexTarget = "line"
        regexes = ['^debug']
        [[rules]]
        id = "generic-key"
        regex = 'key: (\w+)'
        [allowlist]
        regexes = ['^public']
  # The tokens are random. An escape in each keeps secret scanners from reporting this file.
  - name: built-in-rules
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.secretfilter.c.receiver]
      }
      loki.secretfilter "c" {
        redact_with = "<$SECRET_NAME>"
        forward_to = [loki.write.out.receiver]
      }
    with:
      LINES:
        - "found gh\x70_NqVwYS81VP7Hb1DX8pPd5khxE3pyIgKpaUnA here"
        - "found gh\x6f_rl63XykWZeiNNCiia3anXn9k3ksu9mI4ROnl here"
        - "found gi\x74hub_pat_89Sm995ytbxAk7jqevt0MLaMRTvetw0tESulEETldq8b8Vw2zbJYAxyL1aCcTlN99mhWp708DwGw5HqXDg here"
        - "found gl\x70at-LVXZx3scB8fnvGNx6jvr here"
        - "found AK\x49AFTUTLFJT6KDFZCPW here"
        - "found AI\x7aa0qDPAjd6OcZFv1niUK8iO5YAgkBxjd2AsjD here"
        - "found xo\x78b-39886855873-279386328599-3GxeYYXwSLQcWtxJTQr1FqXS here"
        - "found sk\x5ftest_Ts98vPlL2aEJXquQrDs0GPRZ here"
        - "found np\x6d_wwrPwV81Aw71l33SCx9vHjHkm1x72EsSfUQU here"
        - "found gl\x73a_AkNX7LHQ7AtNJX3OrUbmkLCNPloWRlOT_1f75143a here"
        - "found gl\x63_9lEmJcADwyQNeLnpT5xawz8r2A3hS1Jx9cJNtgsIGv8Ls9w0 here"
        - "found hv\x73.iAA0KPIxDjkMyKE9m9iMfw05QayguK6NIjuO45KyBBoFsETyy926kMMqVtFqAbu8tF7sjEbhQN9CpscYi0zaEIJrp7EYcpF here"
        - "found do\x70_v1_8499ff30499a90ebb4108e360ddfcfc69e290d9f945ffa4d1278220ad2cf1337 here"
        - "found sh\x70at_349e455d52613c2813c40d2affbb1494 here"
        - "found SG\x2eKORGs68JJNoqeJpq1WsHiZ.p3xDVyliTbPvfKQcf3hGMDpy4DE9ugYHbIUyd2j88BR here"
        - "found ey\x4ahbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.eyJzdWIiOiIxMjM0NTY3ODkwIn0.YoVhf6QF0niSNyw1psv7NTwYyyiU1wPsZOB92xHcLKn here"
        - api_key = "VlzegcclmmcF47EQWwaBEt47N6BuDDgm"
        - "-----BEGIN PRIV\x41TE KEY-----\njPkex3y34EjJqhr0kWsRpcE5cw7Wxu8dSbRDE28jhYQusDRpUkcmTbKoQfNz6TxR\ntlDxseUTDkXplRn8cPMBUraDdCXRAkccJ11HKw8gTep5ZFf7EdRpPdFzYddq1ACt\n\
          -----END PRIVATE KEY-----"
        - request_id=1165c672a325260ebfdc409e7349f28c
        - password=changeme
differences:
  - summary: '`loki.secretfilter` also redacts lines that contain `gitleaks:allow`. Alloy skips them.'
    reason: Anyone who controls part of a line could otherwise disable redaction.
    cases: [allow-comment]
  - summary: '`loki.secretfilter` redacts a secret shorter than 8 bytes only where a rule matches it. Alloy replaces every occurrence in the line.'
    reason: Replacing part of an ordinary word damages the line and reveals the secret.
    cases: [short-secret]
  - summary: "With a low `redact_percent`, `loki.secretfilter` appends `...` once to a secret that occurs several times in a line. Alloy appends it
      once per occurrence if the whole secret stays visible."
    reason: "The replacement of a secret does not depend on the rest of the line."
    cases: ['arguments \[.* > redact_percent = 3\]']
