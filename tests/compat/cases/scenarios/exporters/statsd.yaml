# Alloy flushes its event queue on a timer, so the number of flushes varies.
# The labels of the build_info series describe the build and the machine.
# Only the collector has the counter of dropped UDP packets, which also changes the number of scraped samples.
defaults:
  config: |
    prometheus.exporter.statsd "e" {
      listen_udp = "${IN}"
      listen_tcp = "${IN}"
    }
    prometheus.scrape "s" {
      targets         = prometheus.exporter.statsd.e.targets
      scrape_interval = "1s"
      scrape_timeout  = "1s"
      forward_to      = [prometheus.remote_write.out.receiver]
    }
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
    - {name: statsd_exporter_event_queue_flushed_total, field: value}
    - {name: statsd_exporter_udp_packet_drops_total}
    - {name: scrape_samples_scraped|scrape_samples_post_metric_relabeling, field: value}
  quiet: 3
cases:
  - name: types
    send:
      - {sleep: 0.5}
      - udp: |
          c:3|c
          c:1|c|@0.1
          c:+2|c
          zero:0|c
          g:4|g
          g:+2|g
          g:-0.5|g
          negative.g:-3|g
          rate.g:2|g|@0.5
          t:320|ms
          t:100|ms|@0.25
          h:0.7|h
          d:5|d
          d:7|d
          d:6|d
          d:1|d
          several:1|c:2|c
          packed:1:2:3|ms|#a:b
          packed.h:1:2|h|@0.5
          exp:1e3|c
          dot:.5|g
          inf:Inf|g
          nan:NaN|g
          hex:0x1p4|g
          9lives:1|c
          a-b--c.d:1|c
          grüße:1|c
          a b:1|c
          a__b:1|c
          a/b:1|c
          big.rate.c:1|c|@2
          zero.rate:1|c|@0
          third:1|ms|@0.3
          negative.t:-5|ms
  - name: tags
    send:
      - {sleep: 0.5}
      - tcp: |
          dog:1|c|#a:b,c.d:e:f
          dog:1|c|#a:other
          dog:1|c
          dog.rate:1|c|@0.5|#a:b
          dog.order:1|c|#a:b|@0.5
          dog.hash:1|c|##a:b,#c:d
          dog.bare:1|c|#bare,a:b
          dog.empty:1|c|#a:,:b
          dog.comma:1|c|#a:b,
          dog.commas:1|c|#,a:b,,c:d
          dog.none:1|c|#
          dog.twice:1|c|#a:1,a:2
          dog.digit:1|c|#1a:ü x
          dog.container:1|c|#a:b|c:abc
          dog.time:1|c|#a:b|T1656581400
          influx,a=b,c=d:2|c
          influx.eq,a=b=c:1|c
          influx.bare,a:1|c
          influx.comma,a=b,:1|c
          influx.none,:1|c
          librato#a=b,c=d:3|c
          librato.both#a=b#c=d:1|c
          signal.[a=b,c=d]fx:4|c
          [a=b]first:1|c
          last[a=b]:1|c
          open[a=b:1|c
          empty[]:1|c
          mixed,a=b:1|c|#c:d
          own:1|c|#job:x,instance:y,quantile:z
  - name: invalid-lines
    send:
      - {sleep: 0.5}
      - tcp: |
          users:7|s
          negative:-1|c
          no_value
          :1|c
          bad:x|c
          bad:1|z
          bad:1
          bad:|c
          bad:1|
          rate:1|c|@x
          extra:1|c|x
          bad:1|c||#a:b
          bad:1|c|@1|#a:b|x|y
          bad:1:2|c
          bad:1:2|g|#a:b
          space: 1|c
          half:1|c:x|c
          _e{5,4}:title|text
          _sc|check|0
          last:1|c
  - name: conflicts
    send:
      - {sleep: 0.5}
      - tcp: |
          x:1|c
          x:1|g
          x:1|ms
          t:1|ms
          t:1|c
          t_sum:1|c
          t_count:1|g
          t_bucket:1|c
          u_count:1|c
          u:1|ms
          v_bucket:1|c
          v:1|ms
          w:1|c
          w_sum:1|c
          z:1|c
          z_sum:1|g
          x:1|ms|@0.5
          last:1|c
  - name: invalid-rates
    send:
      - {sleep: 0.5}
      - tcp: |
          large:1|ms|@2
          negative:1|c|@-1
          negative.t:1|ms|@-1
          last:1|c
  - name: gauge-suffix
    send:
      - {sleep: 0.5}
      - tcp: |
          y:1|g
          y_count:1|g
          last:1|c
  - name: reserved-names
    send:
      - {sleep: 0.5}
      - tcp: |
          r:1|c|#__a:b
          s:1|c|#__name__:x
          ,a=b:1|c
          last:1|c
  - name: adjacent-references
    config: |
      prometheus.exporter.statsd "e" {
        listen_udp = "${IN}"
        listen_tcp = "${IN}"
        mapping_config_path = "${DIR}/mappings.yml"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.statsd.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    files: {mappings.yml: 'mappings: [{match: "a.*.*", name: a, labels: {joined: "$1$2", separated: "$1_$2"}}]'}
    send:
      - {sleep: 0.5}
      - tcp: |
          a.b.c:1|c
          a.d.e:1|c
          last:1|c
  - name: legacy-quantiles
    config: |
      prometheus.exporter.statsd "e" {
        listen_udp = "${IN}"
        listen_tcp = "${IN}"
        mapping_config_path = "${DIR}/mappings.yml"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.statsd.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    files: {mappings.yml: 'mappings: [{match: a, name: a, quantiles: [{quantile: 0.1, error: 0.01}]}]'}
    send:
      - {sleep: 0.5}
      - tcp: |
          a:1|ms
          b:1|c
          last:1|c
  - name: mappings
    config: |
      prometheus.exporter.statsd "e" {
        listen_udp = "${IN}"
        listen_tcp = "${IN}"
        mapping_config_path = "${DIR}/mappings.yml"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.statsd.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    files:
      mappings.yml: |
        mappings:
        - {match: "web.*.*.requests", name: web_requests_total, help: Requests., labels: {site: $1, status: $2, job: web}}
        - {match: "web.*.time", name: web_seconds, observer_type: histogram, histogram_options: {buckets: [0.01, 0.25, 1]}, labels: {site: $1}}
        - {match: 'queue\.(\w+)\.(in|out)', match_type: regex, name: "queue_${2}_total", labels: {queue: $1, all: $0}}
        - {match: queue.glob.*, name: glob_wins}
        - {match: "db.*", name: db_seconds, summary_options: {quantiles: [{quantile: 0.75, error: 0.001}]}, labels: {statement: $1}}
        - {match: "size.*", name: size_bytes, scale: 1024, match_metric_type: gauge, labels: {of: $1}}
        - {match: "own.*", name: own, honor_labels: true, labels: {zone: mapped}}
        - {match: "over.*", name: over, labels: {zone: mapped}}
        - {match: "debug.*", action: drop, name: dropped}
        - {match: "name.*.*", name: "${2}_${1}", labels: {both: "$1-$2", absent: "x$3"}}
        - {match: "order.*.*", name: first_rule}
        - {match: "order.a.*", name: specific_rule}
        - {match: legacy.h, name: legacy_h, timer_type: histogram, buckets: [1, 2]}
        - {match: legacy.s, name: legacy_s, observer_type: summary, quantiles: [{quantile: 0.1, error: 0.01}]}
        - {match: '^named\.(?P<part>.*)', match_type: regex, name: named, labels: {part: $part}}
        - {match: "adjacent.*.*", name: adjacent, labels: {braces: "${1}_${2}", suffix: "$1_total"}}
        - {match: "empty.*.x", name: empty, labels: {part: "<$1>"}}
    send:
      - {sleep: 0.5}
      - tcp: |
          web.shop.200.requests:3|c
          web.shop.200.requests:1|c|@0.1
          web.shop.time:200|ms
          web.shop.time:5|ms|@0.5
          web.blog.time:0.7|h
          web.a.b.time:1|c
          queue.mail.in:2|c
          my.queue.mail.out.x:2|c
          queue.glob.in:1|c
          db.select:30|ms
          db.select:10|ms
          db.select:20|d
          size.cache:2|g
          size.cache:+1|g
          size.other:1|c
          own.a:1|c|#zone:sent
          own.b:1|c
          over.a:1|c|#zone:sent
          debug.x:1|c
          debug.t:1|ms|@0.5
          name.a-b.9:1|c
          order.a.b:1|c
          legacy.h:1|ms
          legacy.s:1|ms
          named.abc:1|c
          adjacent.a.b:1|c
          empty..x:1|c
          last:1|c
  - name: mapping-defaults
    config: |
      prometheus.exporter.statsd "e" {
        listen_udp = "${IN}"
        listen_tcp = "${IN}"
        mapping_config_path = "${DIR}/mappings.yml"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.statsd.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    files:
      mappings.yml: |
        defaults:
          observer_type: histogram
          histogram_options: {buckets: [0.02, 0.5]}
          summary_options: {quantiles: [{quantile: 0.25, error: 0.01}], max_age: 1h, age_buckets: 2}
          glob_disable_ordering: true
          ttl: 1h
        mappings:
        - {match: "order.*.*", name: general}
        - {match: "order.*.b", name: last_fixed}
        - {match: "order.a.*", name: first_fixed}
        - {match: "inherit.*", name: inherit}
        - {match: "summary.*", name: summary, observer_type: summary}
    send:
      - {sleep: 0.5}
      - tcp: |
          order.a.b:1|c
          order.x.b:1|c
          order.x.y:1|c
          unmapped:30|ms
          inherit.a:30|ms
          summary.a:30|ms
          short.a:1|c
          last:1|c
  - name: arguments
    vary: [prometheus.exporter.statsd]
    vary_except: [unixgram, event_queue_size, event_flush, 'read_buffer = 3', relay_packet, '700ms', 'cache_size = 3']
    config: |
      prometheus.exporter.statsd "e" {
        listen_udp = "${IN}"
        listen_tcp = "${IN}"
        mapping_config_path = "${DIR}/mappings.yml"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.statsd.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      // Keeps the recordings small.
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex         = "scrape_samples_scraped|dog.*|influx.*|librato.*|signal.*|m.*|statsd_metric_mapper.*|.*tags_total"
          action        = "keep"
        }
      }
    files:
      mappings.yml: |
        mappings:
        - {match: "m.*", name: mapped}
    send:
      - {sleep: 0.5}
      - tcp: |
          dog:1|c|#a:b
          influx,a=b:2|c
          librato#a=b:3|c
          signal[a=b]:4|c
          m.a:1|c
          m.a:1|c
differences:
  - summary: A StatsD sample rate that is negative, or above 1 for a timer, counts as 1. Alloy discards the sample.
    reason: The measurement is kept, and a negative rate is counted as a sample error.
    cases: [invalid-rates]
  - summary: A StatsD gauge such as `y_count` is kept when a gauge `y` exists. Alloy discards it as a conflict.
    reason: Only summaries and histograms have series with these suffixes, so the names do not collide.
    cases: [gauge-suffix]
  - summary: StatsD samples without a name or with a `__name__` tag are counted as errors, and other tags that start with `__` are kept. Alloy counts all of them as accepted but does not expose them.
    reason: No sample disappears without being counted.
    cases: [reserved-names]
  - summary: In a StatsD glob mapping, adjacent references such as `$1$2` and `$1_$2` are expanded. Alloy expands them to nothing.
    reason: An empty label merges series that the mapping is meant to distinguish.
    cases: [adjacent-references]
  - summary: The deprecated `quantiles` key of a StatsD mapping also applies without `observer_type`. Alloy then uses the default quantiles.
    reason: The setting is not ignored silently.
    cases: [legacy-quantiles]
  - summary: The StatsD exporter also exposes `statsd_exporter_udp_packet_drops_total`, which is always 0.
    reason: The standalone statsd_exporter and an earlier release have it, so their queries keep working.
