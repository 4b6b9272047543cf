use muster_control::{OperatingSystem, PackageFile, Release, Shared, ShortText};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

use super::*;

fn info(arch: &str) -> AgentInfo {
    let [platform, arch] = ["debian", arch].map(|text| Some(ShortText::truncated(text)));
    AgentInfo { os: Shared::new(OperatingSystem { platform, arch, ..Default::default() }), ..AgentInfo::default() }
}

fn release() -> Upgrade {
    Upgrade::Release(Release {
        version: ShortText::truncated("v4.14.9"),
        force: false,
        kind: None,
        fallback_kind: None,
    })
}

fn packages(directory: &Path) -> Packages {
    Packages::new(
        UpgradeConfig { directory: Some(directory.to_owned()), ..UpgradeConfig::default() },
        Reloadable::default(),
    )
}

#[tokio::test]
async fn package_is_found_by_repository_path_or_file_name() {
    let directory = tempfile::tempdir().unwrap();
    let name = "wazuh_agent_v4.14.9_linux_amd64.deb.wpk";
    let get = async || packages(directory.path()).get(&release(), &info("x86_64")).await;
    let missing = get().await.unwrap_err();
    assert!(missing.contains("upgrades.directory") && missing.contains(name), "{missing}");
    std::fs::write(directory.path().join(name.replace("amd64", "x86_64")), "as reported").unwrap();
    let found = get().await.unwrap();
    assert_eq!((found.name.as_str(), &found.content[..]), (name, &b"as reported"[..]));
    std::fs::write(directory.path().join(name), "flat").unwrap();
    let found = get().await.unwrap();
    assert_eq!((found.name.as_str(), &found.content[..]), (name, &b"flat"[..]));
    assert_eq!(found.sha1, "b9c7b42de27fde88448357eef801bbafbf848468");
    let candidate = directory.path().join("linux/deb/amd64");
    std::fs::create_dir_all(&candidate).unwrap();
    std::fs::write(candidate.join(name), "in its place").unwrap();
    assert_eq!(&get().await.unwrap().content[..], b"in its place");
}

#[tokio::test]
async fn check_finds_a_package_at_any_of_its_paths() {
    let directory = tempfile::tempdir().unwrap();
    let (packages, paths) = (packages(directory.path()), ["linux/a.wpk".to_owned(), "linux/b.wpk".to_owned()]);
    let missing = packages.check(&paths).await.unwrap_err();
    assert!(missing.is_certain && missing.reason.starts_with("package linux/a.wpk not found"), "{missing:?}");
    std::fs::write(directory.path().join("b.wpk"), "b").unwrap();
    assert_eq!(packages.check(&paths).await, Ok(()));
    assert!(packages.check(&["../b.wpk".to_owned()]).await.is_err());
}

#[tokio::test]
async fn error_of_the_repository_does_not_prove_that_a_package_is_missing() {
    muster_net::install_crypto_provider();
    for (status, is_certain) in [(404, true), (403, false), (429, false), (503, false)] {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let repository = Some(format!("http://{}", listener.local_addr().unwrap()));
        let packages = Packages::new(UpgradeConfig { repository, ..UpgradeConfig::default() }, Reloadable::default());
        let server = tokio::spawn(async move {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                assert_ne!(stream.read_line(&mut head).await.unwrap(), 0);
            }
            stream.write_all(format!("HTTP/1.1 {status} No\r\nretry-after: 600\r\n\r\n").as_bytes()).await.unwrap();
        });
        let missing = packages.check(&["a.wpk".to_owned()]).await.unwrap_err();
        assert_eq!(missing.is_certain, is_certain, "{missing:?}");
        assert!(missing.reason.contains(&status.to_string()), "{missing:?}");
        server.await.unwrap();
        let again = packages.check(&["a.wpk".to_owned()]).await.unwrap_err();
        let waits = again.reason.contains("accepts requests again in");
        assert_eq!((waits, again.is_certain), ([429, 503].contains(&status), false), "Retry-After: {again:?}");
    }
}

#[tokio::test]
async fn macos_package_has_one_name_for_all_paths() {
    let directory = tempfile::tempdir().unwrap();
    let [platform, arch] = ["darwin", "arm64"].map(|text| Some(ShortText::truncated(text)));
    let os = Shared::new(OperatingSystem { platform, arch, ..Default::default() });
    let info = AgentInfo { os, ..AgentInfo::default() };
    std::fs::write(directory.path().join("wazuh_agent_v4.14.9_macos_arm64.wpk"), "mac").unwrap();
    let found = packages(directory.path()).get(&release(), &info).await.unwrap();
    assert_eq!((found.name.as_str(), &found.content[..]), ("wazuh_agent_v4.14.9_macos_arm64.pkg.wpk", &b"mac"[..]));
}

