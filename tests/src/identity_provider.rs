//! An OpenID Connect provider on a loopback address: `oidc-provider-mock`, run by `tests/clients/identity_provider.py`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use reqwest::{Certificate, Client, Url, redirect};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::receivers::certificate::TestCertificate;
use crate::{Api, Settings};

/// Timeout for the start of the provider, and for each request to it.
const TIMEOUT: Duration = Duration::from_secs(60);

const CLIENT_SECRET: &str = "secret+of/the=client&";

/// A running provider. It accepts any client id and redirect URI, and requires PKCE. It ends when it is dropped.
#[derive(Debug)]
pub struct IdentityProvider {
    process: Child,
    issuer: String,
    certificate: Option<TestCertificate>,
    http: Client,
}

impl IdentityProvider {
    /// Starts a provider without TLS, for a public client.
    ///
    /// # Panics
    /// If the provider does not start. The other methods panic if it does not respond.
    pub async fn start() -> Self {
        Self::launch(None).await
    }

    /// Starts a provider with TLS that requires a client secret.
    pub async fn start_confidential() -> Self {
        Self::launch(Some(TestCertificate::new())).await
    }

    async fn launch(certificate: Option<TestCertificate>) -> Self {
        muster_net::install_crypto_provider();
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut install = Command::new(tests.join("../tools/python-clients"));
        let installed = install.arg("tests/clients/identity_provider.txt").output().await.expect("the script starts");
        assert!(installed.status.success(), "{}", String::from_utf8_lossy(&installed.stderr));
        let packages = String::from_utf8(installed.stdout).expect("the path is UTF-8");

        let mut python = Command::new("python3");
        python.arg(tests.join("clients/identity_provider.py")).env("PYTHONPATH", packages.trim());
        let mut http = Client::builder().no_proxy().redirect(redirect::Policy::none()).timeout(TIMEOUT);
        if let Some(path) = certificate.as_ref().map(TestCertificate::path) {
            python.arg(&path).arg(path.with_extension("key")).arg(CLIENT_SECRET);
            let pem = std::fs::read(&path).expect("the certificate was saved");
            http = http.tls_certs_only([Certificate::from_pem(&pem).expect("the certificate is valid")]);
        }
        python.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut process = python.spawn().expect("Python starts");
        let mut lines = BufReader::new(process.stdout.take().expect("the output is piped")).lines();
        let line = tokio::time::timeout(TIMEOUT, lines.next_line()).await.expect("the provider starts in time");
        let issuer = line.ok().flatten().expect("the provider prints its issuer");
        Self { process, issuer, certificate, http: http.build().expect("the client configuration is valid") }
    }

    /// Returns the issuer, such as `http://127.0.0.1:40000`.
    pub fn issuer(&self) -> &str {
        &self.issuer
    }

    /// Returns the table `[api.oidc]` for this provider. More keys can be appended.
    pub fn config(&self) -> String {
        let mut table = format!("[api.oidc]\nissuer = {:?}\nclient_id = \"muster\"\n", self.issuer);
        if let Some(certificate) = &self.certificate {
            let secret = certificate.write("client-secret", &format!("{CLIENT_SECRET}\r\n"));
            table += &format!("ca_file = {:?}\nclient_secret_file = {secret:?}\n", certificate.path());
        }
        table
    }

    /// Adds [`IdentityProvider::config`] and the lines `more` to the settings of a cluster.
    pub fn configure(&self, settings: Settings, more: &str) -> Settings {
        let config: toml::Table = (self.config() + more).parse().expect("the lines are TOML");
        settings.with("api.oidc", config["api"]["oidc"].clone())
    }

    /// Adds or changes a person. The name is both `sub` and `preferred_username`.
    pub async fn set_person(&self, name: &str, groups: &[&str]) {
        self.set_claims(name, json!({"preferred_username": name, "groups": groups})).await;
    }

    /// Adds or changes a person with these claims.
    pub async fn set_claims(&self, subject: &str, claims: Value) {
        self.put(&format!("/users/{subject}"), claims).await;
    }

    /// Logs a person in, as a browser does. Returns the address to which the provider redirects.
    pub async fn authorize(&self, authorization_url: &str, subject: &str) -> Url {
        let request = self.http.post(authorization_url).header("content-type", "application/x-www-form-urlencoded");
        let response = request.body(format!("sub={subject}")).send().await.expect("the provider responds");
        let location = response.headers().get("location").and_then(|value| value.to_str().ok()?.parse().ok());
        location.unwrap_or_else(|| panic!("the provider does not redirect: {response:?}"))
    }

    /// Revokes the tokens of a person, as a provider does when it disables the person.
    pub async fn disable(&self, subject: &str) {
        let response = self.http.post(format!("{}/users/{subject}/revoke-tokens", self.issuer)).send().await;
        response.and_then(reqwest::Response::error_for_status).expect("the provider accepts the request");
    }

    /// Replaces the key that signs ID tokens.
    pub async fn rotate_key(&self) {
        self.put("/test/key", json!({})).await;
    }

    /// Replaces the faults of the provider. The fields are `claims`, which override those of all ID tokens, and the
    /// flags `ignores_pkce`, `hides_keys` and `is_unavailable`. `token_response` overrides fields of this response.
    /// `secret_in` is `body`, or `plain header` for a provider that does not decode the secret.
    pub async fn set_faults(&self, faults: Value) {
        self.put("/test/faults", faults).await;
    }

    /// Returns the number of requests for a path.
    pub async fn requests(&self, path: &str) -> u64 {
        let response = self.http.get(format!("{}/test/requests", self.issuer)).send().await;
        let counts: Value = response.expect("the provider responds").json().await.expect("the body is JSON");
        counts[path].as_u64().unwrap_or(0)
    }

    /// Ends the process.
    pub async fn stop(&mut self) {
        self.process.kill().await.expect("the process runs");
    }

    async fn put(&self, path: &str, body: Value) {
        let response = self.http.put(format!("{}{path}", self.issuer)).json(&body).send().await;
        response.and_then(reqwest::Response::error_for_status).expect("the provider accepts the request");
    }
}

/// Gives a role to the members of a group at the provider.
///
/// # Panics
/// If a request fails.
pub async fn map_group(api: &Api, group: &str, role: u64) {
    let rule = json!({"name": format!("sso-{group}"), "rule": {"MATCH": {"groups": group}}});
    let rule = api.post("/security/rules", rule).await.expect("the node responds").items().remove(0);
    let link = format!("/security/roles/{role}/rules?rule_ids={}", rule["id"]);
    api.post(&link, json!({})).await.expect("the node responds").success();
}
