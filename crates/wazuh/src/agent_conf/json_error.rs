//! The error of the JSON form.

/// Error of a file without a JSON form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// The form repeats the attributes of `directories` for each path, which makes it too large.
    #[error("the JSON form is too large: read the file as text, or split lists with many paths")]
    TooLarge,
}
