//! Rules, decoders and lists as JSON, in the form of the Wazuh API.
//!
//! The JSON is written as text. A tree of values would need up to 80 times the size of the file.

use std::collections::BTreeMap;

use muster_control::list_entry;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use serde_json::value::{RawValue, to_raw_value};

/// Deepest nesting of elements. Rules have four levels.
const MAX_DEPTH: usize = 32;

/// Returns the entries of a list as one object.
pub(super) fn of_list(text: &str) -> Option<Box<RawValue>> {
    // Unlike `collect`, this does not hold repeated keys.
    let mut entries: BTreeMap<&str, &str> = BTreeMap::new();
    entries.extend(text.lines().filter_map(list_entry));
    to_raw_value(&entries).ok()
}

/// Returns the elements of a file by name. Repeated ones are a list, attributes have `@` before their names, and the
/// text beside them is `#text`. Returns `None` if the file is not XML: the analysis daemon accepts more than that.
pub(super) fn of_xml(text: &str) -> Option<Box<RawValue>> {
    let json = read(text, Element::add_child)?.into_json()?;
    RawValue::from_string(json).ok()
}

/// Returns whether [`of_xml`] can read a file. It retains only the open elements.
pub(super) fn is_readable(text: &str) -> bool {
    read(text, |_, _| Some(())).is_some()
}

/// An element whose end is not read yet.
#[derive(Default)]
struct Element {
    name: String,
    /// Name and JSON of each attribute and child, one after the other.
    written: String,
    fields: Vec<Field>,
    text: String,
}

/// Offsets in [`Element::written`].
struct Field {
    name: u32,
    json: u32,
    end: u32,
}

impl Element {
    fn new(start: &BytesStart<'_>) -> Option<Self> {
        let mut element = Self { name: start.name().0.to_owned(), ..Self::default() };
        for attribute in start.attributes() {
            let attribute = attribute.ok()?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0).ok()?;
            element.add(&format!("@{}", attribute.key.0), &quoted(&value))?;
        }
        Some(element)
    }

    fn add(&mut self, name: &str, json: &str) -> Option<()> {
        let start = self.written.len();
        self.written.push_str(name);
        self.written.push_str(json);
        let offset = |length: usize| u32::try_from(start + length).ok();
        self.fields.push(Field { name: offset(0)?, json: offset(name.len())?, end: offset(name.len() + json.len())? });
        Some(())
    }

    fn add_child(&mut self, mut child: Self) -> Option<()> {
        let name = std::mem::take(&mut child.name);
        self.add(&name, &child.into_json()?)
    }

    fn into_json(mut self) -> Option<String> {
        let text = Some(self.text.trim()).filter(|text| !text.is_empty()).map(quoted);
        if self.fields.is_empty() {
            return Some(text.unwrap_or_else(|| "null".to_owned()));
        }
        if let Some(text) = text {
            self.add("#text", &text)?;
        }
        let Self { written, mut fields, .. } = self;
        let part = |from: u32, to: u32| &written[from as usize..to as usize];
        fields.sort_unstable_by_key(|field| (part(field.name, field.json), field.name));
        let mut json = String::new();
        for same in fields.chunk_by(|left, right| part(left.name, left.json) == part(right.name, right.json)) {
            let (open, close) = if same.len() > 1 { (":[", "]") } else { (":", "") };
            json.push(if json.is_empty() { '{' } else { ',' });
            json.push_str(&quoted(part(same[0].name, same[0].json)));
            for (position, field) in same.iter().enumerate() {
                json.push_str(if position == 0 { open } else { "," });
                json.push_str(part(field.json, field.end));
            }
            json.push_str(close);
        }
        json.push('}');
        Some(json)
    }
}

fn quoted(text: &str) -> String {
    serde_json::to_string(text).expect("every text has a JSON form")
}

/// Returns the element around the whole file. `close` gets the parent of each element that has ended, and the element.
fn read(text: &str, close: fn(&mut Element, Element) -> Option<()>) -> Option<Element> {
    let mut reader = Reader::from_str(text.trim_start_matches('\u{feff}'));
    reader.config_mut().expand_empty_elements = true;
    let (mut current, mut above) = (Element::default(), Vec::new());
    loop {
        match reader.read_event().ok()? {
            Event::Start(_) if above.len() >= MAX_DEPTH => return None,
            Event::Start(start) => above.push(std::mem::replace(&mut current, Element::new(&start)?)),
            Event::End(_) => {
                let child = std::mem::replace(&mut current, above.pop()?);
                close(&mut current, child)?;
            }
            Event::Text(text) => current.text.push_str(&text.xml10_content()),
            Event::CData(text) => current.text.push_str(&text),
            Event::GeneralRef(name) => current.text.push_str(&unescape(&format!("&{};", &*name)).ok()?),
            Event::Eof => return above.is_empty().then_some(current),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn elements_become_objects_lists_and_texts() {
        let text = "\u{feff}<!-- a --><group name=\"a,\">\r\n<rule id=\"1\"><field name=\"f\">x &lt; y</field><same_id/>\
                    </rule><rule id=\"2\"><group>b</group><group>c</group><group>d</group></rule></group>";
        let first = json!({"@id": "1", "field": {"#text": "x < y", "@name": "f"}, "same_id": null});
        let rules = json!([first, {"@id": "2", "group": ["b", "c", "d"]}]);
        assert_eq!(of_xml(text).unwrap().get(), json!({"group": {"@name": "a,", "rule": rules}}).to_string());
        for other in ["<a>", "<a></b>", "<a>b & c</a>", &format!("{}{}", "<a>".repeat(33), "</a>".repeat(33))] {
            assert!(of_xml(other).is_none() && !is_readable(other), "{other}");
        }
    }

    #[test]
    fn repeated_elements_keep_their_order_among_others() {
        let json = of_xml("<b>2</b><a>\"</a><b>1</b>").unwrap();
        assert_eq!(json.get(), r#"{"a":"\"","b":["2","1"]}"#);
    }

    #[test]
    fn small_elements_need_memory_like_their_text() {
        let text = "<a b=\"\"/>".repeat(10_000);
        let root = read(&text, Element::add_child).unwrap();
        let bytes = root.written.capacity() + root.fields.capacity() * size_of::<Field>();
        assert!(bytes < 5 * text.len(), "{bytes}");
    }
}
