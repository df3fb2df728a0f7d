//! The file with the index of a sealed segment: `index/{first frame:020}.index`.
//!
//! ```text
//!  sections of all parts │ directory │ size of the directory 4 │ its CRC-32 4 │ magic 8
//! ```
//! The directory, in postcard, identifies the segment, and has the header of each part and the place and CRC-32 of each
//! section. The version of the segment's latest erasure follows; a file that ends without it has had none. With
//! [`Layout::Plain`], the directory has a fixed number of slots, so the further slots of each part come last, where earlier
//! versions ignore them. Files are not synced: a checksum shows what a crash has torn, and the index is built again.
//!
//! The archive stores files with [`Layout::Compact`] unchanged, and builds them again only after an erasure. So every
//! later version must read that layout: add sections in new slots, which earlier versions ignore.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_encoding::Index;
use tidings_timeline::{HistoryError, Segment};

use super::part::{BySection, Extent, Layout, PLAIN_SECTIONS, Part, PartHeader, Section, Storage};

/// The folder of the indexes in a data directory.
pub(super) const FOLDER: &str = "index";
const TRAILER_BYTES: usize = 16;
/// The first read of an index. With realistic events it has the directory and the [`LAST_SECTIONS`].
const TAIL_BYTES: u64 = 8 << 10;
/// Small sections that most questions need.
const LAST_SECTIONS: [Section; 2] = [Section::Trigrams, Section::Shapes];
/// zstd's default. Level 9 saves 3 % more.
const COMPRESSION_LEVEL: i32 = 3;
/// Size of a decompressed section. The limits of a part keep real ones far smaller.
const SECTION_BYTES_MAX: u64 = 256 << 20;

/// Reads a range of an index, from a file or from the archive.
pub(super) type ReadRange<'a> = &'a dyn Fn(Range<u64>) -> Result<Bytes, FileError>;

