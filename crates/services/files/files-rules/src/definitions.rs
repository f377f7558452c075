//! The tables and views that SQL has defined. Their statements are opaque here.

use std::collections::BTreeMap;

use crate::codec::{decode_definition, encode_definition};
use crate::limits::{
    CHANGED_DEFINITIONS_MAX, DEFINITION_BYTES_MAX, DEFINITION_NAME_BYTES_MAX, DEFINITIONS_MAX,
    ENTRY_BYTES_MAX,
};
use crate::state::{damaged, decoded};
use crate::{Decision, Entry, Error, Now, Receipt, State, keys};
use synod_mvcc::{Compare, CompareOperator, CompareTarget, KeyValue};

/// What a [`Definition`] defines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefinitionKind {
    /// `CREATE EXTERNAL TABLE`.
    Table,
    /// `CREATE VIEW`.
    View,
}

/// How the statement of a [`Definition`] is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DefinitionDialect {
    /// That of the definitions from before cluster version 6.
    DataFusion,
    /// That of all later ones.
    Postgres,
}

/// A table or a view.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Definition {
    /// Its name, which tables and views share.
    pub name: String,
    /// What it defines.
    pub kind: DefinitionKind,
    /// How its text is read.
    pub dialect: DefinitionDialect,
    /// The user who created it; empty if there was none, or if that user is deleted.
    pub owner: String,
    /// The statement, as it was typed.
    pub text: String,
}

impl Definition {
    /// Whether its name and its text are within their limits.
    #[must_use]
    pub fn fits(&self) -> bool {
        (1..=DEFINITION_NAME_BYTES_MAX).contains(&self.name.len())
            && self.text.len() <= DEFINITION_BYTES_MAX
    }
}

/// A change of one definition.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DefinitionChange {
    /// Stores it unless its name is taken.
    Create(Definition),
    /// Stores it. One that it replaces passes on its owner.
    Replace(Definition),
    /// Removes the definition with this name.
    Drop(String, DefinitionKind),
}

/// Why a change is certainly not made.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DefinitionRefusal {
    /// This definition has the name, and is not to be replaced, or is of the other kind.
    Taken(Definition),
    /// This definition belongs to another user.
    NotOwner(Definition),
    /// There is nothing to drop.
    Absent,
    /// See [`Definition::fits`].
    TooLarge,
    /// There are [`DEFINITIONS_MAX`] definitions already.
    TooMany,
    /// One entry would change more than [`CHANGED_DEFINITIONS_MAX`] definitions, or have more than [`ENTRY_BYTES_MAX`].
    TooManyChanges,
    /// The state cannot be read.
    Unreadable(Error),
}

impl From<Error> for DefinitionRefusal {
    fn from(error: Error) -> Self {
        Self::Unreadable(error)
    }
}

impl DefinitionChange {
    fn target(&self) -> (&str, DefinitionKind) {
        match self {
            Self::Create(new) | Self::Replace(new) => (&new.name, new.kind),
            Self::Drop(name, kind) => (name, *kind),
        }
    }
}

/// The definitions of one state, with the changes that a user has made to them and that are not stored yet.
#[derive(Clone, Debug)]
pub struct DefinitionDraft {
    state: State,
    only_of: Option<String>,
    /// `None` for a definition that is dropped.
    written: BTreeMap<String, Option<Definition>>,
    /// How many more definitions there are than in the state.
    growth: i64,
    depends_on_all: bool,
    needs_receipt: bool,
}

impl DefinitionDraft {
    /// With `only_of`, only that user's definitions may change.
    #[must_use]
    pub fn new(state: State, only_of: Option<&str>) -> Self {
        let only_of = only_of.map(str::to_owned);
        Self {
            state,
            only_of,
            written: BTreeMap::new(),
            growth: 0,
            depends_on_all: false,
            needs_receipt: false,
        }
    }

