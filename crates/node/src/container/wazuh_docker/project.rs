//! The operator's Compose project, and the Compose that reads it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, bail, ensure};
use muster_cli::input::local_path::expand;
use muster_cli::private_files::write_private;
use tempfile::TempDir;

use super::model::Model;

/// muster's Compose file, relative to the project.
pub(super) const OUR_FILE: &str = "muster/compose.yaml";

/// Files that Compose reads in wazuh-docker if `COMPOSE_FILE` is not set.
const DEFAULT_FILES: [&str; 4] =
    ["docker-compose.yml", "docker-compose.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// A Compose file whose merged form has the values of the variables.
const VARIABLES: &str = r#"
services:
  variables:
    image: none
    environment:
      files: "${COMPOSE_FILE:-}"
      separator: "${COMPOSE_PATH_SEPARATOR:-:}"
      image: "${MUSTER_IMAGE:-muster:latest}"
      bind: "${MUSTER_BIND:-}"
      state: "${MUSTER_STATE:-}"
      name: "${COMPOSE_PROJECT_NAME:-}"
"#;

/// A project before the change.
pub(super) struct Project {
    pub(super) directory: PathBuf,
    /// Directory with the secrets and backups.
    pub(super) state: PathBuf,
    /// The new `COMPOSE_FILE`. If it has [`OUR_FILE`] already, that file keeps its place.
    pub(super) files: Vec<String>,
    /// Whether `COMPOSE_FILE` has [`OUR_FILE`] already.
    pub(super) has_muster: bool,
    /// Whether `.env` sets `MUSTER_BIND`.
    pub(super) has_bind: bool,
    /// The operator's own files, merged.
    pub(super) model: Model,
    /// Content of `.env`.
    pub(super) env: String,
    /// The new `MUSTER_STATE`.
    state_name: String,
    separator: String,
    image: String,
    compose: Compose,
}

struct Compose {
    command: String,
    directory: PathBuf,
    drafts: TempDir,
}

impl Project {
    /// Reads the project in a directory.
    pub(super) fn read(directory: &Path, command: &str) -> anyhow::Result<Self> {
        for name in ["COMPOSE_FILE", "COMPOSE_ENV_FILES", "MUSTER_BIND", "MUSTER_STATE"] {
            let is_unset = std::env::var_os(name).is_none_or(|value| value.is_empty());
            ensure!(is_unset, "{name} is set in this shell, but must apply in every shell: move its settings to .env");
        }
        let directory = directory.canonicalize().with_context(|| format!("cannot open {}", directory.display()))?;
        let drafts = tempfile::tempdir().context("cannot create a temporary directory")?;
        let compose = Compose { command: command.to_owned(), directory: directory.clone(), drafts };
        let env = match fs::read_to_string(directory.join(".env")) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            env => env.context("cannot read .env")?,
        };
        let variables = compose.draft("variables.yaml", VARIABLES)?;
        let variables =
            compose.merge(&["--project-directory", ".", "--file", &variables]).context("cannot read .env")?;
        let [listed, separator, image, bind, state, project_name] =
            ["files", "separator", "image", "bind", "state", "name"].map(|name| {
                variables.service("variables").environment.get(name).cloned().flatten().unwrap_or_default()
            });

        let is_same = |file: &Path, other: &str| {
            let [file, other] = [directory.join(file), directory.join(other)].map(|path| path.canonicalize().ok());
            file.is_some() && file == other
        };
        let mut files: Vec<String> = if listed.is_empty() {
            DEFAULT_FILES.into_iter().filter(|name| directory.join(name).exists()).map(str::to_owned).collect()
        } else {
            listed.split(&separator).map(str::to_owned).collect()
        };
        let place = files.iter().position(|file| file == OUR_FILE || is_same(Path::new(file), OUR_FILE));
        if let Some(place) = place {
            files.remove(place);
        }
        let (has_muster, place) = (place.is_some(), place.unwrap_or(files.len()));
        let Some(first) = files[..place].first() else {
            bail!(
                "{} has no docker-compose.yml, and COMPOSE_FILE in .env names no file of wazuh-docker",
                directory.display()
            );
        };
        // A file after ours may refer to our services.
        let model = compose.merge_files(&files).or_else(|_| compose.merge_files(&files[..place]));
        let model = model.context("cannot read your Compose files")?;
        ensure!(
            !listed.is_empty() || compose.merge(&[])? == model,
            "Compose reads other files here than docker-compose.yml and its override file: list them in COMPOSE_FILE in .env"
        );
        let is_here = Path::new(first).parent().is_some_and(|parent| is_same(parent, "."));
        ensure!(is_here, "the first file of COMPOSE_FILE, {first}, must be in {}", directory.display());
        files.insert(place, OUR_FILE.to_owned());
        let state_name = if state.is_empty() {
            default_state(&directory, model.name.as_deref().unwrap_or(&project_name))?
        } else {
            state
        };
        let state = directory.join(expand(Path::new(&state_name)).context("MUSTER_STATE")?);
        let has_bind = !bind.is_empty();
        Ok(Self { directory, state, files, has_muster, has_bind, model, env, state_name, separator, image, compose })
    }

    /// Returns the operator's Compose files.
    pub(super) fn own_files(&self) -> Vec<&str> {
        self.files.iter().map(String::as_str).filter(|file| *file != OUR_FILE).collect()
    }

    /// Writes a temporary file, and returns its path.
    pub(super) fn draft(&self, name: &str, text: &str) -> anyhow::Result<String> {
        self.compose.draft(name, text)
    }

    /// Merges the project with this text as muster's file, without touching the present files.
    pub(super) fn merge_with(&self, text: &str) -> anyhow::Result<Model> {
        let env = self.new_env(&self.draft("compose.yaml", text)?);
        self.compose.merge(&["--env-file", &self.draft("env", &env)?])
    }

    /// Returns the new content of `.env`, for muster's file at this path.
    pub(super) fn new_env(&self, path: &str) -> String {
        let files: Vec<&str> =
            self.files.iter().map(|file| if file == OUR_FILE { path } else { file.as_str() }).collect();
        let files = files.join(&self.separator);
        let variables = [("COMPOSE_FILE", &files), ("MUSTER_IMAGE", &self.image), ("MUSTER_STATE", &self.state_name)];
        with_variables(&self.env, &variables.map(|(name, value)| (name, value.as_str())))
    }
}

