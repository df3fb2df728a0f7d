//! Small incidents whose whole answer is compared: paths, sentences, authors and blind spots. The score shows only how
//! often the right event comes first.

mod kubernetes;
mod kubernetes_failures;
mod kubernetes_objects;
mod kubernetes_routine;
mod nomad;
mod other_sources;
mod script;
mod tracker;
