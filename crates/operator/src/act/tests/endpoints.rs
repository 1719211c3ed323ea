//! Tests how a pod is taken out of the client Services.

use serde_json::json;

use super::act;
use crate::convert;
use crate::fixture::{Api, failure, observation, pod};
use crate::plan::Action;

fn mark() -> Action {
    Action::MarkUnready {
        pod: "meta-1".to_owned(),
        version: "11".to_owned(),
    }
}

#[tokio::test]
async fn marked_pod_is_observed_as_not_ready() {
    let api = Api::new(|_| (200, pod(1, false)));
    let (done, result) = act(&api, &observation([true; 3]), &[mark()]).await;
    result.unwrap();
    assert_eq!(done, [mark()]);
    let sent = api.sent();
    assert!(sent[0].is("PATCH", "/api/v1/namespaces/n/pods/meta-1/status"));
    assert_eq!(sent[0].body["metadata"], json!({"resourceVersion": "11"}));
    let mut stored = pod(1, true);
    stored["status"] = sent[0].body["status"].clone();
    let pods = convert::pods(&[serde_json::from_value(stored).unwrap()], "set");
    assert!(!pods[&1].ready && pods[&1].is_marked_unready());
    assert_eq!(
        pods[&1].unready_since,
        Some(observation([true; 3]).state.now)
    );
}

#[tokio::test]
async fn failure_to_mark_a_pod_does_not_block_later_actions() {
    let label = Action::LabelController {
        pod: "meta-2".to_owned(),
        uid: "uid-2".to_owned(),
    };
    for (code, reason, is_reported) in [
        (409, "Conflict", false),
        (404, "NotFound", false),
        (403, "Forbidden", true),
    ] {
        let api = Api::new(move |sent| {
            if sent.path.ends_with("/status") {
                return failure(code, reason);
            }
            (200, pod(2, true))
        });
        let actions = [mark(), label.clone()];
        let (done, result) = act(&api, &observation([true; 3]), &actions).await;
        assert_eq!(done, actions[1..], "{reason}");
        assert_eq!(result.is_err(), is_reported, "{reason}");
    }
}
