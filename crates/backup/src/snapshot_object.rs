//! A snapshot as an object of the archive: a snapshot file without history, compressed with zstd, and then encrypted if
//! there is a key.

use std::io::{self, ErrorKind, Write as _};
use std::sync::Arc;

use bytes::{Buf as _, Bytes, BytesMut};
use futures_util::stream;
use tidings_archive::Bucket;
use tidings_raft::{Replica, SavedState, SnapshotFileError, SnapshotInfo};
use tidings_timeline::{CommandGroup, StateView};
use tokio::io::{AsyncRead, AsyncReadExt, DuplexStream, duplex};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use zstd::stream::raw::{Decoder, Operation as _};

use crate::chunk_reader::ChunkReader;
use crate::encryption::{self, Encryption, SnapshotReader, SnapshotSecret};
use crate::error::{BackupError, blocking};
use crate::secrets::commands_without_secrets;
use crate::snapshot_name::SnapshotName;

/// The first bytes of a zstd frame (RFC 8878).
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Bytes that are compressed or decompressed at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// Serializes the current state of a server. Without a key, its secrets are left out. Only the compressed bytes are in
/// memory as a whole.
pub(crate) async fn encode(
    replica: &Replica,
    secret: Option<SnapshotSecret>,
) -> Result<(SnapshotInfo, Bytes), SnapshotFileError> {
    let change: fn(&StateView) -> CommandGroup = match secret {
        Some(_) => |_| CommandGroup::new(),
        None => commands_without_secrets,
    };
    let (writer, reader) = duplex(CHUNK_BYTES);
    let runtime = Handle::current();
    let packing = spawn_blocking(move || pack(&runtime, reader, secret.as_ref()));
    let saved = replica.snapshot_save_state(writer, change).await;
    let packed = packing.await.map_err(io::Error::other).flatten();
    let bytes = packed.map_err(SnapshotFileError::Write)?;
    Ok((saved?, bytes))
}

fn pack(
    runtime: &Handle,
    mut file: DuplexStream,
    secret: Option<&SnapshotSecret>,
) -> io::Result<Bytes> {
    let mut encoder = zstd::Encoder::new(Vec::new(), zstd::DEFAULT_COMPRESSION_LEVEL)?;
    let mut chunk = vec![0; CHUNK_BYTES];
    loop {
        match runtime.block_on(file.read(&mut chunk))? {
            0 => break,
            length => encoder.write_all(&chunk[..length])?,
        }
    }
    let compressed = encoder.finish()?;
    let Some(secret) = secret else {
        return Ok(compressed.into());
    };
    let (mut encryption, mut object) = Encryption::start(secret)?;
    for piece in compressed.chunks(CHUNK_BYTES) {
        object.extend(encryption.encrypt(piece)?);
    }
    object.extend(encryption.finish()?);
    Ok(object.into())
}

/// Downloads and verifies a snapshot. Also returns whether it was encrypted.
pub(crate) async fn download(
    bucket: &Arc<dyn Bucket>,
    name: SnapshotName,
    secret: Option<&SnapshotSecret>,
) -> Result<(SavedState, bool), BackupError> {
    let bytes = blocking(bucket, move |bucket| Ok(bucket.get(&name.object_name())?)).await?;
    let is_encrypted = encryption::is_encrypted(&bytes);
    let object = bucket.address_of(&name.object_name());
    if is_encrypted && secret.is_none() {
        return Err(BackupError::KeyNeeded { object });
    }
    let read = match open_snapshot(io::Cursor::new(bytes), secret).await {
        Ok(reader) => SavedState::read(reader).await,
        Err(error) => Err(SnapshotFileError::Read(error)),
    };
    match read {
        Err(source) => Err(BackupError::Snapshot {
            object,
            source: Box::new(source),
        }),
        Ok(state) => {
            let view = state.machine.view();
            match (view.timeline, view.index) == (Some(name.timeline), name.frame) {
                true => Ok((state, is_encrypted)),
                false => Err(BackupError::MisnamedSnapshot { object }),
            }
        }
    }
}

/// Reads a snapshot file or a snapshot from the archive. Decrypts and decompresses it if necessary.
///
/// # Errors
/// If it cannot be read, or is encrypted and there is no secret.
pub async fn open_snapshot(
    file: impl AsyncRead + Send + Unpin + 'static,
    secret: Option<&SnapshotSecret>,
) -> io::Result<SnapshotReader> {
    let mut plain = encryption::open(file, secret).await?;
    let mut beginning = Vec::new();
    let mut magic = (&mut plain).take(ZSTD_MAGIC.len() as u64);
    magic.read_to_end(&mut beginning).await?;
    if beginning != ZSTD_MAGIC {
        return Ok(Box::pin(AsyncReadExt::chain(
            io::Cursor::new(beginning),
            plain,
        )));
    }
    let decompression = Decompression {
        file: plain,
        decoder: Decoder::new()?,
        input: BytesMut::from(&beginning[..]),
        is_complete: false,
    };
    let chunks = stream::try_unfold(decompression, async |mut decompression| {
        let chunk = decompression.next_chunk().await?;
        Ok(chunk.map(|chunk| (chunk, decompression)))
    });
    Ok(Box::pin(ChunkReader::new(chunks)))
}

struct Decompression {
    file: SnapshotReader,
    decoder: Decoder<'static>,
    /// Bytes that the decoder has not consumed yet.
    input: BytesMut,
    /// Whether the decoder is at the end of a frame.
    is_complete: bool,
}

impl Decompression {
    /// The next plain bytes, which can be none. `None` at the end.
    async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        self.input
            .reserve(CHUNK_BYTES - self.input.len().min(CHUNK_BYTES));
        let is_end = self.input.is_empty() && self.file.read_buf(&mut self.input).await? == 0;
        if is_end && self.is_complete {
            return Ok(None);
        }
        let mut chunk = vec![0; CHUNK_BYTES];
        let step = self.decoder.run_on_buffers(&self.input, &mut chunk)?;
        self.input.advance(step.bytes_read);
        self.is_complete = step.remaining == 0;
        if is_end && step.bytes_written == 0 && !self.is_complete {
            return Err(io::Error::new(ErrorKind::InvalidData, "it is truncated"));
        }
        chunk.truncate(step.bytes_written);
        Ok(Some(chunk.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(object: &[u8]) -> io::Result<Vec<u8>> {
        let mut reader = open_snapshot(io::Cursor::new(object.to_vec()), None).await?;
        let mut plain = Vec::new();
        reader.read_to_end(&mut plain).await?;
        Ok(plain)
    }

    #[tokio::test]
    async fn compressed_snapshot_is_read_only_if_it_is_complete() {
        for length in [0, 1, CHUNK_BYTES, 3 * CHUNK_BYTES + 1] {
            let plain: Vec<u8> = (0..length).map(|n| ((n * n) >> 9) as u8).collect();
            let object = zstd::encode_all(&plain[..], 1).unwrap();
            assert_eq!(read(&object).await.unwrap(), plain, "{length}");
            assert!(read(&object[..object.len() - 1]).await.is_err(), "{length}");
        }
    }
}
