# A separate chart, because Helm cannot install a chart's crds/ directory conditionally.
apiVersion: v2
name: crds
version: 0.0.0
