//! Decides the new Compose files, and checks them with Compose.

use anyhow::Context;

use super::addition::{Addition, admin_mounts, copy_of_worker};
use super::checks;
use super::layout::{Layout, THIRD, WORKER};
use super::model::Model;
use super::project::Project;

/// The copy of the worker's settings, relative to the project.
pub(super) const WORKER_FILE: &str = "muster/worker.yaml";

const MISFIT: &str = "muster does not fit your Compose files";

/// New Compose files that have passed all checks.
pub(super) struct Plan {
    pub(super) layout: Layout,
    /// Content of `muster/compose.yaml`.
    pub(super) addition: String,
    /// Content of [`WORKER_FILE`], if the third manager cannot extend the worker itself.
    pub(super) worker: Option<String>,
    /// The project with the new files.
    pub(super) merged: Model,
    pub(super) warnings: Vec<String>,
}

impl Plan {
    /// Creates the plan, or returns why muster does not fit the project.
    pub(super) fn new(project: &Project) -> anyhow::Result<Self> {
        let (own, layout) = (&project.model, Layout::of(&project.model)?);
        let mut warnings = checks::own_services(layout, own)?;
        warnings.extend(checks::repeated_files(&project.env));
        let worker_file = project.files[0].clone();
        let mut addition = Addition { layout, own, has_bind: project.has_bind, worker_file, admin_mounts: Vec::new() };
        let (mut merged, mut worker) = (project.merge_with(&addition.render()), None);
        if layout == Layout::MULTI_NODE
            && let Some(reason) = obstacle_to_extending(own, &merged)
        {
            warnings.push(format!(
                "{THIRD} cannot extend {WORKER} of {}: {reason}. It gets a copy of the worker's settings. Run install.sh \
                 again after each change of {}.",
                addition.worker_file,
                project.own_files().join(", ")
            ));
            let copy = worker.insert(copy_of_worker(own.service(WORKER)));
            addition.worker_file = project.draft("worker.yaml", copy)?;
            merged = project.merge_with(&addition.render());
        }
        addition.admin_mounts = admin_mounts(layout, &merged.context(MISFIT)?, &project.directory, &project.state);
        let merged = project.merge_with(&addition.render()).context(MISFIT)?;
        checks::common_network(layout, &merged)?;
        if layout == Layout::MULTI_NODE {
            warnings.extend(checks::api_ports(&merged, project.has_muster)?);
            warnings.extend(checks::third_manager(&merged)?);
        }
        if worker.is_some() {
            addition.worker_file = WORKER_FILE.to_owned();
        }
        Ok(Self { layout, addition: addition.render(), worker, merged, warnings })
    }
}

/// Returns why the third manager needs a copy of the worker's settings. `extends` is better, because it follows later changes
/// of the worker. But it reads only one file, and takes all settings.
fn obstacle_to_extending(own: &Model, merged: &anyhow::Result<Model>) -> Option<String> {
    let unique = checks::unique_settings(own.service(WORKER));
    match merged.as_ref().map(checks::differences) {
        _ if !unique.is_empty() => Some(format!("it must not share {}", unique.join(", "))),
        Err(error) => Some(format!("{error:#}")),
        Ok(names) => (!names.is_empty()).then(|| format!("other files change {}", names.join(", "))),
    }
}
