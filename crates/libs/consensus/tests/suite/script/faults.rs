//! Commands for disks and snapshots.

use super::commands::Done;
use super::setup::number;
use super::world::World;
use synod_consensus::{LogIndex, StoreId, WriteId};

impl World {
    pub(crate) fn execute_disk(&mut self, store: u64, words: &[&str]) -> Done {
        match words {
            ["persist", _] => self.persist_some(store, 1),
            ["persist", _, "all"] => self.persist_some(store, usize::MAX),
            ["persist", _, count] => self.persist_some(store, number(count)?),
            ["persist-silently", _, count] => {
                let mut last = None;
                for _ in 0..number(count)? {
                    let disk = &mut self.place(store).disk;
                    let write = disk.persist().ok_or("there are fewer writes")?;
                    for it in write.responses {
                        self.network.send(store, it.to.0, it.message);
                    }
                    last = Some(write.id);
                }
                let last = last.ok_or("there are fewer writes")?;
                self.simply(store, |replica, now| replica.on_persisted(now, last))
            }
            ["report", _, write] => {
                let id = WriteId(number(write.trim_start_matches('w'))?);
                self.simply(store, |replica, now| replica.on_persisted(now, id))
            }
            ["answer", _] => {
                if !self.answer_read(store) {
                    return Err("nothing is being read".to_string());
                }
                self.simply(store, |_, _| ())
            }
            ["answer", _, "failed"] => {
                let read = self.place(store).disk.reads.pop_front();
                let id = read.ok_or("nothing is being read")?.id;
                self.simply(store, |replica, now| replica.on_log_read_failed(now, id))
            }
            _ => Err(format!("'{}' is not understood", words.join(" "))),
        }
    }

    fn persist_some(&mut self, store: u64, count: usize) -> Done {
        for _ in 0..count {
            if !self.persist(store) {
                break;
            }
            self.act(store, |_, _| ());
        }
        Ok(())
    }

    pub(crate) fn execute_snapshot(&mut self, store: u64, words: &[&str]) -> Done {
        match words {
            ["take", _, name, at @ ..] => {
                let state = self.place(store).disk.state.clone();
                let index = match at {
                    [] => state.len() as u64,
                    ["at", index] => number(index)?,
                    _ => return Err("take 1 name [at 3]".to_string()),
                };
                let meta = self.running(store)?.snapshot_meta(LogIndex(index));
                let meta = meta.ok_or("the log cannot tell any more, or not yet")?;
                let state = state.get(..index as usize).ok_or("it has not applied so much")?;
                self.snapshots.insert((*name).to_string(), (meta, state.to_vec()));
                Ok(())
            }
            ["install", _, name] => {
                let (meta, state) =
                    self.snapshots.get(*name).cloned().ok_or("no such snapshot was taken")?;
                let index = meta.index;
                let now = self.now;
                let replica = self.place(store).replica.as_mut().expect("it runs");
                let wanted = replica.install_snapshot(now, meta);
                self.place(store).incoming = wanted.then_some(state);
                let answer = if wanted { "installs" } else { "does not need" };
                self.out.push(format!("  {store}: {answer} the snapshot at {index}"));
                self.simply(store, |_, _| ())
            }
            ["snapshot-ended", _, "for", to, how @ ..] => {
                let to = StoreId(number(to)?);
                let delivered = match how {
                    ["failed"] => None,
                    ["at", index] => Some(LogIndex(number(index)?)),
                    _ => return Err("snapshot-ended 1 for 2 at 3, or failed".to_string()),
                };
                self.simply(store, |replica, now| replica.on_snapshot_ended(now, to, delivered))
            }
            _ => Err(format!("'{}' is not understood", words.join(" "))),
        }
    }
}
