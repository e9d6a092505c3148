//! The reasons for which a series of a body gets no row in the columns.

/// Why the samples of a series are only counted.
///
/// The parser identifies every series by a `u32`, so each reason occupies one of the highest numbers. These
/// pseudo-rows are beyond every column, so the bounds check that stores a sample also detects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub(super) enum Exclusion {
    /// Relabeling drops the series.
    RelabelDropped = u32::MAX - 3,
    /// The series is new and beyond a series limit.
    SeriesLimit,
    /// The series is invalid.
    Rejected,
    /// The series is beyond the sample limit.
    SampleLimit,
}

impl Exclusion {
    const ALL: [Self; 4] = [Self::RelabelDropped, Self::SeriesLimit, Self::Rejected, Self::SampleLimit];

    /// Returns the pseudo-row that the parser passes back with each sample of the series.
    pub(super) const fn row(self) -> u32 {
        self as u32
    }

    /// Returns the reason that `row` stands for, or `None` if it is a real row.
    #[inline]
    pub(super) fn of_row(row: u32) -> Option<Self> {
        let index = row.checked_sub(Self::RelabelDropped.row())?;
        Self::ALL.get(index as usize).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pseudo_rows_are_exclusions() {
        for exclusion in Exclusion::ALL {
            assert_eq!(Exclusion::of_row(exclusion.row()), Some(exclusion));
        }

        assert_eq!(Exclusion::of_row(0), None);
        assert_eq!(Exclusion::of_row(Exclusion::RelabelDropped.row() - 1), None);
    }
}
