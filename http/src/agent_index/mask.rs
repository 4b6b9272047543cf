//! Sets of rows.

/// A set of rows of one version of the index: for each row, whether it belongs to the set.
pub(crate) struct Mask(pub(super) Vec<bool>);

impl Mask {
    /// Returns the number of rows in the set.
    pub(crate) fn count(&self) -> usize {
        self.0.iter().filter(|is_set| **is_set).count()
    }

    /// Returns the rows that are in both sets.
    pub(crate) fn and(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own &= other);
        self
    }

    /// Returns the rows that are in one of the sets.
    pub(crate) fn or(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own |= other);
        self
    }

    /// Returns the other rows.
    pub(crate) fn complement(mut self) -> Self {
        self.0.iter_mut().for_each(|own| *own = !*own);
        self
    }
}
