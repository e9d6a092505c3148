//! Vault authentication with a cloud identity. The cloud provider issues a proof of identity, which Vault
//! verifies. The request formats are documented under each method's "Login" in
//! <https://developer.hashicorp.com/vault/api-docs/auth>.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use component::ClassifiedError;
use http::Request;
use http::request::Builder;
use http_body_util::Full;
use net::{
    Client, ClientOptions, CloudAuthConfig, Environment, GoogleIamConfig, HttpClientConfig, SigV4Config,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};
use syntax::{Block, Secret};

/// The address of the instance metadata service in all three clouds.
const METADATA_ADDRESS: &str = "169.254.169.254";
/// <https://cloud.google.com/iam/docs/reference/credentials/rest/v1/projects.serviceAccounts/signJwt>
const GOOGLE_SIGNER: &str = "https://iamcredentials.googleapis.com";
const GOOGLE_SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
/// The lifetime of a signed JWT. Vault rejects lifetimes above 15 minutes unless the role allows them.
const JWT_LIFETIME: Duration = Duration::from_secs(600);
/// The Azure metadata API version that Vault's own client uses.
const AZURE_VERSION: &str = "2021-05-01";
/// The STS request that Vault sends on the collector's behalf.
const GET_CALLER_IDENTITY: &str = "Action=GetCallerIdentity&Version=2011-06-15";
/// The region of the global STS endpoint, which Vault uses by default.
const GLOBAL_REGION: &str = "us-east-1";
/// The timeout for requests to a cloud provider.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Authenticates as an AWS IAM role or user, or as an EC2 instance.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "AuthAws::validate")]
pub struct AuthAws {
    /// Authentication type: `iam` to use the credentials from the AWS credential chain, or `ec2` to use the
    /// instance identity.
    #[syntax(required, name = "type")]
    pub kind: String,
    /// Region of the STS endpoint that Vault calls. Used only with the `iam` type.
    #[syntax(default = "us-east-1")]
    pub region: String,
    /// Vault role to log in with. If empty, Vault uses the role named after the IAM principal or the
    /// instance's image.
    pub role: String,
    /// Value of Vault's `iam_server_id_header_value`, which binds the signed request to that server. Used
    /// only with the `iam` type.
    pub iam_server_id_header: String,
    /// Proof of the instance identity to send with the `ec2` type: `pkcs7` or `identity`.
    #[syntax(default = "pkcs7")]
    pub ec2_signature_type: String,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "aws")]
    pub mount_path: String,
}

/// Authenticates with the managed identity of an Azure machine.
#[derive(Block, Clone, Debug, PartialEq)]
pub struct AuthAzure {
    /// Vault role to log in with.
    #[syntax(required)]
    pub role: String,
    /// Resource (audience) to request the managed identity's token for.
    #[syntax(default = "https://management.azure.com/")]
    pub resource_url: String,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "azure")]
    pub mount_path: String,
}

/// Authenticates as a Google Compute Engine instance or a Google Cloud service account.
#[derive(Block, Clone, Debug, PartialEq)]
#[syntax(validate = "AuthGcp::validate")]
pub struct AuthGcp {
    /// Vault role to log in with.
    #[syntax(required)]
    pub role: String,
    /// Authentication type: `gce` for the instance or `iam` for a service account.
    #[syntax(required, name = "type")]
    pub kind: String,
    /// Email address of the service account. Required with the `iam` type.
    pub iam_service_account: String,
    /// Mount path of the authentication method in Vault.
    #[syntax(default = "gcp")]
    pub mount_path: String,
}

/// The cloud provider endpoints that issue proofs of identity.
pub(super) struct CloudProviders {
    /// The environment, which can override the endpoints as in the providers' SDKs.
    environment: Environment,
    google_signer: String,
    /// The component's data directory.
    dir: PathBuf,
}

