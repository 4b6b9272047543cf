//! Strict parser for query strings. It rejects parameters that the operation does not read.

use muster_api::query::ParameterSpec;
use percent_encoding::percent_decode_str;
use serde_json::Value;

use crate::openapi::schema;
use crate::request::format;
use crate::request::format::{ANY, Format};
use crate::response::problem::Problem;

/// Longest part of a value in an error message, in bytes.
const MAX_SHOWN_BYTES: usize = 100;

/// Query parameters of a request that were not read yet.
///
/// An operation reads its parameters by name. Then [`Query::finish`] rejects the remaining ones. Names are
/// case-sensitive.
#[derive(Debug, Default)]
pub(crate) struct Query {
    pairs: Vec<(String, String)>,
    /// Parameters that were read, for the OpenAPI document.
    specs: Option<Vec<ParameterSpec>>,
}

impl Query {
    /// Splits and decodes a raw query string.
    ///
    /// # Errors
    /// If a name or value is not percent-encoded UTF-8.
    pub(crate) fn parse(raw: Option<&str>) -> Result<Self, Problem> {
        let mut pairs = Vec::new();
        for pair in raw.unwrap_or_default().split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            pairs.push((decode(name)?, decode(value)?));
        }
        Ok(Self { pairs, specs: None })
    }

    /// Returns the parameters that `take` reads. It calls `take` repeatedly: if `take` fails, the last parameter that
    /// it read is required, so the next call gets an example value for it.
    pub(crate) fn specs_of<T>(take: impl Fn(&mut Self) -> Result<T, Problem>) -> Vec<ParameterSpec> {
        Self::specs_until(&|query| take(query).is_ok())
    }

    /// Implements [`Query::specs_of`] once for all operations. `is_accepted` returns whether no parameter is missing.
    fn specs_until(is_accepted: &dyn Fn(&mut Self) -> bool) -> Vec<ParameterSpec> {
        let mut given: Vec<(String, String)> = Vec::new();
        loop {
            let mut query = Self { pairs: given.clone(), specs: Some(Vec::new()) };
            let is_complete = is_accepted(&mut query);
            let mut specs = query.specs.unwrap_or_default();
            let is_given = |spec: &ParameterSpec| given.iter().any(|(name, _)| *name == spec.name);
            match specs.last().filter(|last| !is_complete && !is_given(last)) {
                Some(missing) => given.push((missing.name.clone(), schema::example(&missing.schema))),
                None => {
                    specs.iter_mut().for_each(|spec| spec.is_required = is_given(spec));
                    return specs;
                }
            }
        }
    }

    /// Rejects unknown parameters.
    ///
    /// # Errors
    /// If a parameter was not read.
    pub(crate) fn finish(self) -> Result<(), Problem> {
        match self.pairs.first() {
            Some((name, _)) => Err(Problem::schema(format!("unknown query parameter '{name}'"))),
            None => Ok(()),
        }
    }

    /// Reads a parameter with one value, and converts it with `parse`. The parameter may occur several times if all results
    /// are equal, because some clients send their parameters twice, in two spellings.
    ///
    /// # Errors
    /// If the parameter has different meanings, is empty, or has another format, and those of `parse`.
    pub(crate) fn parsed<T: PartialEq>(
        &mut self,
        name: &str,
        format: Format,
        parse: impl Fn(&str) -> Result<T, Problem>,
    ) -> Result<Option<T>, Problem> {
        self.note(name, format.schema, false);
        self.parsed_maybe_empty(name, |text| check(name, text, format).and_then(|()| parse(text)))
    }

    /// Like [`Query::parsed`], for a text in which each character counts.
    ///
    /// # Errors
    /// If the parameter has different values, is empty, or has another format.
    pub(crate) fn text(&mut self, name: &str, format: Format) -> Result<Option<String>, Problem> {
        self.parsed(name, format, |text| Ok(text.to_owned()))
    }

    /// Like [`Query::text`], for a text in which the case of ASCII letters has no meaning. Returns them in lower case.
    ///
    /// # Errors
    /// Those of [`Query::text`].
    pub(crate) fn lower_case(&mut self, name: &str, format: Format) -> Result<Option<String>, Problem> {
        self.parsed(name, format, |text| Ok(text.to_ascii_lowercase()))
    }

    /// Reads a list of values, separated by commas. Blanks around a value are ignored. The parameter may occur several
    /// times. Duplicates are removed, and the order is that of the first occurrence.
    ///
    /// # Errors
    /// If a value is empty or has another format.
    pub(crate) fn list(&mut self, name: &str, format: Format) -> Result<Option<Vec<String>>, Problem> {
        self.note(name, format.schema, true);
        let values = self.take(name);
        if values.is_empty() {
            return Ok(None);
        }
        let mut items = Vec::new();
        let mut known = std::collections::HashSet::new();
        for item in values.iter().flat_map(|value| value.split(',')).map(str::trim) {
            check(name, item, format)?;
            if known.insert(item) {
                items.push(item.to_owned());
            }
        }
        Ok(Some(items))
    }

    /// Reads a boolean. Default: `false`.
    ///
    /// # Errors
    /// If the value is neither `true` nor `false`, or if the parameter has different values.
    pub(crate) fn flag(&mut self, name: &str) -> Result<bool, Problem> {
        Ok(self.parsed(name, format::BOOLEAN, |text| Ok(format::boolean(text)))?.flatten().unwrap_or(false))
    }

    /// Reads a duration and returns it in seconds.
    ///
    /// # Errors
    /// If the value is not a duration, or if the parameter has different values.
    pub(crate) fn timeframe(&mut self, name: &str) -> Result<Option<u64>, Problem> {
        Ok(self.parsed(name, format::TIMEFRAME, |text| Ok(format::timeframe(text)))?.flatten())
    }

    /// Reads one of several keywords. Case is ignored.
    ///
    /// # Errors
    /// If the value is another word, or if the parameter has different values.
    pub(crate) fn word<T: Copy>(&mut self, name: &str, words: &[(&str, T)]) -> Result<Option<T>, Problem> {
        self.note(name, || schema::words(words.iter().map(|(word, _)| *word)), false);
        match self.lower_case(name, ANY)? {
            Some(text) => one_of(name, &text, words).map(Some),
            None => Ok(None),
        }
    }

    /// Reads a list of keywords. Case is ignored.
    ///
    /// # Errors
    /// If a value is another word.
    pub(crate) fn words<T: Copy>(&mut self, name: &str, words: &[(&str, T)]) -> Result<Option<Vec<T>>, Problem> {
        self.note(name, || schema::words(words.iter().map(|(word, _)| *word)), true);
        let Some(items) = self.list(name, ANY)? else { return Ok(None) };
        items.iter().map(|item| one_of(name, item, words)).collect::<Result<_, _>>().map(Some)
    }

    /// Like [`Query::text`], for any text. The value may be empty.
    ///
    /// # Errors
    /// If the parameter has different values.
    pub(crate) fn maybe_empty(&mut self, name: &str) -> Result<Option<String>, Problem> {
        self.parsed_maybe_empty(name, |text| Ok(text.to_owned()))
    }

    /// Like [`Query::parsed`], for any text. The value may be empty.
    ///
    /// # Errors
    /// If the parameter has different meanings, and those of `parse`.
    pub(crate) fn parsed_maybe_empty<T: PartialEq>(
        &mut self,
        name: &str,
        parse: impl Fn(&str) -> Result<T, Problem>,
    ) -> Result<Option<T>, Problem> {
        self.note(name, || serde_json::json!({"type": "string"}), false);
        let mut values = self.take(name).into_iter().map(|text| parse(&text));
        let Some(first) = values.next().transpose()? else { return Ok(None) };
        for other in values {
            if other? != first {
                let detail = format!("query parameter '{name}' occurs more than once, with different values");
                return Err(Problem::schema(detail));
            }
        }
        Ok(Some(first))
    }

    /// Records a parameter for the OpenAPI document. The first call for a name has the most specific schema, so later
    /// calls are ignored.
    pub(crate) fn note(&mut self, name: &str, schema: impl FnOnce() -> Value, is_list: bool) {
        if let Some(specs) = &mut self.specs
            && specs.iter().all(|spec| spec.name != name)
        {
            specs.push(ParameterSpec { name: name.to_owned(), schema: schema(), is_list, is_required: false });
        }
    }

    /// Removes the values of a parameter that mean the same as the one before them.
    pub(crate) fn dedup(&mut self, name: &str, is_same: impl Fn(&str, &str) -> bool) {
        let mut values = self.take(name);
        values.dedup_by(|one, other| is_same(one, other));
        self.pairs.extend(values.into_iter().map(|value| (name.to_owned(), value)));
    }

    /// Reads all values of a parameter as they are written, without a check.
    pub(crate) fn take(&mut self, name: &str) -> Vec<String> {
        self.pairs.extract_if(.., |(other, _)| other == name).map(|(_, value)| value).collect()
    }

    /// Returns the values of a parameter, which stays unread.
    pub(crate) fn peek(&self, name: &str) -> impl Iterator<Item = &str> {
        self.pairs.iter().filter(move |(other, _)| other == name).map(|(_, value)| value.as_str())
    }
}

