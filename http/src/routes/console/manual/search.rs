//! Finds the sections of the manual that contain all words of a query, each as the start of a word.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fmt::Write as _;

use quick_xml::escape::escape;

use super::page::Section;

/// Limits of one search. Anybody can search without a login.
pub(super) const MAX_QUERY_CHARS: usize = 200;
const MAX_TERMS: usize = 8;
const MAX_RESULTS: usize = 20;
const MAX_RESULTS_PER_PAGE: usize = 3;

const EXCERPT_WORDS: usize = 32;

/// Words of a question that say nothing about its subject.
const IGNORED: [&str; 16] =
    ["a", "an", "and", "can", "do", "does", "for", "how", "i", "in", "is", "my", "of", "the", "to", "what"];

/// Words of all sections.
#[derive(Default)]
pub(super) struct Index {
    entries: Vec<Entry>,
    /// For each word, the positions in `entries` that contain it, with their points.
    words: BTreeMap<String, Vec<(usize, u32)>>,
}

/// A section that the search can find.
pub(super) struct Entry {
    pub(super) path: String,
    title: String,
    section: Section,
}

impl Index {
    /// Adds the sections of a page, unless the page is for contributors or only lists other pages.
    pub(super) fn add(&mut self, path: &str, title: &str, sections: Vec<Section>) {
        let weight = match path.split('/').collect::<Vec<_>>()[..] {
            ["docs", "guide" | "operations", _] => 4,
            ["docs", "reference", _] | ["deploy", ..] | ["SECURITY.md"] => 2,
            ["CHANGELOG.md"] => 1,
            _ => return,
        };
        for section in sections {
            let mut points = BTreeMap::<String, u32>::new();
            // Each occurrence counts, up to a limit, so that a long text does not outrank a heading.
            for (text, each, limit) in [(title, 8, 8), (section.heading.as_str(), 8, 8), (section.text.as_str(), 1, 3)]
            {
                let mut counts = BTreeMap::<String, u32>::new();
                words(text).for_each(|word| *counts.entry(word).or_default() += each);
                for (word, count) in counts {
                    *points.entry(word).or_default() += count.min(limit);
                }
            }
            for (word, points) in points {
                self.words.entry(word).or_default().push((self.entries.len(), points * weight));
            }
            self.entries.push(Entry { path: path.to_owned(), title: title.to_owned(), section });
        }
    }

    /// Returns the best sections, the best one first.
    pub(super) fn find(&self, query: &str) -> Vec<&Entry> {
        let matches: Vec<_> = terms(query).iter().map(|term| self.points(term)).collect();
        let total = |position: usize| matches.iter().map(|points| points.get(&position).copied()).sum::<Option<u32>>();
        let candidates = matches.iter().take(1).flat_map(BTreeMap::keys);
        let mut ranked: Vec<_> =
            candidates.filter_map(|&position| Some((Reverse(total(position)?), position))).collect();
        ranked.sort_unstable();
        let mut counts = BTreeMap::<&str, usize>::new();
        let mut found = Vec::new();
        for entry in ranked.into_iter().map(|(_, position)| &self.entries[position]) {
            let count = counts.entry(entry.path.as_str()).or_default();
            *count += 1;
            if *count <= MAX_RESULTS_PER_PAGE && found.len() < MAX_RESULTS {
                found.push(entry);
            }
        }
        found
    }

    /// Returns the points of each section that contains the term, by its position.
    fn points(&self, term: &str) -> BTreeMap<usize, u32> {
        let mut best = BTreeMap::<usize, u32>::new();
        let words = self.words.range(term.to_owned()..).take_while(|(word, _)| is_match(word, term));
        for &(position, points) in words.flat_map(|(_, sections)| sections) {
            let known = best.entry(position).or_default();
            *known = points.max(*known);
        }
        best
    }

