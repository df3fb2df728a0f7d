//! The file with the index of a sealed segment: `index/{first frame:020}.index`.
//!
//! ```text
//!  sections of all parts │ directory │ size of the directory 4 │ its CRC-32 4 │ magic 8
//! ```
//! The directory, in postcard, identifies the segment, and has the header of each part and the place and CRC-32 of each
//! section. Files are not synced: a checksum shows what a crash has torn, and the index is built again.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_event::Index;
use tidings_timeline::Segment;

use super::part::{BySection, Extent, Part, PartHeader, Storage};

/// The folder of the indexes in a data directory.
pub(super) const FOLDER: &str = "index";
/// A change of the format, or of what counts as a token, gets a new value. Other files are then built again.
const MAGIC: &[u8; 8] = b"tdgsrch1";
const TRAILER_BYTES: usize = 16;
/// Upper bound of what a part adds to its file besides its sections.
pub(super) const PART_OVERHEAD_BYTES: u64 = 320;

/// Why an index file cannot be used.
#[derive(Debug, Error)]
pub(super) enum FileError {
    #[error("it cannot be read")]
    Io(#[from] io::Error),
    #[error("it is incomplete, or of another version of tidings")]
    Format,
    #[error("the checksum of the section at this place differs")]
    Checksum { offset: u64 },
}

#[derive(Serialize, Deserialize)]
struct Directory {
    segment: Segment,
    parts: Vec<(PartHeader, BySection<Extent>)>,
}

/// Writes an index file under a temporary name. Dropping it removes an unfinished file.
pub(super) struct FileWriter {
    file: File,
    temporary: PathBuf,
    offset: u64,
    directory: Directory,
}

impl FileWriter {
    pub(super) fn create(folder: &Path, segment: Segment) -> io::Result<FileWriter> {
        let temporary = path_of(folder, segment.first).with_extension("tmp");
        let mut options = File::options();
        // The same permissions as the segments, whose words it has.
        options.write(true).create(true).truncate(true).mode(0o640);
        Ok(FileWriter {
            file: options.open(&temporary)?,
            temporary,
            offset: 0,
            directory: Directory {
                segment,
                parts: Vec::new(),
            },
        })
    }

    pub(super) fn push(
        &mut self,
        header: PartHeader,
        sections: BySection<Bytes>,
    ) -> io::Result<()> {
        let mut extents = BySection::default();
        for (extent, bytes) in extents.iter_mut().zip(sections) {
            let Some(bytes) = bytes else { continue };
            self.file.write_all(&bytes)?;
            *extent = Some(Extent {
                offset: self.offset,
                bytes: u32::try_from(bytes.len()).map_err(io::Error::other)?,
                crc: crc32fast::hash(&bytes),
            });
            self.offset += bytes.len() as u64;
        }
        self.directory.parts.push((header, extents));
        Ok(())
    }

    /// Gives the file its name.
    pub(super) fn finish(mut self) -> io::Result<()> {
        let directory = postcard::to_stdvec(&self.directory).map_err(io::Error::other)?;
        let size = (directory.len() as u32).to_le_bytes();
        let crc = crc32fast::hash(&directory).to_le_bytes();
        self.file
            .write_all(&[&directory[..], &size, &crc, MAGIC].concat())?;
        fs::rename(&self.temporary, self.temporary.with_extension("index"))
    }
}

impl Drop for FileWriter {
    fn drop(&mut self) {
        // After `finish`, there is no such file.
        let _ = fs::remove_file(&self.temporary);
    }
}

pub(super) fn path_of(folder: &Path, first: Index) -> PathBuf {
    folder.join(format!("{:020}.index", first.get()))
}

/// The segment that a file describes, and its parts.
pub(super) fn open(path: &Path) -> Result<(Segment, Vec<Arc<Part>>), FileError> {
    let file = File::open(path)?;
    let size = file.metadata()?.len();
    let end = (size.checked_sub(TRAILER_BYTES as u64)).ok_or(FileError::Format)?;
    let mut trailer = [0; TRAILER_BYTES];
    file.read_exact_at(&mut trailer, end)?;
    let [bytes, crc] = [0, 1].map(|at| u32::from_le_bytes(trailer.as_chunks().0[at]));
    let offset = end.checked_sub(bytes.into());
    let offset = (offset.filter(|_| trailer.ends_with(MAGIC))).ok_or(FileError::Format)?;
    let directory = read_extent(&file, Extent { offset, bytes, crc })?;
    let Directory { segment, parts } =
        postcard::from_bytes(&directory).map_err(|_| FileError::Format)?;
    let path = Arc::new(path.to_owned());
    let part = |(header, extents)| Part::new(header, Storage::File(Arc::clone(&path), extents));
    Ok((segment, parts.into_iter().map(part).collect()))
}

pub(super) fn read_extent(file: &File, extent: Extent) -> Result<Bytes, FileError> {
    let mut bytes = vec![0; extent.bytes as usize];
    file.read_exact_at(&mut bytes, extent.offset)?;
    match crc32fast::hash(&bytes) == extent.crc {
        true => Ok(bytes.into()),
        false => Err(FileError::Checksum {
            offset: extent.offset,
        }),
    }
}
