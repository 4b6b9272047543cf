//! Successful responses of operations.

use serde_json::{Map, Value, json};

use crate::openapi::schema::noted;

/// Format of a successful response (`docs/reference/wazuh-api.md`, sections 1.10 and 1.11) and its content: the name of a schema
/// in `schemas`, or a word of [`noted`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct Answer {
    json: Option<(Form, &'static str)>,
    /// Other media types, which parameters select.
    others: &'static [&'static str],
    /// Whether clients should use another operation.
    pub(crate) is_deprecated: bool,
    /// Whether the response is sent before the work is done.
    pub(crate) is_early: bool,
}

#[derive(Clone, Copy, Debug)]
enum Form {
    /// A list of items, and a list of failures.
    Items,
    /// One object.
    Object,
    /// A confirmation.
    Confirmation,
    /// A confirmation for a configuration, with warnings if there are any.
    Checked,
    /// The object itself, without an envelope.
    Plain,
}

/// A response with a list of these items.
pub(crate) const fn items(of: &'static str) -> Answer {
    Answer::new(Form::Items, of)
}

/// A response with one of these objects in the envelope.
pub(crate) const fn object(of: &'static str) -> Answer {
    Answer::new(Form::Object, of)
}

/// A response that is this object, without an envelope.
pub(crate) const fn plain(of: &'static str) -> Answer {
    Answer::new(Form::Plain, of)
}

/// A confirmation.
pub(crate) const DONE: Answer = Answer::new(Form::Confirmation, "null");

/// A confirmation for a configuration that was checked.
pub(crate) const CHECKED: Answer = Answer::new(Form::Checked, "null");

/// A response without JSON.
pub(crate) const fn only(types: &'static [&'static str]) -> Answer {
    Answer { json: None, others: types, is_deprecated: false, is_early: false }
}

impl Answer {
    const fn new(form: Form, of: &'static str) -> Self {
        Self { json: Some((form, of)), others: &[], is_deprecated: false, is_early: false }
    }

    /// Adds alternative media types.
    pub(crate) const fn or(self, others: &'static [&'static str]) -> Self {
        Self { others, ..self }
    }

    /// Marks the operation as deprecated.
    pub(crate) const fn deprecated(self) -> Self {
        Self { is_deprecated: true, ..self }
    }

    /// Marks the response as sent before the work is done.
    pub(crate) const fn early(self) -> Self {
        Self { is_early: true, ..self }
    }

    /// Returns the schema for each media type.
    pub(crate) fn content(self) -> Value {
        let json = self.json.map(|(form, of)| ("application/json", json!({"schema": form.schema(of)})));
        let others = self.others.iter().map(|media_type| (*media_type, json!({"schema": {"type": "string"}})));
        json.into_iter()
            .chain(others)
            .map(|(media_type, content)| (media_type.to_owned(), content))
            .collect::<Map<_, _>>()
            .into()
    }
}

impl Form {
    fn schema(self, of: &str) -> Value {
        noted(&match self {
            Self::Items => json!({
                "data": {
                    "affected_items": [of],
                    "total_affected_items": "number",
                    "total_failed_items": "number",
                    "failed_items": ["Failure"],
                },
                "message": "text",
                "error": "number",
            }),
            Self::Object => json!({"data": of, "error": "number"}),
            Self::Confirmation => json!({"message": "text", "error": "number"}),
            Self::Checked => json!({"message": "text", "error": "number", "warnings?": ["text"]}),
            Self::Plain => of.into(),
        })
    }
}
