use std::fs;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use muster_control::{Change, ChangeId, Control, Entry, FeatureLevel, LogIndex, Timestamp};
use muster_raft::View;

use super::encryption::InvalidRecipients;
use super::*;

/// Name of the only group of [`saved`]. It must not be in an encrypted file.
const GROUP: &str = "a-readable-name";

/// A public key of `age-keygen`. Its private key was not kept.
pub(crate) const RECIPIENT: &str = "age1xnjr8h0dazpv33nsld8cxk9c0s7xppmhjxv5xj3g8f6s9u9tvdzslmlqqq";

pub(crate) fn saved() -> SavedState {
    let mut control = Control::at_level(FeatureLevel::NEWEST, Timestamp::default());
    let index = LogIndex::new(1);
    let (change, change_id) = (Change::CreateGroup(GROUP.parse().unwrap()), ChangeId::new([1; 16]));
    control.apply(&Entry { index, timestamp: Timestamp::from_millis(1), change_id, fingerprint: 0, change });
    SavedState::of(&"prod".parse().unwrap(), View { index, control: Arc::new(control) })
}

/// Returns a new key pair. Its identity file is as a Windows editor saves it.
fn keys(directory: &Path) -> (Recipients, Identities) {
    let (key, path) = (age::pq::Identity::generate(), directory.join("key"));
    fs::write(&path, format!("\u{feff}# created\r\n{} \r\n", key.to_string().expose_secret())).unwrap();
    (Recipients::parse(&[key.to_public().to_string()]).unwrap().unwrap(), Identities::read(&path).unwrap())
}

fn write(path: &Path, recipients: Option<&Recipients>) -> Vec<u8> {
    let mut file = Unfinished::create(path, recipients).unwrap();
    saved().write(&mut file).unwrap();
    file.keep().unwrap();
    assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
    fs::read(path).unwrap()
}

#[test]
fn encrypted_snapshot_needs_a_key_of_its_recipients() {
    let directory = tempfile::tempdir().unwrap();
    let ((recipients, identities), (_, others)) = (keys(directory.path()), keys(directory.path()));
    let (clear, file) =
        (write(&directory.path().join("a"), None), write(&directory.path().join("b"), Some(&recipients)));
    let is_readable = |file: &[u8]| file.windows(GROUP.len()).any(|part| part == GROUP.as_bytes());
    assert!(is_readable(&clear) && !is_readable(&file));
    for file in [&clear, &file] {
        assert_eq!(read(&file[..], Some(&identities)).unwrap().view.state_hash(), saved().view.state_hash());
    }
    assert!(matches!(read(&file[..], None), Err(SnapshotFileError::NoIdentity)));
    assert!(matches!(read(&file[..], Some(&others)), Err(SnapshotFileError::OtherRecipients)));
    assert!(matches!(read(&b"-----BEGIN AGE ENCRYPTED FILE-----"[..], None), Err(SnapshotFileError::Unsupported)));
    for length in [0, 10, 40, file.len() - 17, file.len() - 1] {
        let result = read(&file[..length], Some(&identities));
        assert!(matches!(result, Err(SnapshotFileError::Incomplete(_))), "{length}: {result:?}");
    }
}

#[test]
fn file_that_fails_its_verification_is_not_kept() {
    let recipients = Recipients::parse(&[RECIPIENT.to_owned()]).unwrap();
    for recipients in [None, recipients.as_ref()] {
        let directory = tempfile::tempdir().unwrap();
        let mut file = Unfinished::create(&directory.path().join("file"), recipients).unwrap();
        saved().write(&mut file).unwrap();
        file.flush().unwrap();
        // The disk returns another byte than the one that was written.
        let temporary = directory.path().join("file.unfinished");
        let mut bytes = fs::read(&temporary).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(&temporary, bytes).unwrap();
        let error = file.keep().unwrap_err().to_string();
        assert!(error.contains("failed its verification"), "{error}");
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
    }
}

#[test]
fn wrong_keys_are_refused_with_their_cause() {
    let key = age::pq::Identity::generate();
    let second = |key: &str| Recipients::parse(&[format!(" {RECIPIENT}\r\n"), key.to_owned()]).err();
    assert_eq!(second(RECIPIENT), None);
    assert_eq!(second(key.to_string().expose_secret()), Some(InvalidRecipients::PrivateKey(2)));
    assert_eq!(second(&RECIPIENT.replace("xnj", "xnk")), Some(InvalidRecipients::Unknown(2)));
    assert_eq!(second(&key.to_public().to_string()), Some(InvalidRecipients::Mixed));
    let file = tempfile::NamedTempFile::new().unwrap();
    for text in ["", RECIPIENT] {
        fs::write(file.path(), text).unwrap();
        assert!(Identities::read(file.path()).is_err_and(|error| error.to_string().contains("not an identity file")));
    }
}
