//! The format of a bucket, and what damage and forgery lead to. The stores are in memory.

use std::os::unix::fs::PermissionsExt as _;

use age::x25519::Identity;
use bytes::Bytes;
use eggs_client::snapshot::hash_bytes;
use eggs_proto::hex::to_hex;
use eggs_proto::snapshot::MerkleDigest;
use eggs_proto::{FileTime, Time, Xattr, XattrName};
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;

use super::format::{
    BlobAddress, DirectoryManifest, PACKS, PENDING, StoredNode, decode_manifest, digest_manifest,
    encode_value,
};
use super::packs::PackWriter;
use super::*;
use crate::transfer::TransferState;

const SECRET: &str = "the plans for next year";

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

async fn open(store: &Arc<InMemory>, key: Option<&Identity>) -> MirrorResult<MirrorBucket> {
    let key = key
        .cloned()
        .map_or_else(BucketKey::unencrypted, BucketKey::of_identity);
    MirrorBucket::open(store.clone(), "s3://test".into(), key).await
}

async fn read_all(store: &InMemory) -> BTreeMap<Path, Bytes> {
    let mut all = BTreeMap::new();
    for object in store.list(None).try_collect::<Vec<_>>().await.unwrap() {
        let bytes = store.get(&object.location).await.unwrap().bytes().await;
        all.insert(object.location, bytes.unwrap());
    }
    all
}

fn stored_node(mode: u32, size: u64, digest: MerkleDigest, blob: BlobAddress) -> StoredNode {
    let (uid, gid, mtime, xattrs) = (1, 2, FileTime(3), Vec::new());
    StoredNode {
        facts: NodeFacts {
            mode,
            uid,
            gid,
            mtime,
            size,
            xattrs,
            digest,
        },
        link_group: None,
        segments: vec![StoredSegment { offset: 0, blob }],
    }
}

/// A directory with these files, in a bucket of its own.
async fn make_tree(files: &[(&str, &str)]) -> TreeNode {
    let (scratch, transfer) = (
        open(&Arc::default(), None).await.unwrap(),
        TransferState::new(None),
    );
    let packs = PackWriter::new(&scratch.objects, &transfer);
    let mut manifest = DirectoryManifest::new();
    for (file, text) in files {
        let blob = packs.store_blob(text.to_string().into()).await.unwrap();
        let node = stored_node(
            0o100_644,
            text.len() as u64,
            hash_bytes(text.as_bytes()),
            blob,
        );
        manifest.push((name(file), node));
    }
    let blob = packs
        .store_blob(encode_value(&manifest).into())
        .await
        .unwrap();
    packs.finish().await.unwrap();
    scratch
        .objects
        .to_node(stored_node(0o040_755, 0, digest_manifest(&manifest), blob))
}

/// Returns the bytes that were sent.
async fn send(bucket: &MirrorBucket, snapshot: &str, files: &[(&str, &str)]) -> MirrorResult<u64> {
    let summary = SnapshotSummary {
        name: name(snapshot),
        digest: None,
        created: Time(0),
        files: files.len() as u64,
        bytes: 0,
    };
    let (root, transfer) = (make_tree(files).await, TransferState::new(None));
    bucket
        .receive_snapshot("origin", &summary, &root, &transfer)
        .await?;
    Ok(transfer.sent_bytes())
}

async fn find_damage(store: &Arc<InMemory>, key: Option<&Identity>) -> MirrorResult<Vec<String>> {
    let checks = open(store, key)
        .await?
        .verify_snapshots(&TransferState::new(None))
        .await?;
    Ok(checks
        .into_iter()
        .filter_map(|check| check.damage)
        .collect())
}

#[tokio::test]
async fn encrypted_bucket_shows_no_name_content_or_plain_hash() {
    let (key, digest) = (Identity::generate(), hash_bytes(SECRET.as_bytes()));
    for key in [None, Some(&key)] {
        let store = Arc::default();
        send(
            &open(&store, key).await.unwrap(),
            "monday",
            &[("plans.txt", SECRET)],
        )
        .await
        .unwrap();
        let all = read_all(&store).await;
        let all: Vec<u8> = all
            .iter()
            .flat_map(|(path, bytes)| [path.as_ref().as_bytes(), bytes].concat())
            .collect();
        for secret in [SECRET.as_bytes(), b"monday", b"plans.txt", &digest.0] {
            assert_eq!(
                all.windows(secret.len()).any(|it| it == secret),
                key.is_none()
            );
        }
        assert_eq!(find_damage(&store, key).await.unwrap(), [""; 0]);
    }
}

