//! Bytes as hexadecimal text.

/// Encodes each byte as two lowercase digits.
pub fn to_hex(bytes: impl AsRef<[u8]>) -> String {
    hex_simd::encode_to_string(bytes, hex_simd::AsciiCase::Lower)
}

/// Decodes digits of either case into a vector or an array. Returns `None` for other characters
/// or a wrong length.
pub fn from_hex<T: TryFrom<Vec<u8>>>(text: &str) -> Option<T> {
    hex_simd::decode_to_vec(text).ok()?.try_into().ok()
}
