//! Indexes of segments with erased frames. The replacements keep the length of each line, so that only the version of
//! the erasure shows that an index is outdated.

use std::fs;
use std::time::Duration;

use tidings_fixtures::rules as built_in;
use tidings_timeline::{HistoryReader, SearchIndex, SearchIndexSource};

use super::examples::filter_of;
use super::{Cells, Indexed, by, search};
use crate::Question;

impl Indexed {
    /// The number of index files that have this word. The plain layout does not compress its dictionary.
    fn files_with(&self, word: &str) -> usize {
        let contents = self.files().into_iter().map(|it| fs::read(it).unwrap());
        let has_word = |it: &Vec<u8>| memchr::memmem::find(it, word.as_bytes()).is_some();
        contents.filter(has_word).count()
    }
}

#[test]
fn outdated_index_is_never_used_and_is_removed_and_rebuilt() {
    let indexed = Indexed::with_rare_word();
    let mut maintenance = indexed.maintenance();
    indexed.build(&mut maintenance, built_in());
    assert_eq!(indexed.files_with("quokka"), 1);
    indexed.history.erase(700, "quokka", "wombat");
    indexed.history.erase(700, "k200", "gone");
    let check = |read| {
        assert_eq!(indexed.find(&search("wombat")), (vec![700], read));
        assert_eq!(indexed.find(&search("quokka")).0, [0; 0]);
        let of_new_key = Question::new(filter_of(&["T:gone"], "*", "", ""));
        let (cells, _) = indexed.counted(&of_new_key, &by(&["topic"]), Duration::MAX);
        assert_eq!(cells, Cells::from([((r#""T""#.to_owned(), None), 1)]));
    };
    check(500);

    indexed.indexes.remove_erased().unwrap();
    assert_eq!(indexed.files().len(), 3);
    assert_eq!(indexed.files_with("quokka"), 0);
    check(500);

    assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
    indexed.indexes.remove_erased().unwrap();
    assert_eq!(indexed.build(&mut indexed.maintenance(), built_in()), 0);
    assert_eq!(indexed.files_with("wombat"), 1);
    assert_eq!(indexed.indexes.status().damaged_files, 0);
    check(32);
}

#[test]
fn indexer_that_an_erasure_overtakes_writes_no_outdated_index() {
    let indexed = Indexed::with_rare_word();
    fs::remove_file(&indexed.files()[1]).unwrap();
    let (mut maintenance, mut reads) = (indexed.maintenance(), 0);
    let mut erase_after_the_word_was_read = |_| {
        reads += 1;
        if reads == 300 {
            indexed.history.erase(700, "quokka", "wombat");
            indexed.indexes.remove_erased().unwrap();
        }
        Ok(())
    };
    (maintenance.step(built_in(), true, &mut erase_after_the_word_was_read)).unwrap();
    assert_eq!(indexed.files().len(), 3);
    assert_eq!(indexed.indexes.status().failure, None);
    assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
    assert_eq!(
        ["quokka", "wombat"].map(|it| indexed.files_with(it)),
        [0, 1]
    );
}

#[test]
fn archived_index_is_not_used_until_it_is_replaced_by_a_fresh_one() {
    let indexed = Indexed::with_rare_word();
    let segment = indexed.history.segments()[1];
    indexed.archive(2);
    assert_eq!(indexed.find(&search("quokka")), (vec![700], 32));
    indexed.history.erase(700, "quokka", "wombat");
    assert_eq!(indexed.find(&search("wombat")), (vec![700], 500));
    let SearchIndex::Ready(index) = indexed.indexes.search_index(&segment) else {
        panic!("no index was built");
    };
    indexed.history.replace_archived_index(1, index);
    assert_eq!(indexed.find(&search("wombat")), (vec![700], 32));
}
