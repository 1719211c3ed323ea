//! The encoding of lengths, strings and tagged fields in records.

use bytes::BufMut;

/// Writes tagged fields, whose tags are their positions. An empty field has its default value and
/// is omitted.
pub(super) fn put_tags(out: &mut Vec<u8>, fields: &[&[u8]]) {
    let tagged = fields.iter().enumerate();
    let present = tagged.filter(|(_, field)| !field.is_empty());
    put_varint(out, present.clone().count());
    for (tag, field) in present {
        put_varint(out, tag);
        put_varint(out, field.len());
        out.put_slice(field);
    }
}

pub(super) fn put_nullable_string(out: &mut Vec<u8>, text: Option<&str>) {
    match text {
        Some(text) => put_string(out, text),
        None => out.put_u8(0),
    }
}

pub(super) fn put_string(out: &mut Vec<u8>, text: &str) {
    put_length(out, text.len());
    out.put_slice(text.as_bytes());
}

/// Writes the length of a compact string or array, in which 0 stands for null.
pub(super) fn put_length(out: &mut Vec<u8>, length: usize) {
    put_varint(out, length + 1);
}

/// Writes an unsigned varint.
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.put_u8(value.to_le_bytes()[0] | 0x80);
        value >>= 7;
    }
    out.put_u8(value.to_le_bytes()[0]);
}
