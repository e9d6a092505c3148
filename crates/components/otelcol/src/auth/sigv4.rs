//! `otelcol.auth.sigv4`: AWS Signature Version 4 request signing.

use component::ClassifiedError;
use net::{CloudAuthConfig, HttpUrl, RoleSession, SigV4Config};
use syntax::Block;

use super::{Authenticate, Client, RequestAuthenticator};
use crate::output::DebugMetrics;

/// Signs the requests of exporters with AWS Signature Version 4. Receivers cannot use this component.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct Arguments {
    /// AWS region to sign for. Defaults to the region in the endpoint's hostname, then to the region from the
    /// environment.
    pub region: String,
    /// AWS service to sign for. Defaults to the service in the endpoint's hostname, then to `aps` (Amazon
    /// Managed Service for Prometheus).
    pub service: String,
    /// An IAM role to assume before signing requests.
    #[syntax(block)]
    pub assume_role: AssumeRole,
    /// Has no effect: the component's own metrics have no high-cardinality labels.
    #[syntax(block, ignored)]
    pub debug_metrics: DebugMetrics,
}

/// An IAM role to assume before signing requests.
#[derive(Block, Clone, Debug, Default, PartialEq)]
pub struct AssumeRole {
    /// ARN of the role. If empty, no role is assumed.
    pub arn: String,
    /// Name of the role session. Defaults to a name that contains the current time.
    pub session_name: String,
    /// Region of the AWS Security Token Service endpoint. Defaults to `region`.
    pub sts_region: String,
}

/// The `otelcol.auth.sigv4` component.
pub struct SigV4;

impl Authenticate for SigV4 {
    const NAME: &'static str = "otelcol.auth.sigv4";
    type Arguments = Arguments;

    fn client(arguments: &Arguments) -> Result<Client, ClassifiedError> {
        let Arguments { region, service, assume_role, .. } = arguments;
        let signing = <SigV4Config as Block>::defaults().map(|defaults| SigV4Config {
            region: region.clone(),
            role_arn: assume_role.arn.clone(),
            session_name: assume_role.session_name.clone(),
            service_name: service.clone(),
            ..defaults
        });
        let mut client = Client::default();
        client.cloud.sigv4 = signing;
        client.http.further.session = RoleSession { region: assume_role.sts_region.clone() };
        Ok(client)
    }

    fn server(_: &Arguments) -> Result<Box<dyn RequestAuthenticator>, ClassifiedError> {
        Err("this handler supports only exporters; receivers can use otelcol.auth.basic or \
             otelcol.auth.bearer"
            .into())
    }
}

/// Hostname prefixes of AWS endpoints and their services (`signingroundtripper.go` in OpenTelemetry's
/// `sigv4authextension`). The region is the second label of the hostname.
const SERVICES: [(&str, &str); 5] = [
    ("aps-workspaces", "aps"),
    ("search-", "es"),
    ("logs", "logs"),
    ("xray", "xray"),
    ("monitoring", "monitoring"),
];

/// Infers the service and region from the endpoint's hostname, unless they are configured.
pub(crate) fn for_endpoint(cloud: &CloudAuthConfig, url: &HttpUrl) -> CloudAuthConfig {
    let mut cloud = cloud.clone();
    let host = url.parsed().host_str().unwrap_or_default();
    let service = SERVICES.iter().find(|(prefix, _)| host.starts_with(prefix));
    if let (Some(signing), Some((_, service))) = (&mut cloud.sigv4, service) {
        let region = host.split('.').nth(1).unwrap_or_default();
        for (setting, inferred) in [(&mut signing.service_name, *service), (&mut signing.region, region)] {
            if setting.is_empty() {
                setting.push_str(inferred);
            }
        }
    }
    cloud
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_and_region_are_inferred_from_hostname() {
        for (source, host, expected) in [
            ("", "xray.eu-west-1.amazonaws.com", ("xray", "eu-west-1")),
            ("region = \"a\"", "search-shop.eu-west-1.es.amazonaws.com", ("es", "a")),
            ("service = \"osis\"", "logs.us-east-2.amazonaws.com", ("osis", "us-east-2")),
            ("", "other.example", ("", "")),
        ] {
            let client = SigV4::client(&syntax::decode_str(source, &syntax::Scope::new()).unwrap()).unwrap();
            let signing =
                for_endpoint(&client.cloud, &format!("https://{host}").parse().unwrap()).sigv4.unwrap();
            assert_eq!((&*signing.service_name, &*signing.region), expected);
        }
    }
}
