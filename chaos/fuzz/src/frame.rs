//! Headers and handshakes, which an unauthenticated connection can send.

use eggs_proto::hello::{Hello, Welcome};
use eggs_proto::{HEADER_BYTES, Header, encode_steps, take_steps};

use crate::messages::read;

/// Decodes the bytes of an unauthenticated connection, and what servers tell about traces.
pub fn frame(bytes: &[u8]) {
    if let Some((header, body)) = bytes.split_first_chunk::<HEADER_BYTES>() {
        if let Ok(header) = Header::decode(header) {
            let again = Header::decode(&header.encode()).expect("what was written can be read");
            assert_eq!(header, again);
        }
        hello(body);
    }
    hello(bytes);
    steps(bytes);
}

fn steps(bytes: &[u8]) {
    if let Ok((steps, length)) = take_steps(bytes) {
        assert!(length <= bytes.len());
        let again = take_steps(&encode_steps(&steps)).expect("what was written can be read");
        assert_eq!(steps, again.0);
    }
}

fn hello(bytes: &[u8]) {
    read::<Hello>(bytes);
    read::<eggs_proto::authority::AuthorityRequest>(bytes);
    read::<eggs_proto::credential::CertificateClaims>(bytes);
    read::<Welcome>(bytes);
}
