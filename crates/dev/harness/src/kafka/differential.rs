//! Sends the same seeded requests to a KRaft controller and to one of our nodes, and compares the
//! responses and the metadata logs.
//!
//! Each side builds a request from its own log with its own copy of the generator. The logs agree
//! on everything that a choice depends on, so the requests differ only in IDs, epochs and offsets.
//! A topic that diverges is deleted, and any other divergence resets both clusters, so one
//! difference neither causes nor hides others.
//!
//! The connection is a super user. Some sequences use it directly, and others create random ACLs
//! and then send their requests in envelopes, for several principals and hosts.

mod acls;
mod brokers;
mod caller;
mod configs;
mod partitions;
mod records;
mod report;
mod side;
mod state;
mod topics;
mod users;

use std::collections::BTreeSet;
use std::ops::Range;

use anyhow::{Context as _, bail};
use dmq_ids::SeededRng;

pub use self::caller::{Caller, SUPER_USERS};
pub use self::report::Report;
use self::report::{Difference, Kind};
use self::side::{Observation, Side};
use self::state::{State, Subject};
use super::Connection;
use super::log_reader::describe_quorum;

/// The newest `metadata.version`, which allows CIDR blocks in ACLs.
const NEWEST_VERSION: i16 = 33;

/// Turns on a KRaft controller's authorizer, and keeps timers from changing its state during a run.
pub const KRAFT_SETTINGS: [(&str, &str); 7] = [
    (
        "authorizer.class.name",
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    ),
    ("super.users", SUPER_USERS),
    // KRaft fails a heartbeat that has been queued for half of this interval.
    ("broker.heartbeat.interval.ms", "120000"),
    ("broker.session.timeout.ms", "3600000"),
    ("auto.leader.rebalance.enable", "false"),
    ("unclean.leader.election.interval.ms", "3600000"),
    ("controller.quorum.append.linger.ms", "0"),
];

/// The seeds of a run, by the kind of sequence.
#[derive(Clone, Debug)]
pub struct Seeds {
    /// Brokers and an administrator send requests directly.
    pub direct: Range<u64>,
    /// A broker forwards the requests of its clients, under random ACLs.
    pub forwarded: Range<u64>,
    /// The same, at the newest `metadata.version`.
    pub upgraded: Range<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Direct,
    Forwarded,
    Upgraded,
}

/// Compares one sequence of `steps` requests for each seed. Both sides must have [`SUPER_USERS`],
/// and neither may expire broker sessions during the run. If the clusters cannot be reset, the
/// report covers the run up to that point.
pub async fn compare(
    kraft: Connection,
    ours: Connection,
    seeds: Seeds,
    steps: usize,
) -> anyhow::Result<Report> {
    let mut pair = Pair {
        kraft: Side::new(kraft)
            .await
            .context("failed to read KRaft's log")?,
        ours: Side::new(ours).await.context("failed to read our log")?,
        report: Report::default(),
        ignored: BTreeSet::new(),
    };
    configs::disable_periodic_elections(&mut pair.ours).await?;
    let direct = seeds.direct.map(|seed| (Mode::Direct, seed));
    let forwarded = seeds.forwarded.map(|seed| (Mode::Forwarded, seed));
    let upgraded = seeds.upgraded.map(|seed| (Mode::Upgraded, seed));
    for (mode, seed) in direct.chain(forwarded).chain(upgraded) {
        if let Err(error) = pair.sequence(mode, seed, steps).await {
            pair.report.fail(&error);
            break;
        }
    }
    Ok(pair.report)
}

struct Pair {
    kraft: Side,
    ours: Side,
    report: Report,
    /// The subjects whose divergence has been reported, and that a reset does not restore.
    ignored: BTreeSet<Subject>,
}

impl Pair {
    async fn sequence(&mut self, mode: Mode, seed: u64, steps: usize) -> anyhow::Result<()> {
        let mut rng = SeededRng::new(seed);
        let mut needs_reset = true;
        for number in 0..=steps {
            let place = format!("{mode:?} seed {seed}, step {number}");
            let result = self.step(mode, needs_reset, rng.roll(), &place).await;
            let result = result.with_context(|| format!("{place} failed\n{}", self.kraft.sent()));
            needs_reset = match result {
                Ok(true) => false,
                Ok(false) if needs_reset => bail!("the clusters differ after a reset at {place}"),
                Err(error) if needs_reset => return Err(error),
                Ok(false) => true,
                Err(error) => {
                    self.report.fail(&error);
                    true
                }
            };
        }
        Ok(())
    }

