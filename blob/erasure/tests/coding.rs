//! The code is what its documentation says, and every loss that it must survive, it survives.

mod oracle;

use eggs_erasure::{Codec, CodingError};
use eggs_proto::Scheme;
use expect_test::expect;
use oracle::Field;
use proptest::prelude::*;
use proptest::sample::{Index, subsequence};
use reed_solomon_erasure::galois_8::ReedSolomon;

fn reconstruct(
    codec: &Codec,
    present: &[(usize, &[u8])],
    wanted: &[usize],
) -> Result<Vec<Vec<u8>>, CodingError> {
    let length = present.first().map_or(0, |(_, cell)| cell.len());
    let mut out = vec![vec![0; length]; wanted.len()];
    let mut cells: Vec<(usize, &mut [u8])> = wanted
        .iter()
        .copied()
        .zip(out.iter_mut().map(Vec::as_mut_slice))
        .collect();
    codec.reconstruct_into(present, &mut cells)?;
    Ok(out)
}

fn codec(data: usize, parity: usize) -> Codec {
    let scheme = Scheme {
        data: data as u8,
        parity: parity as u8,
    };
    Codec::new(scheme).expect("valid scheme")
}

/// Bytes that look different everywhere.
fn cells(count: usize, length: usize) -> Vec<Vec<u8>> {
    let byte = |cell: usize, at: usize| (cell * 151 + at * 29 + at * at * 7 + 3) as u8;
    (0..count)
        .map(|cell| (0..length).map(|at| byte(cell, at)).collect())
        .collect()
}

fn slices(cells: &[Vec<u8>]) -> Vec<&[u8]> {
    cells.iter().map(Vec::as_slice).collect()
}

fn pick<'a>(stripe: &'a [Vec<u8>], cells: &[usize]) -> Vec<(usize, &'a [u8])> {
    cells.iter().map(|&c| (c, &stripe[c][..])).collect()
}

#[test]
fn parity_matrix_matches_the_documentation() {
    let field = Field::new();
    for data in 1..=16 {
        for parity in 0..=16 {
            let expected = field.matrix(data, data + parity);
            assert_eq!(
                codec(data, parity).parity_matrix(),
                &expected[data..],
                "{data}+{parity}"
            );
        }
    }
}

