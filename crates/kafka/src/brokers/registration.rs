//! `BrokerRegistration`.

use dmq_metadata::kafka::{BrokerFeature, Registration};
use dmq_metadata::{
    BrokerId, BrokerIncarnation, ClusterId, Command, DirectoryId, Host, Listener, ListenerName,
    Rack, RegisterBroker, Reply, SecurityProtocol,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::broker_registration_request::{self, Feature};
use kafka_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};

use super::{broker_epoch, only};
use crate::auth::Notice;
use crate::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;

/// Indexed by Kafka's ID for the protocol.
pub(crate) const SECURITY_PROTOCOLS: [&str; 4] = ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"];

pub(crate) fn register(
    request: &BrokerRegistrationRequest,
    context: &Context<'_>,
) -> Plan<BrokerRegistrationResponse> {
    let failed =
        |failure: Failure| BrokerRegistrationResponse::default().with_error_code(failure.code());
    let command = match translate(request) {
        Ok(register) => Command::RegisterBroker(register),
        Err(failure) => {
            // The response has no message, so the reason would otherwise be lost.
            context.access.report(Notice::Rejected {
                request: "BrokerRegistration",
                reason: &format!("broker {}: {}", request.broker_id.0, failure.message),
            });
            return Plan::ready(failed(failure));
        }
    };
    Plan::new(vec![command], move |_, outcomes| match only(outcomes) {
        Ok(Reply::BrokerRegistered(broker)) => BrokerRegistrationResponse::default()
            .with_broker_epoch(i64::try_from(broker.epoch.0).unwrap_or(i64::MAX)),
        Ok(_) => failed(Failure::unexpected_reply()),
        Err(failure) => failed(failure),
    })
}

fn translate(request: &BrokerRegistrationRequest) -> Result<RegisterBroker, Failure> {
    let cluster_id = ClusterId::parse(&request.cluster_id).map_err(|rejection| Failure {
        error: ResponseError::InconsistentClusterId,
        ..rejection.into()
    })?;
    if request.is_migrating_zk_broker {
        let message = "brokers that use ZooKeeper are not supported";
        return Err(Failure::new(ResponseError::BrokerIdNotRegistered, message));
    }
    let id = u32::try_from(request.broker_id.0).map_err(|_| invalid("the ID is negative"))?;
    let listeners = request.listeners.iter().map(listener);
    let mut listeners = listeners.collect::<Result<Vec<_>, _>>()?;
    let first = listeners.first().cloned();
    let first = first.ok_or_else(|| invalid("the broker has no listeners"))?;
    listeners.sort_by(|one, other| one.name.cmp(&other.name));
    let mut features: Vec<_> = request.features.iter().map(feature).collect();
    features.sort_by(|one, other| one.name.cmp(&other.name));
    let rack = request.rack.as_deref().filter(|rack| !rack.is_empty());
    Ok(RegisterBroker {
        broker_id: BrokerId(id),
        cluster_id: Some(cluster_id),
        incarnation: Some(BrokerIncarnation(request.incarnation_id)),
        host: first.host,
        port: first.port,
        rack: rack.map(Rack::parse).transpose()?,
        listeners,
        features: None,
        previous_epoch: broker_epoch(request.previous_broker_epoch),
        live_from_epoch: None,
        kafka: Some(Box::new(Registration {
            features,
            directories: request.log_dirs.iter().copied().map(DirectoryId).collect(),
            cordoned: Vec::new(),
        })),
    })
}

fn listener(listener: &broker_registration_request::Listener) -> Result<Listener, Failure> {
    let id = usize::try_from(listener.security_protocol).ok();
    let protocol = id.and_then(|id| SECURITY_PROTOCOLS.get(id));
    let protocol = protocol.ok_or_else(|| invalid("a listener's security protocol is unknown"))?;
    Ok(Listener {
        name: ListenerName::parse(&listener.name)?,
        host: Host::parse(&listener.host)?,
        port: listener.port,
        security_protocol: SecurityProtocol::parse(protocol)?,
    })
}

fn feature(feature: &Feature) -> BrokerFeature {
    BrokerFeature {
        name: feature.name.as_str().to_owned(),
        min: feature.min_supported_version,
        max: feature.max_supported_version,
    }
}

fn invalid(message: &str) -> Failure {
    Failure::new(ResponseError::InvalidRegistration, message)
}
