//! Counts for the heaviest of any number of subjects, in bounded memory: the Space-Saving algorithm of Metwally, Agrawal and El Abbadi.

use super::KEY_BYTES_MAX;

/// The subjects that are kept. One that has more than a 64th of all weight is among them.
const SUBJECTS_MAX: usize = 64;

/// What is counted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Subject {
    /// Empty for the default one.
    pub key_space: String,
    /// Empty if all clients count together.
    pub client: String,
    /// A key or a prefix.
    pub key: Vec<u8>,
}

/// What happened since a subject was last added. The true numbers are never lower.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Counts {
    /// All requests.
    pub requests: u64,
    /// Those whose condition failed.
    pub failures: u64,
    /// The keys that they visited.
    pub keys: u64,
    /// The bytes that they returned.
    pub bytes: u64,
}

/// The key space, client and key of a [`Subject`].
type Borrowed<'a> = (&'a str, &'a str, &'a [u8]);

#[derive(Debug, Default)]
pub(super) struct Tally(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    subject: Subject,
    counts: Counts,
    /// Includes that of the entries which it has replaced, so that a new subject is not the next to go.
    weight: u64,
}

impl Tally {
    /// Adds weight to a subject, which may replace the lightest one. Returns its counts.
    pub(super) fn add(&mut self, subject: Borrowed<'_>, weight: u64) -> &mut Counts {
        let at = self.position(subject).unwrap_or_else(|| self.insert(subject));
        self.0[at].weight += weight;
        &mut self.0[at].counts
    }

    pub(super) fn find(&mut self, subject: Borrowed<'_>) -> Option<&mut Counts> {
        self.position(subject).map(|at| &mut self.0[at].counts)
    }

    pub(super) fn entries(&self) -> Vec<(Subject, Counts)> {
        self.0.iter().map(|entry| (entry.subject.clone(), entry.counts)).collect()
    }

    fn position(&self, (key_space, client, key): Borrowed<'_>) -> Option<usize> {
        self.0.iter().position(|Entry { subject, .. }| {
            subject.key == shortened(key)
                && subject.client == client
                && subject.key_space == key_space
        })
    }

    fn insert(&mut self, (key_space, client, key): Borrowed<'_>) -> usize {
        let lightest = (0..self.0.len()).min_by_key(|at| self.0[*at].weight);
        let replaced = lightest.filter(|_| self.0.len() == SUBJECTS_MAX);
        let weight = replaced.map_or(0, |at| self.0.swap_remove(at).weight);
        let subject = Subject {
            key_space: key_space.into(),
            client: client.into(),
            key: shortened(key).into(),
        };
        self.0.push(Entry { subject, counts: Counts::default(), weight });
        self.0.len() - 1
    }
}

fn shortened(key: &[u8]) -> &[u8] {
    &key[..key.len().min(KEY_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heavy_subject_that_comes_late_is_found_among_many_light_ones() {
        let (mut tally, heavy) = (Tally::default(), [7; 1000]);
        for number in 0_u32..3000 {
            tally.add(("", "", &number.to_be_bytes()), 1).requests += 1;
            if number >= 1000 && number % 20 == 0 {
                tally.add(("", "", &heavy), 1).requests += 1;
            }
        }
        assert_eq!(tally.find(("", "", &heavy)).unwrap().requests, 100);
        assert_eq!(tally.entries().len(), SUBJECTS_MAX);
        assert!(tally.entries().iter().all(|(subject, _)| subject.key.len() <= KEY_BYTES_MAX));
    }
}
