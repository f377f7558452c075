//! What a member decides while its replica lags behind.

use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{Backend, Credentials, Failure, Refused};
use synod_auth::{Caller, Change, Denied, Grant, HashCost, Password, Permission, Resource};
use synod_mvcc::{Command, LeaseId, Put};
use synod_sim_nodes::scripted::{Member, Nodes};
use synod_sim_os::Link;
use tokio::time::sleep;

const LEASE: LeaseId = LeaseId(7);

/// Adds a user who may write the keys that begin with the name.
async fn add_user(member: &Member, name: &str) {
    let role = name.to_owned();
    let resource = Resource::Keys { key: role.clone().into(), range_end: Bytes::new() };
    let grant = Grant { resource, permission: Permission::Write };
    for change in [
        Change::AddRole { name: role.clone() },
        Change::GrantRight { role: role.clone(), grant },
        Change::AddUser { name: name.to_owned(), password: None },
        Change::GrantRole { user: name.to_owned(), role },
    ] {
        member.handle().change_accounts(change, Caller::Node).await.unwrap();
    }
}

async fn propose(member: &Member, user: &str, command: Command) -> Result<(), Failure> {
    let credentials = Credentials { certificate: Some(&Arc::from(user)), token: None };
    let frontend = member.frontend();
    let access = frontend.access_control.admit(frontend.context.clone(), credentials);
    member.on(access.propose(&command)).await?.result.unwrap();
    Ok(())
}

fn attach(name: &'static str) -> Command {
    Command::Put(Put { key: name.into(), lease: LEASE, ..Put::default() })
}

/// Otherwise the lease would take the other's key with it.
#[test]
fn a_key_joins_no_lease_that_has_keys_of_others() {
    Nodes::DEFAULT.run(async |cluster| {
        let [leader, _, lagging] = cluster.members() else { unreachable!() };
        let password =
            Password::hash("secret", HashCost { bcrypt: 4 }, [[1; 16], [2; 16]]).unwrap();
        lagging.handle().change_accounts(Change::Found { password }, Caller::Node).await.unwrap();
        add_user(lagging, "ann").await;
        add_user(lagging, "bob").await;
        let grant = Command::LeaseGrant { lease: LEASE, ttl_seconds: 60, linger_seconds: 0 };
        propose(leader, "ann", grant).await.unwrap();
        sleep(Duration::from_secs(1)).await;

        let link = Link { latency: Duration::from_millis(100), ..Link::default() };
        leader.machine().set_link(lagging.machine(), link);
        propose(leader, "ann", attach("ann")).await.unwrap();
        let refused = propose(lagging, "bob", attach("bob")).await;
        assert_eq!(refused, Err(Failure::Refused(Refused::Denied(Denied::NotPermitted))));
    });
}
