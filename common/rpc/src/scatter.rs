//! Vectored receive into several buffers. Fewer system calls mean fewer window updates to the
//! sender.

use std::io;

use bytes::BytesMut;
use socket2::{MaybeUninitSlice, SockRef};
use tokio::io::Interest;
use tokio::net::TcpStream;

/// Maximum number of buffers per call. The largest request of a file reader needs ten.
const PIECES_MAX: usize = 16;

/// Appends received bytes to the parts in order, up to `bytes_max` and to [`PIECES_MAX`] parts.
///
/// Returns 0 if the peer disconnected.
pub(crate) fn receive_parts(
    socket: &TcpStream,
    parts: &mut [BytesMut],
    bytes_max: usize,
) -> io::Result<usize> {
    let mut slices: [_; PIECES_MAX] = std::array::from_fn(|_| MaybeUninitSlice::new(&mut []));
    let (mut used, mut left) = (0, bytes_max);
    let rooms = parts.iter_mut().map(BytesMut::spare_capacity_mut);
    let rooms = rooms.filter(|room| !room.is_empty());
    for (slice, room) in slices.iter_mut().zip(rooms) {
        let len = room.len().min(left);
        *slice = MaybeUninitSlice::new(&mut room[..len]);
        used += 1;
        left -= len;
        if left == 0 {
            break;
        }
    }
    let receive = || SockRef::from(socket).recv_vectored(&mut slices[..used]);
    let (received, _) = socket.try_io(Interest::READABLE, receive)?;
    mark_filled(parts, received);
    Ok(received)
}

/// Marks `received` bytes in the free capacity of the parts as initialized.
#[allow(unsafe_code)]
fn mark_filled(parts: &mut [BytesMut], received: usize) {
    let mut left = received;
    for part in parts {
        let filled = left.min(part.capacity() - part.len());
        // SAFETY: `receive` offers the free capacity of all parts in order and without gaps, and
        // the kernel fills it in that order. So the first `received` bytes are initialized, and
        // `filled` of them are within the capacity of this part.
        unsafe { part.set_len(part.len() + filled) };
        left -= filled;
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    /// Receives `bytes` into buffers with these capacities, at most `bytes_max` at a time.
    async fn received(bytes: &[u8], rooms: &[usize], bytes_max: usize) -> Vec<BytesMut> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (near, far) = tokio::join!(TcpStream::connect(address), listener.accept());
        let (near, mut far) = (near.unwrap(), far.unwrap().0);
        far.write_all(bytes).await.unwrap();
        let mut parts: Vec<BytesMut> = rooms.iter().map(|len| room(*len)).collect();
        let mut missing = bytes.len();
        while missing > 0 {
            near.readable().await.unwrap();
            let Ok(read) = receive_parts(&near, &mut parts, bytes_max.min(missing)) else {
                continue;
            };
            assert!((1..=bytes_max).contains(&read), "{read}");
            missing -= read;
        }
        parts
    }

    /// Returns a buffer with one byte and exactly this free capacity.
    fn room(len: usize) -> BytesMut {
        let mut part = BytesMut::with_capacity(len + 1);
        part.extend_from_slice(&[255]);
        let _more = part.split_off(len + 1);
        part
    }

    #[tokio::test]
    async fn parts_are_filled_one_after_the_other() {
        let bytes: Vec<u8> = (0..50_000u32).map(|n| (n % 251) as u8).collect();
        let rooms = [&[0, 1, 9_999, 0, 17_000][..], &[1_000; 30]].concat();
        for bytes_max in [usize::MAX, 1_000, 1] {
            let bytes = &bytes[..bytes.len().min(bytes_max.saturating_mul(500))];
            let parts = received(bytes, &rooms, bytes_max).await;
            let lens: Vec<usize> = parts.iter().map(|part| part.len() - 1).collect();
            let all: Vec<u8> = parts.iter().flat_map(|part| &part[1..]).copied().collect();
            assert!(all == bytes, "{lens:?}");
            let end = lens.iter().zip(&rooms).position(|(len, room)| len < room);
            assert!(lens[end.unwrap_or(0) + 1..].iter().all(|len| *len == 0) || end.is_none());
        }
    }
}
