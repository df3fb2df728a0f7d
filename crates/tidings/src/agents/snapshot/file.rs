//! Reads and writes snapshot files. A file has its final name only when it is complete.

use std::fs::{self, File, OpenOptions};
use std::future::Future;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use anyhow::{Context as _, bail};
use futures_util::{Stream, TryStreamExt as _, stream};
use indicatif::ProgressBar;
use serde::Serialize;
use tidings_backup::{
    Encryption, SnapshotReader, SnapshotSecret, commands_without_secrets, open_snapshot,
};
use tidings_raft::{
    SnapshotFileError, SnapshotInfo, snapshot_inspect_state, snapshot_with_changed_records,
    snapshot_without_history,
};
use tidings_timeline::StateView;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, ReadBuf, duplex};
use tokio::task::JoinHandle;

use crate::agents::archived_frames::ArchivedFrames;
use crate::failure::UsageError;
use crate::terminal::progress;

/// Capacity of the pipe between a file and its verification or upload, in bytes.
const PIPE_BYTES: usize = 256 << 10;
/// Largest piece of a file that is sent at once, in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// A verified file.
#[derive(Debug, Serialize)]
pub struct VerifiedSnapshot {
    #[serde(flatten)]
    pub info: SnapshotInfo,
    /// Whether it has webhooks, inboxes or applications with secrets.
    #[serde(rename = "Secrets")]
    pub has_secrets: bool,
    /// Older frames that the timeline has only in its archive.
    #[serde(rename = "Archived", skip_serializing_if = "Option::is_none")]
    pub archived: Option<ArchivedFrames>,
}

/// Verifies a whole snapshot.
async fn verify(
    reader: impl AsyncRead + Unpin + Send,
) -> Result<VerifiedSnapshot, SnapshotFileError> {
    let inspect = |state: &StateView| {
        let has_secrets = !commands_without_secrets(state).is_empty();
        (has_secrets, ArchivedFrames::of(state))
    };
    let (info, (has_secrets, archived)) = snapshot_inspect_state(reader, inspect).await?;
    Ok(VerifiedSnapshot {
        archived: archived.and_then(|it| it.before(info.oldest)),
        info,
        has_secrets,
    })
}

/// A snapshot file that is open for reading.
pub struct SnapshotFile {
    path: PathBuf,
    file: tokio::fs::File,
    secret: Option<SnapshotSecret>,
    bar: ProgressBar,
}

impl SnapshotFile {
    /// The secret is needed if the file is encrypted.
    pub async fn open(path: &Path, secret: Option<SnapshotSecret>) -> anyhow::Result<SnapshotFile> {
        let failed = || format!("cannot read {}", path.display());
        let file = tokio::fs::File::open(path).await.with_context(failed)?;
        let metadata = file.metadata().await.with_context(failed)?;
        Ok(SnapshotFile {
            path: path.to_owned(),
            file,
            secret,
            bar: progress::bytes(metadata.is_file().then_some(metadata.len())),
        })
    }

    /// Passes the file to a function that reads it, and shows the progress.
    pub async fn read_with<T, F>(
        self,
        read: impl FnOnce(SnapshotReader) -> F,
    ) -> Result<T, SnapshotFileError>
    where
        F: Future<Output = Result<T, SnapshotFileError>>,
    {
        let bar = self.bar.clone();
        let file = ProgressReader {
            file: self.file,
            bar: self.bar,
        };
        let done = match open_snapshot(file, self.secret.as_ref()).await {
            Ok(reader) => read(reader).await,
            Err(error) => Err(SnapshotFileError::Read(error)),
        };
        bar.finish_and_clear();
        done
    }

    /// Verifies the whole file and returns its description.
    pub async fn inspect(self) -> anyhow::Result<VerifiedSnapshot> {
        let path = self.path.clone();
        let verified = self.read_with(verify).await;
        verified.with_context(|| format!("cannot use {}", path.display()))
    }
}

/// A reader that counts the bytes of a file on a progress bar.
struct ProgressReader {
    file: tokio::fs::File,
    bar: ProgressBar,
}

impl AsyncRead for ProgressReader {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.file).poll_read(cx, buffer));
        self.bar.inc((buffer.filled().len() - before) as u64);
        Poll::Ready(read)
    }
}

/// Streams the state of a snapshot file as a snapshot without history. If the file cannot be read, the stream ends
/// early, and the receiver rejects it as incomplete.
pub fn stream_state(
    path: PathBuf,
    secret: Option<SnapshotSecret>,
) -> impl Stream<Item = io::Result<bytes::Bytes>> + Send + 'static {
    let (reader, writer) = duplex(PIPE_BYTES);
    let copying: JoinHandle<io::Result<()>> = tokio::spawn(async move {
        let file = tokio::fs::File::open(path).await?;
        let file = open_snapshot(file, secret.as_ref()).await?;
        let copied = snapshot_without_history(file, writer).await;
        copied.map_err(io::Error::other)
    });
    stream::try_unfold((reader, copying), async |(mut reader, mut copying)| {
        let mut chunk = bytes::BytesMut::with_capacity(CHUNK_BYTES);
        if reader.read_buf(&mut chunk).await? > 0 {
            return Ok(Some((chunk.freeze(), (reader, copying))));
        }
        (&mut copying).await.map_err(io::Error::other)??;
        Ok(None)
    })
}

