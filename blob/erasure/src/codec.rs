//! Encoding and rebuilding of a stripe, or of the same range of each of its cells.

use eggs_proto::Scheme;

use crate::CodingError;
use crate::field::{combine_cells, lagrange_coefficient};

/// Codes stripes of one scheme. Cells are numbered `0..D` for data and from `D` for parity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Codec {
    scheme: Scheme,
    /// A row per parity cell, a column per data cell.
    parity: Vec<Vec<u8>>,
}

impl Codec {
    /// Creates a codec. [`Codec::shared`] avoids the few microseconds of a new one.
    pub fn new(scheme: Scheme) -> Result<Self, CodingError> {
        if !scheme.is_valid() {
            return Err(CodingError::Scheme(scheme));
        }
        let points: Vec<u8> = (0..scheme.data).collect();
        let row = |p| {
            let wanted = scheme.data + p;
            points
                .iter()
                .map(|&point| lagrange_coefficient(&points, point, wanted))
                .collect()
        };
        let parity = (0..scheme.parity).map(row).collect();
        Ok(Self { scheme, parity })
    }

    pub const fn scheme(&self) -> Scheme {
        self.scheme
    }

    /// The factors of each parity cell: one row per parity cell, one column per data cell.
    pub fn parity_matrix(&self) -> &[Vec<u8>] {
        &self.parity
    }

    /// The parity cells of `D` data cells of equal length.
    pub fn encode(&self, data: &[&[u8]]) -> Result<Vec<Vec<u8>>, CodingError> {
        let length = data.first().map_or(0, |cell| cell.len());
        let mut parity = vec![vec![0; length]; self.parity.len()];
        let mut cells: Vec<&mut [u8]> = parity.iter_mut().map(Vec::as_mut_slice).collect();
        self.encode_into(data, &mut cells)?;
        Ok(parity)
    }

    /// As [`Codec::encode`], into buffers of the same length whose content does not matter.
    pub fn encode_into(&self, data: &[&[u8]], parity: &mut [&mut [u8]]) -> Result<(), CodingError> {
        check_count(data.len(), self.scheme.data.into())?;
        check_count(parity.len(), self.parity.len())?;
        check_lengths(
            data.iter()
                .map(|c| c.len())
                .chain(parity.iter().map(|c| c.len())),
        )?;
        combine_cells(&self.parity, data, parity);
        Ok(())
    }

    /// Rebuilds the `wanted` cells from at least `D` cells, of which it uses the first `D`. All
    /// buffers have the same length.
    pub fn reconstruct_into(
        &self,
        present: &[(usize, &[u8])],
        wanted: &mut [(usize, &mut [u8])],
    ) -> Result<(), CodingError> {
        let needed = usize::from(self.scheme.data);
        let used = present.get(..needed).ok_or(CodingError::TooFew {
            given: present.len(),
            needed,
        })?;
        check_lengths(
            used.iter()
                .map(|(_, c)| c.len())
                .chain(wanted.iter().map(|(_, c)| c.len())),
        )?;
        let points = self.field_points(used.iter().map(|(cell, _)| *cell))?;
        for (at, point) in points.iter().enumerate() {
            if points[..at].contains(point) {
                return Err(CodingError::Twice((*point).into()));
            }
        }
        let wanted_points = self.field_points(wanted.iter().map(|(cell, _)| *cell))?;
        let rows: Vec<Vec<u8>> = wanted_points
            .iter()
            .map(|&wanted| {
                let column = |&point| lagrange_coefficient(&points, point, wanted);
                points.iter().map(column).collect()
            })
            .collect();
        let inputs: Vec<&[u8]> = used.iter().map(|(_, bytes)| *bytes).collect();
        let mut outputs: Vec<&mut [u8]> =
            wanted.iter_mut().map(|(_, bytes)| &mut **bytes).collect();
        combine_cells(&rows, &inputs, &mut outputs);
        Ok(())
    }

    /// Cell numbers as field elements.
    fn field_points(&self, cells: impl Iterator<Item = usize>) -> Result<Vec<u8>, CodingError> {
        cells
            .map(|cell| match u8::try_from(cell) {
                Ok(point) if cell < self.scheme.blocks() => Ok(point),
                Ok(_) | Err(_) => Err(CodingError::Cell(cell)),
            })
            .collect()
    }
}

fn check_count(given: usize, expected: usize) -> Result<(), CodingError> {
    if given == expected {
        Ok(())
    } else {
        Err(CodingError::Count { given, expected })
    }
}

fn check_lengths(mut lengths: impl Iterator<Item = usize>) -> Result<(), CodingError> {
    let Some(one) = lengths.next() else {
        return Ok(());
    };
    match lengths.find(|&other| other != one) {
        None => Ok(()),
        Some(other) => Err(CodingError::Length { one, other }),
    }
}