/// Why an index file cannot be used.
#[derive(Debug, Error)]
pub(super) enum FileError {
    #[error("it cannot be read")]
    Io(#[from] io::Error),
    #[error("it is incomplete, or of another version of tidings")]
    Format,
    #[error("the checksum of the section at this place differs")]
    Checksum { offset: u64 },
    #[error(transparent)]
    Archive(#[from] HistoryError),
}

/// The segment that an index describes, and where its sections are.
#[derive(Serialize, Deserialize)]
pub(super) struct Directory<Extents = BySection<Extent>> {
    pub(super) segment: Segment,
    pub(super) parts: Vec<(PartHeader, Extents)>,
}

/// The directory of [`Layout::Plain`] has a fixed number of sections.
type PlainDirectory = Directory<[Option<Extent>; PLAIN_SECTIONS]>;

/// Collects the content of an index file.
pub(super) struct FileEncoder {
    bytes: Vec<u8>,
    layout: Layout,
    erasure_version: u64,
    directory: Directory,
}

impl Layout {
    /// A change of the format, or of what counts as a token, needs a new layout with its own value.
    fn magic(self) -> &'static [u8; 8] {
        match self {
            Layout::Plain => b"tdgsrch1",
            Layout::Compact => b"tdgsrch2",
        }
    }

    /// Upper bound of what a part adds to its file besides its sections.
    pub(super) fn part_overhead_bytes(self) -> u64 {
        match self {
            Layout::Plain => 420,
            Layout::Compact => 860,
        }
    }

    /// The bytes that a file stores for a section.
    pub(super) fn encode(self, mut section: Vec<u8>) -> Bytes {
        if self == Layout::Compact && !section.is_empty() {
            section = zstd::bulk::compress(&section, COMPRESSION_LEVEL)
                .expect("the level is valid, and the buffer has room for any input");
        }
        section.shrink_to_fit();
        section.into()
    }

    pub(super) fn decode(self, stored: Bytes) -> Result<Bytes, FileError> {
        if self == Layout::Plain || stored.is_empty() {
            return Ok(stored);
        }
        let size = zstd::zstd_safe::get_frame_content_size(&stored)
            .ok()
            .flatten();
        let size = (size.filter(|it| *it <= SECTION_BYTES_MAX)).ok_or(FileError::Format)?;
        let section = zstd::bulk::decompress(&stored, size as usize);
        section.map(Bytes::from).map_err(|_| FileError::Format)
    }
}

impl<Extents> Directory<Extents> {
    fn map<T>(self, convert: impl Fn(Extents) -> T) -> Directory<T> {
        let parts = self.parts.into_iter();
        Directory {
            segment: self.segment,
            parts: parts.map(|(header, it)| (header, convert(it))).collect(),
        }
    }
}

impl Directory {
    /// Reads the directory of an index of this size.
    pub(super) fn read(size: u64, read: ReadRange<'_>) -> Result<Directory, FileError> {
        let tail_start = size.saturating_sub(TAIL_BYTES);
        let tail = read(tail_start..size)?;
        let trailer = tail
            .last_chunk::<TRAILER_BYTES>()
            .ok_or(FileError::Format)?;
        let mut layouts = [Layout::Plain, Layout::Compact].into_iter();
        let layout = (layouts.find(|it| trailer.ends_with(it.magic()))).ok_or(FileError::Format)?;
        let [bytes, crc] = [0, 1].map(|at| u32::from_le_bytes(trailer.as_chunks().0[at]));
        let offset = size.checked_sub(u64::from(bytes) + TRAILER_BYTES as u64);
        let offset = offset.ok_or(FileError::Format)?;
        let read_cached = |range: Range<u64>| match range.start.checked_sub(tail_start) {
            Some(start) => Ok(tail.slice(start as usize..(range.end - tail_start) as usize)),
            None => read(range),
        };
        let encoded = read_extent(&read_cached, Extent { offset, bytes, crc })?;
        let directory: postcard::Result<(Directory, &[u8])> = match layout {
            Layout::Plain => postcard::take_from_bytes::<PlainDirectory>(&encoded)
                .map(|(plain, rest)| (plain.map(|extents| BySection(extents.to_vec())), rest)),
            Layout::Compact => postcard::take_from_bytes(&encoded),
        };
        let (mut directory, rest) = directory.map_err(|_| FileError::Format)?;
        let (erasure_version, rest) = rest.split_first_chunk().unwrap_or((&[0; 8], &[]));
        let erasure_version = u64::from_le_bytes(*erasure_version);
        if layout == Layout::Plain && !rest.is_empty() {
            let further: Vec<Vec<Option<Extent>>> =
                postcard::from_bytes(rest).map_err(|_| FileError::Format)?;
            for ((_, extents), further) in directory.parts.iter_mut().zip(further) {
                extents.0.extend(further);
            }
        }
        for (header, _) in &mut directory.parts {
            (header.layout, header.erasure_version) = (layout, erasure_version);
        }
        Ok(directory)
    }

    /// Reads the directory, and checks the checksum of every section.
    pub(super) fn verify(index: &Bytes) -> Result<Directory, FileError> {
        let read = |range: Range<u64>| match range.end <= index.len() as u64 {
            true => Ok(index.slice(range.start as usize..range.end as usize)),
            false => Err(FileError::Format),
        };
        let directory = Directory::read(index.len() as u64, &read)?;
        for extent in directory.parts.iter().flat_map(|(_, it)| it.values()) {
            read_extent(&read, *extent)?;
        }
        Ok(directory)
    }

    pub(super) fn into_parts(
        self,
        storage: impl Fn(BySection<Extent>) -> Storage,
    ) -> Vec<Arc<Part>> {
        let part = |(header, extents)| Part::new(header, storage(extents));
        self.parts.into_iter().map(part).collect()
    }
}

impl FileEncoder {
    pub(super) fn new(segment: Segment, layout: Layout, erasure_version: u64) -> FileEncoder {
        FileEncoder {
            bytes: Vec::new(),
            layout,
            erasure_version,
            directory: Directory {
                segment,
                parts: Vec::new(),
            },
        }
    }