/// Copies the received chunks of a snapshot to the file, and removes the secrets on the way.
pub async fn copy_without_secrets(
    chunks: impl Stream<Item = anyhow::Result<bytes::Bytes>>,
    file: &mut SnapshotWriter,
) -> anyhow::Result<()> {
    let (mut input, received) = duplex(PIPE_BYTES);
    let (writer, mut output) = duplex(PIPE_BYTES);
    let copying = snapshot_with_changed_records(received, writer, commands_without_secrets);
    let copying = tokio::spawn(copying);
    let receiving = async {
        let mut chunks = std::pin::pin!(chunks);
        while let Some(chunk) = chunks.try_next().await? {
            // Fails if the snapshot is invalid, which the copying reports.
            if input.write_all(&chunk).await.is_err() {
                break;
            }
        }
        drop(input);
        anyhow::Ok(())
    };
    let writing = async {
        let mut chunk = vec![0; CHUNK_BYTES];
        loop {
            match output.read(&mut chunk).await? {
                0 => return anyhow::Ok(()),
                length => file.write(&chunk[..length]).await?,
            };
        }
    };
    tokio::try_join!(receiving, writing)?;
    copying.await?.context("the received snapshot is invalid")
}

/// Writes a snapshot to a temporary file next to its destination and verifies it meanwhile. The file is renamed when it
/// is complete and on disk, and otherwise removed.
pub struct SnapshotWriter {
    path: PathBuf,
    partial_path: PathBuf,
    file: File,
    encryption: Option<Encryption>,
    pipe: Option<DuplexStream>,
    checking: JoinHandle<Result<VerifiedSnapshot, SnapshotFileError>>,
}

impl SnapshotWriter {
    /// Creates the temporary file. Only its owner can read it, as in the data directory. With a secret, it is encrypted.
    pub fn create(
        path: &Path,
        replaces: bool,
        secret: Option<&SnapshotSecret>,
    ) -> anyhow::Result<SnapshotWriter> {
        let shown = path.display();
        let failed = || format!("cannot write {shown}");
        let invalid = |problem| UsageError::new(format!("{shown} {problem}"));
        let name = path
            .file_name()
            .ok_or_else(|| invalid("is not a file name"))?;
        match fs::symlink_metadata(path) {
            Ok(metadata) if metadata.is_dir() => {
                bail!(invalid("is a directory: name a file in it"))
            }
            Ok(_) if !replaces => bail!(invalid(
                "already exists: choose another name, or replace it with --force"
            )),
            _ => {}
        }
        let partial_path = format!(".{}.{}.part", name.to_string_lossy(), std::process::id());
        let partial_path = path.with_file_name(partial_path);
        let file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&partial_path)
            .with_context(failed)?;
        let (pipe, reader) = duplex(PIPE_BYTES);
        let mut writer = SnapshotWriter {
            path: path.to_owned(),
            partial_path,
            file,
            encryption: None,
            pipe: Some(pipe),
            checking: tokio::spawn(verify(reader)),
        };
        if let Some(secret) = secret {
            let (encryption, beginning) = Encryption::start(secret)?;
            writer.file.write_all(&beginning).with_context(failed)?;
            writer.encryption = Some(encryption);
        }
        Ok(writer)
    }

    /// Writes the next bytes. Returns `false` if they are not part of a valid snapshot; then [`SnapshotWriter::complete`]
    /// returns the reason.
    pub async fn write(&mut self, chunk: &[u8]) -> io::Result<bool> {
        match &mut self.encryption {
            Some(encryption) => self.file.write_all(&encryption.encrypt(chunk)?)?,
            None => self.file.write_all(chunk)?,
        }
        match &mut self.pipe {
            Some(pipe) => Ok(pipe.write_all(chunk).await.is_ok()),
            None => Ok(false),
        }
    }

    /// Waits for the verification and renames the file.
    pub async fn complete(mut self) -> anyhow::Result<VerifiedSnapshot> {
        self.pipe = None;
        let verified = (&mut self.checking).await;
        let verified = verified.context("cannot verify the snapshot")?;
        let verified = verified.context("the received snapshot is invalid")?;
        if let Some(encryption) = self.encryption.take() {
            self.file.write_all(&encryption.finish()?)?;
        }
        self.file.sync_all().context("cannot write to the disk")?;
        fs::rename(&self.partial_path, &self.path)?;
        let folder = match self.path.parent() {
            Some(folder) if !folder.as_os_str().is_empty() => folder,
            _ => Path::new("."),
        };
        File::open(folder)?.sync_all()?;
        Ok(verified)
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        self.checking.abort();
        // Fails after a successful rename, which is fine.
        let _ = fs::remove_file(&self.partial_path);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn incomplete_snapshot_never_gets_the_final_name() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("a.snap");
        let mut file = SnapshotWriter::create(&path, false, None).unwrap();
        assert!(file.write(b"tdgarch1").await.unwrap());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        let error = file.complete().await.unwrap_err();
        assert!(format!("{error:#}").contains("is damaged"), "{error:#}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);

        fs::write(&path, "mine").unwrap();
        let refused = SnapshotWriter::create(&path, false, None).err().unwrap();
        assert!(refused.to_string().contains("--force"), "{refused}");
        let mut file = SnapshotWriter::create(&path, true, None).unwrap();
        let _ = file.write(b"something else").await;
        let error = file.complete().await.unwrap_err();
        assert!(format!("{error:#}").contains("not a snapshot"), "{error:#}");
        assert_eq!(fs::read(&path).unwrap(), b"mine");
        assert!(SnapshotWriter::create(dir.path(), true, None).is_err());
    }
}
