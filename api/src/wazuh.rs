//! Operations of the Wazuh 4.x REST API that muster implements (`docs/reference/wazuh-api.md`).

use crate::Declaration;

/// Returns the declarations of these operations.
pub(crate) fn declarations() -> impl Iterator<Item = &'static Declaration> {
    [].iter()
}
