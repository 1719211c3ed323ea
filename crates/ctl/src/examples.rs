//! The examples at the end of every help page of `dmqctl` and `kubectl dmq`.

use clap::{Command, Parser};

/// Each example is a comment followed by a command line without the program name. It appears on the
/// page of the command that it runs. A command's first example also appears on its group's page.
const TABLE: &str = "\
# List all topics
topics list
# Print only the names that start with a prefix
topics list --prefix orders -o name
# Show a topic's configs, leaders and replicas
topics get orders
# Create a topic with six partitions and three replicas of each
topics create orders --partitions 6 --replication-factor 3
# Create a compacted topic, unless it exists
topics create customers --config cleanup.policy=compact --if-not-exists
# Create a topic that keeps a week of records in segments of 1 GiB
topics create events --config retention.ms=7d --config segment.bytes=1GiB
# Create two partitions on chosen brokers, led by brokers 1 and 2
topics create audit --replica-assignment 1:2:3,2:3:1
# Grow a topic to twelve partitions
topics alter orders --partitions 12
# Keep four replicas, copying at most 50 MB per second per broker
topics alter orders --replication-factor 4 --throttle 50MB
# Delete a topic
topics delete orders
# Show what deleting a topic would destroy
topics delete orders --dry-run
# Delete a topic, but keep its records for a day
topics delete orders --delay 1d
# List the deleted topics that can still be brought back
topics list --deleted
# Bring a deleted topic back
topics undelete orders
# Free the name and the disk space of a deleted topic now
topics purge orders
# List the partitions that have no leader or too few in-sync replicas
partitions list --offline --under-min-isr
# List the partitions that have a replica on broker 4
partitions list --broker 4
# Move leadership back to the preferred replicas
partitions elect --all
# Preview an election that may lose records
partitions elect --topic orders --partition 0 --unclean --dry-run
# Mark a Java broker's replica as in sync, after copying its files
partitions rejoin 102 --topic orders --partition 0
# Show what happened last night
events --since 12h
# Show who changed a topic's configs, with the old and new values
events --topic orders --kind CONFIG_CHANGED -o json
# Follow what the controller does by itself
events --actor controller --follow
# Show the state and load of every broker
brokers list
# Show a broker's listeners and load
brokers get 4
# Wait until broker 4 can stop without blocking any write
brokers wait --safe-to-restart 4
# Wait up to ten minutes until broker 4 is back in all its ISRs
brokers wait --caught-up 4 --max-wait 600
# Preview how draining broker 4 would change each broker's load
brokers drain 4 --dry-run
# Drain two brokers, copying at most 50 MB per second per broker
brokers drain 4 5 --throttle 50MB
# Start a drain without waiting for it
brokers drain 4 --throttle 50MB --detach
# Move all leaders off broker 4, which keeps its replicas
brokers demote 4
# Keep new replicas off broker 4
brokers cordon 4
# Return broker 4 to service after a cordon or a drain
brokers uncordon 4
# List the partitions that would suffer without broker 4
brokers quarantine 4 --dry-run
# Take a sick broker out of service
brokers quarantine 4 --reason hung-disk
# Return broker 4 to service after a quarantine
brokers release 4
# Remove a broker that has been drained and stopped
brokers unregister 4
# Run fake brokers, so that a trial quorum accepts topics
brokers fake
# Preview a rebalance
rebalance --dry-run
# Rebalance with a throttle, and save a plan that undoes it
rebalance --throttle 50MB --save-rollback undo.json
# Rebalance some topics, and fail instead of warning about a doubtful plan
rebalance --topic 'orders-*' --exclude-topic orders-archive --strict
# Even out the leaders without copying anything
rebalance --leaders-only
# See which broker each move waits for
reassignments list
# Let the moves of an interrupted command finish
reassignments wait
# Give up after an hour
reassignments wait --max-wait 1h
# Cancel every move in progress
reassignments cancel --all
# Cancel the moves that wait for broker 4, which has died
reassignments cancel --broker 4
# Cancel the move of one partition
reassignments cancel --topic orders --partition 0
# Execute a plan, copying at most 50 MB per second per broker
reassignments execute plan.json --throttle 50MB
# Only validate the plan, and list its moves
reassignments execute plan.json --dry-run -o wide
# Show the progress of all jobs
jobs list
# See what job 42 waits for
jobs get 42
# Follow a job for up to two hours
jobs wait 42 --max-wait 2h
# Start no more moves for now
jobs pause 42
# Continue a paused job
jobs resume 42
# End a job, and revert its moves in progress
jobs cancel 42
# Copy at most 20 MB per second per broker
jobs throttle 42 20MB
# Show a topic's effective configs and their sources
configs get topics orders
# Show the configs that are set for all brokers
configs get brokers default --overrides
# Keep a topic's records for one day
configs set topics orders retention.ms=1d
# In a script, fail if the new retention is shorter than the current one
configs set topics orders retention.ms=30d --strict
# Change a default for the whole cluster
configs set brokers default min.insync.replicas=2
# Return to the default retention
configs unset topics orders retention.ms
# List the policies, and the topics that break them
policies list
# Protect topics from deletion, a shorter retention and the end of compaction
policies set 'orders-*' --protected
# Require three replicas and a day of retention for all topics
policies set '*' --min-replicas 3 --min-insync-replicas 2 --min-retention 1d
# Exempt one topic from the protection of a prefix
policies set orders-test --protected=false
# Remove one field, and keep the others
policies set '*' --unset min-retention
# Delete a policy
policies delete 'orders-*'
# List all quotas
quotas list
# List the quotas of one user
quotas list --user shop
# Limit a user to producing 1 MiB per second to each broker
quotas set --user shop producer_byte_rate=1MiB
# Limit every client ID that has no quota of its own
quotas set --client-defaults consumer_byte_rate=10MB
# Remove a user's limit
quotas unset --user shop producer_byte_rate
# List a user's ACLs
acls list --principal User:shop
# List every ACL that applies to a topic, including prefixes and wildcards
acls list --topic orders --resource-pattern-type match
# Let a user produce to a topic
acls add --allow-principal User:shop --producer --topic orders
# Let a user consume a topic as a member of a group
acls add --allow-principal User:billing --consumer --topic orders --group billing
# Stop a user from producing to a topic
acls remove --allow-principal User:shop --producer --topic orders
# Remove all ACLs of a user
acls remove --principal User:shop
# List the SCRAM users
users list
# Create a user or change its password, which is asked for
users set shop
# Read the password from a file, and allow only one mechanism for a new user
users set shop --password-file shop.password --mechanism SCRAM-SHA-512
# Delete a user
users delete shop
# Show the controller and how many failures the quorum tolerates
quorum status
# Show each member's lag, version and certificate expiry
quorum members
# Show the certificates and CAs that each member has loaded
quorum certificates
# Wait until the quorum can do without node 2
quorum wait --safe-to-restart 2
# After restarting node 2, wait up to five minutes for it to catch up
quorum wait --caught-up 2 --max-wait 300
# Make node 2 the controller
quorum transfer 2
# Take a snapshot now
quorum snapshot
# Add a node, and make it a voter once it has caught up
quorum add meta-4:8080 --voter
# Add a permanent observer
quorum add meta-4:8080
# Remove node 4, before you stop it
quorum remove 4
# Show the current feature level and the supported range
features get
# Raise the feature level once every node is upgraded
features set --level 11
# Check whether all brokers support a flag
features set --on zstd-batches --dry-run
# Show the addresses that Kafka brokers must reach
kafka status
# List the held brokers, without releasing them
kafka confirm-recovery
# List what confirming would cost, from a copy of a broker's metadata directory
kafka confirm-recovery --broker-copy broker-0
# Release the held brokers of the cluster prod
kafka confirm-recovery --force-cluster-id prod
# Back up the metadata
backup quorum.backup --token-file admin-token
# Write the backup to standard output
backup - > quorum.backup
# Follow changes until you press Ctrl-C
watch
# Follow changes as JSON
watch -o json
# Check a quorum, given the address of any node
check --url meta-1:8080
# Authenticate with a client certificate
check --url meta-1:8080 --ca-file ca.pem --cert-file shop.pem --key-file shop.key
# Generate the files of a new cluster in the current directory
provision --cluster-id prod --nodes meta-1,meta-2,meta-3 --brokers kafka-0,kafka-1,kafka-2
# Add a broker with the ID 10
provision --brokers 10=192.0.2.10
# Renew all certificates
provision --renew
# List the saved contexts
contexts list
# Save a quorum's addresses and token as the context prod
contexts set prod --url meta-1:8080,meta-2:8080,meta-3:8080 --token-file admin-token
# Send later commands to prod
contexts use prod
# Delete a context
contexts delete staging
# Install completion for Bash
completion bash > ~/.local/share/bash-completion/completions/dmqctl
# Show the only quorum in the current namespace
status
# Show the quorum meta in the namespace kafka
status meta --namespace kafka
# Open the web UI
ui meta
# Save resources for the existing topics and users
export meta > resources.yaml
# Follow the logs of all nodes
logs meta --follow
# See why the pod meta-1 crashed
logs meta --ordinal 1 --previous
# Restart the pods one at a time
restart meta
# Wait until an update has reached the quorum and all Kafka brokers
wait meta --max-wait 1h
# Make the pod meta-2 the controller
promote 2 --quorum meta
# Show what the brokers' copies of the metadata have, without changing anything
kafka rebuild --backup quorum.backup
# Rebuild the quorum of the cluster prod from the pods with a label
kafka rebuild --selector app=kafka --force-cluster-id prod
# Collect an archive to attach to a bug report
report meta --file report.tar.gz
";

