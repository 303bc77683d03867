//! Linear combinations over GF(2^8).

use std::sync::LazyLock;

use reed_solomon_erasure::galois_8::{div, mul, mul_slice, mul_slice_xor};

/// Size of the pieces in which buffers are processed. A piece of all outputs stays in the L1 cache
/// while the inputs are added.
const PIECE_BYTES: usize = 8 << 10;

/// On x86-64, the library compiles its loops for Haswell, and does not ask the processor.
static RUNS_VECTOR_CODE: LazyLock<bool> = LazyLock::new(|| {
    #[cfg(target_arch = "x86_64")]
    if !(is_x86_feature_detected!("avx2") && is_x86_feature_detected!("bmi2")) {
        tracing::warn!(
            "this processor lacks AVX2 or BMI2, so erasure coding is slow: \
             give a virtual machine the processor type of its host"
        );
        return false;
    }
    true
});

/// Lagrange's coefficient: the factor of the value at `point` in the value at `wanted`, if the
/// values at all `points` are known. The points differ, and `point` is one of them.
pub(crate) fn lagrange_coefficient(points: &[u8], point: u8, wanted: u8) -> u8 {
    points
        .iter()
        .filter(|&&k| k != point)
        .fold(1, |product, &k| mul(product, div(wanted ^ k, point ^ k)))
}

/// `output[o] = Σ coefficients[o][i] · inputs[i]`. All buffers have the same length, and there is a
/// coefficient for each output and input.
pub(crate) fn combine_cells(coefficients: &[Vec<u8>], inputs: &[&[u8]], outputs: &mut [&mut [u8]]) {
    if !*RUNS_VECTOR_CODE {
        return combine_bytes(coefficients, inputs, outputs);
    }
    let length = outputs.first().map_or(0, |output| output.len());
    let mut from = 0;
    while from < length {
        let piece = from..length.min(from + PIECE_BYTES);
        for (i, input) in inputs.iter().enumerate() {
            for (row, output) in coefficients.iter().zip(outputs.iter_mut()) {
                let (input, output) = (&input[piece.clone()], &mut output[piece.clone()]);
                match i {
                    0 => mul_slice(row[i], input, output),
                    _ => mul_slice_xor(row[i], input, output),
                }
            }
        }
        from = piece.end;
    }
}

/// [`combine_cells`] for any processor.
fn combine_bytes(coefficients: &[Vec<u8>], inputs: &[&[u8]], outputs: &mut [&mut [u8]]) {
    for (row, output) in coefficients.iter().zip(outputs) {
        output.fill(0);
        for (&factor, input) in row.iter().zip(inputs) {
            for (sum, &byte) in output.iter_mut().zip(*input) {
                *sum ^= mul(factor, byte);
            }
        }
    }
}
