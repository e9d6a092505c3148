# The preset's configuration follows the values.
# has: names = ["shop", "stock"]
# has: external_labels = {"cluster" = "north \"1\"", "shard" = "2"}
# has: scrape_interval = "15s"
# warns: generate a new key each time
preset: cluster
rbac:
  namespaces: [shop, stock]
alloy:
  configMap:
    externalLabels:
      cluster: north "1"
      shard: 2
