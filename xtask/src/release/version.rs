//! The number of a release.

use std::fmt;
use std::str::FromStr;

use anyhow::{Error, Result, bail};

/// `MAJOR.MINOR.PATCH`. It has no suffix such as `-rc1`, because Python, Debian and cargo each write those differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version([u32; 3]);

impl Version {
    pub fn major(self) -> u32 {
        self.0[0]
    }
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(text: &str) -> Result<Version> {
        let numbers: Vec<u32> = text.split('.').flat_map(str::parse).collect();
        match numbers.try_into().map(Version) {
            // The comparison rejects leading zeros, signs, and parts that are not numbers.
            Ok(version) if version.to_string() == text => Ok(version),
            _ => bail!("{text:?} is not a version: write three numbers, such as 1.2.0"),
        }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(formatter, "{major}.{minor}.{patch}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_numbers_are_ordered_numerically() {
        let parse = |text: &str| text.parse::<Version>().unwrap();
        assert!(parse("1.10.0") > parse("1.9.12"));
    }

    #[test]
    fn only_three_plain_numbers_are_a_version() {
        for text in [
            "",
            "1.2",
            "1.2.3.4",
            "v1.2.3",
            "1.02.3",
            "1.2.3-rc1",
            "1.x.2.3",
            "+1.2.3",
        ] {
            assert!(text.parse::<Version>().is_err(), "{text}");
        }
    }
}