/// Returns the value of a required parameter.
///
/// # Errors
/// If the parameter is missing.
pub(crate) fn required<T>(name: &str, value: Option<T>) -> Result<T, Problem> {
    value.ok_or_else(|| Problem::schema(format!("missing query parameter '{name}'")))
}

/// Checks the format of a value.
///
/// # Errors
/// If the value is empty or has another format.
pub(crate) fn check(name: &str, value: &str, format: Format) -> Result<(), Problem> {
    if value.is_empty() {
        Err(Problem::schema(format!("query parameter '{name}' has an empty value")))
    } else if (format.accepts)(value) {
        Ok(())
    } else {
        Err(Problem::schema(format!("query parameter '{name}': '{}' is not a valid {}", shown(value), format.name)))
    }
}

/// Returns the start of a value for an error message.
pub(crate) fn shown(value: &str) -> &str {
    &value[..value.floor_char_boundary(MAX_SHOWN_BYTES)]
}

/// Returns the meaning of a keyword. Case is ignored.
///
/// # Errors
/// If the text is another word.
pub(crate) fn one_of<T: Copy>(name: &str, text: &str, words: &[(&str, T)]) -> Result<T, Problem> {
    let found = words.iter().find(|(word, _)| word.eq_ignore_ascii_case(text));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let known: Vec<&str> = words.iter().map(|(word, _)| *word).collect();
        Problem::schema(format!("query parameter '{name}' must be one of {}", known.join(", ")))
    })
}

