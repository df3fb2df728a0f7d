//! Collects the tokens of a part, and the blocks that have each.

use std::hash::BuildHasher as _;
use std::ops::Range;

use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::dictionary::DictionaryWriter;
use super::tokens::{for_each_token, indexed_form, is_code};

/// Tokens up to this length are compared as one number.
const SHORT_TOKEN_BYTES: usize = size_of::<u128>();
/// Size of the table of recent tokens. A block of each of a dozen topics fits.
const RECENT_TOKENS: usize = 1 << 11;

/// The tokens of all topics of a part.
pub(in crate::index) struct TokenCollector {
    /// Short tokens that are recorded for a block, by their hash. Nine of ten tokens of an event are found here, because
    /// an earlier event of its block has had them.
    recent: Vec<RecentToken>,
    topics: Vec<TopicTokens>,
    memory_bytes: usize,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct RecentToken {
    /// Filled up with zeros, which no token has.
    bytes: [u64; 2],
    topic: u32,
    block: u32,
}

/// The tokens of one topic in one namespace.
#[derive(Default)]
struct TopicTokens {
    hasher: RandomState,
    known: HashTable<KnownToken>,
    /// The tokens without separators. Those that differ in case stay apart, which saves converting every occurrence.
    text: Vec<u8>,
    /// In the order of `text`.
    listed: Vec<ListedToken>,
    runs: Vec<Run>,
}

struct KnownToken {
    text: Range<u32>,
    last_run: u32,
}

struct ListedToken {
    /// In the text of all tokens.
    end: u32,
    first_run: u32,
    is_code: bool,
}

/// Consecutive blocks that have a token.
struct Run {
    blocks: Range<u32>,
    /// The token's next run; 0 if there is none.
    next: u32,
}

impl TokenCollector {
    pub(in crate::index) fn new() -> TokenCollector {
        TokenCollector {
            recent: vec![RecentToken::default(); RECENT_TOKENS],
            topics: Vec::new(),
            memory_bytes: 0,
        }
    }

    pub(in crate::index) fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Records that a block has the tokens of a text. The blocks of a topic must not descend.
    pub(in crate::index) fn add(&mut self, text: &str, topic: u32, block: u32) {
        if self.topics.len() <= topic as usize {
            (self.topics).resize_with(topic as usize + 1, TopicTokens::default);
        }
        let (tokens, recent) = (
            &mut self.topics[topic as usize],
            &mut self.recent[..RECENT_TOKENS],
        );
        for_each_token(text, |place| {
            if place.len() <= SHORT_TOKEN_BYTES {
                let token =
                    RecentToken::new(&text.as_bytes()[place.start..], place.len(), topic, block);
                if std::mem::replace(&mut recent[token.slot()], token) == token {
                    return;
                }
            }
            self.memory_bytes += tokens.add(&text[place], block);
        });
    }

    /// Appends the tokens of a topic to the dictionaries of words and codes. Returns their ranges in the texts of both.
    pub(in crate::index) fn write(
        &self,
        topic: usize,
        dictionaries: &mut [DictionaryWriter; 2],
    ) -> [Range<u32>; 2] {
        let starts = dictionaries.each_ref().map(|it| it.text().len() as u32);
        let TopicTokens {
            text, listed, runs, ..
        } = &self.topics[topic];
        let (text, mut start) = (text.to_ascii_lowercase(), 0);
        for token in listed {
            let runs = std::iter::successors(Some(&runs[token.first_run as usize]), |run| {
                (run.next != 0).then(|| &runs[run.next as usize])
            });
            let (end, blocks) = (token.end as usize, runs.map(|run| run.blocks.clone()));
            dictionaries[usize::from(token.is_code)].push(&text[start..end], blocks);
            start = end;
        }
        [0, 1].map(|kind| starts[kind]..dictionaries[kind].text().len() as u32)
    }
}

impl RecentToken {
    /// The token at the beginning of `text`.
    #[inline(always)]
    fn new(text: &[u8], length: usize, topic: u32, block: u32) -> RecentToken {
        let bytes = text.first_chunk().copied().unwrap_or_else(|| {
            let mut padded = [0; SHORT_TOKEN_BYTES];
            padded[..text.len()].copy_from_slice(text);
            padded
        });
        let bytes = u128::from_le_bytes(bytes) & (u128::MAX >> (8 * (SHORT_TOKEN_BYTES - length)));
        RecentToken {
            bytes: [bytes as u64, (bytes >> 64) as u64],
            topic,
            block,
        }
    }

