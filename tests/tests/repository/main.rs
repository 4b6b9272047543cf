//! Checks of the repository as a whole: its structure, its generated files, and the references from documents to tests.

mod advice;
mod command_line;
mod crate_layers;
mod doc_links;
mod doc_references;
mod feature_levels;
mod folder_sizes;
mod golden;
mod manifests;
mod module_layers;
mod symbol_versions;
mod test_selection;
mod workspace;
