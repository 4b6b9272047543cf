//! Finds lines of a list that never match. analysisd has no message for them.

use std::net::{Ipv4Addr, Ipv6Addr};

use muster_control::{RulesetPath, list_entry};

/// Number of keys of one list that get a warning of their own.
const SHOWN_KEYS: usize = 5;

/// Returns warnings about lines that analysisd skips or misreads.
pub(super) fn check_list(path: &RulesetPath, content: &[u8]) -> Vec<String> {
    let text = String::from_utf8_lossy(content);
    let lines = || (1_usize..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'));
    let mut warnings = Vec::new();
    let mut skipped = lines().filter(|(_, line)| list_entry(line).is_none());
    if let Some((first, _)) = skipped.next() {
        let count = 1 + skipped.count();
        warnings.push(format!(
            "etc/{path}: wazuh-analysisd skips line {first}, which is not KEY:VALUE or KEY: (such lines: {count})"
        ));
    }
    if text.starts_with('\u{feff}') {
        warnings.push(format!("etc/{path}: the byte order mark becomes part of the first key"));
    }
    let mut misread = lines().filter_map(|(number, line)| Some((number, key_fault(line)?)));
    let shown = misread.by_ref().take(SHOWN_KEYS);
    warnings.extend(shown.map(|(number, fault)| format!("etc/{path}, line {number}: {fault}")));
    if let more @ 1.. = misread.count() {
        warnings.push(format!("etc/{path}: {more} more lines have such keys"));
    }
    warnings
}

/// Returns why the key of a line is not what its author means, and the form that works.
fn key_fault(line: &str) -> Option<String> {
    let (key, _) = list_entry(line)?;
    if let Some(whole) = key_with_colons(line.trim_end()).filter(|_| !line.starts_with('"')) {
        return Some(format!("the key ends at the first colon, so it never matches; write \"{whole}\":"));
    }
    if let Some((address, bits)) = key.split_once('/')
        && let (Ok(address), Ok(bits @ 0..=32)) = (address.parse::<Ipv4Addr>(), bits.parse::<u8>())
    {
        let [a, b, c, _] = address.octets();
        let form = match bits {
            8 => format!("{a}.:"),
            16 => format!("{a}.{b}.:"),
            24 => format!("{a}.{b}.{c}.:"),
            32 => format!("{address}:"),
            _ => format!("one line for each address, or for each network of whole bytes, such as {a}.{b}.{c}.:"),
        };
        return Some(format!("a network with a mask never matches; write {form}"));
    }
    (key != key.trim() && !line.starts_with('"'))
        .then(|| format!("the blanks are part of the key, so it never matches; write {}:", key.trim()))
}

/// Returns the URL, the MAC address or the IPv6 address with which a line begins.
fn key_with_colons(line: &str) -> Option<&str> {
    if let Some((scheme, rest)) = line.split_once("://")
        && ["http", "https", "ftp"].contains(&scheme)
    {
        return Some(rest.rfind(':').map_or(line, |colon| &line[..scheme.len() + "://".len() + colon]));
    }
    let is_mac = |text: &str| {
        text.len() == 17 && text.split(':').all(|part| part.len() == 2 && part.bytes().all(|it| it.is_ascii_hexdigit()))
    };
    // The last colon is more likely to begin the value than to belong to the address.
    let mut candidates = line.rsplit_once(':').map(|(key, _)| key).into_iter().chain([line]);
    candidates.find(|key| is_mac(key) || key.parse::<Ipv6Addr>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(content: &str) -> Vec<String> {
        check_list(&"lists/a".parse().unwrap(), content.as_bytes())
    }

    #[test]
    fn skipped_lines_of_a_list_are_counted() {
        assert_eq!(check("# note\r\n\r\na:\r\n"), [""; 0]);
        assert!(check("a:\nb\nc\n")[0].ends_with("line 2, which is not KEY:VALUE or KEY: (such lines: 2)"));
        assert!(check("\u{feff}a:")[0].contains("byte order mark"));
    }

    #[test]
    fn key_that_never_matches_gets_the_form_that_works() {
        for (line, form) in [
            ("2001:db8::1:bad", "\"2001:db8::1\":"),
            ("2001:db8::1", "\"2001:db8::1\":"),
            ("198.51.100.0/24:", "198.51.100.:"),
            ("10.0.0.0/8:inside", "10.:"),
            ("203.0.113.9 :", "203.0.113.9:"),
            ("00:1A:2b:3c:4d:5e:printer", "\"00:1A:2b:3c:4d:5e\":"),
            ("https://example.com/a:phishing", "\"https://example.com/a\":"),
        ] {
            let warnings = check(&format!("first:\n{line}\r\n"));
            let is_expected =
                |warning: &str| warning.contains("line 2:") && warning.ends_with(&format!("write {form}"));
            assert!(matches!(&warnings[..], [warning] if is_expected(warning)), "{line}: {warnings:?}");
        }
        assert_eq!(
            check("203.0.113.10:\n\"2001:db8::2\":\n10.1.:a:b\n/etc/passwd:\nhome:https://example.com\n"),
            [""; 0]
        );
    }

    #[test]
    fn many_wrong_keys_are_counted() {
        let warnings = check(&"10.0.0.0/8:\n".repeat(1_000));
        assert_eq!((warnings.len(), &*warnings[SHOWN_KEYS]), (6, "etc/lists/a: 995 more lines have such keys"));
    }
}
