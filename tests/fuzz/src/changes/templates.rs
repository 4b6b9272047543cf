//! The golden lines of `control`, from which all changes are derived.

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use muster_control::{Change, FeatureLevel, SecurityChange};

use super::value::Value;

/// Numbers of the variants that only add an author or an idempotency key. `history` adds these to other changes.
const WRAPPERS: [u64; 2] = [18, 26];

/// The change of one golden line, without its author.
pub(super) struct Template {
    /// File and number of the line.
    pub(super) place: String,
    /// See [`Change::name`].
    pub(super) name: &'static str,
    /// Number of the variant of [`Change`].
    pub(super) variant: u64,
    pub(super) level: FeatureLevel,
    /// Whether it creates or links a user, a role, a policy or a rule.
    pub(super) adds_access: bool,
    pub(super) value: Value,
}

pub(super) static TEMPLATES: LazyLock<Vec<Template>> = LazyLock::new(|| {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../control/tests/log");
    let golden = fs::read_dir(root.join("golden")).expect("the sources exist").flatten().map(|entry| entry.path());
    let mut files: Vec<_> = golden.filter(|path| path.extension().is_some_and(|end| end == "txt")).collect();
    files.push(root.join("changes.txt"));
    files.sort();
    let mut templates = Vec::new();
    for file in files {
        let text = fs::read_to_string(&file).expect("the file is readable");
        let name = file.file_name().unwrap_or_default().display();
        templates.extend(text.lines().zip(1..).map(|(line, number)| parse(line, format!("{name}:{number}"))));
    }
    templates.retain(|template| !WRAPPERS.contains(&template.variant));
    templates
});

fn parse(line: &str, place: String) -> Template {
    let bytes = line.split_once(' ').and_then(|(_, digits)| hex::decode(digits).ok()).expect("a name and bytes");
    let bytes = Change::bytes_without_author(&bytes).expect("the line has a change");
    let mut value: Value = minicbor::decode(bytes).expect("a change is CBOR");
    let change = value.to_change().expect("the line has a change");
    let Some(&mut Value::Number(variant)) = value.at(&[0]) else { panic!("{place} does not start with a variant") };
    let adds_access = matches!(
        change,
        Change::Security(
            SecurityChange::CreateUser(..)
                | SecurityChange::CreateRole(..)
                | SecurityChange::CreatePolicy(..)
                | SecurityChange::CreateRule(..)
                | SecurityChange::LinkRoles(..)
                | SecurityChange::LinkPolicies(..)
                | SecurityChange::LinkRules(..)
        )
    );
    Template { place, name: change.name(), variant, level: change.needs(), adds_access, value }
}

/// Returns the numbers of the variants of [`Change`] that have no golden line, and are therefore never generated.
pub fn kinds_without_template() -> Vec<u64> {
    let exists = |variant: &u64| {
        let bytes = minicbor::to_vec((variant, [0_u8; 0])).expect("encoding into memory cannot fail");
        !Change::from_bytes(&bytes).is_err_and(|error| error.is_unknown_variant())
    };
    let is_covered = |variant: &u64| WRAPPERS.contains(variant) || TEMPLATES.iter().any(|it| it.variant == *variant);
    (0..1_000).filter(exists).filter(|variant| !is_covered(variant)).collect()
}
