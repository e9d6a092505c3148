# Clustering configured as for Alloy's chart, with TLS instead of a shared key, on the host network.
# has: replicas: 3
# has: - --cluster.enabled
# has: --cluster.join-addresses=test-collector-cluster
# has: - "--cluster.enable-tls"
# has: hostNetwork: true
# has: serviceName: test-collector-cluster
# has: appProtocol: "tcp"
# lacks: status.podIP
# lacks: podManagementPolicy
# lacks: cluster-key
controller:
  type: statefulset
  replicas: 3
  parallelRollout: false
  hostNetwork: true
  dnsPolicy: ClusterFirstWithHostNet
alloy:
  clustering:
    enabled: true
  extraArgs:
    - --cluster.enable-tls
    - --cluster.tls-ca-path=/tls/ca.crt
    - --cluster.tls-cert-path=/tls/tls.crt
    - --cluster.tls-key-path=/tls/tls.key
    - --cluster.advertise-interfaces=all
