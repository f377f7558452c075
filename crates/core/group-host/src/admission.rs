//! Which commands a node proposes while a disk is nearly full.

use synod_access::adds_data;
use synod_mvcc::{Command, Txn, TxnOperation};

/// Which commands a node proposes to a group.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum Admission {
    /// All.
    #[default]
    Everything,
    /// Those that add no data, and transactions that delete a key. Services record a deletion with puts beside it.
    Deletions,
    /// Those that add no data.
    NothingNew,
}

impl Admission {
    pub(crate) fn admits(self, command: &Command) -> bool {
        match (self, command) {
            (Self::Everything, _) => true,
            (Self::Deletions, Command::Txn(txn)) if deletes(txn) => true,
            (Self::Deletions | Self::NothingNew, _) => !adds_data(command),
        }
    }
}

fn deletes(txn: &Txn) -> bool {
    txn.success.iter().any(|operation| match operation {
        TxnOperation::Delete(_) | TxnOperation::Move(_) => true,
        TxnOperation::Txn(nested) => deletes(nested),
        TxnOperation::Range(_) | TxnOperation::Put(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use synod_mvcc::{Delete, KeyRange, Put};

    #[test]
    fn only_services_may_put_beside_a_deletion() {
        let put = TxnOperation::Put(Put::default());
        let delete = TxnOperation::Delete(Delete {
            range: KeyRange::single("key".into()),
            want_previous: false,
        });
        let admitted = |success| {
            let command = Command::Txn(Txn { success, ..Txn::default() });
            [Admission::Everything, Admission::Deletions, Admission::NothingNew]
                .map(|it| it.admits(&command))
        };
        assert_eq!(admitted(vec![put.clone()]), [true, false, false]);
        assert_eq!(admitted(vec![put, delete.clone()]), [true, true, false]);
        assert_eq!(admitted(vec![delete]), [true, true, true]);
    }
}
