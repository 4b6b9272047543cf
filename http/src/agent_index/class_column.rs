//! The classes of the rows of one block, in one facet, or another number for each row.

/// Class of each row. While all rows have the same class, it needs no memory per row. So a fleet pays nothing for a
/// facet that it does not use, such as labels.
#[derive(Clone, Default)]
pub(super) struct ClassColumn {
    len: usize,
    /// Class of all rows, if `rows` is empty.
    common: u32,
    rows: Vec<u32>,
}

impl ClassColumn {
    pub(super) fn get(&self, row: usize) -> u32 {
        self.rows.get(row).copied().unwrap_or(self.common)
    }

    pub(super) fn insert(&mut self, row: usize, class: u32) {
        if self.len == 0 {
            self.common = class;
        } else if let Some(rows) = self.rows_for(class) {
            rows.insert(row, class);
        }
        self.len += 1;
    }

    /// Sets the class of a row, and returns the previous one.
    pub(super) fn replace(&mut self, row: usize, class: u32) -> u32 {
        let previous = self.get(row);
        if let Some(rows) = self.rows_for(class) {
            rows[row] = class;
        }
        previous
    }

    /// Removes a row, and returns its class.
    pub(super) fn remove(&mut self, row: usize) -> u32 {
        self.len -= 1;
        if self.rows.is_empty() { self.common } else { self.rows.remove(row) }
    }

    /// Appends the result for the class of each row.
    pub(super) fn append_results(&self, by_class: &[bool], results: &mut Vec<bool>) {
        if self.rows.is_empty() {
            results.resize(results.len() + self.len, by_class[self.common as usize]);
        } else {
            results.extend(self.rows.iter().map(|class| by_class[*class as usize]));
        }
    }

    /// Returns the rows for writing a class. Returns `None` if all rows have this class.
    fn rows_for(&mut self, class: u32) -> Option<&mut Vec<u32>> {
        if self.rows.is_empty() {
            if class == self.common {
                return None;
            }
            self.rows = vec![self.common; self.len];
        }
        Some(&mut self.rows)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_need_memory_only_after_they_differ() {
        let mut column = ClassColumn::default();
        (0..4).for_each(|row| column.insert(row, 1));
        assert_eq!((column.replace(2, 1), column.remove(0), column.rows.capacity()), (1, 1, 0));
        assert_eq!(column.replace(1, 0), 1);
        column.insert(0, 0);
        let mut results = Vec::new();
        column.append_results(&[false, true], &mut results);
        assert_eq!(results, [false, true, false, true]);
    }
}
