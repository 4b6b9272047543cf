//! Tests of package names and refusals.

use super::*;
use crate::agent::StoredInfo;
use crate::base::Shared;

fn system(platform: &str, arch: &str) -> OperatingSystem {
    let [platform, arch] = [platform, arch].map(|text| Some(ShortText::truncated(text)));
    OperatingSystem { platform, arch, ..OperatingSystem::default() }
}

fn release(force: bool) -> Release {
    Release { version: ShortText::truncated("v4.14.9"), force, kind: None, fallback_kind: None }
}

#[test]
fn a_package_has_the_usual_installer_unless_the_operator_names_one() {
    let info = |platform| AgentInfo { os: Shared::new(system(platform, "x86_64")), ..AgentInfo::default() };
    let file = |installer: Option<&str>| {
        let installer = installer.map(ShortText::truncated);
        Upgrade::File(PackageFile { name: ShortText::truncated("custom.wpk"), installer })
    };
    for upgrade in [Upgrade::Release(release(false)), file(None)] {
        assert_eq!(["debian", "windows"].map(|name| upgrade.installer(&info(name))), ["upgrade.sh", "upgrade.bat"]);
    }
    assert_eq!(file(Some("own.sh")).installer(&info("windows")), "own.sh");
}

#[test]
fn each_platform_has_a_package_of_its_own_or_none() {
    for (platform, path) in [
        ("ubuntu", Some("linux/deb/amd64/wazuh_agent_v4.14.9_linux_amd64.deb.wpk")),
        ("rhel", Some("linux/rpm/x86_64/wazuh_agent_v4.14.9_linux_x86_64.rpm.wpk")),
        ("windows", Some("windows/wazuh_agent_v4.14.9_windows.wpk")),
        ("darwin", Some("macos/pkg/intel64/wazuh_agent_v4.14.9_macos_intel64.pkg.wpk")),
        ("sunos", None),
    ] {
        assert_eq!(release(false).path_for(&system(platform, "x86_64")).as_deref(), path, "{platform}");
    }
    let rpm = Release { kind: Some(PackageKind::Rpm), ..release(false) };
    assert!(rpm.path_for(&system("debian", "aarch64")).is_some_and(|path| path.ends_with("aarch64.rpm.wpk")));
    assert_eq!(release(false).path_for(&OperatingSystem::default()), None, "the agent has not reported its system");
    assert_eq!(
        release(false).path_for(&system("debian", "../../x?")),
        None,
        "the architecture is not part of a valid path"
    );
}

#[test]
fn official_name_comes_before_the_reported_one() {
    for (platform, arch, expected) in [
        ("debian", "x86_64", &["linux/deb/amd64/*linux_amd64.deb", "linux/deb/x86_64/*linux_x86_64.deb"][..]),
        ("ubuntu", "aarch64", &["linux/deb/arm64/*linux_arm64.deb", "linux/deb/aarch64/*linux_aarch64.deb"]),
        ("debian", "i386", &["linux/deb/i386/*linux_i386.deb"]),
        ("rocky", "aarch64", &["linux/rpm/aarch64/*linux_aarch64.rpm"]),
        (
            "darwin",
            "x86_64",
            &[
                "macos/pkg/intel64/*macos_intel64.pkg",
                "macos/x86_64/pkg/*macos_x86_64",
                "macos/x86_64/pkg/*macos_x86_64.pkg",
                "macos/pkg/x86_64/*macos_x86_64.pkg",
            ],
        ),
        (
            "darwin",
            "arm64",
            &["macos/pkg/arm64/*macos_arm64.pkg", "macos/arm64/pkg/*macos_arm64", "macos/arm64/pkg/*macos_arm64.pkg"],
        ),
    ] {
        let expected: Vec<_> = expected.iter().map(|path| path.replace('*', "wazuh_agent_v4.14.9_") + ".wpk").collect();
        assert_eq!(release(false).paths_for(&system(platform, arch)), expected);
    }
    let info = AgentInfo { os: Shared::new(system("debian", "x86_64")), ..AgentInfo::default() };
    let is_named = |arch| {
        Upgrade::Release(release(false)).has_package_named(&format!("wazuh_agent_v4.14.9_linux_{arch}.deb.wpk"), &info)
    };
    assert_eq!(["amd64", "x86_64", "arm64"].map(is_named), [true, true, false]);
}

