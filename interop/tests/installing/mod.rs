//! Installs the program and each library from a git URL, outside of the checkout, with the commands of the manual.

mod libraries;
mod readme;
mod repository;
mod with_cargo;