/// These bytes are on disks: a change here is a broken format.
#[test]
fn coefficients_and_parity_are_pinned() {
    let codec = codec(10, 4);
    let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
    let mut text = String::new();
    for row in codec.parity_matrix() {
        text += &format!("matrix {}\n", hex(row));
    }
    for cell in codec.encode(&slices(&cells(10, 8))).unwrap() {
        text += &format!("parity {}\n", hex(&cell));
    }
    expect![[r#"
        matrix 8196afb8d2c4fee80302
        matrix 9681b8afc4d2e8fe0203
        matrix bfd6620a066fdfb70504
        matrix d6bf0a626f06b7df0405
        parity 196ea0ce4cc9fa83
        parity 830ebd1ce39c5e9e
        parity 7e5cb9e0b3d3a348
        parity 39ea81663b2ab430
    "#]]
    .assert_eq(&text);
}

#[test]
fn parity_matches_the_library() {
    for (data, parity) in [(1, 1), (2, 1), (4, 2), (6, 3), (10, 4), (16, 4), (16, 16)] {
        let data_cells = cells(data, 10_000);
        let ours = codec(data, parity).encode(&slices(&data_cells)).unwrap();
        let mut theirs = vec![vec![0; 10_000]; parity];
        let library = ReedSolomon::new(data, parity).unwrap();
        library.encode_sep(&data_cells, &mut theirs).unwrap();
        assert!(ours == theirs, "{data}+{parity}");
    }
}

#[test]
fn encoding_one_data_cell_yields_copies() {
    let data = cells(1, 5000);
    let codec = codec(1, 3);
    assert_eq!(
        codec.encode(&slices(&data)).unwrap(),
        vec![data[0].clone(); 3]
    );
    let rebuilt = reconstruct(&codec, &[(2, &data[0])], &[0, 1, 3]).unwrap();
    assert_eq!(rebuilt, vec![data[0].clone(); 3]);
}

#[test]
fn every_loss_of_small_schemes_is_survived() {
    for data in 1..=5usize {
        for parity in 0..=4usize {
            let (codec, total) = (codec(data, parity), data + parity);
            let mut stripe = cells(data, 37);
            stripe.extend(codec.encode(&slices(&stripe)).unwrap());
            for mask in 0u32..1 << total {
                let have: Vec<usize> = (0..total).filter(|c| mask >> c & 1 == 1).collect();
                let result = reconstruct(
                    &codec,
                    &pick(&stripe, &have),
                    &(0..total).collect::<Vec<_>>(),
                );
                if have.len() < data {
                    let (given, needed) = (have.len(), data);
                    assert_eq!(result, Err(CodingError::TooFew { given, needed }));
                } else {
                    assert_eq!(result.unwrap(), stripe, "{data}+{parity} from {have:?}");
                }
            }
        }
    }
}

#[test]
fn wrong_input_is_refused() {
    let codec = codec(3, 2);
    let (a, b) = ([1u8; 8], [2u8; 9]);
    let length = CodingError::Length { one: 8, other: 9 };
    assert_eq!(codec.encode(&[&a, &a, &b]), Err(length));
    let count = CodingError::Count {
        given: 2,
        expected: 3,
    };
    assert_eq!(codec.encode(&[&a, &a]), Err(count));
    let present = |cells: [usize; 3]| cells.map(|c| (c, &a[..]));
    assert_eq!(
        reconstruct(&codec, &present([0, 1, 5]), &[2]),
        Err(CodingError::Cell(5))
    );
    assert_eq!(
        reconstruct(&codec, &present([0, 1, 300]), &[2]),
        Err(CodingError::Cell(300))
    );
    assert_eq!(
        reconstruct(&codec, &present([0, 1, 2]), &[9]),
        Err(CodingError::Cell(9))
    );
    assert_eq!(
        reconstruct(&codec, &present([0, 4, 4]), &[2]),
        Err(CodingError::Twice(4))
    );
    let uneven = [(0, &a[..]), (1, &b[..]), (2, &a[..])];
    assert_eq!(reconstruct(&codec, &uneven, &[3]), Err(length));
    for (data, parity) in [(0, 1), (17, 0), (1, 17)] {
        let scheme = Scheme { data, parity };
        assert_eq!(Codec::new(scheme), Err(CodingError::Scheme(scheme)));
    }
}

#[test]
fn empty_cells_encode_to_empty_parity() {
    let codec = codec(3, 2);
    assert_eq!(
        codec.encode(&[&[], &[], &[]]).unwrap(),
        vec![Vec::<u8>::new(); 2]
    );
    let empty: [(usize, &[u8]); 3] = [(0, &[]), (2, &[]), (4, &[])];
    assert_eq!(
        reconstruct(&codec, &empty, &[1]).unwrap(),
        vec![Vec::<u8>::new()]
    );
    assert_eq!(
        reconstruct(&codec, &empty, &[]).unwrap(),
        Vec::<Vec<u8>>::new()
    );
}

/// Any scheme, data, and `D` of its cells in any order.
fn stripe() -> impl Strategy<Value = (usize, usize, Vec<Vec<u8>>, Vec<usize>)> {
    (1..=16usize, 0..=16usize, 1..400usize).prop_flat_map(|(data, parity, length)| {
        let cell = prop::collection::vec(any::<u8>(), length);
        let all: Vec<usize> = (0..data + parity).collect();
        (
            Just(data),
            Just(parity),
            prop::collection::vec(cell, data),
            subsequence(all, data).prop_shuffle(),
        )
    })
}

proptest! {
    #[test]
    fn reconstruct_restores_any_range_from_any_sufficient_cells(
        (data, parity, data_cells, have) in stripe(),
        from in any::<Index>(),
        wanted in prop::collection::vec(any::<Index>(), 0..5),
    ) {
        let (codec, total) = (codec(data, parity), data + parity);
        let expected = Field::new().stripe(&data_cells, total);
        prop_assert_eq!(&codec.encode(&slices(&data_cells)).unwrap()[..], &expected[data..]);

        let wanted: Vec<usize> = wanted.iter().map(|i| i.index(total)).collect();
        let from = from.index(data_cells[0].len());
        let present: Vec<(usize, &[u8])> =
            have.iter().map(|&c| (c, &expected[c][from..])).collect();
        let rebuilt = reconstruct(&codec, &present, &wanted).unwrap();
        let expected: Vec<&[u8]> = wanted.iter().map(|&c| &expected[c][from..]).collect();
        prop_assert_eq!(rebuilt, expected);
    }
}
