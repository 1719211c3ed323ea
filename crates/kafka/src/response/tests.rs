//! Compares responses that share their payload with the library's encoding.

use bytes::Bytes;
use dmq_ids::Rng;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchResponse;
use kafka_protocol::messages::fetch_response::{
    FetchableTopicResponse, NodeEndpoint, PartitionData,
};

use super::Response;

fn fetched(error_code: i16, records: Bytes) -> FetchResponse {
    let partition = PartitionData::default()
        .with_error_code(error_code)
        .with_records(Some(records));
    let topic = FetchableTopicResponse::default().with_partitions(vec![partition]);
    FetchResponse::default()
        .with_responses(vec![topic])
        .with_node_endpoints(vec![NodeEndpoint::default().with_host("leader".into())])
}

#[test]
fn shared_payload_is_encoded_as_the_library_does_but_not_copied() {
    let mut rng = Rng::new(53);
    // The length's varint grows at 127 and 16,383 bytes.
    for size in (0..260).chain(16_380..16_386) {
        let bytes: Bytes = (0..size)
            .map(|_| rng.next_u128().to_le_bytes()[0])
            .collect();
        let payload = vec![bytes.slice(..size / 2), bytes.slice(size / 2..)];
        for version in [16, 18] {
            let body = |records| fetched(0, records);
            let shared = Response::sharing(7, body, payload.clone(), version).unwrap();
            if size > 1 {
                assert_eq!(shared.parts[1].as_ptr(), bytes.as_ptr());
            }
            let copied = Response::new(7, &body(bytes.clone()), version).unwrap();
            assert_eq!(shared.into_bytes(), copied.into_bytes(), "{size} bytes");
        }
    }
}

#[test]
fn error_of_an_item_is_reported_through_an_envelope() {
    let error = |code| {
        let response = Response::new(7, &fetched(code, Bytes::new()), 18).unwrap();
        response.into_envelope(8).unwrap().error
    };
    assert_eq!(error(0), None);
    let fenced = ResponseError::FencedLeaderEpoch;
    assert_eq!(error(fenced.code()), Some(fenced));
}
