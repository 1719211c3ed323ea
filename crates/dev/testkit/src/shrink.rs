//! Shrinks a failing input to a minimal subset that still fails.

/// Removes as many of `items` as possible while `fails` still returns `true` for the rest. Tries
/// halves first, then ever smaller chunks down to single items. A caller that runs out of time can
/// end the search quickly by always returning `false`.
pub(crate) fn fewest<T: Clone>(mut items: Vec<T>, mut fails: impl FnMut(&[T]) -> bool) -> Vec<T> {
    let mut size = items.len().div_ceil(2).max(1);
    loop {
        let (before, mut at) = (items.len(), 0);
        while at < items.len() {
            let mut rest = items.clone();
            rest.drain(at..(at + size).min(items.len()));
            if fails(&rest) {
                items = rest;
            } else {
                at += size;
            }
        }
        if size == 1 && items.len() == before {
            return items;
        }
        size = size.div_ceil(2);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_keeps_only_items_needed_to_fail() {
        let fails = |rest: &[u32]| rest.contains(&3) && rest.contains(&77);
        assert_eq!(fewest((0..100).collect(), fails), [3, 77]);
        assert!(fewest((0..9).collect::<Vec<u32>>(), |_| true).is_empty());
        assert_eq!(fewest(vec![1, 2], |_| false), [1, 2]);
    }
}
