//! The manual as plain HTML below `/manual/`, for users without internet access.
//!
//! A file has the same path as in the repository, so the relative links of the pages work, and a reference such as
//! `docs/README.md` becomes an address by a prefix. The manual is public, and like the console's files it does not count
//! for the rate limit: pages are rendered once, and a search costs a few lookups in an index.

mod files;
mod page;
mod search;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::LazyLock;

use axum::http::{HeaderValue, StatusCode, Uri, header};
use axum::response::{IntoResponse as _, Redirect, Response};
use bytes::Bytes;
use quick_xml::escape::escape;

use crate::request::query::Query;
use crate::server::middleware::COMMON_HEADERS;
use page::{Page, Section};
use search::Index;

const CONTENTS: &str = "docs/README.md";
const TEMPLATE: &str = "console/manual.html";
const SETTINGS: &str = "deploy/muster.example.toml";

const HTML: &str = "text/html; charset=utf-8";
const SVG: &str = "image/svg+xml";

const POLICY: &str =
    "default-src 'none'; style-src 'self'; img-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";
/// A drawing contains its own styles.
const SVG_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'";

static MANUAL: LazyLock<Manual> = LazyLock::new(Manual::load);

/// Whether the path belongs to the manual.
pub(super) fn contains(path: &str) -> bool {
    path == "/manual" || path.starts_with("/manual/")
}

/// Returns the page, file or search result at this address.
pub(super) async fn serve(uri: Uri) -> Response {
    // The first request renders all pages.
    let response = tokio::task::spawn_blocking(move || MANUAL.respond(&uri)).await;
    let mut response = response.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response());
    let headers = response.headers_mut();
    let is_svg = headers.get(header::CONTENT_TYPE).is_some_and(|media_type| media_type == SVG);
    headers.extend(COMMON_HEADERS);
    headers.insert(header::CONTENT_SECURITY_POLICY, HeaderValue::from_static(if is_svg { SVG_POLICY } else { POLICY }));
    response
}

struct Manual {
    /// Media type and content, by path.
    files: BTreeMap<String, (&'static str, Bytes)>,
    template: String,
    /// Sections of the table of contents. Their links are the navigation.
    chapters: Vec<Section>,
    index: Index,
}

impl Manual {
    fn load() -> Self {
        let sources = files::all();
        let text = |path: &str| sources.get(path).map(|bytes| String::from_utf8_lossy(bytes)).unwrap_or_default();
        let render = |path: &str| Page::render(path, &text(path), |target| sources.contains_key(target));
        let mut manual = Self {
            files: BTreeMap::new(),
            template: text(TEMPLATE).into_owned(),
            chapters: render(CONTENTS).sections.into_iter().skip(1).collect(),
            index: Index::default(),
        };
        for (path, content) in sources.iter().filter(|(path, _)| *path != TEMPLATE) {
            let file = match path.rsplit('.').next() {
                Some("md") => {
                    let page = render(path);
                    let html = manual.framed(path, &page.title, "", &page.html);
                    manual.index.add(path, &page.title, page.sections);
                    (HTML, Bytes::from(html))
                }
                Some("png") => ("image/png", content.clone()),
                Some("svg") => (SVG, content.clone()),
                Some("css") => ("text/css; charset=utf-8", content.clone()),
                _ => ("text/plain; charset=utf-8", content.clone()),
            };
            manual.files.insert(path.clone(), file);
        }
        let settings = Section { text: text(SETTINGS).into_owned(), ..Section::default() };
        manual.index.add(SETTINGS, "Settings in muster.toml", vec![settings]);
        manual
    }

    fn respond(&self, uri: &Uri) -> Response {
        let html = [(header::CONTENT_TYPE, HTML)];
        match uri.path().strip_prefix("/manual/").unwrap_or_default() {
            "" => Redirect::temporary(&format!("/manual/{CONTENTS}")).into_response(),
            "search" => {
                let query = Query::parse(uri.query()).ok().and_then(|mut query| query.take("q").pop());
                let query: String = query.unwrap_or_default().chars().take(search::MAX_QUERY_CHARS).collect();
                (html, self.framed("", "Search", &query, &self.index.results(&query))).into_response()
            }
            path => match self.files.get(path) {
                Some((media_type, content)) => ([(header::CONTENT_TYPE, *media_type)], content.clone()).into_response(),
                None => {
                    let body = "<h1>Page not found</h1>\n<p>This version of the manual has no such page. Try the \
                                search, or the <a href=\"/manual/\">table of contents</a>.</p>";
                    (StatusCode::NOT_FOUND, html, self.framed("", "Page not found", "", body)).into_response()
                }
            },
        }
    }

    /// Returns a whole document. One pass fills the template, so a value may itself contain a placeholder.
    fn framed(&self, path: &str, title: &str, query: &str, body: &str) -> String {
        let mut html = String::new();
        for part in self.template.split(['{', '}']) {
            match part {
                "title" => html.push_str(&escape(title)),
                "query" => html.push_str(&escape(query)),
                "navigation" => html.push_str(&self.navigation(path)),
                "body" => html.push_str(body),
                markup => html.push_str(markup),
            }
        }
        html
    }

    /// Returns the chapters with their pages. The chapter of the current page is open.
    fn navigation(&self, current: &str) -> String {
        let mut html = String::new();
        for chapter in self.chapters.iter().filter(|chapter| !chapter.links.is_empty()) {
            let open = if chapter.links.iter().any(|link| link.target == current) { " open" } else { "" };
            _ = writeln!(html, "<details{open}><summary>{}</summary>", escape(&chapter.heading));
            for link in &chapter.links {
                let mark = if link.target == current { " aria-current=\"page\"" } else { "" };
                _ = writeln!(html, "<a href=\"/manual/{}\"{mark}>{}</a>", escape(&link.target), escape(&link.text));
            }
            html.push_str("</details>\n");
        }
        html
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_finds_the_page_of_a_common_task_first() {
        for (query, page) in [
            ("production cluster", "docs/operations/requirements.md"),
            ("move a Wazuh cluster", "docs/operations/manager-host.md"),
            ("read-only access", "docs/operations/users.md"),
            ("agent offline", "docs/guide/agent-not-connecting.md"),
            ("upgrade muster", "docs/operations/upgrade.md"),
            ("restore a backup", "docs/operations/backups.md"),
        ] {
            let found: Vec<_> = MANUAL.index.find(query).iter().map(|entry| entry.path.as_str()).collect();
            assert_eq!(found.first(), Some(&page), "{query}: {found:?}");
        }
    }

    #[test]
    fn navigation_marks_the_current_page() {
        let html = MANUAL.navigation("docs/operations/backups.md");
        assert!(html.contains("<a href=\"/manual/docs/operations/backups.md\" aria-current=\"page\">"), "{html}");
        assert!(html.contains("<details open>") && html.contains("<details>"), "{html}");
    }
}
