//! Frames: the checked records of a file that only grows.
//!
//! ```text
//!  0  8  length of the body
//!  8  8  XXH64 (seed 0) over the body
//! 16     the body
//! ```

use xxhash_rust::xxh64::xxh64;

use crate::format::le_u64;

const HEADER_BYTES: usize = 16;

pub(crate) fn to_frame(body: &[u8]) -> Vec<u8> {
    let header = [
        (body.len() as u64).to_le_bytes(),
        xxh64(body, 0).to_le_bytes(),
    ];
    [header.as_flattened(), body].concat()
}

/// The bodies of the frames in a file; `None` for one that is damaged or torn.
pub(crate) fn read_frames(mut rest: &[u8]) -> impl Iterator<Item = Option<&[u8]>> {
    std::iter::from_fn(move || {
        let all = Some(std::mem::take(&mut rest)).filter(|it| !it.is_empty())?;
        let frame = all
            .split_at_checked(HEADER_BYTES)
            .and_then(|(header, after)| {
                let (body, after) = after.split_at_checked(le_u64(header, 0) as usize)?;
                rest = after;
                (xxh64(body, 0) == le_u64(header, 8)).then_some(body)
            });
        Some(frame)
    })
}
