//! Hides the parts of configured URLs that can hold a credential: the login, the path, the query and the fragment.

use toml::{Table, Value};

const HIDDEN: &str = "[secret]";

/// Key whose URL is public: its check refuses a login and a query, and every token from the provider contains it.
const ISSUER: &str = "issuer";

/// Hides the credentials in all URLs of a valid configuration.
pub(super) fn hide_in_table(table: &mut Table) {
    for_each_url(table, &mut |key, url| {
        if key != ISSUER {
            *url = without_credentials(url);
        }
    });
}

/// Hides the credentials of the URLs that an error quotes from the text of a configuration.
pub(super) fn hide_in_message(message: &mut String, config: &str) {
    let mut urls = Vec::new();
    for_each_url(&mut config.parse::<Table>().unwrap_or_default(), &mut |_, url| urls.push(url.clone()));
    // One URL may be the start of another one.
    urls.sort_by_key(|url| std::cmp::Reverse(url.len()));
    for url in urls {
        let shown = without_credentials(&url);
        *message = message.replace(&format!("{url:?}"), &format!("{shown:?}")).replace(&url, &shown);
    }
}

fn for_each_url(table: &mut Table, visit: &mut dyn FnMut(&str, &mut String)) {
    fn walk(key: &str, value: &mut Value, visit: &mut dyn FnMut(&str, &mut String)) {
        match value {
            Value::String(text) if text.contains("://") => visit(key, text),
            Value::Array(items) => items.iter_mut().for_each(|item| walk(key, item, visit)),
            Value::Table(table) => for_each_url(table, visit),
            _ => {}
        }
    }
    table.iter_mut().for_each(|(key, value)| walk(key, value, visit));
}

/// Returns the scheme, host and port of a URL, which may be malformed.
fn without_credentials(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return HIDDEN.to_owned() };
    // A password may contain any separator, so the host is unknown.
    if url.contains('@') {
        return format!("{scheme}://{HIDDEN}");
    }
    match rest.find(['/', '\\', '?', '#', ';']) {
        Some(end) if &rest[end..] != "/" => format!("{scheme}://{}{HIDDEN}", &rest[..=end]),
        _ => url.to_owned(),
    }
}
