# Each target becomes an `up` series of a scrape of the mock server, with `__name` labels renamed to `sd_name`.
defaults:
  with:
    EXPOSE: |
      declare "expose" {
        argument "targets" { }
        discovery.relabel "expose" {
          targets = argument.targets.value
          rule {
            action = "labelmap"
            regex = "__(.+)"
            replacement = "sd_$1"
          }
          rule {
            action = "labeldrop"
            regex = "__.+"
          }
          rule {
            target_label = "__address__"
            replacement = "${SERVER}"
          }
        }
        prometheus.scrape "s" {
          targets = discovery.relabel.expose.output
          scrape_interval = "1s"
          scrape_timeout = "950ms"
          metric_name_validation_scheme = "utf8"
          forward_to = [prometheus.relabel.up.receiver]
        }
        prometheus.relabel "up" {
          forward_to = [prometheus.remote_write.w.receiver]
          rule {
            source_labels = ["__name__"]
            regex = "up"
            action = "keep"
          }
        }
        prometheus.remote_write "w" {
          endpoint {
            url = "http://${SINK}/api/v1/write"
            queue_config { batch_send_deadline = "100ms" }
          }
        }
      }
  quiet: 6
cases:
  - name: responses
    config: |-
      discovery.http "groups" {
        url = "http://${SERVER}/groups"
        refresh_interval = "90s"
      }
      expose "groups" { targets = discovery.http.groups.targets }
      discovery.http "charset" {
        url = "http://${SERVER}/charset"
        refresh_interval = "90s"
      }
      expose "charset" { targets = discovery.http.charset.targets }
      discovery.http "latin" {
        url = "http://${SERVER}/latin"
        refresh_interval = "90s"
      }
      expose "latin" { targets = discovery.http.latin.targets }
      discovery.http "text" {
        url = "http://${SERVER}/text"
        refresh_interval = "90s"
      }
      expose "text" { targets = discovery.http.text.targets }
      discovery.http "created" {
        url = "http://${SERVER}/created"
        refresh_interval = "90s"
      }
      expose "created" { targets = discovery.http.created.targets }
      discovery.http "null_group" {
        url = "http://${SERVER}/null_group"
        refresh_interval = "90s"
      }
      expose "null_group" { targets = discovery.http.null_group.targets }
      discovery.http "unknown" {
        url = "http://${SERVER}/unknown"
        refresh_interval = "90s"
      }
      expose "unknown" { targets = discovery.http.unknown.targets }
      discovery.http "own_url" {
        url = "http://${SERVER}/own_url"
        refresh_interval = "90s"
      }
      expose "own_url" { targets = discovery.http.own_url.targets }
      discovery.http "moved" {
        url = "http://${SERVER}/moved"
        refresh_interval = "90s"
      }
      expose "moved" { targets = discovery.http.moved.targets }
      ${EXPOSE}
    serve:
      - path: /groups
        record: [Accept, X-Prometheus-Refresh-Interval-Seconds]
        headers: {Content-Type: application/json}
        body:
          json:
            - targets: ['a:1', b]
              labels: {env: prod, __meta_x: '1', __metrics_path__: /p, empty: '', job: own}
            - targets: ['c:1']
            - targets: []
              labels: {x: '1'}
            - labels: {x: '2'}
            - targets: ['d:1']
              labels: {__address__: group, instance: é}
            - targets: ['e:1']
              labels: null
            - targets: ['']
              labels: {'no': address}
      - path: /charset
        headers: {Content-Type: Application/JSON; charset="UTF-8"}
        body:
          json:
            - targets: [a]
      - path: /latin
        headers: {Content-Type: application/json; charset=latin1}
        body:
          json:
            - targets: [a]
      - path: /text
        headers: {Content-Type: text/plain}
        body:
          json:
            - targets: [a]
      - path: /created
        status: 201
        headers: {Content-Type: application/json}
        body:
          json:
            - targets: [a]
      - path: /null_group
        headers: {Content-Type: application/json}
        body:
          json:
            - null
            - targets: [a]
      - path: /unknown
        headers: {Content-Type: application/json}
        body:
          json:
            - targets: [a]
              x: 1
      - path: /own_url
        headers: {Content-Type: application/json}
        body:
          json:
            - targets: [a]
              labels: {__meta_url: own}
      - path: /moved
        status: 302
        headers: {Location: /charset}
