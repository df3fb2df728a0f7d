//! Hashes of topics and keys: route keys, by which the broker finds the subscribers of a frame, and
//! the 64-bit digest of a stored frame, by which readers skip frames that cannot match a filter.

use std::sync::LazyLock;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::DEFAULT_NAMESPACE;
use crate::json::text::{is_plain, push_escaped};

/// The hash of one topic, key or filter key.
///
/// Always computed from the escaped text, so that a stored line and a request give the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteHash(pub u64);

impl RouteHash {
    /// Hashes text in the form it has in a frame's line: escaped, without quotes.
    #[inline]
    pub fn of_escaped(text: &[u8]) -> RouteHash {
        RouteHash(xxh3_64(text))
    }

    /// Hashes unescaped text.
    pub fn of_text(text: &str) -> RouteHash {
        if is_plain(text) {
            return RouteHash::of_escaped(text.as_bytes());
        }
        let mut out = Vec::with_capacity(text.len() + 8);
        push_escaped(text, &mut out);
        RouteHash::of_escaped(&out)
    }
}

/// What a filter subscribes to, as one number: a topic, a key in a topic, or a key in any topic.
///
/// Two texts can have the same route key, so a subscriber still checks each event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteKey(pub u64);

impl RouteKey {
    /// Everything in a topic.
    pub fn topic(topic: RouteHash) -> RouteKey {
        RouteKey(topic.0)
    }

    /// One key in a topic.
    pub fn topic_key(topic: RouteHash, key: RouteHash) -> RouteKey {
        RouteKey(xxh3_64_with_seed(&key.0.to_le_bytes(), topic.0))
    }

    /// One key in any topic.
    pub fn key(key: RouteHash) -> RouteKey {
        RouteKey(xxh3_64_with_seed(&key.0.to_le_bytes(), 0))
    }
}

/// A 64-bit Bloom filter of a frame's topics and keys: it matches everything that was added, and
/// rarely anything else.
///
/// Bits 0–15 are for topics (one bit each), bits 16–62 for keys and filter keys (two bits each). With
/// one event per frame, about one key in 1,100 is a false positive. Bit 63 is set if an event belongs
/// to a namespace other than `default`: most subscribers want only `default`, and need not check the
/// namespaces of frames without this bit. Stored in segment indexes: never change the layout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest(pub u64);

impl Digest {
    /// The digest of nothing.
    pub const EMPTY: Digest = Digest(0);

    const OTHER_NAMESPACE: u64 = 1 << 63;

    fn topic_bit(topic: RouteHash) -> u64 {
        1 << (topic.0 & 15)
    }

    fn key_bits(key: RouteHash) -> u64 {
        (1 << (16 + (key.0 & 0xffff_ffff) % 47)) | (1 << (16 + (key.0 >> 32) % 47))
    }

    /// Adds an event's topic.
    pub fn add_topic(&mut self, topic: RouteHash) {
        self.0 |= Digest::topic_bit(topic);
    }

    /// Adds an event's namespace.
    pub fn add_namespace(&mut self, namespace: RouteHash) {
        if namespace != *DEFAULT_NAMESPACE_HASH && namespace != *NO_NAMESPACE_HASH {
            self.0 |= Digest::OTHER_NAMESPACE;
        }
    }

    /// Whether an event may belong to a namespace other than `default`. Events without a namespace do
    /// not count.
    pub fn has_other_namespace(self) -> bool {
        self.0 & Digest::OTHER_NAMESPACE != 0
    }

    /// Adds an event's key or filter key.
    pub fn add_key(&mut self, key: RouteHash) {
        self.0 |= Digest::key_bits(key);
    }
}

static DEFAULT_NAMESPACE_HASH: LazyLock<RouteHash> =
    LazyLock::new(|| RouteHash::of_text(DEFAULT_NAMESPACE));
static NO_NAMESPACE_HASH: LazyLock<RouteHash> = LazyLock::new(|| RouteHash::of_text(""));

/// Selects frames that may match a filter, by their digests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DigestFilter {
    /// Every frame may match.
    All,
    /// A frame may match when its digest has all bits of one of these.
    Any(Vec<Digest>),
}

impl DigestFilter {
    /// Whether a frame with this digest may match, so that its events must be checked.
    #[inline]
    pub fn may_match(&self, digest: Digest) -> bool {
        match self {
            DigestFilter::All => true,
            DigestFilter::Any(masks) => masks.iter().any(|mask| digest.0 & mask.0 == mask.0),
        }
    }

    /// The digest of a topic, a key, or both.
    pub fn mask(topic: Option<&[u8]>, key: Option<&[u8]>) -> Digest {
        let mut mask = Digest::EMPTY;
        if let Some(topic) = topic {
            mask.add_topic(RouteHash::of_escaped(topic));
        }
        if let Some(key) = key {
            mask.add_key(RouteHash::of_escaped(key));
        }
        mask
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::text::escaped;
    use proptest::prelude::*;

    #[test]
    fn stored_hashes_and_digests_never_change() {
        let mut digest = Digest::EMPTY;
        digest.add_topic(RouteHash::of_text("Job"));
        digest.add_key(RouteHash::of_text("web"));
        assert_eq!(digest.0.count_ones(), 3);
        assert_eq!(RouteHash::of_text("Job").0, 0xad45_3287_d07a_711c);
    }

    proptest! {
        #[test]
        fn escaped_and_unescaped_text_hash_equally(text in any::<String>()) {
            prop_assert_eq!(RouteHash::of_text(&text), RouteHash::of_escaped(&escaped(&text)));
        }

        #[test]
        fn digest_matches_every_added_topic_and_key(topic in ".*", key in ".*", other in ".*") {
            let mut digest = Digest::EMPTY;
            digest.add_topic(RouteHash::of_text(&topic));
            digest.add_key(RouteHash::of_text(&key));
            digest.add_key(RouteHash::of_text(&other));
            let mask = DigestFilter::mask(Some(&escaped(&topic)), Some(&escaped(&key)));
            prop_assert!(DigestFilter::Any(vec![mask]).may_match(digest));
        }
    }
}