impl CloudProviders {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { environment: Environment::from_process(), google_signer: GOOGLE_SIGNER.to_owned(), dir }
    }

    fn metadata_base_url(&self, variable: &str) -> String {
        let address = self.environment.get(variable).unwrap_or_else(|| METADATA_ADDRESS.to_owned());
        let address = address.trim_end_matches('/');
        if address.contains("://") { address.to_owned() } else { format!("http://{address}") }
    }

    async fn fetch_text(
        &self,
        request: Builder,
        body: String,
        cloud: &CloudAuthConfig,
    ) -> Result<String, ClassifiedError> {
        let environment = self.environment.clone();
        let options = ClientOptions { environment, google_scope: GOOGLE_SCOPE, ..ClientOptions::default() };
        let config = HttpClientConfig { follow_redirects: false, ..HttpClientConfig::default() };
        let client = Client::with_cloud_auth(&config, cloud, options).map_err(|error| error.to_string())?;
        let request = request.body(Full::new(Bytes::from(body))).map_err(|error| error.to_string())?;
        let response = client.fetch(request, REQUEST_TIMEOUT).await.map_err(net::classified)?;
        Ok(String::from_utf8_lossy(&response.body).into_owned())
    }

    async fn fetch_metadata(&self, request: Builder) -> Result<String, ClassifiedError> {
        let result = self.fetch_text(request, String::new(), &CloudAuthConfig::default()).await;
        result.map_err(|error| error.context("failed to query the instance metadata"))
    }

    /// Returns the instance's nonce. It is stored on disk, because Vault requires the nonce of the first
    /// login for every later one, even after a restart.
    async fn nonce(&self) -> Result<String, ClassifiedError> {
        let file = self.dir.join("nonce");
        if let Some(stored) = tokio::fs::read_to_string(&file).await.ok().filter(|stored| !stored.is_empty())
        {
            return Ok(stored);
        }
        let nonce = format!("{:032x}", rand::random::<u128>());
        let written = async {
            let mut builder = tokio::fs::DirBuilder::new();
            #[cfg(unix)]
            builder.mode(0o700);
            builder.recursive(true).create(&self.dir).await?;
            tokio::fs::write(&file, &nonce).await
        };
        written.await.map_err(|error| {
            net::classified(error).context(format_args!("failed to write {}", file.display()))
        })?;
        Ok(nonce)
    }
}

fn parse_json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_default()
}

impl AuthAws {
    fn validate(&self) -> Result<(), String> {
        match (&*self.kind, &*self.ec2_signature_type) {
            ("ec2" | "iam", "pkcs7" | "identity") => Ok(()),
            ("ec2" | "iam", other) => {
                Err(format!("unrecognized ec2_signature_type {other:?}; use pkcs7 or identity"))
            }
            (other, _) => Err(format!("unrecognized type {other:?}; use iam or ec2")),
        }
    }

    pub(super) async fn proof(&self, clouds: &CloudProviders) -> Result<Value, ClassifiedError> {
        let mut proof =
            if self.kind == "iam" { self.iam_proof(clouds).await? } else { self.ec2_proof(clouds).await? };
        if !self.role.is_empty() {
            proof["role"] = self.role.clone().into();
        }
        Ok(proof)
    }