    pub(super) fn push(
        &mut self,
        header: PartHeader,
        sections: BySection<Bytes>,
    ) -> io::Result<()> {
        let mut extents = BySection(vec![None; sections.0.len()]);
        let mut sections: Vec<_> = sections.0.into_iter().enumerate().collect();
        if self.layout == Layout::Compact {
            sections
                .sort_by_key(|(slot, _)| LAST_SECTIONS.iter().position(|it| it.slot() == *slot));
        }
        for (slot, bytes) in sections {
            let Some(bytes) = bytes else { continue };
            extents.0[slot] = Some(Extent {
                offset: self.bytes.len() as u64,
                bytes: u32::try_from(bytes.len()).map_err(io::Error::other)?,
                crc: crc32fast::hash(&bytes),
            });
            self.bytes.extend_from_slice(&bytes);
        }
        self.directory.parts.push((header, extents));
        Ok(())
    }

    /// The content of the file.
    pub(super) fn finish(mut self) -> io::Result<Bytes> {
        let (directory, erasure_version) = (self.directory, self.erasure_version.to_le_bytes());
        let directory = match self.layout {
            Layout::Plain => {
                let further: Vec<Vec<Option<Extent>>> = (directory.parts.iter())
                    .map(|(_, extents)| extents.0.iter().skip(PLAIN_SECTIONS).copied().collect())
                    .collect();
                let plain: PlainDirectory = directory.map(|extents| {
                    std::array::from_fn(|slot| extents.0.get(slot).copied().flatten())
                });
                postcard::to_stdvec(&(plain, erasure_version, further))
            }
            Layout::Compact => postcard::to_stdvec(&(directory, erasure_version)),
        };
        let directory = directory.map_err(io::Error::other)?;
        let size = (directory.len() as u32).to_le_bytes();
        let crc = crc32fast::hash(&directory).to_le_bytes();
        self.bytes
            .extend([&directory[..], &size, &crc, self.layout.magic()].concat());
        Ok(self.bytes.into())
    }
}

/// Writes the index of the segment that begins at `first` under a temporary name, and renames it.
pub(super) fn write(folder: &Path, first: Index, index: &[u8]) -> io::Result<()> {
    match DirBuilder::new().mode(0o750).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    let path = path_of(folder, first);
    let temporary = path.with_extension("tmp");
    let mut options = File::options();
    // The same permissions as the segments, whose words it has.
    options.write(true).create(true).truncate(true).mode(0o640);
    let written = (options.open(&temporary)).and_then(|mut file| file.write_all(index));
    let renamed = written.and_then(|()| fs::rename(&temporary, path));
    renamed.inspect_err(|_| drop(fs::remove_file(&temporary)))
}

/// The first frame of the segment of an index file, finished or not.
pub(super) fn first_frame_of(path: &Path) -> Option<Index> {
    path.extension()
        .filter(|it| *it == "index" || *it == "tmp")?;
    path.file_stem()?.to_str()?.parse().ok().map(Index)
}

pub(super) fn path_of(folder: &Path, first: Index) -> PathBuf {
    folder.join(format!("{:020}.index", first.get()))
}

/// The segment that a file describes, and its parts.
pub(super) fn open(path: &Path) -> Result<(Segment, Vec<Arc<Part>>), FileError> {
    let file = File::open(path)?;
    let directory = Directory::read(file.metadata()?.len(), &|range| read_range(&file, range))?;
    let (segment, path) = (directory.segment, Arc::new(path.to_owned()));
    let parts = directory.into_parts(|extents| Storage::File(Arc::clone(&path), extents));
    Ok((segment, parts))
}

pub(super) fn read_range(file: &File, range: Range<u64>) -> Result<Bytes, FileError> {
    let mut bytes = vec![0; (range.end - range.start) as usize];
    file.read_exact_at(&mut bytes, range.start)?;
    Ok(bytes.into())
}

pub(super) fn read_extent(read: ReadRange<'_>, extent: Extent) -> Result<Bytes, FileError> {
    let bytes = read(extent.offset..extent.offset + u64::from(extent.bytes))?;
    match crc32fast::hash(&bytes) == extent.crc {
        true => Ok(bytes),
        false => Err(FileError::Checksum {
            offset: extent.offset,
        }),
    }
}
