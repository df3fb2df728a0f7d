//! A Bloom filter of the sequences of eight characters in the dictionary of codes.
//!
//! That dictionary is half of an index. The filter rules out an ID, a commit or an address without it. Sequences with `-`
//! are left out, so a UUID adds 6 of them and not 29. All constants are part of the file format.

use xxhash_rust::xxh3::xxh3_64;

use crate::index::part::SHARDS;

/// The length of a shortened ID of Nomad.
const GRAM_BYTES: usize = 8;
/// With these, the filter passes 1 % of the absent sequences.
const BITS_PER_GRAM: usize = 10;
const PROBES: u64 = 5;
/// A dictionary with more sequences gets no filter. Bounds the memory of building it.
const GRAMS_MAX: usize = 1 << 20;

/// The hash of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::index) struct Gram(u64);

impl Gram {
    /// The sequences of a piece, or of the text of a dictionary.
    pub(in crate::index) fn all_of(text: &[u8]) -> impl Iterator<Item = Gram> {
        let runs = text.split(|byte| matches!(byte, b'-' | b'\n'));
        (runs.flat_map(|run| run.windows(GRAM_BYTES))).map(|gram| Gram(xxh3_64(gram)))
    }

    pub(in crate::index) fn shard(self) -> u8 {
        (self.0 >> (u64::BITS - SHARDS.ilog2())) as u8
    }

    /// Whether the dictionary may have it, judging by the filter of its shard.
    pub(in crate::index) fn may_be_in(self, filter: &[u8]) -> bool {
        !filter.is_empty()
            && (self.bits(filter.len())).all(|bit| filter[bit / 8] & 1 << (bit % 8) != 0)
    }

    fn bits(self, filter_bytes: usize) -> impl Iterator<Item = usize> {
        let (start, step) = (self.0 & 0xffff_ffff, self.0 >> 32 | 1);
        (0..PROBES).map(move |probe| ((start + probe * step) % (8 * filter_bytes as u64)) as usize)
    }
}

/// The filter of each shard for the text of a dictionary. Empty if it has too many sequences.
pub(in crate::index) fn encode(text: &[u8]) -> Vec<Vec<u8>> {
    let mut grams: Vec<Gram> = Gram::all_of(text).take(GRAMS_MAX + 1).collect();
    if grams.len() > GRAMS_MAX {
        return Vec::new();
    }
    grams.sort_unstable();
    grams.dedup();
    let mut filters = vec![Vec::new(); SHARDS.into()];
    for of_shard in grams.chunk_by(|a, b| a.shard() == b.shard()) {
        let bytes = (of_shard.len() * BITS_PER_GRAM).div_ceil(8);
        let filter = &mut filters[usize::from(of_shard[0].shard())];
        filter.resize(bytes, 0_u8);
        for bit in of_shard.iter().flat_map(|gram| gram.bits(bytes)) {
            filter[bit / 8] |= 1 << (bit % 8);
        }
    }
    filters
}
