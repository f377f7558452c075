//! Encodes and decodes the commands of leases.

use crate::codec::{command_tag, read_all, read_lease, write_all};
use crate::{Command, LeaseId};
use synod_codec::{DecodeError, Reader, Writer};
use synod_consensus::{Origin, StoreId};

/// Writes a command of leases, beginning with its tag.
pub(crate) fn write_command(writer: &mut Writer, command: &Command) {
    match command {
        Command::LeaseGrant { lease, ttl_seconds, linger_seconds } => {
            assert!(*lease != LeaseId::NONE, "lease 0 means no lease and cannot be granted");
            writer.u8(command_tag::LEASE_GRANT).signed(lease.0).signed(*ttl_seconds);
            writer.varint(u64::from(*linger_seconds));
        }
        Command::LeaseRevoke { lease } => {
            writer.u8(command_tag::LEASE_REVOKE).signed(lease.0);
        }
        Command::LeaseExpire { epoch, granted_through, leases, lingered } => {
            writer.u8(command_tag::LEASE_EXPIRE).varint(*epoch).varint(*granted_through);
            write_leases(writer, leases);
            write_leases(writer, lingered);
        }
        Command::LessorEpoch { claimant } => {
            let Origin { store, incarnation, sequence } = *claimant;
            writer.u8(command_tag::LESSOR_EPOCH).u64(store.0).varint(incarnation).varint(sequence);
        }
        _ => unreachable!("the caller passes only commands of leases"),
    }
}

/// Reads the fields of the command of leases that has this tag.
pub(crate) fn read_command(tag: u8, reader: &mut Reader) -> Result<Command, DecodeError> {
    Ok(match tag {
        command_tag::LEASE_GRANT => read_grant(reader)?,
        command_tag::LEASE_REVOKE => Command::LeaseRevoke { lease: read_lease(reader)? },
        command_tag::LEASE_EXPIRE => Command::LeaseExpire {
            epoch: reader.varint()?,
            granted_through: reader.varint()?,
            leases: read_all(reader, "leases", read_lease)?,
            lingered: read_all(reader, "leases that lingered", read_lease)?,
        },
        command_tag::LESSOR_EPOCH => Command::LessorEpoch { claimant: read_origin(reader)? },
        other => return Err(DecodeError::UnknownTag("command", other.into())),
    })
}

fn write_leases(writer: &mut Writer, leases: &[LeaseId]) {
    write_all(writer, leases, |writer, lease| {
        writer.signed(lease.0);
    });
}

fn read_grant(reader: &mut Reader) -> Result<Command, DecodeError> {
    let lease = read_lease(reader)?;
    if lease == LeaseId::NONE {
        return Err(DecodeError::Invalid("a grant of lease 0, which means no lease"));
    }
    let (ttl_seconds, linger) = (reader.signed()?, reader.varint()?);
    let linger_seconds = u32::try_from(linger)
        .map_err(|_| DecodeError::OverLimit("seconds that a lease lingers", linger))?;
    Ok(Command::LeaseGrant { lease, ttl_seconds, linger_seconds })
}

fn read_origin(reader: &mut Reader) -> Result<Origin, DecodeError> {
    Ok(Origin {
        store: StoreId(reader.u64()?),
        incarnation: reader.varint()?,
        sequence: reader.varint()?,
    })
}