/// The commands whose first example appears on the main page, if the program has them.
const FEATURED: [&str; 5] = [
    "status",
    "check",
    "topics create",
    "configs set",
    "brokers drain",
];

/// Like [`Parser::parse`], but with examples in the help.
pub(crate) fn parse<T: Parser>() -> T {
    let mut command = with_examples(T::command());
    let matches = command.get_matches_mut();
    T::from_arg_matches(&matches).unwrap_or_else(|error| error.format(&mut command).exit())
}

fn with_examples(root: Command) -> Command {
    let program = root.get_bin_name().unwrap_or(root.get_name()).to_owned();
    let exists = |path: &&str| {
        let mut names = path.split(' ');
        names.try_fold(&root, Command::find_subcommand).is_some()
    };
    let featured = FEATURED.into_iter().filter(exists);
    let examples: Vec<_> = featured.filter_map(|path| of(path).next()).collect();
    append(root, &program, &examples).mut_subcommands(|child| extend(child, &program, ""))
}

/// Adds the examples of a command and its subcommands. `parent` is empty or ends with a space.
fn extend(command: Command, program: &str, parent: &str) -> Command {
    let path = format!("{parent}{}", command.get_name());
    let examples: Vec<_> = if command.has_subcommands() {
        let first = |child: &Command| of(&format!("{path} {child}")).next();
        command.get_subcommands().filter_map(first).collect()
    } else {
        of(&path).collect()
    };
    append(command, program, &examples)
        .mut_subcommands(|child| extend(child, program, &format!("{path} ")))
}