    /// Returns the content of the page with the results.
    pub(super) fn results(&self, query: &str) -> String {
        let (found, terms) = (self.find(query), terms(query));
        let mut html = "<h1>Search</h1>\n".to_owned();
        if terms.is_empty() {
            html.push_str("<p>Enter a task or a message, such as <i>restore a backup</i>.</p>\n");
        } else if found.is_empty() {
            _ = writeln!(html, "<p>No section contains all words of <i>{}</i>. Try fewer words.</p>", escape(query));
        }
        for Entry { path, title, section } in found {
            let is_start = section.heading.is_empty() || section.heading == *title;
            let name = if is_start { title.clone() } else { format!("{title} › {}", section.heading) };
            let (target, excerpt) = (format!("/manual/{path}#{}", section.anchor), excerpt(&section.text, &terms));
            let link = format!("<a href=\"{}\">{}</a>", escape(target), escape(name));
            _ = writeln!(html, "<div class=\"result\">{link}<p>{excerpt}</p></div>");
        }
        html
    }
}

fn words(text: &str) -> impl Iterator<Item = String> {
    text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// Returns the words of a query without their endings, so that "upgrading agents" finds "upgrade an agent".
fn terms(query: &str) -> Vec<String> {
    let stem = |word: String| {
        let stem = ["ing", "ed", "s"].into_iter().find_map(|ending| word.strip_suffix(ending));
        stem.filter(|stem| stem.len() >= 4).unwrap_or(&word).to_owned()
    };
    words(query).filter(|word| !IGNORED.contains(&word.as_str())).take(MAX_TERMS).map(stem).collect()
}

/// Whether the word starts with the term. A very short term must be the whole word: "CA" does not find "cannot".
fn is_match(word: &str, term: &str) -> bool {
    if term.len() <= 2 { word == term } else { word.starts_with(term) }
}

/// Returns the text around the first match as HTML, with the matches marked.
fn excerpt(text: &str, terms: &[String]) -> String {
    let is_found = |part: &str| words(part).any(|word| terms.iter().any(|term| is_match(&word, term)));
    let first = text.split_whitespace().position(&is_found).filter(|first| *first > EXCERPT_WORDS / 2);
    let start = first.map_or(0, |first| first - EXCERPT_WORDS / 4);
    let mut parts = text.split_whitespace().skip(start);
    let mut html = if start > 0 { "… ".to_owned() } else { String::new() };
    for part in parts.by_ref().take(EXCERPT_WORDS) {
        let (open, close) = if is_found(part) { ("<mark>", "</mark>") } else { ("", "") };
        _ = write!(html, "{open}{}{close} ", escape(part));
    }
    if parts.next().is_some() {
        html.push('…');
    }
    html
}

#[cfg(test)]
mod tests {
    use super::*;

    fn index(pages: &[(&str, &str, &str)]) -> Index {
        let mut index = Index::default();
        for &(path, heading, text) in pages {
            let section = Section { heading: heading.to_owned(), text: text.to_owned(), ..Section::default() };
            index.add(path, "Title", vec![section]);
        }
        index
    }

    fn paths<'a>(index: &'a Index, query: &str) -> Vec<&'a str> {
        index.find(query).into_iter().map(|entry| entry.path.as_str()).collect()
    }

    #[test]
    fn headings_and_user_pages_rank_first() {
        let index = index(&[
            ("docs/internals/a", "Upgrade an agent", ""),
            ("docs/guide/text", "Other", &"upgrade agent ".repeat(50)),
            ("docs/reference/heading", "Upgrade an agent", "upgrade agent"),
            ("docs/guide/heading", "Upgrade an agent", ""),
            ("docs/guide/one-word", "Upgrade", "It cannot fail."),
        ]);
        let found = paths(&index, "How do I upgrade agents?");
        assert_eq!(found, ["docs/guide/heading", "docs/reference/heading", "docs/guide/text"]);
        assert_eq!(paths(&index, "cann"), ["docs/guide/one-word"]);
        assert!(paths(&index, "CA").is_empty() && paths(&index, "").is_empty());
    }

    #[test]
    fn query_and_excerpt_stay_text() {
        let index = index(&[("docs/guide/a", "<h>", "Set <os> here")]);
        assert!(index.results("os").contains("&lt;h&gt;</a><p>Set <mark>&lt;os&gt;</mark> here"));
        assert!(index.results("<script>").contains("<i>&lt;script&gt;</i>"));
    }
}