    /// Runs one step on both sides. Returns whether they are still comparable.
    async fn step(
        &mut self,
        mode: Mode,
        is_reset: bool,
        seed: u64,
        place: &str,
    ) -> anyhow::Result<bool> {
        let before = [self.kraft.state.clone(), self.ours.state.clone()];
        let (kraft, ours) = tokio::join!(
            Box::pin(step(&mut self.kraft, mode, is_reset, seed)),
            Box::pin(step(&mut self.ours, mode, is_reset, seed)),
        );
        let (caller, _) = (self.kraft.caller.take(), self.ours.caller.take());
        let kraft = kraft.context("KRaft failed")?;
        let ours = ours.context("our node failed")?;
        self.report.count(kraft.request, kraft.succeeded());
        if caller.is_some_and(|caller| !caller.is_super_user()) {
            self.report.count_decision(kraft.request, kraft.is_denied());
        }
        let (in_state, subjects) = self.state_differences(&kraft, &before);
        let (in_errors, in_fields) = response_differences(&kraft, &ours);
        // Only the most fundamental kind is reported, because it explains the others.
        let mut kinds = [in_errors, in_state, in_fields].into_iter();
        for mut difference in kinds.find(|found| !found.is_empty()).unwrap_or_default() {
            let sent = self.kraft.sent();
            let access = caller.map_or_default(|it| it.explain(&before[0]));
            difference.example = format!("{place}: {}\n{sent}{access}", difference.example);
            self.report.add(difference);
        }
        let lasting = subjects.iter().filter(|subject| subject.survives_reset());
        self.ignored.extend(lasting.cloned());
        let topics: Option<BTreeSet<&str>> = subjects.iter().map(Subject::topic).collect();
        let Some(topics) = topics else {
            return Ok(false);
        };
        for topic in topics {
            topics::remove(&mut self.kraft, topic).await?;
            topics::remove(&mut self.ours, topic).await?;
        }
        Ok(self.kraft.stopped == self.ours.stopped)
    }

    /// Returns the first differing field of each subject, and those subjects.
    fn state_differences(
        &self,
        observed: &Observation,
        before: &[State; 2],
    ) -> (Vec<Difference>, Vec<Subject>) {
        let kraft = self.kraft.state.facts(&before[0]);
        let ours = self.ours.state.facts(&before[1]);
        let (mut differences, mut subjects) = (Vec::new(), Vec::new());
        for subject in kraft.keys().chain(ours.keys()).collect::<BTreeSet<_>>() {
            let (theirs, own) = (kraft.get(subject), ours.get(subject));
            let field = match theirs.zip(own) {
                Some((theirs, own)) => theirs
                    .iter()
                    .zip(own)
                    .find(|(a, b)| a != b)
                    .map(|(a, _)| a.0),
                None => Some("existence"),
            };
            let Some(field) = field.filter(|_| !self.ignored.contains(subject)) else {
                continue;
            };
            let case = self.kraft.state.circumstance(&before[0], subject, field);
            differences.push(Difference {
                kind: Kind {
                    request: observed.request,
                    case: case.unwrap_or(observed.case),
                    what: field.to_owned(),
                },
                example: format!(
                    "{subject:?}\n  before: {:?}\n  KRaft:  {theirs:?}\n  ours:   {own:?}",
                    before[0].facts(&before[0]).get(subject)
                ),
            });
            subjects.push(subject.clone());
        }
        (differences, subjects)
    }
}

