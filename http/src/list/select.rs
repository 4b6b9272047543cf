//! Selected fields of list items (`docs/internals/wazuh-api.md`, section 1.8).

use crate::request::format;
use crate::request::query::Query;
use crate::response::error_code::ErrorCode;
use crate::response::problem::Problem;

/// Reads a list of field names, such as the parameter `select`.
///
/// # Errors
/// If a name is empty or unknown.
pub(crate) fn take<F>(
    query: &mut Query,
    name: &str,
    field: impl Fn(&str) -> Option<F>,
) -> Result<Option<Vec<F>>, Problem> {
    let Some(names) = query.list(name, format::FIELD)? else { return Ok(None) };
    let known = |name: &String| {
        field(name).ok_or_else(|| {
            Problem::refused_for(ErrorCode::SelectField, format!("{}: '{name}'", ErrorCode::SelectField.message()))
        })
    };
    names.iter().map(known).collect::<Result<Vec<F>, Problem>>().map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_fields_are_refused() {
        let field = |name: &str| (name == "name").then_some(());
        let select = |raw| take(&mut Query::parse(Some(raw)).unwrap(), "select", field);
        assert_eq!(select("select=name").unwrap(), Some(vec![()]));
        assert_eq!(select("").unwrap(), None);
        assert!(select("select=nope").is_err());
        assert!(select("select=").is_err());
    }
}