/// Decodes a name or value: `+` is a space, `%XX` a byte.
fn decode(raw: &str) -> Result<String, Problem> {
    let starts_with_byte = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !raw.split('%').skip(1).all(starts_with_byte) {
        return Err(Problem::schema("the query string has an incomplete percent-encoding"));
    }
    let bytes = percent_decode_str(&raw.replace('+', " ")).collect();
    String::from_utf8(bytes).map_err(|_| Problem::schema("the query string is not UTF-8"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn query(raw: &str) -> Query {
        Query::parse(Some(raw)).unwrap()
    }

    #[test]
    fn unknown_parameters_are_refused() {
        let mut query = query("pretty=true&nope=1");
        assert!(query.flag("pretty").unwrap());
        assert!(query.finish().is_err());
        assert!(Query::parse(None).unwrap().finish().is_ok());
    }

    #[test]
    fn names_are_case_sensitive() {
        let mut query = query("Pretty=true");
        assert!(!query.flag("pretty").unwrap());
        assert!(query.finish().is_err());
    }

    #[test]
    fn repeated_lists_are_merged_in_order_without_duplicates() {
        let items = query("l=003,001&l=001,002").list("l", format::AGENT_ID).unwrap();
        assert_eq!(items, Some(vec!["003".into(), "001".into(), "002".into()]));
    }

    #[test]
    fn empty_values_and_scalars_with_two_values_are_refused() {
        for raw in ["l=", "l", "l=001,", "l=,001", "l=001,+,002"] {
            assert!(query(raw).list("l", format::AGENT_ID).is_err(), "{raw}");
        }
        for raw in ["b=", "b=1", "b=true&b=false", "b=true&b=false&b=true"] {
            assert!(query(raw).flag("b").is_err(), "{raw}");
        }
    }

    #[test]
    fn a_scalar_that_is_sent_twice_with_one_value_is_accepted() {
        assert!(query("b=true&b=true").flag("b").unwrap());
        assert_eq!(query("t=x&a=1&t=x&t=x").text("t", ANY).unwrap(), Some("x".into()));
    }

    #[test]
    fn two_spellings_of_one_value_are_accepted() {
        assert!(query("b=true&b=True").flag("b").unwrap());
        assert_eq!(query("t=1m&t=60&t=60s").timeframe("t").unwrap(), Some(60));
        assert_eq!(query("w=MD5&w=md5").word("w", &[("md5", 1), ("sha1", 2)]).unwrap(), Some(1));
        assert!(query("t=1m&t=1h").timeframe("t").is_err() && query("t=x&t=X").text("t", ANY).is_err());
        assert!(query("b=true&b=TRUE").flag("b").is_err(), "each value must be valid");
    }

    #[test]
    fn spaces_around_list_items_are_ignored() {
        let items = query("l=001,+002+,%20003").list("l", format::AGENT_ID).unwrap();
        assert_eq!(items, Some(vec!["001".into(), "002".into(), "003".into()]));
    }

    #[test]
    fn a_refusal_names_the_value_and_the_rule() {
        let refusal = |raw: &str, format| format!("{:?}", query(raw).list("l", format).unwrap_err());
        let agent = refusal("l=001,1", format::AGENT_ID);
        assert!(agent.contains("'1' is not a valid agent id (at least 3 digits, such as 001)"), "{agent}");
        let duration = refusal("l=1w", format::TIMEFRAME);
        assert!(
            duration.contains("'1w' is not a valid duration (digits and one of the units d, h, m and s"),
            "{duration}"
        );
        let long = refusal(&format!("l={}", "é".repeat(5_000)), format::AGENT_ID);
        assert!(long.len() < 1_000, "{long}");
    }

    #[test]
    fn keywords_are_case_insensitive() {
        assert_eq!(query("s=ACTIVE,b").words("s", &[("active", 1), ("b", 2)]).unwrap(), Some(vec![1, 2]));
        assert!(query("s=c").words("s", &[("active", 1)]).is_err());
    }

    #[test]
    fn a_plus_is_a_space_unless_encoded() {
        assert_eq!(query("s=+name").text("s", format::SORT).unwrap(), Some(" name".into()));
        assert_eq!(query("s=%2Bname").text("s", format::SORT).unwrap(), Some("+name".into()));
        assert!(Query::parse(Some("s=%2")).is_err());
        assert!(Query::parse(Some("s=%ff")).is_err());
    }

    #[test]
    fn parsing_records_which_parameters_are_required() {
        let specs = Query::specs_of(|query| {
            query.flag("raw")?;
            required("ids", query.list("ids", format::AGENT_ID)?)?;
            required("status", query.words("status", &[("active", 1), ("all", 2)])?)?;
            query.maybe_empty("q")
        });
        let summary: Vec<_> = specs.iter().map(|spec| (&*spec.name, spec.is_list, spec.is_required)).collect();
        assert_eq!(summary, [("raw", false, false), ("ids", true, true), ("status", true, true), ("q", false, false)]);
        assert_eq!(specs[2].schema["enum"], serde_json::json!(["active", "all"]));
    }

    proptest! {
        #[test]
        fn encoding_every_byte_loses_nothing(value in "\\PC{1,20}") {
            let raw: String = value.bytes().map(|byte| format!("%{byte:02X}")).collect();
            prop_assert_eq!(query(&format!("v={raw}")).text("v", ANY).unwrap(), Some(value));
        }

        #[test]
        fn any_query_string_is_parsed_or_refused(raw in "[ -~]{0,60}") {
            if let Ok(mut query) = Query::parse(Some(&raw)) {
                let _ = query.list("a", format::AGENT_ID);
                let _ = query.finish();
            }
        }
    }
}