/// Returns the differences in error codes, and those in the other fields.
fn response_differences(
    kraft: &Observation,
    ours: &Observation,
) -> (Vec<Difference>, Vec<Difference>) {
    let (mut in_errors, mut in_fields) = (Vec::new(), Vec::new());
    for key in kraft
        .facts
        .keys()
        .chain(ours.facts.keys())
        .collect::<BTreeSet<_>>()
    {
        let [theirs, own] =
            [kraft, ours].map(|side| side.facts.get(key).map_or("absent", String::as_str));
        if theirs == own {
            continue;
        }
        let (item, field) = key;
        let (list, what) = if *field == side::ERROR {
            (&mut in_errors, format!("{theirs} → {own}"))
        } else {
            (&mut in_fields, (*field).to_owned())
        };
        list.push(Difference {
            kind: Kind {
                request: kraft.request,
                case: kraft.case,
                what,
            },
            example: format!("{field} of '{item}' is {theirs} in KRaft and {own} in ours"),
        });
    }
    (in_errors, in_fields)
}

/// Sends one random request. A reset starts a fresh cluster instead.
async fn step(
    side: &mut Side,
    mode: Mode,
    is_reset: bool,
    seed: u64,
) -> anyhow::Result<Observation> {
    let rng = &mut SeededRng::new(seed);
    side.sent.clear();
    if is_reset {
        let names: Vec<String> = side.state.topics.keys().cloned().collect();
        for name in names {
            topics::remove(side, &name).await?;
        }
        brokers::remove_all(side).await?;
        configs::reset(side).await?;
        if mode == Mode::Upgraded && side.state.metadata_version() < NEWEST_VERSION {
            configs::upgrade(side, NEWEST_VERSION).await?;
        }
        if mode != Mode::Direct {
            users::reset(side).await?;
            acls::reset(side, rng).await?;
        }
        return brokers::start_all(side, rng).await;
    }
    if side.state.topics.is_empty() {
        return topics::create(side, rng).await;
    }
    if mode != Mode::Direct {
        return Box::pin(forwarded_step(side, rng)).await;
    }
    match rng.weighted(&[4, 18, 1, 2, 12, 2, 5, 22, 8, 10, 3, 10, 3]) {
        0 => brokers::register(side, rng).await,
        1 => brokers::heartbeat(side, rng).await,
        2 => brokers::shut_down(side, rng).await,
        3 => brokers::unregister(side, rng).await,
        4 => topics::create(side, rng).await,
        5 => topics::delete(side, rng).await,
        6 => topics::grow(side, rng).await,
        7 => partitions::alter_isr(side, rng).await,
        8 => partitions::elect(side, rng).await,
        9 => partitions::reassign(side, rng).await,
        10 => partitions::list_reassignments(side).await,
        11 => configs::alter(side, rng).await,
        _ => configs::update_feature(side, rng).await,
    }
}

/// Sends one random request of a random client.
async fn forwarded_step(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    match rng.below(20) {
        // Brokers respond to this request themselves, so it cannot be forwarded.
        0 => return acls::describe(side, rng).await,
        1 => return caller::damaged_envelope(side, rng).await,
        _ => side.caller = Some(Caller::random(rng)),
    }
    match rng.weighted(&[8, 6, 7, 8, 14, 12, 6, 4, 4, 3, 16, 3, 3, 3, 3]) {
        0 => acls::create(side, rng).await,
        1 => acls::delete(side, rng).await,
        2 => users::alter_credentials(side, rng).await,
        3 => users::alter_quotas(side, rng).await,
        4 => topics::create(side, rng).await,
        5 => topics::delete(side, rng).await,
        6 => topics::grow(side, rng).await,
        7 => partitions::elect(side, rng).await,
        8 => partitions::reassign(side, rng).await,
        9 => partitions::list_reassignments(side).await,
        10 => configs::alter(side, rng).await,
        11 => configs::update_feature(side, rng).await,
        12 => brokers::unregister(side, rng).await,
        13 => brokers::allocate(side, rng).await,
        _ => {
            let response = side.send(&describe_quorum(), 2).await?;
            let mut observed = Observation::new("DescribeQuorum", "valid");
            observed.error("", response.error_code);
            observed.field("", "topics", &response.topics.len());
            Ok(observed)
        }
    }
}

/// Picks an element of a non-empty slice.
fn pick<T: Clone>(rng: &mut SeededRng, from: &[T]) -> T {
    from[rng.below(from.len())].clone()
}

/// Picks the first element half of the time, and any of the others otherwise.
fn pick_case<T: Clone>(rng: &mut SeededRng, from: &[T]) -> T {
    if rng.once_in(2) {
        from[0].clone()
    } else {
        pick(rng, &from[1..])
    }
}
