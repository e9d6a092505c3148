# Entries of ScrapeConfigs with every field of each discovery mechanism, and the arguments that correspond to the Operator's configuration for them.
# No entry is run. The Secret `login` has the user `me` and the password `hunter2`.
- field: azureSDConfigs
  entry:
    environment: AzureChinaCloud
    authenticationMethod: OAuth
    subscriptionID: subscription
    tenantID: tenant
    clientID: client
    clientSecret: &password {name: login, key: password}
    resourceGroup: group
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.azure {
      environment = "AzureChinaCloud"
      subscription_id = "subscription"
      resource_group = "group"
      port = 1
      refresh_interval = "168h"
      oauth {
        tenant_id = "tenant"
        client_id = "client"
        client_secret = "hunter2"
      }
    }

- field: azureSDConfigs
  entry: {authenticationMethod: ManagedIdentity, subscriptionID: subscription, tenantID: unused, clientID: client}
  expected: |
    discovery.azure {
      subscription_id = "subscription"
      managed_identity { client_id = "client" }
    }

- field: azureSDConfigs
  entry: {authenticationMethod: SDK, subscriptionID: subscription, tenantID: tenant}
  expected: |
    discovery.azure {
      subscription_id = "subscription"
      sdk_auth { tenant_id = "tenant" }
    }

- field: azureSDConfigs
  entry: {authenticationMethod: WorkloadIdentity, subscriptionID: subscription, tenantID: unused}
  expected: |
    discovery.azure {
      subscription_id = "subscription"
      workload_identity { }
    }

- field: consulSDConfigs
  entry:
    server: 127.0.0.1:1
    pathPrefix: /prefix
    tokenRef: *password
    datacenter: east
    namespace: shop
    partition: part
    scheme: HTTPS
    services: [web]
    tags: [blue]
    nodeMeta: {rack: a}
    filter: catalog
    healthFilter: health
    tagSeparator: ";"
    allowStale: false
    refreshInterval: 1w
  expected: |
    discovery.consul {
      server = "127.0.0.1:1"
      path_prefix = "/prefix"
      token = "hunter2"
      datacenter = "east"
      namespace = "shop"
      partition = "part"
      scheme = "https"
      services = ["web"]
      tags = ["blue"]
      node_meta = {rack = "a"}
      filter = "catalog"
      health_filter = "health"
      tag_separator = ";"
      allow_stale = false
      refresh_interval = "168h"
    }

- field: digitalOceanSDConfigs
  entry:
    port: 1
    authorization: {credentials: *password}
    refreshInterval: 1w
  expected: |
    discovery.digitalocean {
      port = 1
      refresh_interval = "168h"
      authorization {
        type = "Bearer"
        credentials = "hunter2"
      }
    }

- field: dnsSDConfigs
  entry:
    names: [a.test]
    type: AAAA
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.dns {
      names = ["a.test"]
      type = "AAAA"
      port = 1
      refresh_interval = "168h"
    }

- field: dockerSDConfigs
  entry:
    host: http://127.0.0.1:1
    hostNetworkingHost: node
    matchFirstNetwork: false
    port: 1
    filters: [{name: label, values: [a, b]}]
    refreshInterval: 1w
  expected: |
    discovery.docker {
      host = "http://127.0.0.1:1"
      host_networking_host = "node"
      match_first_network = false
      port = 1
      refresh_interval = "168h"
      filter {
        name = "label"
        values = ["a", "b"]
      }
    }

- field: dockerSwarmSDConfigs
  entry:
    host: http://127.0.0.1:1
    role: Tasks
    port: 1
    filters: [{name: label, values: [a, b]}]
    refreshInterval: 1w
  expected: |
    discovery.dockerswarm {
      host = "http://127.0.0.1:1"
      role = "tasks"
      port = 1
      refresh_interval = "168h"
      filter {
        name = "label"
        values = ["a", "b"]
      }
    }

- field: ec2SDConfigs
  entry:
    region: east
    accessKey: &user {name: login, key: user}
    secretKey: *password
    roleARN: role
    port: 1
    filters: [{name: label, values: [a, b]}]
    refreshInterval: 1w
  expected: |
    discovery.ec2 {
      region = "east"
      access_key = "me"
      secret_key = "hunter2"
      role_arn = "role"
      port = 1
      refresh_interval = "168h"
      filter {
        name = "label"
        values = ["a", "b"]
      }
    }

- field: eurekaSDConfigs
  entry:
    server: http://127.0.0.1:1
    basicAuth: {username: *user, password: *password}
    refreshInterval: 1w
  expected: |
    discovery.eureka {
      server = "http://127.0.0.1:1"
      refresh_interval = "168h"
      basic_auth {
        username = "me"
        password = "hunter2"
      }
    }

