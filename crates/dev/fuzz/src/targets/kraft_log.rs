//! Fuzzes the reader of KRaft's metadata log, and the conversion of its state to an image.

use dmq_kafka::migrate::import::{MetaProperties, Options, Position, Replay};
use dmq_metadata::snapshot;

use crate::{Target, Verdict};

pub(super) const TARGET: Target = Target {
    name: "kraft_log",
    run,
    seeds,
    memory_base: 4 << 20,
    memory_factor: 1_024,
};

/// The input is tried as each kind of file. It is then taken as a list of record values, each
/// after one byte of length, and put into batches, because mutation cannot fix a checksum.
fn run(input: &[u8]) -> Verdict {
    let _ = MetaProperties::parse(&String::from_utf8_lossy(input));
    let _ = Replay::default().read_checkpoint(Position::default(), input);
    let _ = Replay::default().read_segment(0, input);
    let mut replay = Replay::default();
    if let Err(error) = replay.read_segment(0, &segment(input)[..]) {
        return Verdict::refused(&error);
    }
    let options = Options {
        cluster_id: "dmq".parse().unwrap(),
        epoch: 0,
        id_base: 9_000,
        min_insync_replicas: Some(2),
    };
    let image = match replay.finish(&options) {
        Ok(imported) => imported.image,
        Err(problems) => return Verdict::refused(&problems),
    };
    let mut reader = snapshot::Reader::new();
    snapshot::write(&image, |piece| reader.push(piece)).unwrap();
    assert_eq!(reader.finish().unwrap(), image);
    Verdict::accepted(&image.counts())
}

/// Returns one batch for each value. One that starts with 0 has the key of a control record.
fn segment(mut input: &[u8]) -> Vec<u8> {
    let (mut log, mut offset) = (Vec::new(), 0_u64);
    while let Some((length, rest)) = input.split_first() {
        let (value, rest) = rest.split_at(rest.len().min(usize::from(*length)));
        let is_control = value.len() >= 4 && value[0] == 0;
        let (key, value) = value.split_at(if is_control { 4 } else { 0 });
        let record = [&[0; 3][..], &sized(key), &sized(value), &[0]].concat();
        let attributes = [0, if is_control { 0x20 } else { 0 }];
        let checked = [&attributes[..], &[0; 37], &[1], &sized(&record)].concat();
        log.extend(offset.to_be_bytes());
        log.extend(u32::try_from(checked.len() + 9).unwrap().to_be_bytes());
        log.extend([0, 0, 0, 0, 2]);
        log.extend(crc32c::crc32c(&checked).to_be_bytes());
        log.extend(checked);
        (input, offset) = (rest, offset + 1);
    }
    log
}

/// Prefixes the length as a zigzag varint.
fn sized(bytes: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    prost::encoding::encode_varint(bytes.len() as u64 * 2, &mut out);
    out.extend_from_slice(bytes);
    out
}

fn seeds() -> Vec<Vec<u8>> {
    const ID: &str = "07070707070707070707070707070707";
    let text = |text: &str| format!("{:02x}{}", text.len() + 1, hex::encode(text));
    let features = ["metadata", "kraft", "eligible.leader.replicas"];
    let features = features.map(|name| text(&format!("{name}.version")) + "0000 0021 00");
    let (features, one) = (features.concat(), "02 00000001");
    let (t, user) = (text("t"), text("user"));
    let values = [
        format!("010c00 {} 0019 00", text("metadata.version")),
        format!("00000006 0000 02 00000007 {ID} 01 0000 0001 00 00 00"),
        format!(
            "010003 00000001 00 {ID} 0000000000000005 02 {t} {t} 2384 0000 00 04 {features} \
             00 01 00 01 00 11 02 {ID}"
        ),
        "011102 00000001 0000000000000005 01 00 01 ff".to_owned(),
        "011700 00".to_owned(),
        format!("010200 {t} {ID} 00"),
        format!("010302 00000000 {ID} {one} {one} 01 01 00000001 00000000 00000000 02 {ID} 00"),
        format!("010400 02 {t} {} {} 00", text("retention.ms"), text("5")),
        "011800 00".to_owned(),
        format!("010502 00000000 {ID} 03 00 01 01 01 04 ffffffff 06 05 {one}"),
        format!("011c00 {t} 00"),
        format!(
            "011200 {ID} 02 {t} 03 {} {} 03 03 00",
            text("User:a"),
            text("*")
        ),
        format!("010b00 {t} 01 11 {ID} 21 {ID}{ID} 21 {ID}{ID} 00001000 00"),
        format!(
            "010e00 02 {user} 00 00 {} 4029000000000000 00 00",
            text("request_percentage")
        ),
        "010f00 00000001 0000000000000005 00000000000003e8 00".to_owned(),
    ];
    let framed = values.map(|value| {
        let bytes = hex::decode(value.replace(' ', "")).unwrap();
        [vec![u8::try_from(bytes.len()).unwrap()], bytes].concat()
    });
    vec![framed[0].clone(), framed.concat()]
}
