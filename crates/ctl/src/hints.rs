//! Formats errors for the terminal, with a hint on how to fix them.

use dmq_api::client::ClientError;
use dmq_api::problem::Problem;

const NO_MAJORITY: &str = "The quorum may have lost its majority; check `dmqctl quorum members`. Reads with --local \
     work without a majority.";

const DELETION: &str = "delete.topic.enable";
pub(crate) const WRONG_ADDRESS: &str =
    "Point --url or DMQ_URL at the REST port of a running node, or check `dmqctl contexts list`.";

/// Whether a node rejected the request with this error code.
pub(crate) fn has_code(error: &anyhow::Error, code: &str) -> bool {
    let problem = error.downcast_ref().and_then(ClientError::problem);
    problem.is_some_and(|problem| problem.code == code)
}

/// Formats an error as one line, followed by a line with a hint if there is one.
pub(crate) fn explain(error: &anyhow::Error) -> String {
    let Some(failure) = error.downcast_ref::<ClientError>() else {
        return format!("{error:#}");
    };
    // Skip the errors between the client's and the root cause: they only repeat the address.
    let mut parts: Vec<String> = error
        .chain()
        .take_while(|part| !part.is::<ClientError>())
        .map(ToString::to_string)
        .collect();
    if let Some(defect) = dmq_api::certificates::explain(failure) {
        parts.push(format!("cannot verify the node's certificate: {defect}"));
        return parts.join(": ");
    }
    if let Some(rejection) = dmq_api::certificates::explain_rejection(failure) {
        parts.push(rejection.to_owned());
        return parts.join(": ");
    }
    if let Some(obstacle) = obstacle_to_plan(failure) {
        parts.push(obstacle.to_owned());
        return parts.join(": ");
    }
    let cause = error.root_cause().to_string();
    parts.push(match failure {
        ClientError::Deadline { .. } => {
            format!("timed out (see --timeout); last error: {cause}")
        }
        _ => cause.clone(),
    });
    let message = parts.join(": ");
    advice(failure, &cause).map_or_else(|| message.clone(), |advice| format!("{message}\n{advice}"))
}

/// Returns the planner's own explanation. It names the fix, which the hint for its error code may
/// contradict.
fn obstacle_to_plan(failure: &ClientError) -> Option<&str> {
    let ClientError::Refused(problem) = failure else {
        return None;
    };
    let (_, obstacle) = problem.detail.split_once(": cannot plan ")?;
    Some(obstacle)
}

fn advice(failure: &ClientError, cause: &str) -> Option<&'static str> {
    Some(match failure {
        ClientError::Refused(problem) => return of_problem(problem),
        ClientError::Deadline { last } => {
            last.problem().and_then(of_problem).unwrap_or(NO_MAJORITY)
        }
        ClientError::Transport(_) if cause.contains("certificate") => {
            "Pass the CA certificate with --ca-file, and use a host name that the node's \
             certificate covers."
        }
        ClientError::Transport(_)
        | ClientError::Silent(_)
        | ClientError::Foreign(_)
        | ClientError::Decode(_) => WRONG_ADDRESS,
        _ => return None,
    })
}

fn of_problem(problem: &Problem) -> Option<&'static str> {
    Some(match &*problem.code {
        "UNAUTHENTICATED" => {
            "Provide a valid token with DMQ_TOKEN or --token-file, or an account's client \
             certificate with --cert-file and --key-file."
        }
        "FORBIDDEN" if problem.detail.contains("loopback") => {
            "Run the command on the controller's host, with the controller's loopback address in \
             --url, or configure an admin token."
        }
        "FORBIDDEN" => "Use the token or certificate of an account that has the required role.",
        "UNKNOWN_TOPIC_OR_PARTITION" => "Run `topics list` to see the existing topics.",
        "TOPIC_ALREADY_EXISTS" => "Choose another name, or add --if-not-exists.",
        "INVALID_REPLICATION_FACTOR" => {
            "Start more brokers or lower --replication-factor. Run `brokers list` to see the \
             registered brokers."
        }
        "POLICY_VIOLATION" if !problem.detail.contains("topics undelete") => {
            "Run `policies list` to see the policies. An admin can change them with `policies \
             set`, and lift a topic's protection with `policies set TOPIC --protected=false`."
        }
        "BROKER_ID_NOT_REGISTERED" => "Run `brokers list` to see the registered brokers.",
        "UNINITIALIZED" => {
            "Start all nodes of the new quorum. Each running node logs which nodes are still \
             missing. If this node is joining an existing quorum, point --url at a member."
        }
        "CONFLICT"
            if problem
                .field
                .as_ref()
                .is_some_and(|it| it.ends_with(DELETION)) =>
        {
            "Run `dmqctl configs set brokers default delete.topic.enable=true` to allow it."
        }
        "CONFLICT" if problem.field.as_deref() == Some("state") => {
            "Run `jobs list` to see the jobs."
        }
        "CONFLICT" if problem.field.as_deref() == Some("force") => {
            "Run `brokers drain` and stop the broker first, or add --force."
        }
        "CONFLICT" | "NOT_CAUGHT_UP" => {
            "Run `dmqctl quorum members` to see which voters are up and caught up."
        }
        "TOO_MANY_REQUESTS" => {
            "A client has sent too many writes with an Idempotency-Key. Slow it down and retry \
             later, or use an admin token, which has reserved capacity."
        }
        "THROTTLING_QUOTA_EXCEEDED" => {
            "Retry later, or ask an administrator to raise the account's controller_mutation_rate."
        }
        "TOO_MANY_WRONG_TOKENS" => {
            "Stop the client that is sending invalid tokens from this address."
        }
        // The node lacks a route, a field or a parameter.
        code if code == "NOT_FOUND" || problem.detail.contains(" is unknown: expected") => {
            "If the node is older than this client, upgrade it. Otherwise check that the URL is a \
             node's REST port."
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use dmq_api::status::Code;

    use super::*;

    #[test]
    fn impossible_plan_gets_only_the_planners_explanation() {
        let rule = "cannot plan partition a:0: lower min.insync.replicas first";
        let problem = Problem::of_field(Code::InvalidReplicationFactor, "factor", "1", rule);
        let error = anyhow::Error::new(ClientError::Refused(Box::new(problem)));
        assert_eq!(
            explain(&error.context("failed to plan the moves")),
            "failed to plan the moves: partition a:0: lower min.insync.replicas first"
        );
    }

    #[test]
    fn disabled_deletion_is_not_blamed_on_the_voters() {
        let problem = Problem::of_field(Code::Conflict, DELETION, "false", "it is disabled");
        assert!(of_problem(&problem).unwrap().contains("configs set"));
    }

    #[test]
    fn rate_limits_are_not_blamed_on_a_missing_majority() {
        for &code in Code::ALL.iter().filter(|code| code.status() == 429) {
            let last = Box::new(ClientError::Refused(Box::new(Problem::new(code, ""))));
            let advice = advice(&ClientError::Deadline { last }, "");
            assert!(advice.is_some_and(|text| text != NO_MAJORITY), "{code}");
        }
    }
}
