//! The format of a bucket, and what damage and forgery lead to. The stores are in memory.

#![expect(deprecated, reason = "as in the module `key`")]

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt as _;

use age::x25519::Identity;
use bytes::Bytes;
use eggs_client::snapshot::hash_bytes;
use eggs_proto::hex::to_hex;
use eggs_proto::snapshot::{DigestDetail, MerkleDigest};
use eggs_proto::{FileTime, Name, Xattr, XattrName};
use eggs_sync::{NodeFacts, TreeNode};
use futures::TryStreamExt as _;
use object_store::ObjectStoreExt as _;
use object_store::memory::InMemory;

use super::format::{
    BlobAddress, DirectoryManifest, RECORDS, StoredBody, StoredNode, StoredSegment,
    decode_manifest, digest_manifest, encode_value,
};
use super::*;
use crate::MissingEntries;
use crate::keep::tests::made_at;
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
        },
        link_group: None,
        body: StoredBody {
            digest,
            detail: DigestDetail::None,
            segments: vec![StoredSegment { offset: 0, blob }],
            spare: Vec::new(),
        },
    }
}

/// Sends a directory with these files as the next snapshot. Returns the bytes that were sent.
async fn send(bucket: &MirrorBucket, snapshot: &str, files: &[(&str, &str)]) -> MirrorResult<u64> {
    let (dir, transfer) = (tempfile::tempdir().unwrap(), TransferState::new(None));
    for (file, text) in files {
        std::fs::write(dir.path().join(file), text).unwrap();
    }
    let mut round = bucket.read_view().await?.open_round(&transfer).await?;
    let summary = made_at(snapshot, round.list_snapshots().present.len() as u64);
    round
        .receive_snapshot(
            &summary,
            TreeNode::open_local(dir.path()).unwrap(),
            &mut MissingEntries::default(),
        )
        .await?;
    round.finish_round(&|_| {}).await?;
    Ok(transfer.sent_bytes())
}

