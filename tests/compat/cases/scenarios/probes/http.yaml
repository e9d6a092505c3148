# The ports are those of servers/probe_targets.py.
defaults:
  config: |
    prometheus.exporter.blackbox "b" {
      config_file = "${DIR}/modules.yml"
      targets = [
    ${TARGETS}  ]
    }
    prometheus.scrape "s" {
      targets         = prometheus.exporter.blackbox.b.targets
      scrape_interval = "3s"
      scrape_timeout  = "3s"
      forward_to      = [prometheus.relabel.short.receiver]
    }
    // Keeps the recording small. `scrape_samples_scraped` still counts the dropped series.
    prometheus.relabel "short" {
      forward_to = [prometheus.remote_write.out.receiver]
      rule {
        source_labels = ["__name__"]
        regex         = "up|scrape_series_added|scrape_samples_post.*|probe_ip_.*|.*(duration|lookup_time)_seconds"
        action        = "drop"
      }
      rule {
        source_labels = ["job"]
        regex         = ".*/(.*)"
        target_label  = "job"
      }
      rule {
        regex  = "instance"
        action = "labeldrop"
      }
    }
  quiet: 4
cases:
  - name: requests
    with:
      TARGETS: |
        {name = "get", module = "default", address = "http://${SERVER}/echo?get"},
        {name = "post-empty", module = "post-empty", address = "http://${SERVER}/echo?post-empty"},
        {name = "put-body", module = "put-body", address = "http://${SERVER}/echo?put-body"},
        {name = "head", module = "head", address = "http://${SERVER}/echo?head"},
        {name = "get-body", module = "get-body", address = "http://${SERVER}/echo?get-body"},
        {name = "delete", module = "delete", address = "http://${SERVER}/echo?delete"},
        {name = "patch", module = "patch", address = "http://${SERVER}/echo?patch"},
        {name = "lowercase-method", module = "lowercase-method", address = "http://${SERVER}/echo?lowercase-method"},
        {name = "headers", module = "headers", address = "http://${SERVER}/echo?headers"},
        {name = "basic", module = "basic", address = "http://${SERVER}/echo?basic"},
        {name = "basic-files", module = "basic-files", address = "http://${SERVER}/echo?basic-files"},
        {name = "missing-password-file", module = "missing-password-file", address = "http://${SERVER}/echo?missing-password-file"},
        {name = "bearer", module = "bearer", address = "http://${SERVER}/echo?bearer"},
        {name = "bearer-file", module = "bearer-file", address = "http://${SERVER}/echo?bearer-file"},
        {name = "authorization", module = "authorization", address = "http://${SERVER}/echo?authorization"},
        {name = "header-and-bearer", module = "header-and-bearer", address = "http://${SERVER}/echo?header-and-bearer"},
        {name = "header-and-basic", module = "header-and-basic", address = "http://${SERVER}/echo?header-and-basic"},
        {name = "http-headers", module = "http-headers", address = "http://${SERVER}/echo?http-headers"},
        {name = "oauth2", module = "oauth2", address = "http://${SERVER}/echo?oauth2"},
        {name = "oauth2-denied", module = "oauth2-denied", address = "http://${SERVER}/echo?oauth2-denied"},
        {name = "missing-body-file", module = "missing-body-file", address = "http://${SERVER}/echo?missing-body-file"},
        {name = "url-credentials", module = "default", address = "http://u:p%40x@${SERVER}/echo?url-credentials"},
        {name = "url-and-basic", module = "url-and-basic", address = "http://u:p@${SERVER}/echo?url-and-basic"},
        {name = "no-scheme", module = "default", address = "${SERVER}/echo?no-scheme"},
        {name = "fragment", module = "default", address = "http://${SERVER}/echo?fragment#x"},
        {name = "no-path", module = "default", address = "http://${SERVER}?no-path"},
        {name = "hostname", module = "default", address = "http://${SERVER}/echo?hostname", __param_hostname = "other.test"},
        {name = "spelling", module = "spelling", address = "http://${SERVER}/spelling"},
        {name = "user-agent", module = "user-agent", address = "http://${SERVER}/agent"},
        {name = "proxy", module = "proxy", address = "http://${HOST}:21009/echo?proxy"},
        {name = "proxy-unresolved", module = "proxy-unresolved", address = "http://${HOST}:21009/echo?proxy-unresolved"},
        {name = "no-proxy", module = "no-proxy", address = "http://${SERVER}/echo?no-proxy"},
        {name = "refused", module = "default", address = "http://${HOST}:21009"},
        {name = "invalid-port", module = "default", address = "http://${HOST}:x/"},
        {name = "ip6-only", module = "ip6-only", address = "http://${SERVER}/echo?ip6-only"},
        {name = "ip4-only", module = "ip4-only", address = "http://${SERVER}/echo?ip4-only"},
    files:
      modules.yml: |
        modules:
          default: {prober: http, http: {}}
          post-empty: {prober: http, http: {method: POST}}
          put-body: {prober: http, http: {method: PUT, body: text}}
          head: {prober: http, http: {method: HEAD}}
          get-body: {prober: http, http: {body: text}}
          delete: {prober: http, http: {method: DELETE}}
          patch: {prober: http, http: {method: PATCH}}
          lowercase-method: {prober: http, http: {method: purge}}
          headers: {prober: http, http: {headers: {x-a: 1, Host: site.test, Accept-Encoding: gzip}}}
          basic: {prober: http, http: {basic_auth: {username: ann, password: "p:ä"}}}
          basic-files: {prober: http, http: {basic_auth: {username_file: "${DIR}/secret", password_file: "${DIR}/secret"}}}
          missing-password-file: {prober: http, http: {basic_auth: {username: a, password_file: "${DIR}/none"}}}
          bearer: {prober: http, http: {bearer_token: abc}}
          bearer-file: {prober: http, http: {bearer_token_file: "${DIR}/secret"}}
          authorization: {prober: http, http: {authorization: {type: Token, credentials_file: "${DIR}/secret"}}}
          header-and-bearer: {prober: http, http: {bearer_token: abc, headers: {Authorization: own}}}
          header-and-basic: {prober: http, http: {basic_auth: {username: a}, headers: {Authorization: own}}}
          http-headers: {prober: http, http: {http_headers: {X-A: {values: [a, b], secrets: [c], files: ["${DIR}/secret"]}}, headers: {X-A: first}}}
          oauth2: {prober: http, http: {oauth2: {client_id: id, client_secret: s, token_url: "http://${SERVER}/token", scopes: [a, b], endpoint_params: {k: v}}}}
          oauth2-denied: {prober: http, http: {oauth2: {client_id: id, client_secret: s, token_url: "http://${SERVER}/none"}}}
          missing-body-file: {prober: http, http: {method: POST, body_file: "${DIR}/none"}}
          url-and-basic: {prober: http, http: {basic_auth: {username: a, password: b}}}
          spelling: {prober: http, http: {headers: {x-lower-case: a}}}
          user-agent: {prober: http, http: {headers: {user-agent: own}}}
          proxy: {prober: http, http: {proxy_url: "http://u:p@${SERVER}"}}
          proxy-unresolved: {prober: http, http: {proxy_url: "http://${SERVER}", skip_resolve_phase_with_proxy: true}}
          no-proxy: {prober: http, http: {proxy_url: "http://${HOST}:21009", no_proxy: "${HOST}"}}
          ip6-only: {prober: http, http: {preferred_ip_protocol: ip6, ip_protocol_fallback: false}}
          ip4-only: {prober: http, http: {preferred_ip_protocol: ip4, ip_protocol_fallback: false}}
      secret: "from-file\n"
    serve:
      - {path: /echo, body: ok, record: [Host, Authorization, Content-Length, Accept-Encoding, X-A, body]}
      - {path: /, record: [Host]}
      - {path: 'http://${HOST}:21009/echo', record: [Host, Proxy-Authorization]}
      - {path: /token, headers: {Content-Type: application/json}, body: '{"access_token":"granted","token_type":"bearer","expires_in":3600}', record: [Authorization, body]}
      - {path: /spelling, contains: ["\r\nHost: ", "\r\nX-Lower-Case: a", "\r\nUser-Agent: Blackbox Exporter/"]}
      - {path: /agent, record: [User-Agent, Accept, Connection]}
  - name: urls
    with:
      TARGETS: |
        {name = "url-0", module = "default", address = "http://${SERVER}/a/../b"},
        {name = "url-1", module = "default", address = "http://${SERVER}/a/./b"},
        {name = "url-2", module = "default", address = "http://${SERVER}//a"},
        {name = "url-3", module = "default", address = "http://${SERVER}/a b"},
        {name = "url-4", module = "default", address = "http://${SERVER}/ü"},
        {name = "url-5", module = "default", address = "http://${SERVER}/%7e%2F"},
        {name = "url-6", module = "default", address = "http://${SERVER}/a%2e%2e/%2e%2e/c"},
        {name = "url-7", module = "default", address = "http://${SERVER}/a?q='x'&b={y}|^"},
        {name = "url-8", module = "default", address = "http://${SERVER}/a[b]!(c)*"},
        {name = "url-9", module = "default", address = "http://${SERVER}/a|b^c"},
        {name = "url-10", module = "default", address = "http://${SERVER}/a\\b"},
        {name = "url-11", module = "default", address = "http://${SERVER}/a{b}[c]"},
        {name = "url-12", module = "default", address = "http://${SERVER}/%zz"},
        {name = "url-13", module = "default", address = "http://${SERVER}/a?"},
        {name = "url-14", module = "default", address = "http://${SERVER}/a?%zz"},
    files:
      modules.yml: |
        modules:
          default: {prober: http, http: {}}
    serve:
      - {path: /a/../b, record: []}
      - {path: /b, record: []}
      - {path: /a/./b, record: []}
      - {path: /a/b, record: []}
      - {path: //a, record: []}
      - {path: /a%20b, record: []}
      - {path: /%C3%BC, record: []}
      - {path: /%7e%2F, record: []}
      - {path: /a%2e%2e/%2e%2e/c, record: []}
      - {path: /c, record: []}
      - {path: /a, record: []}
      - {path: /a%7Cb%5Ec, record: []}
      - {path: /a|b^c, record: []}
      - {path: /a%5Cb, record: []}
      - {path: /a%7Bb%7D%5Bc%5D, record: []}
      - {path: '/a%7Bb%7D[c]', record: []}
      - {path: '/a[b]!(c)*', record: []}
      - {path: /%zz, record: []}
  - name: invalid-query
    with:
      TARGETS: "{name = \"query\", module = \"default\", address = \"http://${SERVER}/a?ü=<\\\"1\\\">\"},\n"
    files:
      modules.yml: |
        modules:
          default: {prober: http, http: {}}
    serve:
      - {path: /a, record: []}
  - name: redirects
    with:
      TARGETS: |
        {name = "post-301", module = "post-301", address = "http://${SERVER}/301"},
        {name = "post-302", module = "post-301", address = "http://${SERVER}/302"},
        {name = "post-303", module = "post-301", address = "http://${SERVER}/303"},
        {name = "post-307", module = "post-301", address = "http://${SERVER}/307"},
        {name = "post-308", module = "post-301", address = "http://${SERVER}/308"},
        {name = "head", module = "head", address = "http://${SERVER}/head"},
        {name = "not-followed", module = "not-followed", address = "http://${SERVER}/302"},
        {name = "old-setting", module = "old-setting", address = "http://${SERVER}/302"},
        {name = "not-followed-pattern", module = "not-followed-pattern", address = "http://${SERVER}/302"},
        {name = "not-followed-header", module = "not-followed-header", address = "http://${SERVER}/302"},
        {name = "loop", module = "default", address = "http://${SERVER}/loop"},
        {name = "no-location", module = "default", address = "http://${SERVER}/no-location"},
        {name = "no-location-307", module = "default", address = "http://${SERVER}/no-location-307"},
        {name = "multiple-choices", module = "default", address = "http://${SERVER}/300"},
        {name = "invalid-location", module = "default", address = "http://${SERVER}/invalid"},
        {name = "other-scheme", module = "default", address = "http://${SERVER}/ftp"},
        {name = "refused", module = "default", address = "http://${SERVER}/refused"},
        {name = "non-ascii", module = "default", address = "http://${SERVER}/non-ascii"},
        {name = "cookies", module = "cookies", address = "http://${SERVER}/cookies"},
        {name = "replaced-cookie", module = "replaced-cookie", address = "http://${SERVER}/replace"},
        {name = "absolute", module = "absolute", address = "http://${SERVER}/absolute"},
        {name = "relative", module = "relative", address = "http://${SERVER}/relative"},
        {name = "url-credentials", module = "default", address = "http://u:p@${SERVER}/credentials"},
    files:
      modules.yml: |
        modules:
          post-301: {prober: http, http: {method: POST, body: text, headers: {Content-Type: text/plain}}}
          head: {prober: http, http: {method: HEAD}}
          not-followed: {prober: http, http: {follow_redirects: false}}
          old-setting: {prober: http, http: {no_follow_redirects: true, valid_status_codes: [302]}}
          not-followed-pattern: {prober: http, http: {follow_redirects: false, valid_status_codes: [302], fail_if_body_not_matches_regexp: [moved]}}
          not-followed-header: {prober: http, http: {follow_redirects: false, valid_status_codes: [302], fail_if_header_not_matches: [{header: location, regexp: echo}]}}
          default: {prober: http, http: {}}
          cookies: {prober: http, http: {headers: {Cookie: own=1}}}
          replaced-cookie: {prober: http, http: {headers: {Cookie: a=old; b=kept}}}
          absolute: {prober: http, http: {bearer_token: abc, headers: {Host: site.test}}}
          relative: {prober: http, http: {basic_auth: {username: a}, headers: {Host: site.test}}}
    serve:
      - {path: /300, status: 300, headers: {Location: '/echo?300'}, body: moved}
      - {path: /301, status: 301, headers: {Location: '/echo?301'}, body: moved}
      - {path: /302, status: 302, headers: {Location: '/echo?302'}, body: moved}
      - {path: /303, status: 303, headers: {Location: '/echo?303'}, body: moved}
      - {path: /307, status: 307, headers: {Location: '/echo?307'}, body: moved}
      - {path: /308, status: 308, headers: {Location: '/echo?308'}, body: moved}
      - {path: /head, status: 302, headers: {Location: 'echo?head'}, body: moved}
      - {path: /loop, status: 302, headers: {Location: /loop}, body: moved}
      - {path: /no-location, status: 302, body: x}
      - {path: /no-location-307, status: 307, body: x}
      - {path: /invalid, status: 302, headers: {Location: 'http://[x'}, body: moved}
      - {path: /ftp, status: 302, headers: {Location: 'ftp://${HOST}:21009/'}, body: moved}
      - {path: /refused, status: 302, headers: {Location: 'http://${HOST}:21009/'}, body: moved}
      - {path: /non-ascii, status: 302, headers: {Location: /ü}, body: moved}
      - {path: /%C3%BC, body: ok}
      - {path: /cookies, raw: "HTTP/1.1 302 Found\r\nLocation: /echo?cookies\r\nSet-Cookie: a=1\r\nSet-Cookie: b=\"2\"; Path=/echo\r\nSet-Cookie: c=3; Path=/other\r\nSet-Cookie: d=4; Max-Age=0\r\nSet-Cookie:\
          \ f=6; Domain=site.test\r\nSet-Cookie: g=7; Expires=Wed, 01 Jan 2020 00:00:00 GMT\r\nConnection: close\r\n\r\n"}
      - {path: /replace, status: 302, headers: {Location: '/echo?replace', Set-Cookie: a=new}, body: moved}
      - {path: /absolute, status: 302, headers: {Location: 'http://${SERVER}/echo?absolute'}, body: moved}
      - {path: /relative, status: 302, headers: {Location: '/echo?relative'}, body: moved}
      - {path: /credentials, status: 302, headers: {Location: '/echo?credentials'}, body: moved}
      - {path: /echo, body: ok, record: [Host, Authorization, Cookie, Referer, Content-Type, body]}
  - name: validation
    with:
      TARGETS: |
        {name = "status-404", module = "default", address = "http://${SERVER}/404"},
        {name = "status-allowed", module = "status-allowed", address = "http://${SERVER}/404"},
        {name = "status-not-listed", module = "status-allowed", address = "http://${SERVER}/ok"},
        {name = "status-204", module = "default", address = "http://${SERVER}/204"},
        {name = "status-304", module = "default", address = "http://${SERVER}/304"},
        {name = "version-listed", module = "version-listed", address = "http://${SERVER}/ok"},
        {name = "version-not-listed", module = "version-not-listed", address = "http://${SERVER}/ok"},
        {name = "tls-required", module = "tls-required", address = "http://${SERVER}/ok"},
        {name = "tls-forbidden", module = "tls-forbidden", address = "http://${SERVER}/ok"},
        {name = "body-forbidden", module = "body-forbidden", address = "http://${SERVER}/ok"},
        {name = "body-required", module = "body-required", address = "http://${SERVER}/ok"},
        {name = "body-absent", module = "body-absent", address = "http://${SERVER}/ok"},
        {name = "body-after-status", module = "body-required", address = "http://${SERVER}/404"},
        {name = "body-of-head", module = "body-of-head", address = "http://${SERVER}/ok"},
        {name = "body-latin1", module = "body-latin1", address = "http://${SERVER}/latin1"},
        {name = "header-forbidden", module = "header-forbidden", address = "http://${SERVER}/headers"},
        {name = "header-required", module = "header-required", address = "http://${SERVER}/headers"},
        {name = "header-missing", module = "header-missing", address = "http://${SERVER}/ok"},
        {name = "header-optional", module = "header-optional", address = "http://${SERVER}/ok"},
        {name = "header-transfer-encoding", module = "header-transfer-encoding", address = "http://${SERVER}/chunked"},
        {name = "limit-exceeded", module = "limit-exceeded", address = "http://${SERVER}/ok"},
        {name = "limit-exact", module = "limit-exact", address = "http://${SERVER}/ok"},
        {name = "limit-fraction", module = "limit-fraction", address = "http://${SERVER}/ok"},
        {name = "limit-pattern", module = "limit-pattern", address = "http://${SERVER}/ok"},
        {name = "limit-gzip", module = "limit-gzip", address = "http://${SERVER}/gzip"},
        {name = "gzip", module = "gzip", address = "http://${SERVER}/gzip"},
        {name = "gzip-undeclared", module = "body-required", address = "http://${SERVER}/gzip"},
        {name = "gzip-of-plain", module = "gzip-of-plain", address = "http://${SERVER}/ok"},
        {name = "gzip-truncated", module = "gzip-of-plain", address = "http://${SERVER}/cut"},
        {name = "gzip-empty", module = "gzip-of-plain", address = "http://${SERVER}/204"},
        {name = "deflate", module = "deflate", address = "http://${SERVER}/deflate"},
        {name = "deflate-of-zlib", module = "deflate", address = "http://${SERVER}/zlib"},
        {name = "brotli", module = "brotli", address = "http://${SERVER}/br"},
        {name = "identity", module = "identity", address = "http://${SERVER}/ok"},
    files:
      modules.yml: |
        modules:
          default: {prober: http, http: {}}
          status-allowed: {prober: http, http: {valid_status_codes: [404]}}
          version-listed: {prober: http, http: {valid_http_versions: [HTTP/1.1]}}
          version-not-listed: {prober: http, http: {valid_http_versions: [HTTP/2.0, HTTP/2]}}
          tls-required: {prober: http, http: {fail_if_not_ssl: true}}
          tls-forbidden: {prober: http, http: {fail_if_ssl: true}}
          body-forbidden: {prober: http, http: {fail_if_body_matches_regexp: [x, '(?i)WORLD$']}}
          body-required: {prober: http, http: {fail_if_body_not_matches_regexp: [hello]}}
          body-absent: {prober: http, http: {fail_if_body_not_matches_regexp: [hello, bye]}}
          body-of-head: {prober: http, http: {method: HEAD, fail_if_body_not_matches_regexp: [hello]}}
          body-latin1: {prober: http, http: {fail_if_body_not_matches_regexp: ['^caf. ..!$']}}
          header-forbidden: {prober: http, http: {fail_if_header_matches: [{header: x-a, regexp: two}]}}
          header-required: {prober: http, http: {fail_if_header_not_matches: [{header: X-A, regexp: ^two$}, {header: X-U, regexp: ü}]}}
          header-missing: {prober: http, http: {fail_if_header_matches: [{header: X-A, regexp: a}]}}
          header-optional: {prober: http, http: {fail_if_header_not_matches: [{header: X-A, regexp: a, allow_missing: true}]}}
          header-transfer-encoding: {prober: http, http: {fail_if_header_not_matches: [{header: Transfer-Encoding, regexp: chunked}]}}
          limit-exceeded: {prober: http, http: {body_size_limit: 5B}}
          limit-exact: {prober: http, http: {body_size_limit: 11B}}
          limit-fraction: {prober: http, http: {body_size_limit: 1.5MB}}
          limit-pattern: {prober: http, http: {body_size_limit: 5B, fail_if_body_not_matches_regexp: [hello]}}
          limit-gzip: {prober: http, http: {body_size_limit: 100B, compression: gzip}}
          gzip: {prober: http, http: {compression: gzip, fail_if_body_not_matches_regexp: [hello]}}
          gzip-of-plain: {prober: http, http: {compression: gzip}}
          deflate: {prober: http, http: {compression: deflate}}
          brotli: {prober: http, http: {compression: br, fail_if_body_not_matches_regexp: [hello]}}
          identity: {prober: http, http: {compression: identity}}
    serve:
      - {path: /ok, body: hello world}
      - {path: /404, status: 404, body: missing}
      - {path: /204, status: 204}
      - {path: /304, status: 304}
      - {path: /latin1, body: {base64: Y2Fm6SDigiE=}}
      - {path: /headers, raw: "HTTP/1.1 200 OK\r\nX-A: one\r\nX-A: two\r\nX-U: grün ü\r\nConnection: close\r\n\r\n"}
      - {path: /chunked, raw: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n"}
      - {path: /gzip, headers: {Content-Encoding: gzip}, body: {base64: H4sIAAAAAAACA8tIzcnJVyjPL8pJUcgYAWwAvOAJCPAAAAA=}}
      - {path: /cut, body: {base64: H4sIAAAAAAACA8tIzcnJVyjPL8pJUcgYAWwAvOAJCA==}}
      - {path: /deflate, body: {base64: y0jNyclXKM8vyklRyBgBbAA=}}
      - {path: /zlib, body: {base64: eJzLSM3JyVcozy/KSVHIGAFsAFV2WbE=}}
      - {path: /br, body: {base64: CwWAaGVsbG8gd29ybGQD}}
  - name: responses
    with:
      TARGETS: |
        {name = "http-1.0", module = "default", address = "http://${SERVER}/http-1.0"},
        {name = "no-reason", module = "default", address = "http://${SERVER}/no-reason"},
        {name = "bare-newlines", module = "default", address = "http://${SERVER}/bare-newlines"},
        {name = "folded", module = "default", address = "http://${SERVER}/folded"},
        {name = "space-after-name", module = "default", address = "http://${SERVER}/space-after-name"},
        {name = "space-in-name", module = "default", address = "http://${SERVER}/space-in-name"},
        {name = "no-colon", module = "default", address = "http://${SERVER}/no-colon"},
        {name = "many-headers", module = "default", address = "http://${SERVER}/many-headers"},
        {name = "continue", module = "default", address = "http://${SERVER}/continue"},
        {name = "short-body", module = "default", address = "http://${SERVER}/short-body"},
        {name = "long-body", module = "default", address = "http://${SERVER}/long-body"},
        {name = "equal-lengths", module = "default", address = "http://${SERVER}/equal-lengths"},
        {name = "unequal-lengths", module = "default", address = "http://${SERVER}/unequal-lengths"},
        {name = "invalid-length", module = "default", address = "http://${SERVER}/invalid-length"},
        {name = "chunked-and-length", module = "default", address = "http://${SERVER}/chunked-and-length"},
        {name = "chunks-cut", module = "default", address = "http://${SERVER}/chunks-cut"},
        {name = "unknown-coding", module = "default", address = "http://${SERVER}/unknown-coding"},
        {name = "empty", module = "default", address = "http://${SERVER}/empty"},
        {name = "not-http", module = "default", address = "http://${SERVER}/not-http"},
        {name = "head-cut", module = "default", address = "http://${SERVER}/head-cut"},
        {name = "status-999", module = "default", address = "http://${SERVER}/status-999"},
        {name = "modified", module = "default", address = "http://${SERVER}/modified"},
        {name = "modified-850", module = "default", address = "http://${SERVER}/modified-850"},
        {name = "modified-asctime", module = "default", address = "http://${SERVER}/modified-asctime"},
        {name = "modified-invalid", module = "default", address = "http://${SERVER}/modified-invalid"},
    files:
      modules.yml: |
        modules:
          default: {prober: http, http: {}}
    serve:
      - {path: /http-1.0, raw: "HTTP/1.0 200 OK\r\n\r\nok"}
      - {path: /no-reason, raw: "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /bare-newlines, raw: "HTTP/1.1 200 OK\nContent-Length: 2\n\nok"}
      - {path: /folded, raw: "HTTP/1.1 200 OK\r\nX-A: a\r\n b\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /space-after-name, raw: "HTTP/1.1 200 OK\r\nX-A : a\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /space-in-name, raw: "HTTP/1.1 200 OK\r\nX A: a\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /no-colon, raw: "HTTP/1.1 200 OK\r\njunk\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /many-headers, raw: "HTTP/1.1 200 OK\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA:\
          \ b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\n\
          A: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\n\
          A: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\n\
          A: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\n\
          A: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nA: b\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /continue, raw: "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /short-body, raw: "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nok"}
      - {path: /long-body, raw: "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokmore"}
      - {path: /equal-lengths, raw: "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /unequal-lengths, raw: "HTTP/1.1 200 OK\r\nContent-Length: 3\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /invalid-length, raw: "HTTP/1.1 200 OK\r\nContent-Length: x\r\n\r\nok"}
      - {path: /chunked-and-length, raw: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 9\r\n\r\n2;a=b\r\nok\r\n0\r\nX-T: 1\r\n\r\n"}
      - {path: /chunks-cut, raw: "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n"}
      - {path: /unknown-coding, raw: "HTTP/1.1 200 OK\r\nTransfer-Encoding: identity\r\n\r\nok"}
      - {path: /empty, raw: ''}
      - {path: /not-http, raw: "SSH-2.0-x\r\n"}
      - {path: /head-cut, raw: "HTTP/1.1 200 OK\r\nX-A: a"}
      - {path: /status-999, raw: "HTTP/1.1 999 Odd\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /modified, raw: "HTTP/1.1 200 OK\r\nLast-Modified: Sun, 06 Nov 1994 08:49:37 GMT\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /modified-850, raw: "HTTP/1.1 200 OK\r\nLast-Modified: Sunday, 06-Nov-94 08:49:37 GMT\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /modified-asctime, raw: "HTTP/1.1 200 OK\r\nLast-Modified: Sun Nov  6 08:49:37 1994\r\nContent-Length: 2\r\n\r\nok"}
      - {path: /modified-invalid, raw: "HTTP/1.1 200 OK\r\nLast-Modified: 1994-11-06\r\nContent-Length: 2\r\n\r\nok"}
  - name: tls
    with:
      TARGETS: |
        {name = "valid", module = "valid", address = "https://${HOST}:21001"},
        {name = "http2", module = "valid", address = "https://${HOST}:21002"},
        {name = "http2-disabled", module = "http2-disabled", address = "https://${HOST}:21002"},
        {name = "surplus-certificate", module = "valid", address = "https://${HOST}:21003"},
        {name = "expired", module = "valid", address = "https://${HOST}:21004"},
        {name = "expired-unverified", module = "expired-unverified", address = "https://${HOST}:21004"},
        {name = "short-root", module = "valid", address = "https://${HOST}:21005"},
        {name = "incomplete-chain", module = "valid", address = "https://${HOST}:21006"},
        {name = "self-signed", module = "valid", address = "https://${HOST}:21007"},
        {name = "self-signed-trusted", module = "self-signed-trusted", address = "https://${HOST}:21007"},
        {name = "client-certificate", module = "client-certificate", address = "https://${HOST}:21008"},
        {name = "no-client-certificate", module = "valid", address = "https://${HOST}:21008"},
        {name = "wrong-name", module = "wrong-name", address = "https://${HOST}:21001"},
        {name = "host-header", module = "host-header", address = "https://${HOST}:21001"},
        {name = "hostname", module = "wrong-name", address = "https://${HOST}:21001", __param_hostname = "site.test"},
        {name = "max-version", module = "max-version", address = "https://${HOST}:21001"},
        {name = "min-version", module = "min-version", address = "https://${HOST}:21003"},
        {name = "tls-forbidden", module = "tls-forbidden", address = "https://${HOST}:21001"},
        {name = "no-close-notify", module = "valid", address = "https://${HOST}:21001/unframed"},
        {name = "relative-redirect", module = "valid", address = "https://${HOST}:21001/relative"},
        {name = "redirect-to-plain", module = "redirect-to-plain", address = "https://${HOST}:21001/plain"},
        {name = "redirect-to-tls", module = "expired-unverified", address = "http://${SERVER}/tls"},
        {name = "plain-server", module = "expired-unverified", address = "https://${HOST}:21011"},
        {name = "tunnel", module = "tunnel", address = "https://${HOST}:21001"},
        {name = "tunnel-denied", module = "tunnel-denied", address = "https://${HOST}:21001"},
        {name = "body-timeout", module = "body-timeout", address = "http://${HOST}:21017/stall"},
        {name = "missing-ca-file", module = "missing-ca-file", address = "https://${HOST}:21001"},
    files:
      modules.yml: |
        modules:
          valid: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          http2-disabled: {prober: http, http: {enable_http2: false, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          expired-unverified: {prober: http, http: {tls_config: {insecure_skip_verify: true}}}
          self-signed-trusted: {prober: http, http: {tls_config: {ca_file: "${DIR}/self-signed.pem", server_name: site.test}}}
          client-certificate: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test, cert_file: "${DIR}/client.pem", key_file: "${DIR}/key.pem"}}}
          wrong-name: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem"}}}
          host-header: {prober: http, http: {headers: {Host: a.wild.test}, tls_config: {ca_file: "${DIR}/roots.pem"}}}
          max-version: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test, max_version: TLS12}}}
          min-version: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test, min_version: TLS13}}}
          tls-forbidden: {prober: http, http: {fail_if_ssl: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          redirect-to-plain: {prober: http, http: {fail_if_not_ssl: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tunnel: {prober: http, http: {proxy_url: "http://${HOST}:21015", proxy_connect_header: {X-Tunnel: ["yes"]}, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tunnel-denied: {prober: http, http: {proxy_url: "http://${HOST}:21015", tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          body-timeout: {prober: http, timeout: 1s, http: {method: GET}}
          missing-ca-file: {prober: http, http: {tls_config: {ca_file: "${DIR}/none"}}}
    serve:
      - {path: /ok, body: hello world}
      - {path: /tls, status: 302, headers: {Location: 'https://${HOST}:21001/'}, body: moved}
    server: probe-targets
  - name: cbc-cipher
    with:
      TARGETS: "{name = \"cbc\", module = \"cbc\", address = \"https://${HOST}:21018\"},\n"
    files:
      modules.yml: |
        modules:
          cbc: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
    server: probe-targets
  - name: expired-root
    with:
      TARGETS: "{name = \"expired-root\", module = \"expired-root\", address = \"https://${HOST}:21019\"},\n"
    files:
      modules.yml: |
        modules:
          expired-root: {prober: http, http: {tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
    server: probe-targets
  - name: body-file
    with:
      TARGETS: |
        {name = "body-file", module = "body-file", address = "http://${SERVER}/echo"},
        {name = "redirect", module = "body-file", address = "http://${SERVER}/307"},
    files:
      modules.yml: |
        modules:
          body-file: {prober: http, http: {method: POST, body_file: "${DIR}/body"}}
      body: text
    serve:
      - {path: /echo, record: [Content-Length, body]}
      - {path: /307, status: 307, headers: {Location: /ok}, body: moved}
      - {path: /ok, body: hello world}
differences:
  - summary: A probe of a server that offers only CBC ciphers fails. It succeeds in Alloy.
    reason: These ciphers are obsolete, and the TLS library does not implement them.
    cases: [cbc-cipher]
  - summary: A probe sends its `body_file` with `Content-Length`, and again after a 307 or 308 redirect. Alloy sends it in chunks and does not follow the redirect.
    reason: '`body_file` behaves like `body`, and some servers reject chunked requests.'
    cases: [body-file]
  - summary: A probe percent-encodes spaces, double quotes, angle brackets and non-ASCII characters in the query of its target. Alloy sends them unchanged.
    reason: They are invalid in an HTTP request, and strict servers reject them.
    cases: [invalid-query]
