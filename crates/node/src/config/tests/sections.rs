//! Sections whose keys depend on each other.

use super::*;
use crate::failure::Failure;
use crate::serve::files;

#[test]
fn wrong_backup_settings_name_their_key() {
    let parse = |text: &str| parse(&format!("{MINIMAL}[backup]\n{text}")).map(|config| config.backup);
    assert!(parse("enabled = false").unwrap().is_none());
    let default = parse("").unwrap().unwrap();
    assert!(default.generates_key && !default.lacks_key && default.directory.ends_with("backups"), "{default:?}");
    assert_eq!(parse("directory = 'b'").unwrap().unwrap().directory, Path::new("/etc/muster/b"));
    for (text, expected) in [
        ("directory = 'b'\nkeep = 0", "backup.keep = 0: must be at least 1"),
        ("directory = 'b'\ninterval = '0s'", "backup.interval = 0ms: must be at least 1s"),
        ("directory = 'b'\nrecipients = ['AGE-SECRET-KEY-1XYZ']", "recipient 1 is a private key"),
    ] {
        let error = parse(text).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("XYZ"), "{error}");
    }
}

#[test]
fn wrong_oidc_value_is_named_by_its_key() {
    let check = |issuer: &str, more: &str| {
        parse(&format!("{MINIMAL}[api.oidc]\nissuer = {issuer:?}\nclient_id = 'muster'\n{more}"))
    };
    assert!(check("https://a.example/realms/b", "").is_ok() && check("http://127.0.0.1:1", "").is_ok());
    for (issuer, more, key) in [
        ("", "", "issuer"),
        ("http://a.example", "", "issuer"),
        ("https://a.example ", "", "issuer"),
        ("https://a.example/.well-known/openid-configuration", "", "issuer"),
        ("https://a.example", "scopes = [\"profile email\"]", "scopes"),
        ("https://a.example", "login_lifetime = \"13h\"", "login_lifetime"),
        ("https://a.example", "password_users = []", "password_users"),
        ("https://a.example", "password_users = ['sso/alice']", "password_users"),
        ("https://a.example", "ca_file = \"ca.pem\"", "ca_file"),
        ("https://a.example", "client_secret_file = \"secret\"", "client_secret_file"),
        ("https://a.example", "proxy = 'b:3128'", "proxy"),
        ("https://a.example", "proxy = 'http://b'\nproxy_password_file = 'p'", "proxy_user"),
        ("https://a.example", "proxy = 'http://b'\nproxy_user = 'u'\nproxy_password_file = 'p'", "proxy_password_file"),
    ] {
        let error = check(issuer, more)
            .map_err(Failure::from)
            .and_then(|config| files::oidc(&config.api.oidc.unwrap()))
            .unwrap_err()
            .to_string();
        assert!(error.starts_with(&format!("api.oidc.{key} ")), "{error}");
    }
}

#[test]
fn wrong_proxy_is_refused_without_showing_its_password() {
    let checked = |keys: &str| {
        let text = format!("{MINIMAL}[[notify.webhooks]]\nname = 'a'\nurl = 'https://a'\nformat = 'slack'\n{keys}");
        parse(&text).map(|config| config.notify.webhooks[0].clone()).map_err(|error| error.to_string())
    };
    let source = checked("proxy = 'http://[::1]:3128/'\nproxy_user = 'u'\nproxy_password_file = 'p'").unwrap();
    assert_eq!(source.proxy.as_deref(), Some("http://[::1]:3128"));
    assert_eq!(source.proxy_password_file, Some("/etc/muster/p".into()));
    for (keys, expected) in [
        ("proxy = 'http://u:hidden@proxy:3128'", "set proxy_user and proxy_password_file"),
        ("proxy = 'proxy:3128'", "expected http://HOST:PORT"),
        ("proxy = 'socks5://proxy:1080'", "expected http://HOST:PORT"),
        ("proxy = 'http://proxy/hidden.pac'", "expected http://HOST:PORT"),
        ("proxy = 'http://proxy'\nproxy_user = 'u:hidden'", "colon"),
        ("proxy = 'http://proxy'\nproxy_user = 'u'", "required with proxy_user"),
        ("proxy = 'http://proxy'\nproxy_password_file = 'p'", "required with proxy_password_file"),
        ("proxy_user = 'u'\nproxy_password_file = 'p'", "required with a login"),
    ] {
        let error = checked(keys).unwrap_err();
        assert!(error.contains(expected) && !error.contains("hidden"), "{keys}: {error}");
    }
}
