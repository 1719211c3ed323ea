//! Parses `--replica-assignment`. The node checks the brokers and the lengths of the lists.

const SYNTAX: &str = "separate a partition's brokers with colons and the partitions with commas, \
                      as in 1:2:3,2:3:1";

/// The brokers of each partition, with the preferred leader first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReplicaLists(pub(super) Vec<Vec<u32>>);

pub(super) fn parse(text: &str) -> Result<ReplicaLists, String> {
    let lists = text.split(',').enumerate().map(|(partition, brokers)| {
        let broker = |id: &str| match id.trim() {
            "" => Err(format!("partition {partition} lacks a broker ID; {SYNTAX}")),
            id => id.parse::<u32>().map_err(|_| {
                format!("{id:?} in partition {partition} is not a broker ID; {SYNTAX}")
            }),
        };
        brokers.split(':').map(broker).collect::<Result<_, _>>()
    });
    lists.collect::<Result<_, _>>().map(ReplicaLists)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::units::tests::seeded;

    #[test]
    fn error_names_the_partition_and_the_cause() {
        for (text, cause) in [
            ("", "partition 0 lacks"),
            ("1:2,", "partition 1 lacks"),
            ("1::2", "partition 0 lacks"),
            ("1:2,2;3", "\"2;3\" in partition 1"),
            ("1:-2", "\"-2\" in partition 0"),
            ("1 2", "not a broker ID"),
            ("4294967296", "not a broker ID"),
        ] {
            assert!(parse(text).unwrap_err().contains(cause), "{text}");
        }
    }

    proptest! {
        #![proptest_config(seeded())]

        #[test]
        fn lists_survive_printing_with_any_spacing(
            lists in vec(vec(any::<u32>(), 1..4), 1..5),
            colon in " ?: ?",
            comma in " ?,( |\r\n)?",
        ) {
            let list = |ids: &Vec<u32>| ids.iter().map(u32::to_string).collect::<Vec<_>>().join(&colon);
            let text = lists.iter().map(list).collect::<Vec<_>>().join(&comma);
            prop_assert_eq!(parse(&text), Ok(ReplicaLists(lists)));
        }
    }
}
