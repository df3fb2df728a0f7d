//! The events of each key, filter key, and key of a relation.
//!
//! One section has the hashes of the keys in ascending order, 4 bytes each. The nth hash has the nth list of the
//! postings.

use xxhash_rust::xxh3::xxh3_64;

use super::postings::PostingsWriter;

/// Part of the file format.
pub(super) fn hash_of(key: &str) -> u32 {
    xxh3_64(key.as_bytes()) as u32
}

/// Encodes pairs of a hash and an event as the sections with the hashes and with the postings.
pub(super) fn encode(mut pairs: Vec<(u32, u32)>) -> (Vec<u8>, Vec<u8>) {
    pairs.sort_unstable();
    pairs.dedup();
    let (mut hashes, mut postings) = (Vec::new(), PostingsWriter::default());
    for of_key in pairs.chunk_by(|a, b| a.0 == b.0) {
        hashes.extend_from_slice(&of_key[0].0.to_le_bytes());
        postings.push(of_key.iter().map(|(_, event)| *event));
    }
    (hashes, postings.finish())
}

/// The number of a key's list in the postings.
pub(super) fn find(hashes: &[u8], key: &str) -> Option<usize> {
    let hashes = hashes.as_chunks().0;
    let found = hashes.binary_search_by_key(&hash_of(key), |hash| u32::from_le_bytes(*hash));
    found.ok()
}
