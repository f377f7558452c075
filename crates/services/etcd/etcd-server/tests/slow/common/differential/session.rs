//! A session: the steps of one seed, sent to two new servers.

use super::draw::Draw;
use super::method::Method;
use super::pair::{Found, Pair, Verdict};
use super::server::Kind;
use super::step::Step;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// What the two sides are.
#[derive(Clone)]
pub struct Setup {
    pub subject: Kind,
    pub oracle: Kind,
    /// Goes on after a difference, to see how many kinds there are.
    pub survey: bool,
}

/// The longest time for the steps of a session: less than the 60 s of a lease that a server grants on
/// its own.
const SESSION_TIME_MAX: Duration = Duration::from_secs(45);

/// How often what was explained.
pub type Tally = BTreeMap<&'static str, usize>;

/// A session that is over.
pub struct Session {
    pub steps: Vec<Step>,
    pub tally: Tally,
    /// The last difference.
    pub found: Option<Found>,
    /// All of them, of a survey.
    pub all: Vec<Found>,
}

/// Draws and asks, until so many steps are done, the time is up, or the two differ.
pub async fn run(setup: &Setup, seed: u64, count: usize) -> Session {
    let mut draw = Draw::new(seed);
    play(setup, |pair| draw.step(&pair.facts), count).await
}

/// Asks what was drawn before.
pub async fn replay(setup: &Setup, steps: &[Step]) -> Session {
    let mut left = steps.iter();
    play(setup, |_| left.next().expect("no more are asked for").clone(), steps.len()).await
}

/// Whether the two may still be alike after they differed in this.
fn changes_nothing(step: Option<&Step>) -> bool {
    use Method::{LeaseLeases, LeaseTimeToLive, Range};
    match step {
        Some(Step::Call { method, .. }) => matches!(method, Range | LeaseTimeToLive | LeaseLeases),
        Some(Step::KeepAlive { .. } | Step::Stray { .. } | Step::LookAway { .. }) => true,
        _ => false,
    }
}

async fn play(setup: &Setup, mut next: impl FnMut(&Pair) -> Step, count: usize) -> Session {
    let (subject, oracle) = tokio::join!(setup.subject.start(), setup.oracle.start());
    let mut pair = Pair::new(subject.side().await, oracle.side().await);
    let mut session =
        Session { steps: Vec::new(), tally: Tally::new(), found: None, all: Vec::new() };
    let begun = Instant::now();
    for index in 0..=count {
        // At the end every watch must have told what it has to tell.
        let last = index == count || begun.elapsed() > SESSION_TIME_MAX;
        let step = if last { Step::Settle } else { next(&pair) };
        let verdict = pair.ask(&step).await;
        if matches!(verdict, Verdict::Unasked) {
            continue;
        }
        session.steps.push(step);
        match verdict {
            Verdict::Same | Verdict::Unasked => {}
            Verdict::Explained(names) => {
                names.iter().for_each(|name| *session.tally.entry(name).or_default() += 1);
            }
            Verdict::Parted(name) => {
                *session.tally.entry(name).or_default() += 1;
                break;
            }
            Verdict::Different(found) => {
                session.all.push(found.clone());
                session.found = Some(found);
                if !setup.survey || !changes_nothing(session.steps.last()) {
                    break;
                }
            }
        }
        if last {
            break;
        }
    }
    drop(pair);
    subject.stop().await;
    oracle.stop().await;
    session
}