    /// Builds a signed STS request for Vault to send. Vault learns the identity but not the secret key.
    async fn iam_proof(&self, clouds: &CloudProviders) -> Result<Value, ClassifiedError> {
        let region = if self.region.is_empty() { GLOBAL_REGION } else { &self.region };
        let url = match region {
            GLOBAL_REGION => "https://sts.amazonaws.com/".to_owned(),
            china_region if china_region.starts_with("cn-") => {
                format!("https://sts.{china_region}.amazonaws.com.cn/")
            }
            other => format!("https://sts.{other}.amazonaws.com/"),
        };
        let mut request =
            Request::post(&url).header("content-type", "application/x-www-form-urlencoded; charset=utf-8");
        if !self.iam_server_id_header.is_empty() {
            request = request.header("x-vault-aws-iam-server-id", self.iam_server_id_header.as_bytes());
        }
        let request = request.body(Full::new(Bytes::from(GET_CALLER_IDENTITY)));
        let request = request.map_err(|error| format!("region or iam_server_id_header: {error}"))?;
        let config = SigV4Config {
            region: region.to_owned(),
            access_key: String::new(),
            secret_key: Secret::default(),
            profile: String::new(),
            role_arn: String::new(),
            external_id: String::new(),
            session_name: String::new(),
            tags: Default::default(),
            use_fips_sts_endpoint: false,
            service_name: "sts".to_owned(),
        };
        let options = ClientOptions { environment: clouds.environment.clone(), ..ClientOptions::default() };
        let request = net::aws_signed(request, &config, &options).await?;
        let headers = request.headers().iter();
        let headers: BTreeMap<_, _> = headers
            .map(|(name, value)| (name.as_str(), [String::from_utf8_lossy(value.as_bytes())]))
            .collect();
        Ok(json!({
            "iam_http_request_method": "POST",
            "iam_request_url": STANDARD.encode(url),
            "iam_request_headers": STANDARD.encode(json!(headers).to_string()),
            "iam_request_body": STANDARD.encode(GET_CALLER_IDENTITY),
        }))
    }

    async fn ec2_proof(&self, clouds: &CloudProviders) -> Result<Value, ClassifiedError> {
        let base = clouds.metadata_base_url("AWS_EC2_METADATA_SERVICE_ENDPOINT");
        let token_request = Request::put(format!("{base}/latest/api/token"));
        // If no IMDSv2 token is available, query the metadata without one.
        let token =
            clouds.fetch_metadata(token_request.header("x-aws-ec2-metadata-token-ttl-seconds", "60")).await;
        let part = |name: &str| {
            let request = Request::get(format!("{base}/latest/dynamic/instance-identity/{name}"));
            clouds.fetch_metadata(match &token {
                Ok(token) => request.header("x-aws-ec2-metadata-token", token.trim()),
                Err(_) => request,
            })
        };
        let mut proof = match &*self.ec2_signature_type {
            "identity" => {
                let document = STANDARD.encode(part("document").await?);
                json!({ "identity": document, "signature": part("signature").await? })
            }
            _ => json!({ "pkcs7": part("pkcs7").await?.trim() }),
        };
        proof["nonce"] = clouds.nonce().await?.into();
        Ok(proof)
    }
}

impl AuthAzure {
    pub(super) async fn proof(&self, clouds: &CloudProviders) -> Result<Value, ClassifiedError> {
        let base = clouds.metadata_base_url("AZURE_POD_IDENTITY_AUTHORITY_HOST");
        let fetch = |path: &str, extra_query: &str| {
            let url = format!("{base}/metadata/{path}?api-version={AZURE_VERSION}{extra_query}");
            clouds.fetch_metadata(Request::get(url).header("metadata", "true"))
        };
        let resource = format!("&resource={}", utf8_percent_encode(&self.resource_url, NON_ALPHANUMERIC));
        let token = parse_json(&fetch("identity/oauth2/token", &resource).await?);
        let machine = parse_json(&fetch("instance", "").await?);
        let machine = &machine["compute"];
        Ok(json!({
            "role": self.role,
            "jwt": token["access_token"].as_str().ok_or("the instance metadata response contains no access token")?,
            "vm_name": machine["name"],
            "vmss_name": machine["vmScaleSetName"],
            "subscription_id": machine["subscriptionId"],
            "resource_group_name": machine["resourceGroupName"],
        }))
    }
}

impl AuthGcp {
    fn validate(&self) -> Result<(), String> {
        match &*self.kind {
            "iam" if self.iam_service_account.is_empty() => {
                Err("iam_service_account must be provided when type is iam".to_owned())
            }
            "gce" | "iam" => Ok(()),
            other => Err(format!("unrecognized type {other:?}; use gce or iam")),
        }
    }

