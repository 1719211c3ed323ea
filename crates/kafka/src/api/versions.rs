//! `ApiVersions`, which starts every connection. It also reports Kafka's features.

use dmq_metadata::kafka::FEATURES;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::ApiVersionsResponse;
use kafka_protocol::messages::api_versions_response::{
    ApiVersion, FinalizedFeatureKey, SupportedFeatureKey,
};

use crate::api::APIS;
use crate::context::Context;
use crate::plan::Plan;

/// Clients that use an earlier version fail on a feature whose lowest level is 0.
const ACCEPTS_LEVEL_ZERO: i16 = 4;

pub(crate) fn plan(version: i16, context: &Context<'_>) -> Plan<ApiVersionsResponse> {
    let (image, mut response) = (context.image, requests());
    for feature in FEATURES {
        if feature.min > 0 || version >= ACCEPTS_LEVEL_ZERO {
            let supported = SupportedFeatureKey::default()
                .with_name(feature.name.into())
                .with_min_version(feature.min)
                .with_max_version(feature.max);
            response.supported_features.push(supported);
        }
        let level = image.kafka_feature(feature.name);
        if level > 0 {
            let finalized = FinalizedFeatureKey::default()
                .with_name(feature.name.into())
                .with_min_version_level(level)
                .with_max_version_level(level);
            response.finalized_features.push(finalized);
        }
    }
    // The offset of the last record, which is -1 until Kafka is enabled.
    let epoch = i64::try_from(image.kafka_offset()).map_or(i64::MAX, |end| end - 1);
    Plan::ready(response.with_finalized_features_epoch(epoch))
}

/// Returns the response to a newer version of the request. The client retries with one of ours.
pub(crate) fn unsupported() -> ApiVersionsResponse {
    requests().with_error_code(ResponseError::UnsupportedVersion.code())
}

fn requests() -> ApiVersionsResponse {
    let keys = APIS.iter().map(|api| {
        ApiVersion::default()
            .with_api_key(api.key)
            .with_min_version(api.versions.min)
            .with_max_version(api.versions.max)
    });
    ApiVersionsResponse::default().with_api_keys(keys.collect())
}
