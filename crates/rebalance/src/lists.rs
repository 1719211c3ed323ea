//! Many short lists in one buffer, which avoids an allocation per partition.

#[derive(Clone, Debug)]
pub(crate) struct Lists<T> {
    items: Vec<T>,
    /// List `n` is `items[bounds[n]..bounds[n + 1]]`.
    bounds: Vec<usize>,
}

impl<T> Lists<T> {
    pub(crate) fn new() -> Self {
        Self {
            items: Vec::new(),
            bounds: vec![0],
        }
    }

    pub(crate) fn push(&mut self, list: impl IntoIterator<Item = T>) {
        self.items.extend(list);
        self.bounds.push(self.items.len());
    }

    pub(crate) fn get(&self, index: usize) -> &[T] {
        &self.items[self.bounds[index]..self.bounds[index + 1]]
    }

    pub(crate) fn get_mut(&mut self, index: usize) -> &mut [T] {
        &mut self.items[self.bounds[index]..self.bounds[index + 1]]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &[T]> {
        (0..self.bounds.len() - 1).map(|index| self.get(index))
    }
}
