# fails: alloy.listenScheme: HTTPS requires --cluster.enable-tls
alloy:
  listenScheme: HTTPS