/// Ends both the short and the long help with the examples.
fn append(command: Command, program: &str, examples: &[(&str, &str)]) -> Command {
    let format = |(comment, line): &(&str, &str)| format!("  {comment}\n  {program} {line}");
    let examples: Vec<String> = examples.iter().map(format).collect();
    let header = *command.get_styles().get_header();
    let text = format!("{header}Examples:{header:#}\n{}", examples.join("\n\n"));
    let long = command.get_after_long_help();
    match long.map(|notes| format!("{notes}\n\n{text}")) {
        Some(long) => command.after_help(text).after_long_help(long),
        None => command.after_help(text),
    }
}

/// Returns the comments and command lines of the command with this path, such as `topics list`.
fn of(path: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    all().filter(move |(_, line)| {
        let rest = line.strip_prefix(path);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
    })
}

fn all() -> impl Iterator<Item = (&'static str, &'static str)> {
    let comments = TABLE.lines().step_by(2);
    comments.zip(TABLE.lines().skip(1).step_by(2))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use clap::{ArgMatches, CommandFactory as _};

    use super::*;

    /// Returns the path of a command and those of all its subcommands.
    fn paths(command: &Command, path: &[String]) -> Vec<Vec<String>> {
        let mut found = vec![path.to_vec()];
        for child in command.get_subcommands() {
            found.extend(paths(child, &[path, &[child.to_string()][..]].concat()));
        }
        found
    }

    fn matched_path(mut matches: &ArgMatches) -> Vec<String> {
        let mut path = Vec::new();
        while let Some((name, inner)) = matches.subcommand() {
            path.push(name.to_owned());
            matches = inner;
        }
        path
    }

    /// Returns the arguments of the examples that end a help page.
    fn shown(root: &Command, program: &str, path: &[String], flag: &str) -> Vec<String> {
        let words = path.iter().map(String::as_str);
        let arguments = [program].into_iter().chain(words).chain([flag]);
        let help = root.clone().try_get_matches_from(arguments).unwrap_err();
        let help = help.to_string();
        let (_, examples) = help.split_once("\nExamples:\n").expect(&help);
        let lines = examples.lines().map(str::trim);
        lines
            .filter(|line| !line.is_empty() && !line.starts_with("# "))
            .map(|line| line.strip_prefix(program).expect(line).trim().to_owned())
            .collect()
    }

    #[test]
    fn every_help_page_ends_with_examples_that_run_its_command() {
        let mut seen = BTreeSet::new();
        for (root, program) in [
            (crate::args::Args::command(), "dmqctl"),
            (crate::plugin::Args::command(), "kubectl dmq"),
        ] {
            let root = with_examples(root);
            for path in paths(&root, &[]) {
                let examples = shown(&root, program, &path, "-h");
                assert!(!examples.is_empty(), "{program} {path:?} has no example");
                assert_eq!(shown(&root, program, &path, "--help"), examples);
                for line in examples {
                    let words = line.split(' ').take_while(|word| *word != ">");
                    let words = words.map(|word| word.trim_matches('\''));
                    let arguments = [program].into_iter().chain(words);
                    let matches = root.clone().try_get_matches_from(arguments).expect(&line);
                    assert!(matched_path(&matches).starts_with(&path), "{line}");
                    seen.insert(line);
                }
            }
        }
        for (comment, line) in all() {
            assert!(comment.starts_with("# "), "{comment}");
            assert!(seen.contains(line), "no page shows `{line}`");
        }
    }
}
