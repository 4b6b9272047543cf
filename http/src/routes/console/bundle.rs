//! Files of the console. `tools/console` builds them, and `make verify` checks that they match their sources.

use std::io::Write as _;
use std::sync::LazyLock;

use axum::http::{HeaderMap, HeaderValue, header};
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest as _, Sha256};

const PAGE: &str = include_str!("../../../../console/index.html");

/// Files that the page loads. Their names contain a checksum, so browsers can store them forever.
static FILES: LazyLock<[BundleFile; 3]> = LazyLock::new(|| {
    [
        BundleFile::named(
            "js",
            "text/javascript; charset=utf-8",
            include_bytes!("../../../../console/dist/console.js"),
        ),
        BundleFile::named("css", "text/css; charset=utf-8", include_bytes!("../../../../console/dist/console.css")),
        BundleFile::new("icon.svg".to_owned(), "image/svg+xml", include_bytes!("../../../../console/icon.svg")),
    ]
});

/// One file, also in compressed form.
pub(super) struct BundleFile {
    name: String,
    media_type: &'static str,
    tag: HeaderValue,
    plain: Bytes,
    compressed: Bytes,
}

impl BundleFile {
    /// Returns the file with this name.
    pub(super) fn find(name: &str) -> Option<&'static Self> {
        FILES.iter().find(|file| file.name == name)
    }

    /// Returns the page with the addresses of the nodes.
    pub(super) fn page(nodes: &str, is_quick_start: bool) -> Self {
        let [script, style, _] = &*FILES;
        let text = PAGE.replace("{script}", &script.name).replace("{style}", &style.name).replace("{nodes}", nodes);
        let text = text.replace("{quick-start}", &is_quick_start.to_string());
        Self::new("index.html".to_owned(), "text/html; charset=utf-8", text.as_bytes())
    }

    fn named(extension: &str, media_type: &'static str, content: &[u8]) -> Self {
        Self::new(format!("{}.{extension}", checksum(content)), media_type, content)
    }

    fn new(name: String, media_type: &'static str, content: &[u8]) -> Self {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        let written = encoder.write_all(content).and_then(|()| encoder.finish());
        Self {
            name,
            media_type,
            tag: HeaderValue::from_str(&format!("\"{}\"", checksum(content))).expect("hex digits in quotes"),
            plain: Bytes::copy_from_slice(content),
            compressed: written.expect("writing to memory cannot fail").into(),
        }
    }

    pub(super) fn media_type(&self) -> &'static str {
        self.media_type
    }

    pub(super) fn tag(&self) -> &HeaderValue {
        &self.tag
    }

    /// Returns the content for a client with these headers, and its encoding.
    pub(super) fn content(&self, headers: &HeaderMap) -> (Option<&'static str>, Bytes) {
        if accepts_gzip(headers) { (Some("gzip"), self.compressed.clone()) } else { (None, self.plain.clone()) }
    }
}

fn checksum(content: &[u8]) -> String {
    hex::encode(&Sha256::digest(content)[..8])
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers.get_all(header::ACCEPT_ENCODING).iter().filter_map(|value| value.to_str().ok());
    let is_gzip = |item: &str| {
        let (name, quality) = item.split_once(';').unwrap_or((item, ""));
        let weight = quality.trim().strip_prefix("q=").and_then(|weight| weight.parse::<f32>().ok());
        name.trim().eq_ignore_ascii_case("gzip") && weight != Some(0.0)
    };
    accepted.flat_map(|value| value.split(',')).any(is_gzip)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Upper limit for the first load of the console, in bytes.
    const FIRST_LOAD: usize = 300_000;

    #[test]
    fn the_page_names_files_that_exist_and_is_small() {
        let page = BundleFile::page("https://node-1:55000", false);
        let text = String::from_utf8(page.plain.to_vec()).unwrap();
        assert!(text.contains("content=\"https://node-1:55000\"") && !text.contains('{'), "{text}");
        let names: Vec<_> =
            text.split("\"/console/").skip(1).filter_map(|rest| rest.split(['"', '?']).next()).collect();
        let files: Vec<_> = names.iter().map(|name| BundleFile::find(name).expect("a file")).collect();
        assert_eq!(files.len(), 3, "{names:?}");
        let size: usize = files.iter().map(|file| file.compressed.len()).sum();
        assert!(size + page.compressed.len() < FIRST_LOAD, "{size} bytes");
        assert!(BundleFile::find("../Cargo.toml").is_none());
    }

    #[test]
    fn clients_without_gzip_get_the_plain_file() {
        let encoding = |accepted: &'static str| {
            let headers = HeaderMap::from_iter([(header::ACCEPT_ENCODING, HeaderValue::from_static(accepted))]);
            accepts_gzip(&headers)
        };
        assert!(encoding("gzip, deflate, br, zstd") && encoding("br;q=1.0, GZIP;q=0.5"));
        assert!(!encoding("identity") && !encoding("gzip;q=0") && !encoding("") && !accepts_gzip(&HeaderMap::new()));
    }
}
