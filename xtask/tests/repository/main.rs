//! Checks of the repository as a whole.

mod built_commit;
mod dockerfile;
mod documents;
mod files;
mod first_build;
mod linting_compiler;
mod test_layout;
