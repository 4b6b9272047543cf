//! Version and description of the API.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Anything;
use crate::{ApiTimestamp, Object, Raw};

operations! {
    /// Returns the title and the version of this API.
    GetApiInfo: GET "/" -> Object<Api>;
    /// Returns this document.
    GetOpenApiDocument: GET "/openapi.json" -> Anything;
    /// Returns this document as an HTML page.
    GetOpenApiPage: GET "/docs" -> Raw { media_types: &["text/html"] };
}

/// Title and version of the API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Api {
    /// Always `Wazuh API REST`.
    pub title: String,
    /// Version of Wazuh as three numbers. Clients enable features by it.
    pub api_version: String,
    /// `muster-` and the version of muster.
    pub revision: String,
    /// Name of the license.
    pub license_name: String,
    /// URL of the license.
    pub license_url: String,
    /// Host name of the node with the lowest id.
    pub hostname: String,
    /// Current time.
    pub timestamp: ApiTimestamp,
}