    pub(super) async fn proof(
        &self,
        clouds: &CloudProviders,
        server: &str,
    ) -> Result<Value, ClassifiedError> {
        let claim = if self.kind == "iam" {
            self.service_account_jwt(clouds).await?
        } else {
            self.instance_jwt(clouds, server).await?
        };
        Ok(json!({ "role": self.role, "jwt": claim.trim() }))
    }

    async fn instance_jwt(&self, clouds: &CloudProviders, server: &str) -> Result<String, ClassifiedError> {
        let audience = format!("{}/vault/{}", server.trim_end_matches('/'), self.role);
        let url = format!(
            "{}/computeMetadata/v1/instance/service-accounts/default/identity?audience={}&format=full",
            clouds.metadata_base_url("GCE_METADATA_HOST"),
            utf8_percent_encode(&audience, NON_ALPHANUMERIC)
        );
        clouds.fetch_metadata(Request::get(url).header("metadata-flavor", "Google")).await
    }

    async fn service_account_jwt(&self, clouds: &CloudProviders) -> Result<String, ClassifiedError> {
        let account = &self.iam_service_account;
        let expires_at =
            (SystemTime::now() + JWT_LIFETIME).duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let claim = json!({ "aud": format!("vault/{}", self.role), "sub": account, "exp": expires_at });
        let url = format!("{}/v1/projects/-/serviceAccounts/{account}:signJwt", clouds.google_signer);
        let request = Request::post(url).header("content-type", "application/json");
        let google =
            CloudAuthConfig { google_iam: Some(GoogleIamConfig::default()), ..CloudAuthConfig::default() };
        let response =
            clouds.fetch_text(request, json!({ "payload": claim.to_string() }).to_string(), &google).await?;
        let signed = parse_json(&response)["signedJwt"].as_str().map(str::to_owned);
        signed.ok_or_else(|| format!("Google returned no signed JWT for {account}").into())
    }
}

#[cfg(test)]
mod tests {
    use testkit::server::{Server, build_response};

    use super::*;

    /// Mocks the three clouds, responding only to requests that follow their documentation.
    async fn clouds(dir: &std::path::Path) -> (Server, CloudProviders) {
        let server = Server::start(|request| {
            let has_header =
                |name, value: &str| request.headers().get(name).is_some_and(|stored| stored == value);
            let (path, query) = (request.uri().path(), request.uri().query().unwrap_or_default());
            let (is_aws, is_azure) =
                (has_header("x-aws-ec2-metadata-token", "t"), has_header("metadata", "true"));
            let is_google = has_header("metadata-flavor", "Google");
            let body = match path.rsplit('/').next().unwrap() {
                "token" if request.method() == "PUT" => "t".to_owned(),
                part @ ("pkcs7" | "document" | "signature") if is_aws => part.to_owned(),
                "token" if is_azure || is_google => {
                    json!({ "access_token": "a", "token_type": "Bearer", "expires_in": 3600 }).to_string()
                }
                "instance" if is_azure => json!({ "compute": { "name": "vm" } }).to_string(),
                "identity" if is_google => query.to_owned(),
                "me@p:signJwt" if has_header("authorization", "Bearer a") => {
                    let result: Value = serde_json::from_slice(request.body()).unwrap();
                    json!({ "signedJwt": result["payload"] }).to_string()
                }
                _ => return build_response(401, ""),
            };
            build_response(200, body)
        })
        .await;
        let environment = Environment::from_pairs([
            ("AWS_EC2_METADATA_SERVICE_ENDPOINT", &*server.url("")),
            ("AZURE_POD_IDENTITY_AUTHORITY_HOST", &*server.url("")),
            ("GCE_METADATA_HOST", &*server.address().to_string()),
        ]);
        let clouds = CloudProviders { environment, google_signer: server.url(""), dir: dir.join("vault") };
        (server, clouds)
    }