#[tokio::test]
async fn each_damaged_byte_and_each_missing_object_is_noticed() {
    let store = Arc::default();
    send(
        &open(&store, None).await.unwrap(),
        "monday",
        &[("a", "one"), ("b", "two")],
    )
    .await
    .unwrap();
    for (path, bytes) in read_all(&store)
        .await
        .into_iter()
        .filter(|it| it.0.as_ref() != MARKER)
    {
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            for damaged in [flipped, bytes[..at].to_vec()] {
                store.put(&path, damaged.into()).await.unwrap();
                match find_damage(&store, None).await {
                    Ok(damage) => assert!(damage[0].contains(path.as_ref()), "{damage:?}"),
                    Err(error) => assert!(
                        matches!(error, MirrorError::DamagedRecord { .. }),
                        "{error}"
                    ),
                }
            }
        }
        if path.as_ref().starts_with(PACKS) {
            store.delete(&path).await.unwrap();
            assert!(find_damage(&store, None).await.unwrap()[0].contains("it is missing"));
            let before = read_all(&store).await;
            let sent = send(
                &open(&store, None).await.unwrap(),
                "tuesday",
                &[("a", "one")],
            )
            .await;
            assert!(matches!(sent, Err(MirrorError::DamagedData { .. })));
            assert_eq!(read_all(&store).await, before);
        }
        store.put(&path, bytes.into()).await.unwrap();
    }
}

#[tokio::test]
async fn record_of_a_forger_with_the_public_key_is_refused() {
    let (store, key) = (Arc::default(), Identity::generate());
    let bucket = open(&store, Some(&key)).await.unwrap();
    send(&bucket, "monday", &[("a", "one")]).await.unwrap();
    let path = bucket.record_path(&name("monday"));
    let mut plain = age::decrypt(&key, &read_all(&store).await[&path]).unwrap();
    // The last byte of the snapshot's date.
    plain[32 + 1 + "monday".len()] ^= 1;
    store
        .put(
            &path,
            age::encrypt(&key.to_public(), &plain).unwrap().into(),
        )
        .await
        .unwrap();
    let listed = bucket.list_snapshots().await;
    assert!(matches!(listed, Err(MirrorError::DamagedRecord { .. })));
}

#[tokio::test]
async fn open_refuses_wrong_keys_and_foreign_content() {
    let (plain, sealed, key) = (Arc::default(), Arc::default(), Identity::generate());
    send(&open(&plain, None).await.unwrap(), "a", &[])
        .await
        .unwrap();
    send(&open(&sealed, Some(&key)).await.unwrap(), "a", &[])
        .await
        .unwrap();
    let refusal = async |store, key| open(store, key).await.err().unwrap().to_string();
    let other = Identity::generate();
    assert!(
        refusal(&plain, Some(&key))
            .await
            .contains("is not encrypted")
    );
    assert!(refusal(&sealed, None).await.contains("give its key"));
    assert!(refusal(&sealed, Some(&other)).await.contains("another key"));
    for (text, expected) in [("{", "is damaged"), ("{\"format\":2}", "upgrade eggscli")] {
        plain.put(&MARKER.into(), text.into()).await.unwrap();
        assert!(refusal(&plain, None).await.contains(expected));
    }
    plain.delete(&MARKER.into()).await.unwrap();
    assert!(refusal(&plain, None).await.contains("is no mirror"));
    // The repair that the operator's page describes.
    let repaired = r#"{"format":1,"origin":"","key_check":""}"#;
    sealed.put(&MARKER.into(), repaired.into()).await.unwrap();
    assert_eq!(find_damage(&sealed, Some(&key)).await.unwrap(), [""; 0]);
    assert!(find_damage(&sealed, Some(&other)).await.is_err());
}

