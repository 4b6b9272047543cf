//! The reasons for which the agents' parser refuses a file.

use crate::agent_conf::invisible::space_name;
use crate::agent_conf::limits::{MAX_ATTRIBUTES, MAX_ELEMENTS, MAX_LEVELS, MAX_SIZE, MAX_TEXT};

/// Error of a file that agents cannot parse. None of its settings would apply.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct ReadError {
    /// Line of the error. The first line is 1.
    pub line: usize,
    /// What is wrong at this line.
    pub cause: Cause,
}

/// What is wrong in a file that agents cannot parse.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The file is larger than [`MAX_SIZE`].
    #[error("the file is too large: at most {MAX_SIZE} bytes are allowed")]
    FileTooLarge,
    /// The file has more than [`MAX_ELEMENTS`] elements. This limit is muster's own.
    #[error("the file has too many elements: at most {MAX_ELEMENTS} are allowed")]
    TooManyElements,
    /// A text is longer than [`MAX_TEXT`].
    #[error("the text of '{0}' is too long: at most {MAX_TEXT} bytes are allowed")]
    TextTooLong(String),
    /// The name of an element or attribute is longer than [`MAX_TEXT`].
    #[error("a name is too long: at most {MAX_TEXT} bytes are allowed")]
    NameTooLong,
    /// The value of an attribute is longer than [`MAX_TEXT`].
    #[error("the value of the attribute '{0}' is too long: at most {MAX_TEXT} bytes are allowed")]
    ValueTooLong(String),
    /// An element has more than [`MAX_ATTRIBUTES`] attributes.
    #[error("'{0}' has too many attributes: at most {MAX_ATTRIBUTES} are allowed, without a blank after the last")]
    TooManyAttributes(String),
    /// The elements are nested deeper than [`MAX_LEVELS`].
    #[error("'{0}' is nested too deeply: at most {MAX_LEVELS} levels are allowed")]
    TooManyLevels(String),
    /// The file is in UTF-16, as `>` of Windows PowerShell writes it.
    #[error("the file is in UTF-16, which agents cannot read: save it in UTF-8")]
    Utf16,
    /// A tag contains a space that is not ASCII, as text from a web page often does.
    #[error("a tag contains {}, which agents read as a letter: replace it with a normal blank", space_name(*.0))]
    UnicodeSpace(char),
    /// A comment does not end.
    #[error("the comment does not end: add '-->'")]
    UnclosedComment,
    /// A document type or a CDATA section.
    #[error("agents read '<!{0}' as a comment: remove it and write the text without it")]
    Markup(&'static str),
    /// An XML declaration or a processing instruction.
    #[error("agents do not support XML declarations and processing instructions: remove '<{0}'")]
    Declaration(String),
    /// A `<` with a space after it.
    #[error("'<' begins an element: write '\\<', of which agents keep the backslash, or a text without '<'")]
    SpaceAfterLessThan,
    /// An end tag without an open element.
    #[error("the end tag '</{0}>' closes no element: remove it")]
    UnexpectedEndTag(String),
    /// An end tag with another name than the open element.
    #[error(
        "the end tag '</{found}>' does not close '{open}' of line {open_line}: write '</{open}>', without blanks and in the \
         same case"
    )]
    WrongEndTag {
        /// Name in the end tag.
        found: String,
        /// Name of the open element.
        open: String,
        /// Line of the open element.
        open_line: usize,
    },
    /// An end tag after a backslash, which makes it a text.
    #[error("the backslash before '</{0}>' makes the end tag a text: write two backslashes, or remove it")]
    EscapedEndTag(String),
    /// An element that is open at the end of the file.
    #[error("'{0}' is not closed: add '</{0}>'")]
    Unclosed(String),
    /// A file that ends inside a tag.
    #[error("the file ends inside a tag: add the rest of it")]
    UnclosedTag,
    /// An attribute without a value.
    #[error("the attribute '{0}' has no value: write {0}=\"...\"")]
    AttributeWithoutValue(String),
    /// A space between the name of an attribute and the `=`.
    #[error("the attribute '{0}' has a blank before the '=': write {0}=\"...\"")]
    SpaceBeforeEquals(String),
    /// An attribute value without quotes.
    #[error("the value of the attribute '{0}' has no quotes: write {0}=\"...\"")]
    AttributeWithoutQuotes(String),
    /// A `>` inside an attribute value.
    #[error("the value of the attribute '{0}' contains '>' or has no closing quote: agents allow no '>' there")]
    GreaterThanInAttribute(String),
    /// Both kinds of quotes in an attribute value, which agents cannot read.
    #[error("the value of the attribute '{0}' contains both kinds of quotes: use only one of them")]
    BothQuotesInAttribute(String),
    /// Something else than a space after an attribute value.
    #[error("a blank is missing after the value of the attribute '{0}'")]
    NoSpaceAfterAttribute(String),
    /// An attribute that an element has twice.
    #[error("the attribute '{0}' occurs twice: remove one of them")]
    AttributeTwice(String),
}
