//! Parameters of Wazuh's operations for single rules, decoders and lists.

use std::marker::PhantomData;

use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use muster_control::{FileKind, RulesetPath};

use crate::openapi::{DescribeOperation, Operation, schema};
use crate::request::format::Format;
use crate::request::params::FromQuery;
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// One of the three folders, as a parameter of the handlers.
pub(super) trait Folder: Send + Sync + 'static {
    const KIND: FileKind;
}

pub(super) struct Rules;
pub(super) struct Decoders;
pub(super) struct Lists;

impl Folder for Rules {
    const KIND: FileKind = FileKind::Rules;
}

impl Folder for Decoders {
    const KIND: FileKind = FileKind::Decoders;
}

impl Folder for Lists {
    const KIND: FileKind = FileKind::Lists;
}

/// Describes the extractor `T`, but does not run it. A request for an upstream manager must stay as it is.
pub(super) struct Described<T>(PhantomData<fn() -> T>);

impl<T, S: Send + Sync> FromRequestParts<S> for Described<T> {
    type Rejection = !;

    async fn from_request_parts(_: &mut Parts, _: &S) -> Result<Self, !> {
        Ok(Self(PhantomData))
    }
}

impl<T: DescribeOperation> DescribeOperation for Described<T> {
    fn document(operation: &mut Operation) {
        T::document(operation);
    }
}

/// The parameter `relative_dirname`. Lists do not have it.
pub(super) struct FolderParams<F> {
    /// The folder without a slash at its end.
    pub(super) folder: Option<String>,
    kind: PhantomData<F>,
}

impl<F: Folder> FromQuery for FolderParams<F> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        const FOLDER: Format = Format {
            name: "folder below etc or ruleset, such as etc/rules",
            accepts: |text| {
                (text.starts_with("etc/") || text.starts_with("ruleset/"))
                    && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-/".contains(&byte))
            },
            schema: || schema::like("^(etc|ruleset)/[A-Za-z0-9_/-]*$", "etc/rules"),
        };
        let trimmed = |folder: &str| Ok(folder.trim_end_matches('/').to_owned());
        let folder =
            if F::KIND == FileKind::Lists { None } else { query.parsed("relative_dirname", FOLDER, trimmed)? };
        Ok(Self { folder, kind: PhantomData })
    }
}

impl<F: Folder> FolderParams<F> {
    /// Returns the path of a file as responses contain it, and its path in the ruleset or the code for another folder.
    ///
    /// # Errors
    /// If the name is invalid.
    pub(super) fn locate(&self, name: &str) -> Result<(String, Result<RulesetPath, ErrorCode>), Problem> {
        let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        let has_end = F::KIND == FileKind::Lists || name.ends_with(".xml");
        if !is_plain || !has_end || format!("{}/{name}", F::KIND.folder()).parse::<RulesetPath>().is_err() {
            return Err(Problem::schema(
                "the file name may contain letters, digits and . _ -, must end with .xml for rules and decoders, and \
                 must not be that of a hidden, temporary or compiled file",
            ));
        }
        let shown = format!("{}/{name}", self.folder.clone().unwrap_or_else(|| format!("etc/{}", F::KIND.folder())));
        let path = shown.strip_prefix("etc/").and_then(|path| path.parse::<RulesetPath>().ok());
        let code = match (F::KIND, shown.starts_with(&format!("ruleset/{}/", F::KIND.folder()))) {
            (FileKind::Decoders, true) => ErrorCode::DefaultDecoders,
            (_, true) => ErrorCode::DefaultRules,
            (kind, false) => not_read(kind),
        };
        Ok((shown, path.filter(|path| path.kind() == F::KIND).ok_or(code)))
    }
}

/// Returns the code for a folder that the manager does not read.
pub(super) fn not_read(kind: FileKind) -> ErrorCode {
    if kind == FileKind::Decoders { ErrorCode::DecoderFolder } else { ErrorCode::RuleFolder }
}

pub(super) struct ReadParams<F> {
    pub(super) raw: bool,
    pub(super) place: FolderParams<F>,
}

impl<F: Folder> FromQuery for ReadParams<F> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { raw: query.flag("raw")?, place: FromQuery::take(query)? })
    }
}

pub(super) struct UploadParams<F> {
    pub(super) overwrite: bool,
    pub(super) place: FolderParams<F>,
}

impl<F: Folder> FromQuery for UploadParams<F> {
    fn take(query: &mut Query) -> Result<Self, Problem> {
        Ok(Self { overwrite: query.flag("overwrite")?, place: FromQuery::take(query)? })
    }
}