- field: fileSDConfigs
  entry:
    files: [/targets/*.json]
    refreshInterval: 1w
  expected: |
    discovery.file {
      files = ["/targets/*.json"]
      refresh_interval = "168h"
    }

- field: gceSDConfigs
  entry:
    project: shop
    zone: east
    filter: running
    tagSeparator: ";"
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.gce {
      project = "shop"
      zone = "east"
      filter = "running"
      tag_separator = ";"
      port = 1
      refresh_interval = "168h"
    }

- field: hetznerSDConfigs
  entry:
    role: Hcloud
    labelSelector: a=b
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.hetzner {
      role = "hcloud"
      label_selector = "a=b"
      port = 1
      refresh_interval = "168h"
    }

- field: httpSDConfigs
  entry:
    url: http://127.0.0.1:1/list
    proxyUrl: http://127.0.0.1:1/
    proxyConnectHeader: {Key: [*password]}
    followRedirects: false
    oauth2: {clientId: {secret: *user}, clientSecret: *password, tokenUrl: "http://127.0.0.1:1/token", proxyUrl: "http://127.0.0.1:2/"}
    refreshInterval: 1w
  expected: |
    discovery.http {
      url = "http://127.0.0.1:1/list"
      proxy_url = "http://127.0.0.1:1/"
      proxy_connect_header = {Key = ["hunter2"]}
      follow_redirects = false
      refresh_interval = "168h"
      oauth2 {
        client_id = "me"
        client_secret = "hunter2"
        token_url = "http://127.0.0.1:1/token"
        proxy_url = "http://127.0.0.1:2/"
      }
    }

- field: ionosSDConfigs
  entry:
    datacenterID: east
    port: 1
    enableHTTP2: false
    refreshInterval: 1w
  expected: |
    discovery.ionos {
      datacenter_id = "east"
      port = 1
      enable_http2 = false
      refresh_interval = "168h"
    }

- field: kubernetesSDConfigs
  entry:
    role: EndpointSlice
    apiServer: http://127.0.0.1:1
    namespaces: {names: [shop], ownNamespace: false}
    selectors: [{role: Pod, label: a=b, field: c=d}]
    attachMetadata: {node: true}
  expected: |
    discovery.kubernetes {
      role = "endpointslice"
      api_server = "http://127.0.0.1:1"
      namespaces { names = ["shop"] }
      selectors {
        role = "pod"
        label = "a=b"
        field = "c=d"
      }
      attach_metadata { node = true }
    }

- field: kumaSDConfigs
  entry:
    server: http://127.0.0.1:1
    clientID: client
    fetchTimeout: 1d
    refreshInterval: 1w
  expected: |
    discovery.kuma {
      server = "http://127.0.0.1:1"
      client_id = "client"
      fetch_timeout = "24h"
      refresh_interval = "168h"
    }

- field: lightSailSDConfigs
  entry:
    region: east
    endpoint: http://127.0.0.1:1
    accessKey: *user
    secretKey: *password
    roleARN: role
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.lightsail {
      region = "east"
      endpoint = "http://127.0.0.1:1"
      access_key = "me"
      secret_key = "hunter2"
      role_arn = "role"
      port = 1
      refresh_interval = "168h"
    }

- field: linodeSDConfigs
  entry:
    region: east
    tagSeparator: ";"
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.linode {
      region = "east"
      tag_separator = ";"
      port = 1
      refresh_interval = "168h"
    }

- field: nomadSDConfigs
  entry:
    server: http://127.0.0.1:1
    namespace: shop
    region: east
    allowStale: false
    tagSeparator: ";"
    refreshInterval: 1w
  expected: |
    discovery.nomad {
      server = "http://127.0.0.1:1"
      namespace = "shop"
      region = "east"
      allow_stale = false
      tag_separator = ";"
      refresh_interval = "168h"
    }

- field: openstackSDConfigs
  entry:
    role: LoadBalancer
    region: east
    identityEndpoint: http://127.0.0.1:1
    username: name
    userid: id
    password: *password
    domainName: domain
    domainID: domain-id
    projectName: project
    projectID: project-id
    applicationCredentialName: credential
    applicationCredentialId: credential-id
    applicationCredentialSecret: *user
    allTenants: true
    availability: Internal
    port: 1
    tlsConfig: {serverName: keystone, minVersion: TLS13}
    refreshInterval: 1w
  expected: |
    discovery.openstack {
      role = "loadbalancer"
      region = "east"
      identity_endpoint = "http://127.0.0.1:1"
      username = "name"
      userid = "id"
      password = "hunter2"
      domain_name = "domain"
      domain_id = "domain-id"
      project_name = "project"
      project_id = "project-id"
      application_credential_name = "credential"
      application_credential_id = "credential-id"
      application_credential_secret = "me"
      all_tenants = true
      availability = "internal"
      port = 1
      refresh_interval = "168h"
      tls_config {
        server_name = "keystone"
        min_version = "TLS13"
      }
    }

- field: ovhcloudSDConfigs
  entry:
    applicationKey: key
    applicationSecret: *password
    consumerKey: *user
    endpoint: ovh-ca
    service: DedicatedServer
    refreshInterval: 1w
  expected: |
    discovery.ovhcloud {
      application_key = "key"
      application_secret = "hunter2"
      consumer_key = "me"
      endpoint = "ovh-ca"
      service = "dedicated_server"
      refresh_interval = "168h"
    }

- field: puppetDBSDConfigs
  entry:
    url: http://127.0.0.1:1
    query: resources
    includeParameters: true
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.puppetdb {
      url = "http://127.0.0.1:1"
      query = "resources"
      include_parameters = true
      port = 1
      refresh_interval = "168h"
    }

- field: scalewaySDConfigs
  entry:
    accessKey: SCW00000000000000000
    secretKey: *password
    projectID: shop
    role: Baremetal
    apiURL: http://127.0.0.1:1
    zone: nl-ams-1
    nameFilter: web
    tagsFilter: [blue]
    port: 1
    refreshInterval: 1w
  expected: |
    discovery.scaleway {
      access_key = "SCW00000000000000000"
      secret_key = "hunter2"
      project_id = "shop"
      role = "baremetal"
      api_url = "http://127.0.0.1:1"
      zone = "nl-ams-1"
      name_filter = "web"
      tags_filter = ["blue"]
      port = 1
      refresh_interval = "168h"
    }