#[test]
fn oldest_packages_name_the_distribution() {
    let release = Release { version: ShortText::truncated("v3.3.1"), ..release(false) };
    for (platform, path) in [
        ("ubuntu", "ubuntu/16.04/x86_64/wazuh_agent_v3.3.1_ubuntu_16.04_x86_64.wpk"),
        ("centos", "centos/16/x86_64/wazuh_agent_v3.3.1_centos_16_x86_64.wpk"),
    ] {
        let [major, minor] = ["16", "04"].map(|text| Some(ShortText::truncated(text)));
        let paths = release.paths_for(&OperatingSystem { major, minor, ..system(platform, "x86_64") });
        assert_eq!(paths, [path, "linux/x86_64/wazuh_agent_v3.3.1_linux_x86_64.wpk"]);
    }
}

#[test]
fn old_releases_have_one_linux_package_and_none_for_macos() {
    for (version, platform, path) in [
        ("v4.2.4", "debian", Some("linux/x86_64/wazuh_agent_v4.2.4_linux_x86_64.wpk")),
        ("v4.8.2", "rhel", Some("linux/x86_64/wazuh_agent_v4.8.2_linux_x86_64.wpk")),
        ("v4.9.0", "rhel", Some("linux/rpm/x86_64/wazuh_agent_v4.9.0_linux_x86_64.rpm.wpk")),
        ("v4.2.4", "windows", Some("windows/wazuh_agent_v4.2.4_windows.wpk")),
        ("v4.3.0", "darwin", Some("macos/x86_64/pkg/wazuh_agent_v4.3.0_macos_x86_64.wpk")),
        ("v4.2.4", "darwin", None),
    ] {
        let release = Release { version: ShortText::truncated(version), ..release(false) };
        assert_eq!(release.path_for(&system(platform, "x86_64")).as_deref(), path, "{version} {platform}");
    }
}

#[test]
fn macos_upgrade_requires_its_feature_level() {
    let refusal = |version: &str, level| {
        let os = Shared::new(system("darwin", "arm64"));
        let info = AgentInfo { version: Some(ShortText::truncated(version)), os, ..AgentInfo::default() };
        Upgrade::Release(release(false)).refusal(&StoredInfo::from(info), level)
    };
    assert_eq!(refusal("Wazuh v4.3.0", FeatureLevel::WAZUH_COMPATIBILITY), None);
    assert_eq!(refusal("Wazuh v4.2.7", FeatureLevel::WAZUH_COMPATIBILITY), Some(Refusal::TooOldToUpgrade));
    assert_eq!(refusal("Wazuh v4.3.0", FeatureLevel::SECURITY_HARDENING), Some(Refusal::NoPackage));
}

#[test]
fn wazuh_5_agent_is_not_downgraded_to_4() {
    let refusal = |version: &str| {
        let version = Some(ShortText::truncated(version));
        let info = AgentInfo { version, os: Shared::new(system("debian", "x86_64")), ..AgentInfo::default() };
        Upgrade::Release(release(true)).refusal(&StoredInfo::from(info), FeatureLevel::FLEET_MAINTENANCE)
    };
    assert_eq!(refusal("Wazuh v5.0.0"), Some(Refusal::NotOlder));
    assert_eq!(refusal("Wazuh v4.15.0"), None);
}

#[test]
fn same_or_newer_agent_is_upgraded_only_if_forced() {
    let refusal = |version: Option<&str>, platform: &str, force| {
        let os = Shared::new(system(platform, "x86_64"));
        let info = AgentInfo { version: version.map(ShortText::truncated), os, ..AgentInfo::default() };
        Upgrade::Release(release(force)).refusal(&StoredInfo::from(info), FeatureLevel::FIRST)
    };
    assert_eq!(refusal(Some("Wazuh v4.14.7"), "debian", false), None);
    assert_eq!(refusal(Some("Wazuh v4.14.9"), "debian", false), Some(Refusal::NotOlder));
    assert_eq!(refusal(Some("Wazuh v4.15.0"), "debian", true), None);
    assert_eq!(refusal(Some("Wazuh v2.1.1"), "debian", true), Some(Refusal::TooOldToUpgrade));
    assert_eq!(refusal(None, "debian", true), Some(Refusal::UnknownVersion));
    assert_eq!(refusal(Some("Wazuh v4.14.7"), "aix", true), Some(Refusal::NoPackage));
}
