//! HTTPS client of Wazuh 5.x agents. Enrollments and running agents share it.

mod nodes;
pub(crate) mod request;

pub use nodes::HttpsNodes;
