//! Output of a command that prints one result.

use std::path::Path;

use anyhow::ensure;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use serde::Serialize;
use serde_json::json;

use super::{Format, print, print_file, structured};
use crate::input::UsageError;
use crate::input::local_path::is_stream;

/// Option for the format of a result.
#[derive(Clone, Copy, Debug, Default, Args)]
pub struct ResultOutput {
    /// Output format.
    #[arg(short = 'o', long = "output", value_name = "FORMAT", value_enum, default_value_t)]
    format: ResultFormat,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ResultFormat {
    #[default]
    Table,
    Json,
    Yaml,
}

impl ResultOutput {
    /// Returns whether the output is for people.
    pub fn is_text(self) -> bool {
        self.format == ResultFormat::Table
    }

    /// Returns whether a command has to write `file` to standard output. Its other text then goes to standard error.
    ///
    /// # Errors
    /// Fails if standard output is also requested for JSON or YAML.
    pub fn streams(self, file: &Path) -> anyhow::Result<bool> {
        let conflict = UsageError("the file goes to standard output: name a file, or remove -o".to_owned());
        ensure!(!is_stream(file) || self.is_text(), conflict);
        Ok(is_stream(file))
    }

    /// Prints the result: `value` for programs, or `text` for people. A command calls this method once.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn print(self, value: &impl Serialize, text: &str) -> anyhow::Result<()> {
        match self.format {
            ResultFormat::Table => print(text)?,
            ResultFormat::Json => print(&structured(value, Format::Json)?)?,
            ResultFormat::Yaml => print(&structured(value, Format::Yaml)?)?,
        }
        Ok(())
    }

    /// Prints the result of a dry run that has only a description, such as `remove the role ops`.
    pub(crate) fn print_dry_run(self, effect: &str) -> anyhow::Result<()> {
        self.print_unchecked(&json!({ "dry_run": true, "effect": effect }), &format!("would {effect}\n"))
    }

    /// Prints the result of a dry run for which the cluster has not seen the request.
    pub(crate) fn print_unchecked(self, value: &serde_json::Value, text: &str) -> anyhow::Result<()> {
        self.print(value, text)?;
        eprintln!("not checked: your permission for this change");
        Ok(())
    }

    /// Prints text for people before the result. With JSON and YAML, it goes to standard error.
    ///
    /// # Errors
    /// Fails if standard output cannot be written.
    pub fn note(self, text: &str) -> anyhow::Result<()> {
        if self.is_text() {
            print(text)?;
        } else {
            eprint!("{text}");
        }
        Ok(())
    }
}

/// Prints a file of the cluster. JSON and YAML have its text in `content`, or other bytes in `content_base64`.
///
/// # Errors
/// Fails if standard output cannot be written.
pub(crate) fn print_content(format: Format, path: &str, content: &[u8]) -> anyhow::Result<()> {
    let file = match (format, std::str::from_utf8(content)) {
        (Format::Table | Format::Name, _) => return Ok(print_file(content)?),
        (_, Ok(text)) => json!({ "path": path, "content": text }),
        _ => json!({ "path": path, "content_base64": STANDARD.encode(content) }),
    };
    Ok(print(&structured(&file, format)?)?)
}
