//! A connection to a cluster, and everything that takes a path.

use std::net::{SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use pyo3::exceptions::socket::gaierror;
use eggs_client::blocking::{BlockingClient, BlockingError, Listing, OpenMode, RangeRead};
use eggs_client::{CacheError, ReadCache, HostAddress, 
    ClientConfig, ContentStamp, Credentials, CredentialsError, FollowLast, InodeId, PeerRole,
    Replace, credentials,
};
use pyo3::exceptions::{PyFileNotFoundError, PyPermissionError, PyValueError};
use pyo3::{Bound, Py, PyAny, PyErr, PyResult, Python, pyclass, pymethods};

use crate::failure::raise;
use crate::memory::{Memory, cut};
use crate::reader::Reader;
use crate::signals;
use crate::snapshots::{self, SnapshotRow};
use crate::status::{Status, status};
use crate::writer::Writer;

/// A connection to a cluster. Connects again in a process that was forked.
#[pyclass(frozen)]
pub(crate) struct Session(BlockingClient);

#[pymethods]
impl Session {
    #[new]
    fn new(
        py: Python<'_>,
        registry: &str,
        secret_file: Option<PathBuf>,
        timeout: f64,
        cache: Option<PathBuf>,
        cache_size: Option<u64>,
        memory: Option<u64>,
    ) -> PyResult<Self> {
        if memory.is_some_and(|bytes| bytes < 128 << 20) {
            return Err(PyValueError::new_err("memory: give at least 128 MiB, in bytes"));
        }
        let timeout = Duration::try_from_secs_f64(timeout)
            .map_err(|error| PyValueError::new_err(format!("timeout: {error}")))?;
        let connected = py.detach(|| {
            let registry = HostAddress::parse_list(registry).map_err(|it| PyValueError::new_err(it.to_string()))?;
let addresses = HostAddress::resolve_any(&registry).map_err(|it| gaierror::new_err(it.to_string()))?;
let credentials = read_credentials(&addresses, secret_file)?;
            let mut config = ClientConfig::new(registry, credentials, "python");
            config.timeout = timeout; config.cache = cache.map(|dir| ReadCache::open(&dir, cache_size)).transpose().map_err(|error| match &error {
CacheError::Size(_) => PyValueError::new_err(error.to_string()),
CacheError::Io(_, cause) => std::io::Error::new(cause.kind(), error.to_string()).into(), })?;
            config.memory_bytes = memory.unwrap_or(config.memory_bytes);
            config.connect_timeout = config.connect_timeout.min(timeout);
            Ok::<_, PyErr>(BlockingClient::connect_interruptible(
                config,
                signals::has_raised,
            ))
        });
        let client = connected?.map_err(|error| raise(py, &error, &[]))?;
        Ok(Self(client))
    }

    /// The attributes of a path.
    fn stat(&self, py: Python<'_>, path: Vec<u8>, follow: bool) -> PyResult<Status> {
        let follow = if follow {
            FollowLast::Yes
        } else {
            FollowLast::No
        };
        let found = self.on(py, &[&path], |client| client.resolve(&path, follow))?;
        Ok(status(&found.attributes))
    }

    /// The target of a symlink.
    fn read_link(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<Vec<u8>> {
        self.on(py, &[&path], |client| client.read_link(&path))
    }

    /// Begins to list a directory.
    fn scan(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<Entries> {
        let listing = self.on(py, &[&path], |client| client.list(&path))?;
        Ok(Entries { listing, path })
    }

    /// Makes an empty directory.
    fn make_directory(&self, py: Python<'_>, path: Vec<u8>, mode: Option<u32>) -> PyResult<()> {
        self.on(py, &[&path], |client| client.make_directory(&path, mode))
    }

    /// Deletes a file or symlink.
    fn remove_file(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<()> {
        self.on(py, &[&path], |client| client.remove_file(&path))
    }

    /// Removes an empty directory.
    fn remove_directory(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<()> {
        self.on(py, &[&path], |client| client.remove_directory(&path))
    }

    /// Removes a directory and all that is in it.
    fn remove_tree(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<()> {
        self.on(py, &[&path], |client| client.remove_tree(&path))
    }

    /// Renames a file or directory. With `replace`, the target may be an existing file.
    fn rename(
        &self,
        py: Python<'_>,
        source: Vec<u8>,
        target: Vec<u8>,
        replace: bool,
    ) -> PyResult<()> {
        let replace = if replace {
            Replace::Files
        } else {
            Replace::Never
        };
        self.on(py, &[&source, &target], |client| {
            client.rename(&source, &target, replace)
        })
    }

    /// Copies a file within the cluster.
    fn copy(&self, py: Python<'_>, source: Vec<u8>, target: Vec<u8>) -> PyResult<()> {
        self.on(py, &[&source, &target], |client| {
            client.copy(&source, &target)
        })
    }

    /// The complete snapshots of a directory, the oldest one first.
    fn list_snapshots(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<Vec<SnapshotRow>> {
        self.on(py, &[&path], |client| {
            client.wait(async |client| snapshots::list_snapshots(client, &path).await)
        })
    }

    /// Records a snapshot of a directory, and computes its digest.
    fn create_snapshot(
        &self,
        py: Python<'_>,
        path: Vec<u8>,
        name: Vec<u8>,
    ) -> PyResult<SnapshotRow> {
        self.on(py, &[&path, &name], |client| {
            client.wait(async |client| snapshots::create_snapshot(client, &path, &name).await)
        })
    }

    /// The snapshot with a name or digest. Computes its digest unless that is known.
    fn find_snapshot(&self, py: Python<'_>, path: Vec<u8>, name: Vec<u8>) -> PyResult<SnapshotRow> {
        self.on(py, &[&path, &name], |client| {
            client.wait(async |client| snapshots::find_snapshot(client, &path, &name).await)
        })
    }

    /// Deletes the snapshot with a name or digest.
    fn delete_snapshot(&self, py: Python<'_>, path: Vec<u8>, name: Vec<u8>) -> PyResult<()> {
        self.on(py, &[&path, &name], |client| {
            client.wait(async |client| snapshots::delete_snapshot(client, &path, &name).await)
        })
    }

    /// Opens a file for reading.
    fn open(&self, py: Python<'_>, path: Vec<u8>) -> PyResult<Reader> {
        let file = self.on(py, &[&path], |client| client.open(&path))?;
        Ok(Reader { file, path })
    }

    /// Opens the content of another reader. The path only names the file in errors.
    fn reopen(
        &self,
        py: Python<'_>,
        path: Vec<u8>,
        inode: u64,
        version: u64,
        size: u64,
    ) -> PyResult<Reader> {
        let (inode, version) = (inode_id(inode)?, inode_id(version)?);
        let content = ContentStamp { version, size };
        let file = self.on(py, &[&path], |client| client.reopen(inode, content))?;
        Ok(Reader { file, path })
    }

    /// Opens many files for reading at once.
    fn open_many(&self, py: Python<'_>, paths: Vec<Vec<u8>>) -> PyResult<Vec<Reader>> {
        let files = py.detach(|| self.0.open_many(&paths));
        let files = files.map_err(|(at, error)| raise(py, &error, &[&paths[at]]))?;
        let named = files.into_iter().zip(paths);
        Ok(named.map(|(file, path)| Reader { file, path }).collect())
    }

    /// Begins a file: `w` replaces one, `x` does not, `a` continues one.
    fn create(&self, py: Python<'_>, path: Vec<u8>, open: char, mode: Option<u32>) -> PyResult<Writer> {
        let open = match open {
            'w' => OpenMode::Replace,
            'x' => OpenMode::New,
            'a' => OpenMode::Append,
            other => return Err(PyValueError::new_err(format!("there is no mode '{other}'"))),
        };
        let file = self.on(py, &[&path], |client| client.create(&path, open, mode))?;
        Ok(Writer::new(file, path))
    }

    /// Reads ranges of files into buffers, in order. A range is (reader, offset, length). Returns
    /// the number of bytes of each.
    fn read_many(
        &self,
        py: Python<'_>,
        ranges: Vec<(Py<Reader>, u64, usize)>,
        buffers: Vec<Bound<'_, PyAny>>,
    ) -> PyResult<Vec<usize>> {
        let memories: PyResult<Vec<Memory>> = buffers.iter().map(Memory::of).collect();
        let mut memories = memories?;
        let pieces = cut(&mut memories, ranges.iter().map(|(_, _, len)| *len))?;
        let reads = ranges.iter().zip(pieces);
        let reads = reads.map(|((reader, offset, _), into)| RangeRead {
            file: &reader.get().file,
            offset: *offset,
            into,
        });
        let reads: Vec<RangeRead<'_>> = reads.collect();
        self.on(py, &[], |client| client.read_many(reads))
    }
}

impl Session {
    /// Makes a call without the interpreter lock.
    fn on<T: Send>(
        &self,
        py: Python<'_>,
        paths: &[&[u8]],
        call: impl FnOnce(&BlockingClient) -> Result<T, BlockingError> + Send,
    ) -> PyResult<T> {
        let done = py.detach(|| call(&self.0));
        done.map_err(|error| raise(py, &error, paths))
    }
}

/// The entries of a directory: names with attributes.
#[pyclass]
pub(crate) struct Entries {
    listing: Listing,
    path: Vec<u8>,
}

#[pymethods]
impl Entries {
    fn __iter__(this: Py<Self>) -> Py<Self> {
        this
    }

    fn __next__(&mut self, py: Python<'_>) -> PyResult<Option<(Vec<u8>, Status)>> {
        loop {
            let Some(entry) = py.detach(|| self.listing.next()) else {
                return Ok(None);
            };
            let entry = entry.map_err(|error| raise(py, &error, &[&self.path]))?;
            if let Some(attributes) = entry.dentry.attributes {
                return Ok(Some((entry.name.as_bytes().to_vec(), status(&attributes))));
            }
        }
    }
}

fn inode_id(number: u64) -> PyResult<InodeId> {
    InodeId::try_from(number).map_err(|error| PyValueError::new_err(error.to_string()))
}



/// From a file, by default the one that `eggsrun` writes.
fn read_credentials(
    registry: &[SocketAddr],
    secret_file: Option<PathBuf>,
) -> PyResult<Credentials> {
    
    let path = match secret_file {
        Some(path) => path,
        None => credentials::find_default_secret(registry).filter(|path| path.exists()).ok_or_else(|| {
            PyFileNotFoundError::new_err(
                "no secret for this cluster in ~/.config/eggsfs: give secret_file, or set EGGS_SECRET_FILE",
            )
        })?,
    };
    Credentials::from_file(&path, PeerRole::Client).map_err(|error| match error {
        CredentialsError::Read { source, .. } => source.into(),
        CredentialsError::Exposed { .. } => PyPermissionError::new_err(error.to_string()),
        CredentialsError::Malformed { .. } => PyValueError::new_err(error.to_string()),
    })
}
