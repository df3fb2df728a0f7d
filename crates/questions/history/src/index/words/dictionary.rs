//! The tokens of one topic in one namespace, and the blocks of its events that have each.
//!
//! A search can match any part of a token, so a question scans the dictionary's text, which is far shorter than the
//! events:
//!
//! ```text
//!  token \n token \n … │ offset of every 32nd token, 4 bytes each │ number of offsets, 4 bytes
//! ```
//! The nth token has the nth list of the postings.

use std::ops::Range;

use memchr::memmem::Finder;

use super::tokens::Piece;
use crate::index::part::Layout;
use crate::index::postings::{PostingsWriter, STRIDE, push_table, split_table};

/// Events of a topic that share their postings. Larger blocks make the index smaller, and questions read more.
pub(in crate::index) const BLOCK_EVENTS: u32 = 32;
/// With [`Layout::Compact`], a block also ends at each multiple of this number among the events of the part. Otherwise each
/// event of a rare topic's block would be in another compressed block of lines.
const SPAN_EVENTS: u32 = 128;
/// Size of the set of trigrams. Dictionaries of real events set about a quarter of its bits.
const TRIGRAM_BITS: usize = 1 << 16;

/// Assigns the events of one topic to blocks.
#[derive(Clone, Copy, Default)]
pub(in crate::index) struct BlockCounter {
    /// Each block has [`BLOCK_EVENTS`] places. Those of a block that ends early stay unused.
    pub(in crate::index) places: u32,
    span: u32,
}

/// Joins the dictionaries of a part, for words or for codes.
#[derive(Default)]
pub(in crate::index) struct DictionaryWriter {
    text: Vec<u8>,
    offsets: Vec<u32>,
    postings: PostingsWriter,
}

impl BlockCounter {
    /// Begins with this block.
    pub(in crate::index) fn at(block: u32) -> BlockCounter {
        BlockCounter {
            places: block * BLOCK_EVENTS,
            span: 0,
        }
    }

    /// The block of the topic's next event, which has this number in its part.
    #[inline]
    pub(in crate::index) fn next_block(&mut self, event: u32, layout: Layout) -> u32 {
        if layout == Layout::Compact && self.span != event / SPAN_EVENTS {
            self.span = event / SPAN_EVENTS;
            self.places = self.places.next_multiple_of(BLOCK_EVENTS);
        }
        self.places += 1;
        (self.places - 1) / BLOCK_EVENTS
    }
}

impl DictionaryWriter {
    /// Adds a token in lower case, with the runs of its blocks.
    pub(in crate::index) fn push(
        &mut self,
        token: &[u8],
        blocks: impl Iterator<Item = Range<u32>>,
    ) {
        if self.postings.lists().is_multiple_of(STRIDE) {
            self.offsets.push(self.text.len() as u32);
        }
        self.text.extend_from_slice(token);
        self.text.push(b'\n');
        self.postings.push_runs(blocks);
    }

    /// A set of the sequences of three bytes in the tokens. It rules out most absent words without the dictionary.
    pub(in crate::index) fn trigrams(&self) -> Vec<u8> {
        let mut bits = vec![0; TRIGRAM_BITS / 8];
        for bit in trigram_bits(&self.text) {
            bits[bit / 8] |= 1 << (bit % 8);
        }
        bits
    }

    /// The tokens, each with a newline.
    pub(in crate::index) fn text(&self) -> &[u8] {
        &self.text
    }

    /// The sections with the text and with the postings.
    pub(in crate::index) fn finish(mut self) -> (Vec<u8>, Vec<u8>) {
        push_table(&mut self.text, &self.offsets);
        (self.text, self.postings.finish())
    }
}

/// Whether a dictionary with these [trigrams](DictionaryWriter::trigrams) may have the piece.
pub(in crate::index) fn may_have(trigrams: &[u8], piece: &Piece<'_>) -> bool {
    trigram_bits(piece.text).all(|bit| trigrams[bit / 8] & 1 << (bit % 8) != 0)
}

fn trigram_bits(text: &[u8]) -> impl Iterator<Item = usize> {
    text.windows(3).map(|bytes| {
        let trigram = u32::from_le_bytes([bytes[0], bytes[1], bytes[2], 0]);
        // Part of the file format. Multiplying by 2³² ÷ the golden ratio spreads the trigram over the high bits.
        (trigram.wrapping_mul(0x9e37_79b9) >> (32 - TRIGRAM_BITS.ilog2())) as usize
    })
}

/// The numbers of the tokens in a range of the dictionary's text that have the piece. `finder` searches for its text.
pub(in crate::index) fn find_tokens<'a>(
    dictionary: &'a [u8],
    range: &Range<u32>,
    piece: &'a Piece<'a>,
    finder: &'a Finder<'a>,
) -> impl Iterator<Item = usize> + use<'a> {
    let (text, offsets) = split_table(dictionary);
    let (mut from, end) = (range.start as usize, range.end as usize);
    std::iter::from_fn(move || {
        loop {
            let at = from + finder.find(&text[from..end])?;
            let behind = at + piece.text.len();
            let is_inside_word =
                (piece.begins_word && at > 0 && text[at - 1].is_ascii_alphanumeric())
                    || (piece.ends_word && text[behind].is_ascii_alphanumeric());
            if is_inside_word {
                from = at + 1;
                continue;
            }
            from = memchr::memchr(b'\n', &text[behind..end]).map_or(end, |it| behind + it);
            let offset_of = |offset: &[u8; 4]| u32::from_le_bytes(*offset) as usize;
            let stride = offsets.partition_point(|offset| offset_of(offset) <= at) - 1;
            let skipped = memchr::memchr_iter(b'\n', &text[offset_of(&offsets[stride])..at]);
            return Some(stride * STRIDE + skipped.count());
        }
    })
}
