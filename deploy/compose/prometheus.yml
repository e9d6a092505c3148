# Prometheus only receives remote writes. The collectors scrape the targets.
global: {}
