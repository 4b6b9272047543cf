//! A Unix datagram socket with its file.

use std::fs;
use std::fs::{File, Permissions};
use std::io;
use std::io::ErrorKind;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt, lchown};
use std::os::unix::net::UnixDatagram as StdUnixDatagram;
use std::path::Path;

use rustix::fs::{Mode, OFlags};
use tokio::net::UnixDatagram;

/// File mode of the socket. The analysis daemon runs as the same user or in the same group.
const MODE: u32 = 0o660;

/// A socket that this node has created.
pub(super) struct SocketFile {
    pub(super) socket: UnixDatagram,
    /// Inode of the file. No other file gets it while the socket is open.
    pub(super) inode: u64,
}

impl SocketFile {
    /// Creates the socket. It replaces a socket file that an ended process left, but not a socket that a process
    /// listens on.
    ///
    /// # Errors
    /// If another file has this path, or if this process may not create the socket.
    pub(super) fn bind(path: &Path) -> io::Result<Self> {
        let socket = match UnixDatagram::bind(path) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && is_stale_socket(path) => {
                fs::remove_file(path)?;
                UnixDatagram::bind(path)?
            }
            bound => bound?,
        };
        set_socket_mode(path)?;
        // A node that runs as root has another group than the daemon. Other users may not be able to change the group.
        if let Some(directory) = path.parent().and_then(|directory| fs::metadata(directory).ok()) {
            _ = lchown(path, None, Some(directory.gid()).filter(|group| *group != 0));
        }
        Ok(Self { socket, inode: fs::symlink_metadata(path)?.ino() })
    }

    /// Takes over the socket of an earlier process.
    ///
    /// # Errors
    /// If the runtime cannot use it.
    pub(super) fn adopt(socket: StdUnixDatagram, inode: u64) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        Ok(Self { socket: UnixDatagram::from_std(socket)?, inode })
    }

    /// Returns whether the path leads to this socket.
    pub(super) fn is_at(&self, path: &Path) -> bool {
        fs::symlink_metadata(path).is_ok_and(|found| found.ino() == self.inode)
    }
}

/// Sets the mode of a socket file. The manager's user can write to its folder, so the path may have become a link.
fn set_socket_mode(path: &Path) -> io::Result<()> {
    let file = File::from(rustix::fs::open(path, OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC, Mode::empty())?);
    if !file.metadata()?.file_type().is_socket() {
        return Err(io::Error::other("another file has replaced the socket"));
    }
    fs::set_permissions(format!("/proc/self/fd/{}", file.as_raw_fd()), Permissions::from_mode(MODE))
}

/// Returns whether the file is a socket on which no process listens.
fn is_stale_socket(path: &Path) -> bool {
    let is_socket = fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket());
    let connected = || StdUnixDatagram::unbound().and_then(|socket| socket.connect(path));
    is_socket && connected().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn socket_of_an_ended_process_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("ar");
        drop(StdUnixDatagram::bind(&path).unwrap());
        let file = SocketFile::bind(&path).unwrap();
        assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, MODE);
        StdUnixDatagram::unbound().unwrap().send_to(b"x", &path).unwrap();
        assert_eq!(file.socket.recv(&mut [0; 8]).await.unwrap(), 1);
        assert!(file.is_at(&path));
    }

    #[test]
    fn link_in_place_of_the_socket_is_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        let (link, key) = (directory.path().join("ar"), directory.path().join("key"));
        File::create(&key).unwrap().set_permissions(Permissions::from_mode(0o600)).unwrap();
        std::os::unix::fs::symlink(&key, &link).unwrap();
        assert!(set_socket_mode(&link).is_err());
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[tokio::test]
    async fn socket_in_use_and_other_files_are_not_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let (path, file) = (directory.path().join("ar"), directory.path().join("file"));
        let _read = StdUnixDatagram::bind(&path).unwrap();
        fs::write(&file, "text").unwrap();
        for taken in [&path, &file] {
            assert_eq!(SocketFile::bind(taken).err().map(|error| error.kind()), Some(ErrorKind::AddrInUse));
            assert!(taken.exists());
        }
    }
}