    /// The definition with this name.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn get(&self, name: &str) -> Result<Option<Definition>, Error> {
        match self.written.get(name) {
            Some(written) => Ok(written.clone()),
            None => self.state.definition(name),
        }
    }

    /// All definitions, in no order.
    pub fn all(&self) -> impl Iterator<Item = Result<Definition, Error>> {
        let is_written = |stored: &Definition| self.written.contains_key(&stored.name);
        let kept =
            self.state.definitions().filter(move |found| !found.as_ref().is_ok_and(is_written));
        kept.chain(self.written.values().flatten().cloned().map(Ok))
    }

    /// Has the changes decided again if any definition is stored meanwhile.
    pub fn depend_on_all(&mut self) {
        self.depends_on_all = true;
    }

    /// Leaves a receipt even if nothing changes. Otherwise a retry of `DROP IF EXISTS` would drop what a later statement has created.
    pub fn require_receipt(&mut self) {
        self.needs_receipt = true;
    }

    /// Whether the user may replace or drop a definition.
    #[must_use]
    pub fn may_change(&self, definition: &Definition) -> bool {
        self.only_of.as_ref().is_none_or(|user| *user == definition.owner)
    }

    /// Makes a change.
    ///
    /// # Errors
    /// The change is refused, and the draft is as before.
    pub fn apply(&mut self, change: DefinitionChange) -> Result<(), DefinitionRefusal> {
        let name = change.target().0.to_owned();
        let old = self.get(&name)?;
        self.check(&change, old.as_ref())?;
        let existed = old.is_some();
        let new = match change {
            DefinitionChange::Create(new) | DefinitionChange::Replace(new) => {
                let owner = old.map_or(new.owner, |old| old.owner);
                Some(Definition { owner, ..new })
            }
            DefinitionChange::Drop(..) => None,
        };
        self.check_room(&name, new.as_ref())?;
        self.growth += i64::from(new.is_some()) - i64::from(existed);
        self.written.insert(name, new);
        Ok(())
    }

    fn check(
        &self,
        change: &DefinitionChange,
        old: Option<&Definition>,
    ) -> Result<(), DefinitionRefusal> {
        use DefinitionChange::{Create, Drop, Replace};
        use DefinitionRefusal::{Absent, NotOwner, Taken, TooLarge, TooMany};
        match (change, old) {
            (Create(new) | Replace(new), _) if !new.fits() => Err(TooLarge),
            (Drop(..), None) => Err(Absent),
            (_, None) => {
                let count = self.state.count(keys::DEFINITIONS)?.saturating_add_signed(self.growth);
                if count >= DEFINITIONS_MAX { Err(TooMany) } else { Ok(()) }
            }
            (Create(_), Some(old)) => Err(Taken(old.clone())),
            (_, Some(old)) if old.kind != change.target().1 => Err(Taken(old.clone())),
            (_, Some(old)) if !self.may_change(old) => Err(NotOwner(old.clone())),
            (_, Some(_)) => Ok(()),
        }
    }

    fn check_room(&self, name: &str, new: Option<&Definition>) -> Result<(), DefinitionRefusal> {
        let others = self.written.iter().filter(|(other, _)| *other != name);
        let all = others.map(|(other, written)| (&**other, written.as_ref())).chain([(name, new)]);
        // The entry has each name in a condition, too.
        let sizes = Vec::from_iter(all.map(|(name, written)| {
            2 * name.len() + written.map_or(0, |written| written.owner.len() + written.text.len())
        }));
        if sizes.len() > CHANGED_DEFINITIONS_MAX || sizes.iter().sum::<usize>() > ENTRY_BYTES_MAX {
            return Err(DefinitionRefusal::TooManyChanges);
        }
        Ok(())
    }

    fn into_entry(self, receipt: Receipt, now: Now) -> Entry {
        let mut entry = receipt.entry(&self.state, now);
        if self.depends_on_all {
            entry = entry.only_if(Compare {
                range: keys::prefixed(keys::DEFINITIONS),
                operator: CompareOperator::Less,
                target: CompareTarget::Mod(self.state.revision().next()),
            });
        }
        for (name, written) in &self.written {
            let key = keys::definition(name);
            entry = entry.if_unchanged(key.clone());
            entry = match written {
                Some(new) => entry.put(key, encode_definition(new)),
                None => entry.delete(key),
            };
        }
        entry
    }
}

impl State {
    /// The definition with this name.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn definition(&self, name: &str) -> Result<Option<Definition>, Error> {
        self.find(keys::definition(name))?.as_ref().map(definition_of).transpose()
    }

    /// All definitions, by name.
    pub fn definitions(&self) -> impl Iterator<Item = Result<Definition, Error>> + use<> {
        self.scan(keys::prefixed(keys::DEFINITIONS)).map(|found| definition_of(&found?))
    }

    /// Makes all changes of `edit` at once, or none if it fails. If the receipt shows that they were made, the result is the default.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn change_definitions<T: Default, E>(
        &self,
        edit: impl FnOnce(&mut DefinitionDraft) -> Result<T, E>,
        only_of: Option<&str>,
        receipt: Receipt,
        now: Now,
    ) -> Result<Decision<Result<T, E>>, Error> {
        if self.gateway_of(receipt, now.time_ms)?.is_some() {
            return Ok(Decision::Done(Ok(T::default())));
        }
        let mut draft = DefinitionDraft::new(self.clone(), only_of);
        let result = edit(&mut draft);
        if result.is_err() || draft.written.is_empty() && !draft.needs_receipt {
            return Ok(Decision::Done(result));
        }
        Ok(Decision::Propose(draft.into_entry(receipt, now), result))
    }

    /// Leaves a definition to the administrators, unless it is no longer as `seen`.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn disown_definition(&self, seen: &Definition) -> Result<Decision<()>, Error> {
        if self.definition(&seen.name)?.as_ref() != Some(seen) {
            return Ok(Decision::Done(()));
        }
        let record = encode_definition(&Definition { owner: String::new(), ..seen.clone() });
        Ok(Decision::Propose(Entry::putting(self, keys::definition(&seen.name), record), ()))
    }

    /// Creates a definition as it was, unless its name is taken.
    ///
    /// # Errors
    /// The state cannot be read.
    pub fn restore_definition(&self, saved: &Definition) -> Result<Decision<()>, Error> {
        let key = keys::definition(&saved.name);
        Ok(match self.find(key.clone())? {
            Some(_) => Decision::Done(()),
            None => Decision::Propose(Entry::putting(self, key, encode_definition(saved)), ()),
        })
    }
}

pub(crate) fn definition_of(found: &KeyValue) -> Result<Definition, Error> {
    let name = str::from_utf8(&found.key[1..]).map_err(|error| damaged(found, &error))?;
    Ok(Definition { name: name.to_owned(), ..decoded(found, decode_definition)? })
}
