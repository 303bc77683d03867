//! Random arguments of changes. There are few names, so that changes conflict often.
//!
//! The simulation calls [`replace`] and the functions for extended attributes. If you change their
//! draws, its seeds mean other runs, so run `make test STAGES=sim-bugs`.

use eggs_proto::shard::Replace;
use eggs_proto::{
    AttributeChange, FileTime, INLINE_BYTES_MAX, InlinePolicy, Name, NewTime, Policy,
    RetentionPolicy, StripePolicy, XATTR_VALUE_BYTES_MAX, XattrMode, XattrName,
};

use crate::random::Random;

/// The largest values under all these names do not fit into one inode.
pub const XATTR_NAMES: [&str; 5] = ["user.a", "user.b", "user.c", "user.d", "user.e"];

/// An extreme number, or one of the size of a small file.
pub fn number(random: &mut Random) -> u64 {
    match random.below(2) {
        0 => random.choose(&[0, 1, 4096, 100_000, 1 << 60, u64::MAX]),
        _ => random.below(200_000),
    }
}

pub fn name(random: &mut Random) -> Name {
    Name::new(random.choose(&["a", "b", "c", "d"])).expect("the list holds good names")
}

pub fn replace(random: &mut Random) -> Replace {
    match random.below(8) {
        0..=1 => Replace::Never,
        2 => Replace::Exchange,
        _ => Replace::Files,
    }
}

/// Inline content, mostly with a size at which the shard begins to store it in another way.
pub fn content(random: &mut Random) -> Vec<u8> {
    let any = random.below(9_000) as usize;
    let bytes = random.choose(&[
        0,
        100,
        256,
        257,
        INLINE_BYTES_MAX,
        INLINE_BYTES_MAX + 1,
        any,
    ]);
    vec![1; bytes]
}

/// Changes any of the attributes. The mode is seldom invalid.
pub fn attribute_change(random: &mut Random) -> AttributeChange {
    AttributeChange {
        mode: random.permille(700).then(|| random.below(0o10400) as u32),
        uid: random.permille(500).then(|| random.below(256) as u32),
        gid: random.permille(500).then(|| random.below(256) as u32),
        mtime: random
            .permille(500)
            .then_some(NewTime::At(FileTime(i64::MIN))),
        atime: random.permille(500).then_some(NewTime::Now),
    }
}

/// A policy that is often invalid.
pub fn policy(random: &mut Random) -> Policy {
    match random.below(3) {
        0 => Policy::Retention(RetentionPolicy {
            keep_ms: Some(random.below(256)),
            keep_versions: None,
            versioned: false,
        }),
        1 => Policy::Stripe(StripePolicy {
            stripe_bytes: number(random) as u32,
        }),
        _ => Policy::Inline(InlinePolicy {
            inline_bytes_max: 6000 * random.below(4) as u32,
        }),
    }
}

pub fn xattr_name(random: &mut Random) -> XattrName {
    XattrName::new(random.choose(&XATTR_NAMES)).expect("the list holds good names")
}

/// A small value, or seldom one at the limit or beyond it.
pub fn xattr_value(random: &mut Random) -> Vec<u8> {
    let bytes = if random.permille(60) {
        XATTR_VALUE_BYTES_MAX + usize::from(random.permille(100))
    } else {
        random.below(20) as usize
    };
    vec![random.below(256) as u8; bytes]
}

pub fn xattr_mode(random: &mut Random) -> XattrMode {
    random.choose(&[XattrMode::Create, XattrMode::Replace, XattrMode::Set])
}