impl Compose {
    fn draft(&self, name: &str, text: &str) -> anyhow::Result<String> {
        let path = self.drafts.path().join(name);
        write_private(&path, text.as_bytes()).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(path.display().to_string())
    }

    fn merge_files(&self, files: &[String]) -> anyhow::Result<Model> {
        self.merge(&files.iter().flat_map(|file| ["--file", file.as_str()]).collect::<Vec<_>>())
    }

    fn merge(&self, options: &[&str]) -> anyhow::Result<Model> {
        let mut words = self.command.split_whitespace();
        let mut command = Command::new(words.next().unwrap_or_default());
        command.args(words).args(options).arg("config").current_dir(&self.directory).env("PWD", &self.directory);
        let output = command.output().with_context(|| format!("cannot run `{}`", self.command))?;
        let errors = String::from_utf8_lossy(&output.stderr);
        let errors = errors.split_whitespace().collect::<Vec<_>>().join(" ");
        ensure!(output.status.success(), "`{} config` says: {errors}", self.command);
        Model::parse(&String::from_utf8_lossy(&output.stdout))
            .with_context(|| format!("cannot read the output of `{} config`", self.command))
    }
}

/// Returns a place that outlasts the clone of wazuh-docker. It has the name of the project, as the volumes do. The path is
/// absolute, because `~` is another directory with sudo.
fn default_state(directory: &Path, project_name: &str) -> anyhow::Result<String> {
    let folder = directory.file_name().unwrap_or_default().to_string_lossy();
    let name = if project_name.is_empty() { &*folder } else { project_name };
    let state = expand(Path::new(&format!("~/muster-state-{name}"))).context("set MUSTER_STATE in .env")?;
    Ok(state.display().to_string())
}

/// Returns whether a line of `.env` sets this variable.
pub(super) fn assigns(line: &str, variable: &str) -> bool {
    let words: Vec<&str> = line.split_once('=').map(|(left, _)| left.split_whitespace().collect()).unwrap_or_default();
    words == [variable] || words == ["export", variable]
}

/// Removes all lines that set these variables, and sets the variables at the end.
fn with_variables(env: &str, variables: &[(&str, &str)]) -> String {
    let kept = env.lines().filter(|line| !variables.iter().any(|(name, _)| assigns(line, name)));
    let new = variables.iter().map(|(name, value)| format!("{name}={value}\n"));
    kept.map(|line| format!("{line}\n")).chain(new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lines_that_set_the_variable_are_replaced() {
        let env = "FILE=a\n  export FILE = b\n# FILE=c\nOTHER_FILE=d\nLAST=FILE=e";
        assert_eq!(with_variables(env, &[("FILE", "f")]), "# FILE=c\nOTHER_FILE=d\nLAST=FILE=e\nFILE=f\n");
    }
}