#[tokio::test]
async fn package_is_read_once_for_all_agents() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("a.wpk");
    let upgrade = Upgrade::File(PackageFile { name: ShortText::truncated("a.wpk"), installer: None });
    std::fs::write(&file, "first").unwrap();
    let packages = packages(directory.path());
    let first = packages.get(&upgrade, &AgentInfo::default()).await.unwrap();
    std::fs::write(&file, "second").unwrap();
    let second = packages.find(&upgrade, &AgentInfo::default()).expect("it is loaded").unwrap();
    assert!(Arc::ptr_eq(&first, &second));
}

#[tokio::test(start_paused = true)]
async fn package_is_cached_while_used_and_misses_expire() {
    let directory = tempfile::tempdir().unwrap();
    let upgrade = Upgrade::File(PackageFile { name: ShortText::truncated("a.wpk"), installer: None });
    let packages = packages(directory.path());
    let get = async || packages.get(&upgrade, &AgentInfo::default()).await;
    get().await.unwrap_err();
    std::fs::write(directory.path().join("a.wpk"), "first").unwrap();
    get().await.unwrap_err();
    sleep(2 * RETRY_AFTER).await;
    let first = get().await.unwrap();
    std::fs::write(directory.path().join("a.wpk"), "second").unwrap();
    sleep(3 * KEEP_FOR).await;
    assert!(Arc::ptr_eq(&first, &get().await.unwrap()), "it is sent to an agent");
    drop(first);
    for _ in 0..30 {
        sleep(KEEP_FOR / 12).await;
        assert_eq!(&get().await.unwrap().content[..], b"first");
    }
    sleep(3 * KEEP_FOR).await;
    assert_eq!(&get().await.unwrap().content[..], b"second");
}

#[tokio::test]
async fn package_path_cannot_leave_the_directory() {
    let directory = tempfile::tempdir().unwrap();
    let inner = directory.path().join("packages");
    std::fs::create_dir(&inner).unwrap();
    std::fs::write(directory.path().join("secret"), "secret").unwrap();
    for name in ["../secret", "/etc/passwd", "x/../../secret"] {
        let file = Upgrade::File(PackageFile { name: ShortText::truncated(name), installer: None });
        assert!(packages(&inner).get(&file, &info("x86_64")).await.is_err(), "{name}");
    }
    assert!(packages(&inner).get(&release(), &info("../../../x")).await.is_err());
}

/// Starts a proxy in front of a repository that answers like Wazuh's. It lists v4.14.9 with the checksum of `flat`.
async fn behind_proxy(directory: &Path, download: &'static str) -> Packages {
    muster_net::install_crypto_provider();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = Some(format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(async move {
        loop {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let (status, body) =
                match head.split(' ').nth(1).unwrap().strip_prefix("http://127.0.0.1:0/linux/deb/amd64/") {
                    Some("versions") => (200, "v4.14.90 00\r\nv4.14.9 B9C7B42DE27FDE88448357EEF801BBAFBF848468\r\n"),
                    Some("wazuh_agent_v4.14.9_linux_amd64.deb.wpk") => (200, download),
                    _ => (403, ""),
                };
            let response = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    });
    let (directory, repository) = (Some(directory.to_owned()), Some("http://127.0.0.1:0".to_owned()));
    Packages::new(UpgradeConfig { directory, repository, proxy, ..UpgradeConfig::default() }, Reloadable::default())
}

#[tokio::test]
async fn truncated_package_is_never_used() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("wazuh_agent_v4.14.9_linux_amd64.deb.wpk");
    let get = async |download| behind_proxy(directory.path(), download).await.get(&release(), &info("x86_64")).await;
    std::fs::write(&file, "fl").unwrap();
    assert_eq!(get("flat").await.unwrap().content, "flat");
    assert!(get("fla").await.unwrap_err().contains("but the repository lists"));
    std::fs::write(&file, "flat").unwrap();
    assert_eq!(get("fla").await.unwrap().content, "flat");
}

#[tokio::test]
async fn forbidden_package_is_missing_if_the_list_lacks_it() {
    let directory = tempfile::tempdir().unwrap();
    let packages = behind_proxy(directory.path(), "").await;
    for (folder, is_certain) in [("linux/deb/amd64", true), ("blocked", false)] {
        let missing = packages.check(&[format!("{folder}/wazuh_agent_v4.14.8_linux.wpk")]).await.unwrap_err();
        assert_eq!(missing.is_certain, is_certain, "{missing:?}");
    }
}