    #[inline(always)]
    fn slot(self) -> usize {
        let [low, high] = self.bytes;
        let mixed = low ^ high.rotate_left(29) ^ (u64::from(self.topic) << 13);
        // Multiplying by 2⁶⁴ ÷ the golden ratio spreads it over the high bits.
        (mixed.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> (u64::BITS - RECENT_TOKENS.ilog2())) as usize
    }
}

impl TopicTokens {
    /// Records that a block has a token. Returns the bytes of memory that this takes.
    #[inline(never)]
    fn add(&mut self, token: &str, block: u32) -> usize {
        let Some(token) = indexed_form(token) else {
            return 0;
        };
        let (token, new_run) = (token.as_bytes(), self.runs.len() as u32);
        let hash = self.hasher.hash_one(token);
        let is_token = |it: &KnownToken| it.text_in(&self.text) == token;
        let memory = match self.known.find_mut(hash, is_token) {
            Some(known) => {
                let last = &mut self.runs[known.last_run as usize];
                if block <= last.blocks.end {
                    last.blocks.end = block + 1;
                    return 0;
                }
                (last.next, known.last_run) = (new_run, new_run);
                0
            }
            None => {
                let start = self.text.len() as u32;
                self.text.extend_from_slice(token);
                let end = self.text.len() as u32;
                self.listed.push(ListedToken {
                    end,
                    first_run: new_run,
                    is_code: is_code(token),
                });
                let known = KnownToken {
                    text: start..end,
                    last_run: new_run,
                };
                let rehash = |it: &KnownToken| self.hasher.hash_one(it.text_in(&self.text));
                self.known.insert_unique(hash, known, rehash);
                token.len() + size_of::<KnownToken>() + size_of::<ListedToken>()
            }
        };
        self.runs.push(Run {
            blocks: block..block + 1,
            next: 0,
        });
        memory + size_of::<Run>()
    }
}

impl KnownToken {
    fn text_in<'a>(&self, text: &'a [u8]) -> &'a [u8] {
        &text[self.text.start as usize..self.text.end as usize]
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;
    use crate::index::postings::read_list;

    proptest! {
        #[test]
        fn dictionaries_have_exactly_the_blocks_of_each_token(
            texts in prop::collection::vec((0..2_u32, 0..3_u32, "(x{14,17}|[aBz]{1,2}| ){0,9}"), 0..40),
        ) {
            let (mut collector, mut blocks) = (TokenCollector::new(), [0; 2]);
            let mut expected = BTreeMap::<_, BTreeSet<usize>>::new();
            collector.add("", 1, 0);
            for (topic, step, text) in &texts {
                let block = &mut blocks[*topic as usize];
                *block += step;
                collector.add(text, *topic, *block);
                for token in text.split_whitespace() {
                    let key = (*topic as usize, token.to_lowercase());
                    expected.entry(key).or_default().insert(*block as usize);
                }
            }
            let mut found = BTreeMap::<_, BTreeSet<usize>>::new();
            for topic in 0..2 {
                let mut dictionaries = Default::default();
                collector.write(topic, &mut dictionaries);
                for dictionary in dictionaries {
                    let text = String::from_utf8(dictionary.text().to_vec()).unwrap();
                    let (_, postings) = dictionary.finish();
                    for (list, token) in text.lines().enumerate() {
                        let blocks = found.entry((topic, token.to_owned())).or_default();
                        read_list(&postings, list, |run| blocks.extend(run));
                    }
                }
            }
            prop_assert_eq!(found, expected);
        }
    }
}