    #[tokio::test]
    async fn aws_ec2_proof_has_identity_and_stable_nonce() {
        let dir = tempfile::tempdir().unwrap();
        let (_server, clouds) = clouds(dir.path()).await;
        let auth = |kind: &str, signature: &str| AuthAws {
            kind: kind.to_owned(),
            region: String::new(),
            role: "r".to_owned(),
            iam_server_id_header: String::new(),
            ec2_signature_type: signature.to_owned(),
            mount_path: String::new(),
        };
        let first = auth("ec2", "pkcs7").proof(&clouds).await.unwrap();
        let nonce = first["nonce"].as_str().unwrap();
        assert_eq!(first, json!({ "role": "r", "pkcs7": "pkcs7", "nonce": nonce }));
        assert_eq!(
            auth("ec2", "identity").proof(&clouds).await.unwrap(),
            json!({ "role": "r", "identity": "ZG9jdW1lbnQ=", "signature": "signature", "nonce": nonce })
        );
    }

    #[tokio::test]
    async fn aws_iam_proof_is_signed_request_without_secret_key() {
        let environment = Environment::from_pairs([
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "hunter2"),
            ("AWS_SESSION_TOKEN", "session"),
        ]);
        let clouds = CloudProviders { environment, google_signer: String::new(), dir: PathBuf::new() };
        for (region, host) in
            [("us-east-1", "sts.amazonaws.com"), ("eu-west-3", "sts.eu-west-3.amazonaws.com")]
        {
            let body = format!("type = \"iam\"\nregion = {region:?}\niam_server_id_header = \"vault\"");
            let auth: AuthAws = syntax::decode_str(&body, &syntax::Scope::new()).unwrap();
            let proof = auth.proof(&clouds).await.unwrap();
            let part = |name: &str| {
                String::from_utf8(STANDARD.decode(proof[name].as_str().unwrap()).unwrap()).unwrap()
            };
            assert_eq!(part("iam_request_url"), format!("https://{host}/"));
            assert_eq!(part("iam_request_body"), GET_CALLER_IDENTITY);
            assert!(!part("iam_request_headers").contains("hunter2") && proof.get("nonce").is_none());
            let headers = parse_json(&part("iam_request_headers"));
            assert_eq!(headers["x-vault-aws-iam-server-id"], json!(["vault"]));
            let signed = format!(
                "/{region}/sts/aws4_request, SignedHeaders=content-type;host;x-amz-date;x-amz-security-token;\
                 x-vault-aws-iam-server-id, Signature="
            );
            assert!(headers["authorization"][0].as_str().unwrap().contains(&signed), "{headers}");
        }
    }

    #[tokio::test]
    async fn azure_and_gcp_proofs_contain_tokens() {
        let dir = tempfile::tempdir().unwrap();
        let (_server, clouds) = clouds(dir.path()).await;
        let (role, mount_path) = ("r".to_owned(), String::new());
        let azure = AuthAzure { role: role.clone(), resource_url: "x".to_owned(), mount_path: String::new() };
        let proof = azure.proof(&clouds).await.unwrap();
        assert_eq!([&proof["role"], &proof["jwt"], &proof["vm_name"]], ["r", "a", "vm"]);

        let machine =
            AuthGcp { role, kind: "gce".to_owned(), iam_service_account: "me@p".to_owned(), mount_path };
        let proof = machine.proof(&clouds, "http://v/").await.unwrap();
        assert_eq!(proof["jwt"], "audience=http%3A%2F%2Fv%2Fvault%2Fr&format=full");
        let account = AuthGcp { kind: "iam".to_owned(), ..machine };
        let claim = parse_json(account.proof(&clouds, "").await.unwrap()["jwt"].as_str().unwrap());
        assert_eq!([&claim["aud"], &claim["sub"]], ["vault/r", "me@p"]);
    }
}
