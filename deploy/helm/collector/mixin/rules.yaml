# Recording rules; see README.md.
groups:
  - name: collector_recording
    rules:
      - record: cluster_namespace_job:collector_samples_scraped:rate5m
        expr: sum by (cluster, namespace, job) (rate(prometheus_forwarded_samples_total[5m]))
      - record: cluster_namespace_job:collector_samples_sent:rate5m
        expr: sum by (cluster, namespace, job) (rate(prometheus_remote_storage_samples_total[5m]))
      - record: cluster_namespace_job:collector_cluster_held_keys:sum
        expr: sum by (cluster, namespace, job, cluster_name) (collector_cluster_held_keys)
      - record: cluster_namespace_job:collector_cluster_held_keys:max_over_mean
        expr: |
          max by (cluster, namespace, job, cluster_name) (collector_cluster_held_keys)
            / (avg by (cluster, namespace, job, cluster_name) (collector_cluster_held_keys) > 0)
