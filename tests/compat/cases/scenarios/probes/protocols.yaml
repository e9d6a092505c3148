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
  - name: tcp
    with:
      TARGETS: |
        {name = "connect", module = "default", address = "${HOST}:21011"},
        {name = "refused", module = "default", address = "${HOST}:21009"},
        {name = "no-port", module = "default", address = "${HOST}"},
        {name = "source", module = "source", address = "${HOST}:21011"},
        {name = "ip6-only", module = "ip6-only", address = "${HOST}:21011"},
        {name = "expect", module = "expect", address = "${HOST}:21011"},
        {name = "groups", module = "groups", address = "${HOST}:21011"},
        {name = "send-first", module = "send-first", address = "${HOST}:21011"},
        {name = "closed", module = "closed", address = "${HOST}:21011"},
        {name = "unterminated", module = "unterminated", address = "${HOST}:21011"},
        {name = "timeout", module = "timeout", address = "${HOST}:21011"},
        {name = "empty-expect", module = "empty-expect", address = "${HOST}:21011"},
        {name = "starttls", module = "starttls", address = "${HOST}:21011"},
        {name = "starttls-untrusted", module = "starttls-untrusted", address = "${HOST}:21011"},
        {name = "tls", module = "tls", address = "${HOST}:21012"},
        {name = "tls-closed", module = "tls-closed", address = "${HOST}:21012"},
        {name = "tls-unverified", module = "tls-unverified", address = "${HOST}:21004"},
        {name = "tls-expired", module = "tls-expired", address = "${HOST}:21004"},
        {name = "tls-hostname", module = "tls-hostname", address = "${HOST}:21001", __param_hostname = "site.test"},
        {name = "tls-12", module = "tls-12", address = "${HOST}:21001"},
        {name = "tls-to-plain", module = "tls-unverified", address = "${HOST}:21011"},
    files:
      modules.yml: |
        modules:
          default: {prober: tcp, tcp: {}}
          source: {prober: tcp, tcp: {source_ip_address: "${HOST}"}}
          ip6-only: {prober: tcp, tcp: {ip_protocol_fallback: false}}
          expect: {prober: tcp, tcp: {query_response: [{expect: "^220 ready"}]}}
          groups: {prober: tcp, tcp: {query_response: [{expect: 'token=(\d)(?P<b>\d)', send: 'A $2 $b ${1}x $1x $$'}, {expect: '^250 A 2 2 4x  \$$'}]}}
          send-first: {prober: tcp, tcp: {query_response: [{send: 'a $1'}, {expect: '^250 a \$1$'}]}}
          closed: {prober: tcp, tcp: {query_response: [{send: QUIT}, {expect: never}]}}
          unterminated: {prober: tcp, tcp: {query_response: [{send: QUIT}, {expect: unterminated$}]}}
          timeout: {prober: tcp, timeout: 1s, tcp: {query_response: [{expect: never}]}}
          empty-expect: {prober: tcp, tcp: {query_response: [{expect: ""}, {send: QUIT}, {expect: first}]}}
          starttls: {prober: tcp, tcp: {query_response: [{send: STARTTLS}, {expect: 250 STARTTLS}, {starttls: true}, {send: in}, {expect: 250 in}], tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          starttls-untrusted: {prober: tcp, tcp: {query_response: [{send: STARTTLS}, {expect: 250 STARTTLS}, {starttls: true}], tls_config: {ca_file: "${DIR}/roots.pem"}}}
          tls: {prober: tcp, tcp: {tls: true, query_response: [{expect: ready}], tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tls-closed: {prober: tcp, tcp: {tls: true, query_response: [{send: QUIT}, {expect: never}], tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tls-unverified: {prober: tcp, tcp: {tls: true, tls_config: {insecure_skip_verify: true}}}
          tls-expired: {prober: tcp, tcp: {tls: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tls-hostname: {prober: tcp, tcp: {tls: true, tls_config: {ca_file: "${DIR}/roots.pem"}}}
          tls-12: {prober: tcp, tcp: {tls: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test, max_version: TLS12}}}
    server: probe-targets
  - name: grpc
    with:
      TARGETS: |
        {name = "serving", module = "serving", address = "${HOST}:21016"},
        {name = "up", module = "up", address = "${HOST}:21016"},
        {name = "down", module = "down", address = "${HOST}:21016"},
        {name = "unknown", module = "unknown", address = "${HOST}:21016"},
        {name = "absent", module = "absent", address = "${HOST}:21016"},
        {name = "tls", module = "tls", address = "${HOST}:21002"},
        {name = "tls-untrusted", module = "tls-untrusted", address = "${HOST}:21002"},
        {name = "refused", module = "up", address = "${HOST}:21009"},
    files:
      modules.yml: |
        modules:
          serving: {prober: grpc, grpc: {preferred_ip_protocol: ip4}}
          up: {prober: grpc, grpc: {service: up}}
          down: {prober: grpc, grpc: {service: down}}
          unknown: {prober: grpc, grpc: {service: unknown}}
          absent: {prober: grpc, grpc: {service: absent}}
          tls: {prober: grpc, grpc: {tls: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          tls-untrusted: {prober: grpc, grpc: {tls: true, tls_config: {ca_file: "${DIR}/roots.pem"}}}
    server: probe-targets
  - name: dns
    with:
      TARGETS: |
        {name = "udp", module = "udp", address = "${HOST}:21013"},
        {name = "tcp", module = "tcp", address = "${HOST}:21013"},
        {name = "tls", module = "tls", address = "${HOST}:21014"},
        {name = "refused-port", module = "udp", address = "${HOST}:21009"},
        {name = "source", module = "source", address = "${HOST}:21013"},
        {name = "missing", module = "missing", address = "${HOST}:21013"},
        {name = "missing-allowed", module = "missing-allowed", address = "${HOST}:21013"},
        {name = "failing", module = "failing", address = "${HOST}:21013"},
        {name = "truncated", module = "truncated", address = "${HOST}:21013"},
        {name = "malformed", module = "malformed", address = "${HOST}:21013"},
        {name = "default-query", module = "default-query", address = "${HOST}:21013"},
        {name = "chaos", module = "chaos", address = "${HOST}:21013"},
        {name = "matches-one", module = "matches-one", address = "${HOST}:21013"},
        {name = "matches-all", module = "matches-all", address = "${HOST}:21013"},
        {name = "matches-empty", module = "matches-empty", address = "${HOST}:21013"},
        {name = "all-match-one", module = "all-match-one", address = "${HOST}:21013"},
        {name = "all-match-all", module = "all-match-all", address = "${HOST}:21013"},
        {name = "all-match-empty", module = "all-match-empty", address = "${HOST}:21013"},
        {name = "not-matches-one", module = "not-matches-one", address = "${HOST}:21013"},
        {name = "not-matches-all", module = "not-matches-all", address = "${HOST}:21013"},
        {name = "not-matches-empty", module = "not-matches-empty", address = "${HOST}:21013"},
        {name = "none-matches-one", module = "none-matches-one", address = "${HOST}:21013"},
        {name = "none-matches-all", module = "none-matches-all", address = "${HOST}:21013"},
        {name = "none-matches-empty", module = "none-matches-empty", address = "${HOST}:21013"},
        {name = "authority", module = "authority", address = "${HOST}:21013"},
        {name = "additional", module = "additional", address = "${HOST}:21013"},
    files:
      modules.yml: |
        modules:
          udp: {prober: dns, dns: {query_name: site.test, query_type: A}}
          tcp: {prober: dns, dns: {query_name: site.test, query_type: A, transport_protocol: tcp}}
          tls: {prober: dns, dns: {query_name: site.test, query_type: A, transport_protocol: tcp, dns_over_tls: true, tls_config: {ca_file: "${DIR}/roots.pem", server_name: site.test}}}
          source: {prober: dns, dns: {query_name: site.test, query_type: A, source_ip_address: "${HOST}"}}
          missing: {prober: dns, dns: {query_name: missing.test, query_type: A}}
          missing-allowed: {prober: dns, dns: {query_name: missing.test, query_type: A, valid_rcodes: [NXDOMAIN]}}
          failing: {prober: dns, dns: {query_name: failing.test, query_type: A, valid_rcodes: [NOERROR, REFUSED]}}
          truncated: {prober: dns, dns: {query_name: truncated.test, query_type: A}}
          malformed: {prober: dns, dns: {query_name: malformed.test, query_type: A}}
          default-query: {prober: dns, dns: {query_name: echo.test, validate_answer_rrs: {fail_if_none_matches_regexp: ['type=255 class=1 rd=1 additional=0']}}}
          chaos: {prober: dns, dns: {query_name: echo.test, query_type: TXT, query_class: CH, recursion_desired: false, validate_answer_rrs: {fail_if_none_matches_regexp: ['type=16 class=3 rd=0']}}}
          matches-one: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_matches_regexp: ['2.1$']}}}
          matches-all: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_matches_regexp: ['192']}}}
          matches-empty: {prober: dns, dns: {query_name: empty.test, query_type: A, validate_answer_rrs: {fail_if_matches_regexp: ['192']}}}
          all-match-one: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_all_match_regexp: ['2.1$']}}}
          all-match-all: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_all_match_regexp: ['192']}}}
          all-match-empty: {prober: dns, dns: {query_name: empty.test, query_type: A, validate_answer_rrs: {fail_if_all_match_regexp: ['192']}}}
          not-matches-one: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_not_matches_regexp: ['2.1$']}}}
          not-matches-all: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_not_matches_regexp: ['192']}}}
          not-matches-empty: {prober: dns, dns: {query_name: empty.test, query_type: A, validate_answer_rrs: {fail_if_not_matches_regexp: ['192']}}}
          none-matches-one: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_none_matches_regexp: ['2.1$']}}}
          none-matches-all: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_none_matches_regexp: ['192']}}}
          none-matches-empty: {prober: dns, dns: {query_name: empty.test, query_type: A, validate_answer_rrs: {fail_if_none_matches_regexp: ['192']}}}
          authority: {prober: dns, dns: {query_name: empty.test, query_type: SOA, validate_authority_rrs: {fail_if_none_matches_regexp: ['^test.\t300\tIN\tSOA']}}}
          additional: {prober: dns, dns: {query_name: empty.test, query_type: A, validate_additional_rrs: {fail_if_matches_regexp: ['2.53$']}}}
    server: probe-targets
  - name: dns-record-text
    with:
      TARGETS: |
        {name = "a", module = "a", address = "${HOST}:21013"},
        {name = "ns", module = "ns", address = "${HOST}:21013"},
        {name = "cname", module = "cname", address = "${HOST}:21013"},
        {name = "soa", module = "soa", address = "${HOST}:21013"},
        {name = "ptr", module = "ptr", address = "${HOST}:21013"},
        {name = "hinfo", module = "hinfo", address = "${HOST}:21013"},
        {name = "mx", module = "mx", address = "${HOST}:21013"},
        {name = "txt", module = "txt", address = "${HOST}:21013"},
        {name = "aaaa", module = "aaaa", address = "${HOST}:21013"},
        {name = "srv", module = "srv", address = "${HOST}:21013"},
        {name = "naptr", module = "naptr", address = "${HOST}:21013"},
        {name = "ds", module = "ds", address = "${HOST}:21013"},
        {name = "sshfp", module = "sshfp", address = "${HOST}:21013"},
        {name = "dnskey", module = "dnskey", address = "${HOST}:21013"},
        {name = "tlsa", module = "tlsa", address = "${HOST}:21013"},
        {name = "https", module = "https", address = "${HOST}:21013"},
        {name = "caa", module = "caa", address = "${HOST}:21013"},
    files:
      modules.yml: |
        modules:
          a: {prober: dns, dns: {query_name: site.test, query_type: A, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tA\t192.0.2.1$']}}}
          ns: {prober: dns, dns: {query_name: site.test, query_type: NS, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tNS\tns.test.$']}}}
          cname: {prober: dns, dns: {query_name: site.test, query_type: CNAME, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tCNAME\txn--bcher-kva.test.$']}}}
          soa: {prober: dns, dns: {query_name: site.test, query_type: SOA, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tSOA\tns.test. admin.test. 2023010101 7200 900 86400 60$']}}}
          ptr: {prober: dns, dns: {query_name: site.test, query_type: PTR, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tPTR\tHost.test.$']}}}
          hinfo: {prober: dns, dns: {query_name: site.test, query_type: HINFO, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tHINFO\t"cpu" "os"$']}}}
          mx: {prober: dns, dns: {query_name: site.test, query_type: MX, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tMX\t10 mail.test.$']}}}
          txt: {prober: dns, dns: {query_name: site.test, query_type: TXT, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tTXT\t"v=spf1 -all" "a\\"b\\195\\188"$']}}}
          aaaa: {prober: dns, dns: {query_name: site.test, query_type: AAAA, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tAAAA\t2001:db8::1$']}}}
          srv: {prober: dns, dns: {query_name: site.test, query_type: SRV, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tSRV\t1 2 443 srv.test.$']}}}
          naptr: {prober: dns, dns: {query_name: site.test, query_type: NAPTR, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tNAPTR\t1 2 "u" "sip" "" sip.test.$']}}}
          ds: {prober: dns, dns: {query_name: site.test, query_type: DS, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tDS\t12345 13 2 (AB){32}$']}}}
          sshfp: {prober: dns, dns: {query_name: site.test, query_type: SSHFP, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tSSHFP\t1 1 (AB){20}$']}}}
          dnskey: {prober: dns, dns: {query_name: site.test, query_type: DNSKEY, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tDNSKEY\t257 3 13 (q6ur){21}qw==$']}}}
          tlsa: {prober: dns, dns: {query_name: site.test, query_type: TLSA, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tTLSA\t3 1 1 (ab){32}$']}}}
          https: {prober: dns, dns: {query_name: site.test, query_type: HTTPS, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tHTTPS\t1 . alpn="h2"$']}}}
          caa: {prober: dns, dns: {query_name: site.test, query_type: CAA, validate_answer_rrs: {fail_if_none_matches_regexp: ['^site.test.\t300\tIN\tCAA\t0 issue "ca.test"$']}}}
    server: probe-targets
  - name: dns-tls-over-udp
    with:
      TARGETS: "{name = \"tls-over-udp\", module = \"tls-over-udp\", address = \"${HOST}:21009\"},\n"
    files:
      modules.yml: |
        modules:
          tls-over-udp: {prober: dns, dns: {query_name: site.test, query_type: A, dns_over_tls: true}}
differences:
  - summary: An invalid probe module, such as `dns_over_tls` over UDP, is an error at load time. In Alloy, each probe fails instead.
    reason: A configuration error is not reported as an outage of the target.
    cases: [dns-tls-over-udp]
