//! Computes a node's fair share by water-filling.
//!
//! The mean is unsuitable when one key outweighs all others: its node always exceeds the mean, and the other
//! nodes never reach it. Instead, a node whose giants exceed the level holds only those, and the remaining
//! load is spread over the other nodes.

/// Returns the load of each node whose giants do not exceed that load, when the total is spread evenly.
/// `giants` is the weight of each node's giants, and `total` is the load of all nodes.
pub(super) fn level(mut giants: Vec<u64>, total: u64) -> u64 {
    giants.sort_unstable_by_key(|weight| std::cmp::Reverse(*weight));
    let mut remaining = total;
    let mut nodes = giants.len() as u64;
    for weight in giants {
        if u128::from(weight) * u128::from(nodes) <= u128::from(remaining) {
            break;
        }
        remaining = remaining.saturating_sub(weight);
        nodes -= 1;
    }
    remaining.checked_div(nodes).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_without_giants_is_the_mean() {
        assert_eq!(level(vec![3, 2, 1], 30), 10);
        assert_eq!(level(vec![10, 10, 10], 30), 10);
        assert_eq!(level(Vec::new(), 0), 0);
    }

    #[test]
    fn nodes_with_giants_are_excluded() {
        assert_eq!(level(vec![100, 1, 1, 1, 1], 140), 10);
        assert_eq!(level(vec![1, 30, 1, 100, 1], 160), 10);
        assert_eq!(level(vec![u64::MAX / 2, 1], u64::MAX / 2 + 9), 9);
    }

    #[test]
    fn level_is_zero_with_fewer_keys_than_nodes() {
        assert_eq!(level(vec![5, 4, 0, 0], 9), 0);
    }
}
