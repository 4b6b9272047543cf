//! Checks the links in all Markdown files, and the pages that code, alert rules and deployment files name.
//! Links to other sites are not checked, so the tests need no network.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use crate::workspace::root;

/// Returns the path and content of each text file that Git does not ignore.
fn text_files() -> Vec<(PathBuf, String)> {
    let arguments = ["ls-files", "-z", "--cached", "--others", "--exclude-standard"];
    let output = Command::new("git").current_dir(root()).args(arguments).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let names = String::from_utf8(output.stdout).unwrap();
    let paths = names.split_terminator('\0').map(|name| root().join(name));
    paths.filter_map(|path| fs::read_to_string(&path).ok().map(|text| (path, text))).collect()
}

fn is_page(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

/// Returns the targets of the links and images of a page, except those on other sites.
fn links(page: &str) -> Vec<String> {
    let targets = Parser::new_ext(page, Options::ENABLE_TABLES).filter_map(|event| match event {
        Event::Start(Tag::Link { dest_url, .. } | Tag::Image { dest_url, .. }) => Some(dest_url.into_string()),
        _ => None,
    });
    targets.filter(|target| !target.contains(':')).collect()
}

/// Returns the anchor of each heading, as GitHub derives it.
fn anchors(page: &str) -> Vec<String> {
    let (mut anchors, mut heading) = (Vec::new(), String::new());
    for event in Parser::new_ext(page, Options::ENABLE_TABLES) {
        match event {
            Event::Start(Tag::Heading { .. }) => heading.clear(),
            Event::Text(text) | Event::Code(text) => heading.push_str(&text),
            Event::End(TagEnd::Heading(_)) => {
                let mut anchor = heading.to_lowercase().replace(' ', "-");
                anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
                anchors.push(anchor);
            }
            _ => {}
        }
    }
    anchors
}

/// Returns the pages below `docs/` and `deploy/` that a text names, with their anchors, as paths from the root.
fn named_pages(text: &str) -> Vec<&str> {
    let lines = text.lines().filter(|line| line.contains(".md"));
    let words =
        lines.flat_map(|line| line.split(|letter: char| !letter.is_alphanumeric() && !"-_./#".contains(letter)));
    let pages =
        words.map(|word| word.trim_end_matches('.')).filter(|word| word.ends_with(".md") || word.contains(".md#"));
    pages.filter_map(|page| Some(&page[page.find("docs/").or_else(|| page.find("deploy/"))?..])).collect()
}

/// Checks a link of a page. Its heading must be unique, because the anchors of equal headings shift when one is added.
fn check(page: &Path, link: &str) -> Result<(), &'static str> {
    let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if path.is_empty() { page.to_owned() } else { page.with_file_name(path) };
    if !target.exists() {
        return Err("no such file");
    }
    if anchor.is_empty() {
        return Ok(());
    }
    if !is_page(&target) {
        return Err("only Markdown files have anchors");
    }
    match anchors(&fs::read_to_string(target).unwrap()).iter().filter(|found| *found == anchor).count() {
        0 => Err("no such heading"),
        1 => Ok(()),
        _ => Err("several headings have this anchor"),
    }
}

fn check_from_root(link: &str) -> Result<(), &'static str> {
    check(&root().join("README.md"), link)
}

#[test]
fn links_of_all_pages_have_a_target() {
    let (mut checked, mut broken) = (0, Vec::new());
    for (path, text) in text_files().iter().filter(|(path, _)| is_page(path)) {
        for link in links(text) {
            checked += 1;
            broken.extend(check(path, &link).err().map(|error| format!("{}: {link}: {error}", path.display())));
        }
    }
    assert!(checked > 100, "the pages were not read");
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn pages_that_any_file_names_exist() {
    let (mut checked, mut broken) = (0, Vec::new());
    for (path, text) in text_files() {
        for page in named_pages(&text) {
            checked += 1;
            broken.extend(check_from_root(page).err().map(|error| format!("{}: {page}: {error}", path.display())));
        }
    }
    assert!(checked > 100, "the files were not read");
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn index_lists_every_page_of_the_manual() {
    let docs = root().join("docs");
    let listed_in = |folder: &Path| {
        let index = fs::read_to_string(folder.join("README.md")).unwrap();
        links(&index).iter().map(|link| folder.join(link)).collect::<Vec<_>>()
    };
    let listed = [listed_in(&docs), listed_in(&docs.join("internals")), vec![docs.join("README.md")]].concat();
    let pages = text_files().into_iter().map(|(path, _)| path).filter(|path| is_page(path) && path.starts_with(&docs));
    let missing: Vec<_> = pages.filter(|page| !listed.contains(page)).collect();
    assert!(missing.is_empty(), "add these pages to the README.md of docs/ or docs/internals/: {missing:#?}");
}

#[test]
fn missing_and_ambiguous_targets_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("a.md");
    fs::write(&page, "# 1.2 Edit `agent.conf`\n## Fixed\n## Fixed\n```sh\n# comment\n```\n").unwrap();
    assert_eq!(check(&page, "a.md#12-edit-agentconf"), Ok(()));
    assert_eq!(check(&page, "b.md"), Err("no such file"));
    assert_eq!(check(&page, "#comment"), Err("no such heading"));
    assert_eq!(check(&page, "#fixed"), Err("several headings have this anchor"));
}

#[test]
fn links_are_found_in_pages_and_messages() {
    assert_eq!(links("[two\nlines](a.md) ![b](b.png) `[code](c.md)` <https://example.com>"), ["a.md", "b.png"]);
    let message = "see /usr/share/doc/muster/docs/README.md#start. Or `docs/README.md`, not groups/README.md";
    assert_eq!(named_pages(message), ["docs/README.md#start", "docs/README.md"]);
}
