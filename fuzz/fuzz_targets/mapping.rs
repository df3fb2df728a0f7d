//! See `tidings_interop::fuzzing::mapping`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| tidings_interop::fuzzing::mapping(input));
