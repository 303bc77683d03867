//! One codec per scheme and process.

use std::collections::BTreeMap;
use std::sync::Arc;

use eggs_proto::Scheme;
use parking_lot::Mutex;

use crate::{Codec, CodingError};

/// Never larger than the number of valid schemes.
static CODECS: Mutex<BTreeMap<Scheme, Arc<Codec>>> = Mutex::new(BTreeMap::new());

impl Codec {
    /// The shared codec of a scheme, created on first use.
    pub fn shared(scheme: Scheme) -> Result<Arc<Self>, CodingError> {
        let mut codecs = CODECS.lock();
        if let Some(codec) = codecs.get(&scheme) {
            return Ok(codec.clone());
        }
        let codec = Arc::new(Self::new(scheme)?);
        codecs.insert(scheme, codec.clone());
        Ok(codec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_codec_is_cached_except_for_bad_schemes() {
        let scheme = Scheme { data: 3, parity: 2 };
        let (one, other) = (Codec::shared(scheme), Codec::shared(scheme));
        assert!(Arc::ptr_eq(&one.unwrap(), &other.unwrap()));
        let bad = Scheme { data: 0, parity: 2 };
        assert_eq!(Codec::shared(bad).unwrap_err(), CodingError::Scheme(bad));
    }
}