/// The missing paths of each snapshot that is not intact.
async fn find_damage(store: &Arc<InMemory>, key: Option<&Identity>) -> MirrorResult<Vec<String>> {
    let (checks, _) = open(store, key)
        .await?
        .verify_snapshots(&TransferState::new(None))
        .await?;
    let damaged = checks.into_iter().filter(|it| !it.is_intact());
    Ok(damaged
        .map(|it| {
            it.missing
                .listed
                .into_iter()
                .map(|(path, _)| path)
                .collect()
        })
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
async fn each_damaged_byte_is_noticed_costs_one_file_at_most_and_is_healed() {
    let (intact, files) = (Arc::<InMemory>::default(), [("a", "one"), ("b", "two")]);
    send(&open(&intact, None).await.unwrap(), "monday", &files)
        .await
        .unwrap();
    for (path, bytes) in read_all(&intact).await {
        for at in 0..bytes.len() {
            let mut flipped = bytes.to_vec();
            flipped[at] ^= 1;
            for (damaged, lost_max) in [(flipped, "./a"), (bytes[..at].to_vec(), "./a./b")] {
                let store = Arc::new(intact.fork());
                store.put(&path, damaged.into()).await.unwrap();
                let damage = find_damage(&store, None).await.unwrap();
                assert_eq!(damage.is_empty(), path.as_ref() == MARKER, "{path} {at}");
                assert!(
                    damage
                        .iter()
                        .all(|it| it != "." && it.len() <= lost_max.len()),
                    "{damage:?}"
                );
                // The source no longer has the first snapshot, but it has its files.
                send(&open(&store, None).await.unwrap(), "tuesday", &files)
                    .await
                    .unwrap();
                assert_eq!(
                    find_damage(&store, None).await.unwrap(),
                    [""; 0],
                    "{path} {at}"
                );
            }
        }
    }
}

#[tokio::test]
async fn forged_or_deleted_records_count_as_a_lost_snapshot() {
    let (store, key) = (Arc::default(), Identity::generate());
    send(
        &open(&store, Some(&key)).await.unwrap(),
        "monday",
        &[("a", "one")],
    )
    .await
    .unwrap();
    let mut records = read_all(&store).await;
    records.retain(|path, _| RECORDS.iter().any(|it| path.as_ref().starts_with(it)));
    for (path, sealed) in &records {
        // A forger with the public key changes the date.
        let mut plain = age::decrypt(&key, sealed).unwrap();
        plain[32 + 1 + "monday".len()] ^= 1;
        store
            .put(path, age::encrypt(&key.to_public(), &plain).unwrap().into())
            .await
            .unwrap();
    }
    assert_eq!(find_damage(&store, Some(&key)).await.unwrap(), ["."]);
    for path in records.keys() {
        store.delete(path).await.unwrap();
    }
    assert_eq!(find_damage(&store, Some(&key)).await.unwrap(), ["."]);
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
    let foreign = Arc::<InMemory>::default();
    for (path, text, expected) in [
        ("mine", "", "is no mirror"),
        (MARKER, "{", "is damaged"),
        (MARKER, r#"{"format":1}"#, "has format 1"),
    ] {
        foreign.put(&path.into(), text.into()).await.unwrap();
        assert!(refusal(&foreign, None).await.contains(expected));
    }
    sealed.delete(&MARKER.into()).await.unwrap();
    assert_eq!(find_damage(&sealed, Some(&key)).await.unwrap(), [""; 0]);
    assert!(find_damage(&sealed, Some(&other)).await.is_err());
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
    let packs = bucket.list_packs().await.unwrap();
    let first_spare = packs.values().take(2).min().unwrap();
    let missing = bucket.delete_snapshots(&[name("1"), name("4")]).await;
    assert!(matches!(missing, Err(MirrorError::NoSnapshot { .. })));
    assert_eq!(
        bucket
            .delete_snapshots(&[name("1"), name("2")])
            .await
            .unwrap(),
        second + first_spare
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

fn body_of(manifest: &DirectoryManifest) -> StoredBody {
    let (digest, detail) = digest_manifest(manifest);
    StoredBody {
        digest,
        detail,
        segments: Vec::new(),
        spare: Vec::new(),
    }
}

#[test]
fn hostile_manifests_are_refused() {
    let file = stored_node(0o100_644, 5, MerkleDigest([0xaa; 32]), BLOB);
    let is_accepted = |change: fn(&mut DirectoryManifest)| {
        let mut manifest = vec![(name("aa"), file.clone()), (name("b"), file.clone())];
        change(&mut manifest);
        decode_manifest(&encode_value(&manifest), &body_of(&manifest)).is_some()
    };
    assert!(is_accepted(|_| {}));
    let changes: [fn(&mut DirectoryManifest); 9] = [
        |all| all[1].0 = name("aa"),
        |all| all[0].1.facts.mode = 0o644,
        |all| all[0].1.facts.mode |= 1 << 20,
        |all| all[0].1.facts.mode = 0o120_777,
        |all| all[0].1.facts.size = 4,
        |all| all[0].1.facts.size = u64::MAX,
        |all| all[0].1.body.segments[0].offset = u64::MAX,
        |all| all[0].1.body.segments[0].blob.stored_bytes = u32::MAX,
        |all| {
            all[0].1.body.segments.push(StoredSegment {
                offset: 0,
                blob: BLOB,
            })
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        assert!(!is_accepted(change), "change {number}");
    }
    let manifest = vec![(name("aa"), file)];
    let (mut bytes, digest) = (encode_value(&manifest), &body_of(&manifest));
    assert!(decode_manifest(&bytes, &body_of(&Vec::new())).is_none());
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
        lineage: made_at("n", 4).lineage,
        missing: MissingEntries::default(),
        files: 5,
        bytes: 6,
        root,
    };
    let [aa, bb, cc] = [("aa", 32), ("bb", 32), ("cc", 16)].map(|(byte, count)| byte.repeat(count));
    let top = to_hex(encode_value(&eggs_proto::InodeId::ROOT));
    let expected = format!(
        "016e04{top}{top}00040506ed83010102060001017801090108{aa}000100{bb}05{cc}0705000000"
    );
    assert_eq!(to_hex(encode_value(&record)), expected);
    let hash = BucketKey::unencrypted().hash_bytes(HashPurpose::KeyCheck, b"n");
    let key = blake3::derive_key("EggsFS mirror format 2 hash key", b"");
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
