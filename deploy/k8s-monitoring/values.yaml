# Makes Grafana's k8s-monitoring chart, version 4, run the collector instead of Alloy. Pass this file before your own values.
# docs/migrate/alloy.md describes the installation.

collectorCommon:
  alloy:
    image:
      # Set this to the registry that you pushed the image to.
      registry: registry.example
      repository: collector
      tag: 2.1.0

    # The collector watches its own configuration.
    configReloader:
      enabled: false

collectors:
  # Every collector with the preset `clustered` needs these settings, and does not start without them. They are not in
  # collectorCommon, where the lists would replace the volumes of presets such as `host-storage`.
  alloy-metrics:
    alloy:
      extraArgs:
        - --cluster.key-file=/etc/collector/cluster/key
      mounts:
        extra:
          - name: cluster-key
            mountPath: /etc/collector/cluster
            readOnly: true
    controller:
      volumes:
        extra:
          - name: cluster-key
            secret:
              secretName: collector-cluster-key
