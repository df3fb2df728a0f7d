//! Reading single frames that an index has selected.

use bytes::Bytes;
use tidings_event::Index;
use tidings_timeline::HistoryError;

use super::index_file::IndexEntry;
use super::reader::{HistoryFiles, SelectedLine, SelectedLines};

impl HistoryFiles {
    /// Reads the first of `frames` that are in one segment. Returns their lines, and how many they are.
    pub(super) fn try_read_listed(
        &self,
        frames: &[Index],
        bytes_max: u32,
    ) -> Result<(Bytes, usize), HistoryError> {
        let Some(Index(first)) = frames.first().copied() else {
            return Ok((Bytes::new(), 0));
        };
        let select = |segment, entries: &[_], bytes| {
            select_lines(segment, entries, bytes, frames, bytes_max)
        };
        let found = self.with_table(|table| {
            let active = &table.active;
            if first >= active.first {
                return Ok(Ok(select(active.first, &active.entries, active.bytes)));
            }
            let at = table.sealed.partition_point(|it| it.next() <= first);
            let segment = table.sealed.get(at).filter(|it| it.first <= first);
            let oldest = Index(table.oldest());
            (segment.copied().map(Err)).ok_or(HistoryError::Gap { oldest })
        })?;
        let choice = match found {
            Ok(choice) => choice,
            Err(segment) => select(segment.first, &self.index(&segment, first)?, segment.bytes),
        };
        Ok((self.read_lines(&choice)?, choice.lines.len()))
    }
}

fn select_lines(
    segment: u64,
    entries: &[IndexEntry],
    segment_bytes: u64,
    frames: &[Index],
    bytes_max: u32,
) -> SelectedLines {
    let mut lines: Vec<SelectedLine> = Vec::new();
    let mut bytes = 0_u32;
    for Index(index) in frames.iter().copied() {
        let at = index.checked_sub(segment).map(|at| at as usize);
        let Some((at, entry)) = at.and_then(|at| Some((at, entries.get(at)?))) else {
            break;
        };
        // A segment is smaller than 4 GiB.
        let end = (entries.get(at + 1)).map_or(segment_bytes as u32, |next| next.offset);
        bytes = bytes.saturating_add(end - entry.offset);
        if bytes > bytes_max && !lines.is_empty() {
            break;
        }
        lines.push(SelectedLine {
            offset: entry.offset,
            end,
            crc: entry.crc,
            index,
        });
    }
    if frames.first() > frames.last() {
        lines.reverse();
    }
    SelectedLines {
        segment,
        next: lines.last().map_or(segment, |last| last.index + 1),
        lines,
        other_namespaces: true,
    }
}