#[tokio::test]
async fn send_skips_the_content_of_snapshots_and_of_interrupted_attempts() {
    let (store, transfer) = (Arc::default(), TransferState::new(None));
    let bucket = open(&store, None).await.unwrap();
    let [old, begun, new] = ["a", "b", "c"].map(|letter| letter.repeat(10_000));
    send(&bucket, "1", &[("old", &old)]).await.unwrap();
    let packs = PackWriter::new(&bucket.objects, &transfer);
    packs.store_blob(begun.clone().into()).await.unwrap();
    packs.finish().await.unwrap();
    assert_eq!(bucket.delete_snapshots(&[]).await.unwrap(), 0);
    let files = [
        ("begun", &*begun),
        ("copy", &new),
        ("new", &new),
        ("renamed", &old),
    ];
    let sent = send(&bucket, "2", &files).await.unwrap();
    assert!((10_000..11_000).contains(&sent), "{sent}");
    assert_eq!(bucket.objects.list_folder(PENDING).await.unwrap(), []);
    assert_eq!(find_damage(&store, None).await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn delete_frees_only_the_packs_that_no_snapshot_needs() {
    let store = Arc::default();
    let bucket = open(&store, None).await.unwrap();
    send(&bucket, "1", &[("kept", "kept")]).await.unwrap();
    let second = send(&bucket, "2", &[("gone", "gone"), ("kept", "kept")])
        .await
        .unwrap();
    send(&bucket, "3", &[("kept", "kept"), ("new", "new")])
        .await
        .unwrap();
    let taken = send(&bucket, "3", &[("kept", "kept")]).await;
    assert!(matches!(taken, Err(MirrorError::NameTaken(_))));
    let missing = bucket.delete_snapshots(&[name("1"), name("4")]).await;
    assert!(matches!(missing, Err(MirrorError::NoSnapshot { .. })));
    assert_eq!(
        bucket
            .delete_snapshots(&[name("1"), name("2")])
            .await
            .unwrap(),
        second
    );
    assert_eq!(bucket.list_snapshots().await.unwrap().len(), 1);
    assert_eq!(find_damage(&store, None).await.unwrap(), [""; 0]);
}

const BLOB: BlobAddress = BlobAddress {
    hash: [0xbb; 32],
    plain_bytes: 5,
    pack: [0xcc; 16],
    start: 7,
    stored_bytes: 5,
};

#[test]
fn hostile_manifests_are_refused() {
    let file = stored_node(0o100_644, 5, MerkleDigest([0xaa; 32]), BLOB);
    let is_accepted = |change: fn(&mut DirectoryManifest)| {
        let mut manifest = vec![(name("aa"), file.clone()), (name("b"), file.clone())];
        change(&mut manifest);
        decode_manifest(&encode_value(&manifest), digest_manifest(&manifest)).is_some()
    };
    assert!(is_accepted(|_| {}));
    let changes: [fn(&mut DirectoryManifest); 9] = [
        |all| all[1].0 = name("aa"),
        |all| all[0].1.facts.mode = 0o644,
        |all| all[0].1.facts.mode |= 1 << 20,
        |all| all[0].1.facts.mode = 0o120_777,
        |all| all[0].1.facts.size = 4,
        |all| all[0].1.facts.size = u64::MAX,
        |all| all[0].1.segments[0].offset = u64::MAX,
        |all| all[0].1.segments[0].blob.stored_bytes = u32::MAX,
        |all| {
            all[0].1.segments.push(StoredSegment {
                offset: 0,
                blob: BLOB,
            })
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        assert!(!is_accepted(change), "change {number}");
    }
    let manifest = vec![(name("aa"), file)];
    let (mut bytes, digest) = (encode_value(&manifest), digest_manifest(&manifest));
    assert!(decode_manifest(&bytes, MerkleDigest([0; 32])).is_none());
    for bad_name in [b"..", b"a/"] {
        bytes[2..4].copy_from_slice(bad_name);
        assert!(format::decode_value::<DirectoryManifest>(&bytes).is_none());
    }
    assert!(decode_manifest(&[0xff, 0xff, 0xff, 0xff, 0x0f], digest).is_none());
}

/// Buckets outlive releases. Other bytes need another format.
#[test]
fn record_and_hashes_keep_their_bytes() {
    let mut root = stored_node(0o040_755, 0, MerkleDigest([0xaa; 32]), BLOB);
    let xattr = XattrName::new("x").unwrap();
    root.facts.xattrs.push(Xattr {
        name: xattr,
        value: vec![9],
    });
    root.link_group = Some(8);
    let record = SnapshotRecord {
        name: name("n"),
        created: Time(4),
        files: 5,
        bytes: 6,
        root,
    };
    let [aa, bb, cc] = [("aa", 32), ("bb", 32), ("cc", 16)].map(|(byte, count)| byte.repeat(count));
    let expected = format!("016e040506ed8301010206000101780109{aa}01080100{bb}05{cc}0705");
    assert_eq!(to_hex(encode_value(&record)), expected);
    let hash = BucketKey::unencrypted().hash_bytes(HashPurpose::SnapshotName, b"n");
    let key = blake3::derive_key("EggsFS mirror format 1 hash key", b"");
    assert_eq!(hash, blake3::keyed_hash(&key, b"n\x02"));
}

#[test]
fn key_file_is_private_and_is_never_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("key");
    BucketKey::create_file(&path).unwrap();
    assert!(BucketKey::create_file(&path).is_err());
    assert!(BucketKey::read_file(&path).unwrap().encrypts());
    std::fs::write(&path, "AGE-SECRET-KEY-1BROKEN").unwrap();
    assert!(
        !BucketKey::read_file(&path)
            .err()
            .unwrap()
            .to_string()
            .contains("BROKEN")
    );
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o640)).unwrap();
    assert!(
        BucketKey::read_file(&path)
            .err()
            .unwrap()
            .to_string()
            .contains("chmod 600")
    );
}
