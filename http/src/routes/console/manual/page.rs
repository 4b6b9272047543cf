//! Renders one Markdown page, and collects its sections for the search and the navigation.

use pulldown_cmark::{Alignment, Event, Options, Parser, Tag, TagEnd};

/// A rendered page.
pub(super) struct Page {
    /// Text of the first heading.
    pub(super) title: String,
    pub(super) html: String,
    pub(super) sections: Vec<Section>,
}

/// A heading, and the content up to the next heading.
#[derive(Default)]
pub(super) struct Section {
    pub(super) heading: String,
    pub(super) anchor: String,
    /// Content without markup.
    pub(super) text: String,
    pub(super) links: Vec<Link>,
}

/// A link to a file of the manual.
pub(super) struct Link {
    /// Path in the repository, with the anchor.
    pub(super) target: String,
    pub(super) text: String,
}

impl Page {
    /// Renders the page at `path`. Raw HTML is left out, and with it the comments that direct the tests. A link to a
    /// file that is not served becomes plain text.
    pub(super) fn render(path: &str, markdown: &str, is_served: impl Fn(&str) -> bool) -> Self {
        let (mut events, mut sections) = (Vec::new(), Vec::<Section>::new());
        // Positions in `events` at which the current heading and link start.
        let (mut heading_start, mut link_start) = (0, 0);
        let (mut target, mut is_dead) = (None, false);
        for mut event in Parser::new_ext(markdown, Options::ENABLE_TABLES) {
            match &mut event {
                Event::Html(_) | Event::InlineHtml(_) => continue,
                // An alignment needs a style attribute, which the content security policy forbids.
                Event::Start(Tag::Table(alignments)) => alignments.fill(Alignment::None),
                Event::Start(Tag::Heading { .. }) => heading_start = events.len(),
                Event::End(TagEnd::Heading(_)) => {
                    let heading = plain_text(&events[heading_start..]);
                    let anchor = anchor(&heading);
                    if let Event::Start(Tag::Heading { id, .. }) = &mut events[heading_start] {
                        *id = Some(anchor.clone().into());
                    }
                    sections.push(Section { heading, anchor, ..Section::default() });
                }
                Event::Start(Tag::Link { dest_url, .. }) => {
                    (link_start, target) = (events.len(), resolve(path, dest_url));
                    is_dead = target.as_deref().is_some_and(|to| !is_served(to.split('#').next().unwrap_or(to)));
                    if is_dead {
                        continue;
                    }
                }
                Event::End(TagEnd::Link) if is_dead => continue,
                Event::End(TagEnd::Link) => {
                    if let (Some(target), Some(section)) = (target.take(), sections.last_mut()) {
                        section.links.push(Link { target, text: plain_text(&events[link_start..]) });
                    }
                }
                _ => {}
            }
            events.push(event);
        }
        let parts = events.split(|event| matches!(event, Event::End(TagEnd::Heading(_)))).skip(1);
        for (section, part) in sections.iter_mut().zip(parts) {
            let end = part.iter().position(|event| matches!(event, Event::Start(Tag::Heading { .. })));
            section.text = plain_text(&part[..end.unwrap_or(part.len())]);
        }
        let mut html = String::new();
        pulldown_cmark::html::push_html(&mut html, events.into_iter());
        let title = sections.first().map_or(path, |first| first.heading.as_str()).to_owned();
        Self { title, html, sections }
    }
}

fn plain_text(events: &[Event<'_>]) -> String {
    let mut plain = String::new();
    for event in events {
        match event {
            Event::Text(text) | Event::Code(text) => plain.push_str(text),
            Event::SoftBreak | Event::HardBreak | Event::End(TagEnd::Paragraph | TagEnd::Item | TagEnd::TableCell) => {
                plain.push(' ');
            }
            _ => {}
        }
    }
    plain
}

/// Returns the anchor of a heading, as GitHub derives it.
fn anchor(heading: &str) -> String {
    let mut anchor = heading.to_lowercase().replace(' ', "-");
    anchor.retain(|letter| letter.is_alphanumeric() || "-_".contains(letter));
    anchor
}

/// Returns the path in the repository to which a link of a page leads. Returns `None` for a link to another site, or
/// within the page.
fn resolve(page: &str, link: &str) -> Option<String> {
    if link.contains([':', '@']) || link.starts_with('#') {
        return None;
    }
    let mut parts: Vec<_> = page.split('/').collect();
    parts.pop();
    for part in link.split('/') {
        match part {
            "." => {}
            ".." => _ = parts.pop(),
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(markdown: &str) -> Page {
        Page::render("docs/guide/page", markdown, |path| path == "deploy/served")
    }

    #[test]
    fn headings_start_sections_and_get_anchors() {
        let page = render("# Title\n\nFirst\nwords.\n\n## Wazuh's `agent.conf`\n\nMore.\n");
        assert!(page.html.contains("<h2 id=\"wazuhs-agentconf\">"), "{}", page.html);
        let sections: Vec<_> = page.sections.iter().map(|part| (part.heading.as_str(), part.text.trim())).collect();
        assert_eq!(sections, [("Title", "First words."), ("Wazuh's agent.conf", "More.")]);
    }

    #[test]
    fn raw_html_is_left_out_except_in_code() {
        let page = render("<!-- run: true -->\n\n<script>x</script>\n\nA <b>word</b> `<os>`\n");
        assert_eq!(page.html.trim(), "<p>A word <code>&lt;os&gt;</code></p>");
    }

    #[test]
    fn link_to_an_unserved_file_becomes_text() {
        let page = render("# T\n\n[a](../../deploy/served#x) [b](../../src/lib.rs) [c](https://example.org) [d](#t)");
        let links =
            "<a href=\"../../deploy/served#x\">a</a> b <a href=\"https://example.org\">c</a> <a href=\"#t\">d</a>";
        assert!(page.html.contains(links), "{}", page.html);
        let targets: Vec<_> = page.sections[0].links.iter().map(|link| link.target.as_str()).collect();
        assert_eq!(targets, ["deploy/served#x"]);
    }
}
