//! The exit code of verbs that report a result.

use std::process::ExitCode;

/// Success, or the code of a failed command.
pub fn exit_code(is_success: bool) -> ExitCode {
    match is_success {
        true => ExitCode::SUCCESS,
        false => ExitCode::FAILURE,
    }
}
