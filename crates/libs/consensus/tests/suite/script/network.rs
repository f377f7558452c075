//! Messages in flight, links that are cut, and the filters by which scripts select messages.

use super::print;
use std::collections::BTreeSet;
use synod_consensus::{Body, Message};

/// A message on its way.
#[derive(Clone)]
pub(crate) struct Sent {
    /// Counts every message of a script, from 1.
    pub(crate) number: u64,
    pub(crate) from: u64,
    pub(crate) to: u64,
    pub(crate) message: Message,
}

/// See the module documentation.
#[derive(Default)]
pub(crate) struct Network {
    /// In the order in which they arrive unless a script picks others.
    pub(crate) pool: Vec<Sent>,
    /// Taken out by `delay`, until `resume`.
    pub(crate) delayed: Vec<Sent>,
    cut: BTreeSet<(u64, u64)>,
    count: u64,
}

impl Network {
    /// Sends a message, which is lost if the link is cut.
    pub(crate) fn send(&mut self, from: u64, to: u64, message: Message) {
        self.count += 1;
        if !self.cut.contains(&(from, to)) {
            self.pool.push(Sent { number: self.count, from, to, message });
        }
    }

    /// Cuts links in one direction; what is on its way there is lost.
    pub(crate) fn cut(&mut self, links: impl IntoIterator<Item = (u64, u64)>) {
        self.cut.extend(links);
        let cut = &self.cut;
        self.pool.retain(|it| !cut.contains(&(it.from, it.to)));
    }

    /// Mends links.
    pub(crate) fn heal(&mut self, mended: impl Fn(u64, u64) -> bool) {
        self.cut.retain(|(from, to)| !mended(*from, *to));
    }

    /// Takes out what `filter` picks.
    pub(crate) fn take(&mut self, filter: &Filter) -> Vec<Sent> {
        let (taken, left) = self.pool.drain(..).partition(|it| filter.picks(it));
        self.pool = left;
        taken
    }
}

/// Which messages a command is about: all conditions must hold.
#[derive(Clone, Default)]
pub(crate) struct Filter {
    links: Option<(BTreeSet<u64>, BTreeSet<u64>, bool)>,
    among: Option<BTreeSet<u64>>,
    kinds: BTreeSet<String>,
    number: Option<u64>,
    carrying: Option<String>,
}

/// Who is meant by `1`, `1,2` or `*`; `*` is the empty set.
fn stores(text: &str) -> Result<BTreeSet<u64>, String> {
    if text == "*" {
        return Ok(BTreeSet::new());
    }
    text.split(',')
        .map(|it| it.parse().map_err(|_| format!("'{it}' is no store: use 1, 1,2 or *")))
        .collect()
}

impl Filter {
    /// Everything between these stores.
    pub(crate) fn between(stores: impl IntoIterator<Item = u64>) -> Self {
        Self { among: Some(stores.into_iter().collect()), ..Self::default() }
    }

    /// Understands `1->2`, `1<->2,3`, `*->2`, `among=1,2`, `#7`, `carrying=x` and kinds.
    ///
    /// # Errors
    /// If a word is none of these.
    pub(crate) fn parse(words: &[&str]) -> Result<Self, String> {
        let mut filter = Self::default();
        for word in words {
            if let Some((one, other)) = word.split_once("<->") {
                filter.links = Some((stores(one)?, stores(other)?, true));
            } else if let Some((from, to)) = word.split_once("->") {
                filter.links = Some((stores(from)?, stores(to)?, false));
            } else if let Some(among) = word.strip_prefix("among=") {
                filter.among = Some(stores(among)?);
            } else if let Some(number) = word.strip_prefix('#') {
                let number = number.parse().map_err(|_| format!("'{word}' is no message"))?;
                filter.number = Some(number);
            } else if let Some(payload) = word.strip_prefix("carrying=") {
                filter.carrying = Some(payload.to_string());
            } else if print::KINDS.contains(word) {
                filter.kinds.insert((*word).to_string());
            } else {
                return Err(format!("'{word}' picks no messages"));
            }
        }
        Ok(filter)
    }

    /// The links that are meant, for `cut` and `heal`, among stores 1 to `count`.
    pub(crate) fn pairs(&self, count: u64) -> Vec<(u64, u64)> {
        let Some((one, other, both)) = &self.links else { return Vec::new() };
        let pairs = (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to)));
        let meant = |(from, to): &(u64, u64)| {
            from != to
                && (holds(one, *from) && holds(other, *to)
                    || *both && holds(other, *from) && holds(one, *to))
        };
        pairs.filter(meant).collect()
    }

    /// Whether `sent` is meant.
    pub(crate) fn picks(&self, sent: &Sent) -> bool {
        let Sent { from, to, .. } = sent;
        let linked = self.links.as_ref().is_none_or(|(one, other, both)| {
            holds(one, *from) && holds(other, *to)
                || *both && holds(other, *from) && holds(one, *to)
        });
        let among =
            self.among.as_ref().is_none_or(|among| among.contains(from) && among.contains(to));
        let kind = print::kind(&sent.message.body);
        let carries = self.carrying.as_ref().is_none_or(|it| carries(&sent.message, it));
        linked
            && among
            && carries
            && (self.kinds.is_empty() || self.kinds.contains(kind))
            && self.number.is_none_or(|number| number == sent.number)
    }
}

fn holds(stores: &BTreeSet<u64>, store: u64) -> bool {
    stores.is_empty() || stores.contains(&store)
}

fn carries(message: &Message, payload: &str) -> bool {
    let entries = match &message.body {
        Body::Append { entries, .. } => &entries[..],
        Body::Promise { accepted, .. } => accepted,
        _ => return false,
    };
    entries.iter().any(|entry| entry.payload == payload.as_bytes())
}
