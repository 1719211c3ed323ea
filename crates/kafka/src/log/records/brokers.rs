//! Encodes the records that register and unregister brokers.

use bytes::BufMut;
use dmq_metadata::{Broker, DirectoryId};

use super::NO_BROKER;
use super::fields::{put_length, put_nullable_string, put_string, put_tags};
use crate::log::{int32, int64};

/// The listener under which the address of a broker that registered over REST appears.
const PLAINTEXT: &str = "PLAINTEXT";

pub(super) fn put_registration(out: &mut Vec<u8>, broker: &Broker) {
    let registration = broker.kafka.as_deref();
    let online = registration.map_or(&[][..], |registration| &registration.directories);
    let cordoned = registration.map_or(&[][..], |registration| &registration.cordoned);
    // Version 4 adds cordons, which exist only once every broker can read it.
    out.put_slice(&[1, 0, if cordoned.is_empty() { 3 } else { 4 }]);
    out.put_i32(int32(broker.id.0));
    out.put_u8(0); // The broker is not migrating from ZooKeeper.
    out.put_slice(broker.incarnation.unwrap_or_default().0.as_bytes());
    out.put_i64(int64(broker.epoch.0));

    // A registration over REST has a main address that is not among its listeners.
    let mut names = broker.listeners.iter().map(|listener| &listener.name);
    let adds_address = registration.is_none() && names.all(|name| name.as_str() != PLAINTEXT);
    put_length(out, broker.listeners.len() + usize::from(adds_address));
    if adds_address {
        put_endpoint(out, PLAINTEXT, broker.host.as_str(), broker.port, PLAINTEXT);
    }
    for listener in &broker.listeners {
        let (name, host) = (listener.name.as_str(), listener.host.as_str());
        let protocol = listener.security_protocol.as_str();
        put_endpoint(out, name, host, listener.port, protocol);
    }

    let features = registration.map_or(&[][..], |registration| &registration.features);
    put_length(out, features.len());
    for feature in features {
        put_string(out, &feature.name);
        out.put_i16(feature.min);
        out.put_i16(feature.max);
        put_tags(out, &[]);
    }
    put_nullable_string(out, broker.rack.as_ref().map(dmq_metadata::Rack::as_str));
    // Leaders keep a broker out of their ISRs for either flag, but only the first hides it from
    // clients. This record replaces the registration, so it also clears them.
    out.put_u8(broker.appears_fenced().into());
    out.put_u8(broker.appears_shutting_down().into());

    let tagged = |directories: &[DirectoryId]| {
        let mut field = Vec::new();
        if !directories.is_empty() {
            put_length(&mut field, directories.len());
            field.extend(directories.iter().flat_map(|id| id.0.into_bytes()));
        }
        field
    };
    put_tags(out, &[&tagged(online), &tagged(cordoned)]);
}

fn put_endpoint(out: &mut Vec<u8>, name: &str, host: &str, port: u16, protocol: &str) {
    put_string(out, name);
    put_string(out, host);
    out.put_u16(port);
    out.put_i16(match protocol {
        "SSL" => 1,
        "SASL_PLAINTEXT" => 2,
        "SASL_SSL" => 3,
        _ => 0,
    });
    put_tags(out, &[]);
}

/// Writes the record up to its tagged fields.
pub(super) fn put_placeholder(out: &mut Vec<u8>) {
    out.put_slice(&[1, 0, 3]);
    out.put_i32(NO_BROKER);
    out.put_u8(0); // It is not migrating from ZooKeeper.
    out.put_u128(0); // Its incarnation.
    out.put_i64(0); // Its epoch.
    put_length(out, 0); // Its listeners.
    put_length(out, 0); // Its features.
    put_nullable_string(out, None); // Its rack.
    out.put_slice(&[1, 0]); // It is fenced, and not shutting down.
}

/// Writes the record up to its tagged fields.
pub(super) fn put_removal(out: &mut Vec<u8>, id: i32) {
    out.put_slice(&[1, 1, 0]);
    out.put_i32(id);
    // The change has no broker epoch, and brokers do not read it.
    out.put_i64(-1);
}
