//! The versions of etcd that clients read: that of this member, and that of the cluster.

use synod_access::Member;
use synod_contract::release::SEPARATOR;
pub use synod_contract::release::{ETCD_VERSION, published_release};

/// The version of members whose release names none: they are older than [`published_release`].
const UNNAMED: (u32, u32) = (3, 5);

/// The version whose features all members have. Like etcd's, it has no patch level. Members that
/// have not published their release yet do not count.
pub(crate) fn of_cluster(members: &[Member]) -> String {
    let started = members.iter().filter(|member| !member.release.is_empty());
    let versions = started.map(|member| {
        let named = member.release.split_once(SEPARATOR);
        named.and_then(|(_, version)| minor(version)).unwrap_or(UNNAMED)
    });
    let (major, minor) = versions.chain(minor(ETCD_VERSION)).min().expect("there is this member");
    format!("{major}.{minor}.0")
}

/// The page `/version`: the versions of this member, the cluster and the stored data. As the format of the data is not
/// etcd's, the last one says what the cluster can store.
pub(crate) fn page(members: &[Member]) -> String {
    let cluster = of_cluster(members);
    format!(r#"{{"etcdserver":"{ETCD_VERSION}","etcdcluster":"{cluster}","storage":"{cluster}"}}"#)
}

/// The major and the minor version.
fn minor(version: &str) -> Option<(u32, u32)> {
    let mut parts = version.split('.').map(|part| part.parse().ok());
    Some((parts.next()??, parts.next()??))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn version_of(releases: &[&str]) -> String {
        let member = |release: &&str| Member {
            id: 1,
            name: String::new(),
            peer_urls: Vec::new(),
            client_urls: Vec::new(),
            learner: false,
            release: (*release).to_owned(),
        };
        of_cluster(&releases.iter().map(member).collect::<Vec<_>>())
    }

    #[test]
    fn the_cluster_has_the_version_of_its_oldest_member() {
        let current = published_release("0.1.0");
        assert_eq!(version_of(&[&current, &current, ""]), "3.7.0");
        assert_eq!(version_of(&[&current, "0.1.0", &current]), "3.5.0", "a release without a name");
        assert_eq!(version_of(&[&current, "0.9.0+etcd.3.10.1"]), "3.7.0", "a newer member");
        assert_eq!(version_of(&["0.9.0+etcd.3.6.9", &current]), "3.6.0");
    }
}
