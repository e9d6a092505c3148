# The labels of the build_info series describe the build and the machine.
defaults:
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
cases:
  - name: types
    config: |
      prometheus.exporter.static "e" {
        text = "# HELP a_total A counter.\n# TYPE a_total counter\na_total{path=\"C:\\\\x\",text=\"a\\\"b\\nc\",empty=\"\"} 3\n# TYPE b counter\nb 1e3\n# TYPE g gauge\ng{job=\"own\",instance=\"own\"} -Inf\ng{k=\"1\"} NaN\nuntyped  { a = \"b\" , } 1.5\n# TYPE h histogram\nh_bucket{le=\"1\"} 1\nh_bucket{le=\"2.50\"} 2\nh_sum 3\nh_count 4\n# TYPE s summary\ns{quantile=\"1\"} 2\ns_sum 3\ns_count 4\n# TYPE partial summary\npartial{quantile=\"0.5\"} 1\n"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.static.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: invalid-text
    config: |
      prometheus.exporter.static "e" {
        text = "a{b=c} 1\n"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.static.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
