//! Removes the former contents of the files of a group, so that a deleted secret can no longer be read.

use crate::base::{Action, GroupName, Refusal, VersionRefusal};
use crate::control::{ApplyContext, Control};
use crate::group::GroupFile;
use crate::security::Resource;

impl Control {
    pub(crate) fn purge_group_history(&mut self, group: &GroupName, context: &ApplyContext) -> Result<(), Refusal> {
        // The history shows what authors have sent to agents. A user that may remove the group can remove it anyway.
        for action in [Action::GroupUpdateConfig, Action::GroupDelete] {
            context.permissions.authorize(action, Resource::Group(group))?;
        }
        self.check_versioned(group)?;
        if self.staged_version(group).is_some() {
            // The end of the rollout moves either the current or the staged files into the history.
            return Err(VersionRefusal::Staged.into());
        }
        let undoable: Vec<_> = self.files.of(group).filter(|file| file.previous.is_some()).cloned().collect();
        if self.versions.purge(group) || !undoable.is_empty() {
            self.touch_group(group, context);
        }
        for file in undoable {
            self.files.insert(group, GroupFile { previous: None, ..file });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::VersionNumber;
    use crate::command::RolloutAction;
    use crate::group::apply::staging::testing::{PLAN, bytes, edit, fleet, name, restore, web};
    use crate::log::{Change, Outcome};

    fn stores(control: &Control, text: &str) -> bool {
        String::from_utf8_lossy(&bytes(control).concat()).contains(text)
    }

    #[test]
    fn purge_leaves_no_former_content_in_the_state() {
        let (mut script, [agent]) = fleet();
        for files in [[("a", Some("<replaced/>")), ("b", Some("<removed/>"))], [("a", Some("clean")), ("b", None)]] {
            script.apply_by("wazuh", Change::ChangeGroupFiles(edit("web", &files)));
        }
        let (last_change, checksum) = (script.control.index(), script.bundle_checksum(agent));
        let command = script.stage_conf("web", PLAN);
        assert_eq!(script.apply(Change::PurgeGroupHistory(web())), Outcome::Refused(VersionRefusal::Staged.into()));
        script.control_rollout(command, RolloutAction::Cancel);
        let secrets = ["<replaced/>", "<removed/>", "<new/>"];
        assert_eq!(secrets.map(|text| stores(&script.control, text)), [true; 3]);
        assert_eq!(script.apply_by("wazuh", Change::PurgeGroupHistory(web())), Outcome::Done);
        assert_eq!(secrets.map(|text| stores(&script.control, text)), [false; 3]);
        script.control = script.control.restored();
        assert_eq!(script.bundle_checksum(agent), checksum);
        assert_eq!(script.apply(Change::UndoGroupChange(last_change)), Outcome::Refused(Refusal::NothingToUndo));
        assert_eq!(script.change_files(restore(2)), Err(VersionRefusal::Unknown.into()));
        assert_eq!(script.change_files(edit("web", &[("a", None)])).unwrap().number, VersionNumber::new(5));
    }

    #[test]
    fn purge_needs_two_permissions_and_spares_other_groups() {
        let (mut script, []) = fleet();
        for group in ["web", "default"] {
            script.change_files(edit(group, &[("a", Some("<same/>"))])).unwrap();
            script.change_files(edit(group, &[("a", None)])).unwrap();
        }
        script.user_with("author", &[("allow", &["group:update_config"], &["group:id:*"])]);
        script.user_with("owner", &[("allow", &["group:update_config", "group:delete"], &["group:id:web"])]);
        let mut purge = |user, group| script.apply_by(user, Change::PurgeGroupHistory(name(group)));
        assert_eq!(purge("author", "web"), Outcome::Refused(Refusal::Denied(Action::GroupDelete)));
        assert_eq!(purge("owner", "default"), Outcome::Refused(Refusal::Denied(Action::GroupUpdateConfig)));
        assert_eq!(purge("wazuh", "nowhere"), Outcome::Refused(Refusal::UnknownGroup));
        assert_eq!(purge("owner", "web"), Outcome::Done);
        assert!(stores(&script.control, "<same/>"));
    }
}
