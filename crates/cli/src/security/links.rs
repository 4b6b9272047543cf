//! Replaces an ordered list of links: the roles of a user, or the policies of a role.

use muster_api::client::MayBeApplied;
use muster_api::{Items, Request};
use serde::de::DeserializeOwned;

use crate::client::{Client, items};

/// The requests that change the links of one object.
pub(crate) struct Links<T> {
    pub(crate) link: Request<Items<T>>,
    pub(crate) unlink: Request<Items<T>>,
    /// Query parameter for the id of the linked object.
    pub(crate) parameter: &'static str,
}

#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Id, and its position from 0.
    Link(u64, usize),
    Unlink(u64),
}

impl<T: Clone + DeserializeOwned> Links<T> {
    /// Changes the links from `present` to `wanted`. The API has no single request for this.
    ///
    /// # Errors
    /// Fails if the cluster refuses a step. The error says whether earlier steps were made.
    pub(crate) async fn replace(&self, client: &mut Client, present: &[u64], wanted: &[u64]) -> anyhow::Result<()> {
        for (made, step) in steps(present, wanted).into_iter().enumerate() {
            let request = match step {
                Step::Link(id, at) => {
                    self.link.clone().with_parameter(self.parameter, id).with_parameter("position", at)
                }
                Step::Unlink(id) => self.unlink.clone().with_parameter(self.parameter, id),
            };
            client.send_once(request).await.and_then(items::affected).map_err(|error| match made {
                0 if error.is::<MayBeApplied>() => error,
                0 => error.context("no assignment was changed"),
                _ => error.context("only some assignments were changed"),
            })?;
        }
        Ok(())
    }
}

/// Refusal for users who change the order of their own links.
pub(crate) const OWN_ORDER: &str =
    "reordering temporarily removes one of your own permissions, which could lock you out; ask another administrator";

/// Returns whether a link has to be removed and added again.
pub(crate) fn is_reordered(present: &[u64], wanted: &[u64]) -> bool {
    steps(present, wanted).iter().any(|step| matches!(step, Step::Unlink(id) if wanted.contains(id)))
}

/// Returns the steps from one list to the other. Removals come last, so a refused addition takes nothing away.
fn steps(present: &[u64], wanted: &[u64]) -> Vec<Step> {
    let (mut list, mut steps) = (present.to_vec(), Vec::new());
    let mut next = 0; // position behind the last link that is in order
    for id in wanted {
        match list.iter().position(|known| known == id) {
            Some(at) if at >= next => next = at + 1,
            found => {
                if let Some(at) = found {
                    list.remove(at);
                    steps.push(Step::Unlink(*id));
                    next -= 1;
                }
                list.insert(next, *id);
                steps.push(Step::Link(*id, next));
                next += 1;
            }
        }
    }
    steps.extend(present.iter().filter(|id| !wanted.contains(id)).map(|id| Step::Unlink(*id)));
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_lead_from_every_list_to_every_other() {
        let lists: [&[u64]; 8] = [&[], &[1], &[1, 2], &[2, 1], &[1, 2, 3], &[3, 1, 2], &[3, 2, 1], &[4, 2]];
        for (present, wanted) in lists.into_iter().flat_map(|present| lists.map(|wanted| (present, wanted))) {
            let mut list = present.to_vec();
            for step in steps(present, wanted) {
                match step {
                    Step::Link(id, at) => list.insert(at, id),
                    Step::Unlink(id) => list.retain(|known| *known != id),
                }
            }
            assert_eq!(list, wanted, "from {present:?}");
        }
    }

    #[test]
    fn links_that_stay_in_order_are_never_removed() {
        assert_eq!(steps(&[1, 2, 3], &[2, 4, 3]), [Step::Link(4, 2), Step::Unlink(1)]);
        assert!(!is_reordered(&[1, 2, 3], &[2, 4, 3]) && is_reordered(&[1, 2], &[2, 1]));
    }
}
