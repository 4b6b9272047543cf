//! Single sign-on and API keys, in a browser.

use muster_tests::Settings;
use muster_tests::identity_provider::{IdentityProvider, map_group};

use crate::api::console::journey;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser and pip"]
async fn console_logs_in_with_single_sign_on() {
    journey::require_tools().await;
    let mut provider = IdentityProvider::start().await;
    provider.set_person("alice", &["soc"]).await;
    provider.set_person("bob", &["sales"]).await;
    let more = "name = 'Example login'\npassword_users = ['wazuh']\n";
    let cluster = journey::cluster(provider.configure(Settings::new().single(), more)).await;
    cluster.at_newest_level().await;
    map_group(cluster.api(0), "soc", 1).await;
    let variables = [("ISSUER", provider.issuer().to_owned())];
    journey::run_with("sso.ts", &journey::addresses(&cluster), &variables, async |request: &str| {
        assert_eq!(request, "stop the provider");
        provider.stop().await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "release check, needs browser"]
async fn console_creates_and_revokes_an_api_key() {
    journey::require_tools().await;
    let mut cluster = journey::cluster(Settings::new().single()).await;
    cluster.at_newest_level().await;
    journey::run(&mut cluster, "api_keys.ts", &[]).await;
}
