//! Names of agents and files that nodes can decode only from
//! [`LIMITS_AND_AUDIT`](crate::FeatureLevel::LIMITS_AND_AUDIT) on.

use crate::base::AgentName;
use crate::group::FilePath;
use crate::import::{ImportAgents, ImportPart};
use crate::log::Change;

impl Change {
    /// Returns the first agent name or file path in the change that is not plain: see [`AgentName::is_plain`] and
    /// [`FilePath::is_plain`]. It does not look into the change of an author or of an idempotency key.
    pub fn extended_name(&self) -> Option<&str> {
        match self {
            Self::EnrollAgent(enroll) => of_agent(&enroll.name),
            Self::EnrollAgents(batch) => batch.enrollments.iter().find_map(|enroll| of_agent(&enroll.name)),
            Self::EnrollHttpsAgent(https) => of_agent(&https.enroll.name),
            Self::RenameAgent(rename) => of_agent(&rename.name),
            Self::ImportAgents(import) => import.extended_name(),
            Self::PutGroupFile(put) => of_file(&put.path),
            Self::RemoveGroupFile(remove) => of_file(&remove.path),
            Self::StageImport(stage) => match &*stage.part {
                ImportPart::Agents(import) => import.extended_name(),
                ImportPart::File(put) => of_file(&put.path),
                // New agents need a later level than any name.
                ImportPart::Security(_) | ImportPart::Ruleset(_) | ImportPart::NewAgents(_) => None,
            },
            _ => None,
        }
    }
}

impl ImportAgents {
    /// Returns the first name of an agent that is not [plain](AgentName::is_plain).
    pub fn extended_name(&self) -> Option<&str> {
        self.agents.iter().find_map(|agent| of_agent(&agent.name))
    }
}

fn of_agent(name: &AgentName) -> Option<&str> {
    (!name.is_plain()).then(|| name.as_str())
}

fn of_file(path: &FilePath) -> Option<&str> {
    (!path.is_plain()).then(|| path.as_str())
}
