//! Which problems a caller may know.

use muster_control::{
    Action, AgentId, ApiKey, Author, Control, NotificationKind, Permissions, Resource, RetentionPolicy, Scope,
};

use crate::kind::Subject;
use crate::kinds::kinds;

/// What a caller may read. The default is everything.
#[derive(Clone, Debug)]
pub struct Reader {
    pub(crate) agents: Scope,
    pub(crate) groups: Scope,
    pub(crate) nodes: Scope,
    pub(crate) security: Scope,
    author: Option<Author>,
}

impl Default for Reader {
    fn default() -> Self {
        Self::new(&Permissions::default(), None)
    }
}

impl Reader {
    /// Returns the reader with these permissions.
    pub fn new(permissions: &Permissions, author: Option<&Author>) -> Self {
        let actions = [Action::AgentRead, Action::GroupRead, Action::ClusterRead, Action::SecurityRead];
        let [agents, groups, nodes, security] = actions.map(|action| permissions.scope(action));
        Self { agents, groups, nodes, security, author: author.cloned() }
    }

    /// Returns whether no problem can be hidden from the reader.
    pub fn reads_everything(&self, control: &Control) -> bool {
        kinds().all(|kind| self.reads_all(kind.subject, control))
    }

    /// Returns a test for the kinds of notifications that the reader may read. Their texts are not filtered, so it must
    /// be allowed to read all objects of the subject. The subject of a kind from a later version is unknown.
    pub fn notification_filter(&self, control: &Control) -> impl Fn(NotificationKind) -> bool + use<> {
        let subjects =
            kinds().map(|kind| (kind.stored(), kind.subject)).chain([(NotificationKind::ReturnedNode, Subject::Nodes)]);
        let readable: Vec<_> =
            subjects.filter(|(_, subject)| self.reads_all(*subject, control)).map(|(kind, _)| kind).collect();
        let reads_everything = self.reads_everything(control);
        move |kind| reads_everything || readable.contains(&kind)
    }

    /// Returns whether the reader may read the owner of a key, has logged in as the owner, or is the key.
    pub fn reads_key(&self, key: &ApiKey) -> bool {
        let is_own = |author: &Author| match &author.api_key {
            Some(label) => *label == key.label,
            None => author.run_as.is_none() && author.user == key.owner,
        };
        self.author.as_ref().is_some_and(is_own) || self.security.allows(Resource::User(key.owner_id))
    }

    pub(crate) fn reads_all(&self, subject: Subject, control: &Control) -> bool {
        match subject {
            Subject::Nodes => control.nodes().all(|node| self.nodes.allows(Resource::Node(&node.name))),
            Subject::Agents => self.agents.has_all_agents(),
            Subject::Groups => self.groups.has_all_groups(),
            Subject::Security => {
                let users = control.security().users().map(|user| Resource::User(user.id));
                let rules = control.security().rules().map(|rule| Resource::Rule(rule.id));
                users.chain(rules).all(|resource| self.security.allows(resource))
            }
        }
    }
}

/// Returns whether a caller with this scope may read agents of the policy's group. Other callers must not see its name.
pub fn is_policy_visible(policy: &RetentionPolicy, agents: &Scope) -> bool {
    match &policy.group {
        None => !agents.has_no_agent(),
        Some(group) => agents.allows(Resource::Agent(AgentId::LAST, std::slice::from_ref(group))),
    }
}
