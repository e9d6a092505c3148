//! The discovery mechanisms of a ScrapeConfig, and the arguments that their fields correspond to.

/// A list in a ScrapeConfig, and the component that runs its entries.
pub struct Mechanism {
    /// The name of the list, such as `dnsSDConfigs`.
    pub field: &'static str,
    pub(super) component: &'static str,
    pub(super) client: Client,
    /// The fields of an entry other than `refreshInterval` and the HTTP client settings.
    pub(super) settings: &'static [Setting],
}

/// How a mechanism connects to its service.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Client {
    /// It has no client settings.
    Fixed,
    /// With the entry's HTTP client settings.
    Http,
    /// Like `Http`, but by default with the component's own client, and with watches instead of refreshes.
    Kubernetes,
    /// With the entry's HTTP client settings, and one block for its `authenticationMethod`.
    Azure,
}

/// A field of an entry.
pub(super) struct Setting {
    pub field: &'static str,
    pub argument: &'static str,
    pub conversion: Conversion,
}

/// How the value of a field becomes that of its argument.
#[derive(Clone, Copy)]
pub(super) enum Conversion {
    Unchanged,
    /// The resource capitalizes the names of roles and schemes.
    Lowercase,
    /// A text that has another name in the component.
    Renamed(&'static [(&'static str, &'static str)]),
    /// A Prometheus duration, which can have units such as `d`.
    Duration,
    /// A reference to a key of a Secret.
    Secret,
    /// Like `Secret`, for an argument that is a plain string.
    ExposedSecret,
    /// Paths on the collector's file system.
    Files,
    /// The address of a server, which can be a socket on the collector's file system.
    Server,
    /// An object or a list of objects, whose fields are converted in turn.
    Block(&'static [Setting]),
}

const fn setting(field: &'static str, argument: &'static str, conversion: Conversion) -> Setting {
    Setting { field, argument, conversion }
}

const fn plain(field: &'static str, argument: &'static str) -> Setting {
    setting(field, argument, Conversion::Unchanged)
}

const fn secret(field: &'static str, argument: &'static str) -> Setting {
    setting(field, argument, Conversion::Secret)
}

/// A field whose argument has the same name.
const fn same(name: &'static str) -> Setting {
    plain(name, name)
}

const PORT: Setting = same("port");
const REGION: Setting = same("region");
const ROLE: Setting = setting("role", "role", Conversion::Lowercase);
const TAG_SEPARATOR: Setting = plain("tagSeparator", "tag_separator");
const ALLOW_STALE: Setting = plain("allowStale", "allow_stale");
const FILTERS: Setting = setting("filters", "filter", Conversion::Block(&[same("name"), same("values")]));
const DOCKER_HOST: Setting = setting("host", "host", Conversion::Server);
const AWS_ACCESS_KEY: Setting = setting("accessKey", "access_key", Conversion::ExposedSecret);
const AWS_ROLE: Setting = plain("roleARN", "role_arn");
const SECRET_KEY: Setting = secret("secretKey", "secret_key");

/// Every mechanism of the `ScrapeConfig` resource.
pub static MECHANISMS: &[Mechanism] = &[
    Mechanism {
        field: "azureSDConfigs",
        component: "discovery.azure",
        client: Client::Azure,
        settings: &[
            same("environment"),
            plain("authenticationMethod", "authentication_method"),
            plain("subscriptionID", "subscription_id"),
            plain("tenantID", "tenant_id"),
            plain("clientID", "client_id"),
            secret("clientSecret", "client_secret"),
            plain("resourceGroup", "resource_group"),
            PORT,
        ],
    },
    Mechanism {
        field: "consulSDConfigs",
        component: "discovery.consul",
        client: Client::Http,
        settings: &[
            setting("server", "server", Conversion::Server),
            plain("pathPrefix", "path_prefix"),
            secret("tokenRef", "token"),
            same("datacenter"),
            same("namespace"),
            same("partition"),
            setting("scheme", "scheme", Conversion::Lowercase),
            same("services"),
            same("tags"),
            plain("nodeMeta", "node_meta"),
            same("filter"),
            plain("healthFilter", "health_filter"),
            TAG_SEPARATOR,
            ALLOW_STALE,
        ],
    },
    Mechanism {
        field: "digitalOceanSDConfigs",
        component: "discovery.digitalocean",
        client: Client::Http,
        settings: &[PORT],
    },
    Mechanism {
        field: "dnsSDConfigs",
        component: "discovery.dns",
        client: Client::Fixed,
        settings: &[same("names"), same("type"), PORT],
    },
    Mechanism {
        field: "dockerSDConfigs",
        component: "discovery.docker",
        client: Client::Http,
        settings: &[
            DOCKER_HOST,
            plain("hostNetworkingHost", "host_networking_host"),
            plain("matchFirstNetwork", "match_first_network"),
            FILTERS,
            PORT,
        ],
    },
    Mechanism {
        field: "dockerSwarmSDConfigs",
        component: "discovery.dockerswarm",
        client: Client::Http,
        settings: &[DOCKER_HOST, ROLE, FILTERS, PORT],
    },
    Mechanism {
        field: "ec2SDConfigs",
        component: "discovery.ec2",
        client: Client::Http,
        settings: &[REGION, AWS_ACCESS_KEY, SECRET_KEY, AWS_ROLE, FILTERS, PORT],
    },
    Mechanism {
        field: "eurekaSDConfigs",
        component: "discovery.eureka",
        client: Client::Http,
        settings: &[same("server")],
    },
    Mechanism {
        field: "fileSDConfigs",
        component: "discovery.file",
        client: Client::Fixed,
        settings: &[setting("files", "files", Conversion::Files)],
    },
    Mechanism {
        field: "gceSDConfigs",
        component: "discovery.gce",
        client: Client::Fixed,
        settings: &[same("project"), same("zone"), same("filter"), TAG_SEPARATOR, PORT],
    },
    Mechanism {
        field: "hetznerSDConfigs",
        component: "discovery.hetzner",
        client: Client::Http,
        settings: &[ROLE, plain("labelSelector", "label_selector"), PORT],
    },
    Mechanism {
        field: HTTP_FIELD,
        component: "discovery.http",
        client: Client::Http,
        settings: &[same("url")],
    },
    Mechanism {
        field: "ionosSDConfigs",
        component: "discovery.ionos",
        client: Client::Http,
        settings: &[plain("datacenterID", "datacenter_id"), PORT],
    },
    Mechanism {
        field: "kubernetesSDConfigs",
        component: "discovery.kubernetes",
        client: Client::Kubernetes,
        settings: &[
            ROLE,
            plain("apiServer", "api_server"),
            setting(
                "namespaces",
                "namespaces",
                Conversion::Block(&[same("names"), plain("ownNamespace", "own_namespace")]),
            ),
            setting("selectors", "selectors", Conversion::Block(&[ROLE, same("label"), same("field")])),
            setting("attachMetadata", "attach_metadata", Conversion::Block(&[same("node")])),
        ],
    },
    Mechanism {
        field: "kumaSDConfigs",
        component: "discovery.kuma",
        client: Client::Http,
        settings: &[
            same("server"),
            plain("clientID", "client_id"),
            setting("fetchTimeout", "fetch_timeout", Conversion::Duration),
        ],
    },
    Mechanism {
        field: "lightSailSDConfigs",
        component: "discovery.lightsail",
        client: Client::Http,
        settings: &[REGION, same("endpoint"), AWS_ACCESS_KEY, SECRET_KEY, AWS_ROLE, PORT],
    },
    Mechanism {
        field: "linodeSDConfigs",
        component: "discovery.linode",
        client: Client::Http,
        settings: &[REGION, TAG_SEPARATOR, PORT],
    },
    Mechanism {
        field: "nomadSDConfigs",
        component: "discovery.nomad",
        client: Client::Http,
        settings: &[same("server"), same("namespace"), REGION, ALLOW_STALE, TAG_SEPARATOR],
    },
    Mechanism {
        field: "openstackSDConfigs",
        component: "discovery.openstack",
        client: Client::Http,
        settings: &[
            ROLE,
            REGION,
            plain("identityEndpoint", "identity_endpoint"),
            same("username"),
            same("userid"),
            secret("password", "password"),
            plain("domainName", "domain_name"),
            plain("domainID", "domain_id"),
            plain("projectName", "project_name"),
            plain("projectID", "project_id"),
            plain("applicationCredentialName", "application_credential_name"),
            plain("applicationCredentialId", "application_credential_id"),
            secret("applicationCredentialSecret", "application_credential_secret"),
            plain("allTenants", "all_tenants"),
            setting("availability", "availability", Conversion::Lowercase),
            PORT,
        ],
    },
    Mechanism {
        field: "ovhcloudSDConfigs",
        component: "discovery.ovhcloud",
        client: Client::Fixed,
        settings: &[
            plain("applicationKey", "application_key"),
            secret("applicationSecret", "application_secret"),
            secret("consumerKey", "consumer_key"),
            same("endpoint"),
            setting(
                "service",
                "service",
                Conversion::Renamed(&[("VPS", "vps"), ("DedicatedServer", "dedicated_server")]),
            ),
        ],
    },
    Mechanism {
        field: "puppetDBSDConfigs",
        component: "discovery.puppetdb",
        client: Client::Http,
        settings: &[same("url"), same("query"), plain("includeParameters", "include_parameters"), PORT],
    },
    Mechanism {
        field: "scalewaySDConfigs",
        component: "discovery.scaleway",
        client: Client::Http,
        settings: &[
            plain("accessKey", "access_key"),
            SECRET_KEY,
            plain("projectID", "project_id"),
            ROLE,
            plain("apiURL", "api_url"),
            same("zone"),
            plain("nameFilter", "name_filter"),
            plain("tagsFilter", "tags_filter"),
            PORT,
        ],
    },
];

const HTTP_FIELD: &str = "httpSDConfigs";

impl Mechanism {
    /// Returns the mechanism of a list.
    pub fn of_field(field: &str) -> Option<&'static Self> {
        MECHANISMS.iter().find(|mechanism| mechanism.field == field)
    }

    /// Whether this is HTTP discovery, for which Alloy defines the job names and the default interval.
    pub fn is_http(&self) -> bool {
        self.field == HTTP_FIELD
    }

    /// Whether entries have HTTP client settings.
    pub fn has_client(&self) -> bool {
        self.client != Client::Fixed
    }

    /// Whether entries have this field, apart from the HTTP client settings.
    pub fn reads(&self, field: &str) -> bool {
        let is_interval = field == "refreshInterval" && self.client != Client::Kubernetes;
        is_interval || self.settings.iter().any(|setting| setting.field == field)
    }
}
