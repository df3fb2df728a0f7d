//! The commands, examples and deployment files that the documentation gives to users.

mod applications;
mod deployment_files;
mod examples;
mod first_run;
mod publish_events;
