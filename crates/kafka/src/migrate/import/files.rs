//! The file names in `__cluster_metadata-0`, and `meta.properties`.

use dmq_metadata::ClusterId;

use super::batches::Position;

/// The files that hold the state. Indexes, partial checkpoints (`.part`) and files that KRaft is
/// about to remove (`.deleted`) are not among them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Files {
    /// The newest checkpoint.
    pub checkpoint: Option<(Position, String)>,
    /// The segments that may have records after it, in order and with their first offsets.
    pub segments: Vec<(u64, String)>,
}

impl Files {
    pub fn select(names: &[String]) -> Self {
        let checkpoint = |name: &String| {
            let (offset, epoch) = name.strip_suffix(".checkpoint")?.split_once('-')?;
            let position = Position {
                epoch: u32::try_from(number(epoch, 10)?).ok()?,
                end_offset: number(offset, 20)?,
            };
            Some((position, name.clone()))
        };
        let checkpoints = names.iter().filter_map(checkpoint);
        let checkpoint = checkpoints.max_by_key(|(id, _)| (id.end_offset, id.epoch));
        let segment = |name: &String| Some((number(name.strip_suffix(".log")?, 20)?, name.clone()));
        let mut segments: Vec<_> = names.iter().filter_map(segment).collect();
        segments.sort();
        let start = checkpoint.as_ref().map_or(0, |(id, _)| id.end_offset);
        let not_after = segments.partition_point(|(base, _)| *base <= start);
        segments.drain(..not_after.saturating_sub(1));
        Self {
            checkpoint,
            segments,
        }
    }
}

/// Parses a zero-padded number that fits in Kafka's 63 bits.
fn number(text: &str, digits: usize) -> Option<u64> {
    let is_padded = text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit());
    let number: i64 = text.parse().ok().filter(|_| is_padded)?;
    u64::try_from(number).ok()
}

/// The identity of a KRaft node's directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MetaProperties {
    pub cluster_id: ClusterId,
    pub node_id: u32,
}

impl MetaProperties {
    /// Parses the text of `meta.properties`.
    ///
    /// # Errors
    /// Says what is wrong with the file, and what to do about one from the ZooKeeper era.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.trim_start_matches('\u{feff}').lines();
        let pairs: Vec<_> = lines
            .filter_map(|line| line.split_once(['=', ':']))
            .collect();
        let value = |key: &str| {
            let found = pairs.iter().rfind(|(name, _)| name.trim() == key);
            found.map(|(_, value)| value.trim())
        };
        let required = |key: &str| value(key).ok_or_else(|| format!("`{key}` is missing"));
        // A file without a version has version 0.
        match value("version").or(value("broker.id").map(|_| "0")) {
            Some("1") => {}
            Some("0") => {
                return Err(
                    "this directory belongs to a broker that uses ZooKeeper; migrate the \
                            cluster to KRaft with Kafka 3.9, upgrade it to Kafka 4.0 or later, \
                            and import the directories of its controllers"
                        .to_owned(),
                );
            }
            Some(other) => return Err(format!("unknown version `{}`", other.escape_debug())),
            None => return Err("`version` is missing".to_owned()),
        }
        // Java escapes the padding of an ID.
        let cluster_id = ClusterId::parse(&required("cluster.id")?.replace("\\=", "="));
        let node_id = required("node.id")?.parse();
        Ok(Self {
            cluster_id: cluster_id.map_err(|rejection| rejection.message)?,
            node_id: node_id.map_err(|_| "`node.id` is not a number".to_owned())?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection_takes_the_newest_complete_checkpoint_and_the_segments_from_it() {
        let names = [
            "00000000000000000000-0000000000.checkpoint",
            "00000000000000000120-0000000003.checkpoint",
            "00000000000000000250-0000000003.checkpoint123.part",
            "00000000000000000260-0000000003.checkpoint.deleted",
            "99999999999999999999-0000000003.checkpoint",
            "00000000000000000200.log",
            "00000000000000000000.log",
            "00000000000000000100.log",
            "00000000000000000100.index",
            "00000000000000000300.log.deleted",
            "00000000000000000300.snapshot",
            "controller.log",
        ];
        let files = Files::select(&names.map(str::to_owned));
        let (id, _) = files.checkpoint.unwrap();
        assert_eq!((id.end_offset, id.epoch), (120, 3));
        let bases: Vec<u64> = files.segments.iter().map(|(base, _)| *base).collect();
        assert_eq!(bases, [100, 200]);
    }

    #[test]
    fn padded_cluster_id_may_be_escaped() {
        for id in ["Qg==", r"Qg\=\="] {
            let meta = MetaProperties::parse(&format!("version=1\nnode.id=0\ncluster.id={id}"));
            assert_eq!(meta.unwrap().cluster_id.as_str(), "Qg==");
        }
    }

    #[test]
    fn meta_properties_may_be_edited_by_hand() {
        let clean = MetaProperties::parse("#\n#a: b\nnode.id=3\nversion=1\ncluster.id=x-_\n");
        let edited = "\u{feff}version = 1\r\n#node.id=4\r\n node.id:3 \r\ncluster.id= x-_";
        assert_eq!(MetaProperties::parse(edited), clean);
        assert_eq!(clean.unwrap().node_id, 3);
        for (text, expected) in [
            ("version=0\nbroker.id=1\n", "ZooKeeper"),
            ("broker.id=1\n", "ZooKeeper"),
            ("", "`version` is missing"),
            ("version=2", "unknown version"),
            ("version=1\nnode.id=1", "`cluster.id` is missing"),
            ("version=1\ncluster.id=a\nnode.id=-1", "not a number"),
        ] {
            let error = MetaProperties::parse(text).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }
}
