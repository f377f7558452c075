//! What a point saves, whether it comes from a running cluster or from a stopped member.

use synod_access::{BackupSource, KeySpaceRefusal, KeySpaceSettings, PinnedCluster, PinnedState};
use synod_auth::Accounts;
use synod_catalog::Service;
use synod_consensus::GroupId;
use synod_mvcc::Reader;

const DATA_GROUP_NOT_PINNED: &str =
    "the group has no leader: `synod status` shows which members are down";

/// The state of a group, or why there is none.
pub type GroupState = Result<Box<dyn PinnedState>, String>;

/// The states of one backup.
#[derive(Debug)]
pub struct States {
    /// The cluster.
    pub source: BackupSource,
    /// Whether the cluster had all these states at the same time.
    pub is_one_moment: bool,
    /// The cluster's own keys, or the only key space. There is no backup without them.
    pub origin: KeysState,
    /// The other key spaces.
    pub key_spaces: Vec<KeysState>,
    /// The services, except for files. Those of `source` that are absent count as left out, unless the origin is a key space.
    pub services: Vec<ServiceState>,
    /// The buckets and objects.
    pub files: FilesState,
}

/// A key space.
#[derive(Debug)]
pub struct KeysState {
    /// `None` for the cluster's own.
    pub settings: Option<KeySpaceSettings>,
    /// Its users and roles.
    pub accounts: Accounts,
    /// Its state.
    pub state: GroupState,
}

/// The groups of a service.
#[derive(Debug)]
pub struct ServiceState {
    /// Its declaration.
    pub service: &'static Service,
    /// The id of the service group.
    pub group: GroupId,
    /// The state of that group, without which there is no backup.
    pub state: Result<Reader, String>,
    /// The data groups.
    pub data: Vec<(GroupId, GroupState)>,
}

/// What a backup has of files.
#[derive(Debug)]
pub enum FilesState {
    /// The origin has none.
    None,
    /// The cluster may have some, which are not saved.
    LeftOut,
    /// The state of their group, or why there is none.
    Pinned(Result<Reader, String>),
}

impl KeysState {
    pub(crate) fn group(&self) -> GroupId {
        self.settings.as_ref().map_or(GroupId::DEFAULT, |settings| settings.group)
    }
}

impl States {
    /// A backup of one key space.
    #[must_use]
    pub fn of_key_space(source: BackupSource, origin: KeysState) -> Self {
        Self {
            source,
            is_one_moment: false,
            origin,
            key_spaces: Vec::new(),
            services: Vec::new(),
            files: FilesState::None,
        }
    }

    /// The groups that only some members host.
    pub(crate) fn placed_groups(&self) -> impl Iterator<Item = GroupId> {
        let data = self.services.iter().flat_map(|service| &service.data);
        self.key_spaces.iter().map(KeysState::group).chain(data.map(|(group, _)| *group))
    }
}

impl From<PinnedCluster> for States {
    fn from(pinned: PinnedCluster) -> Self {
        let PinnedCluster { source, is_one_moment, accounts, keys, key_spaces, .. } = pinned;
        let key_spaces = key_spaces.into_iter().map(|key_space| KeysState {
            settings: Some(key_space.settings),
            accounts: key_space.accounts,
            state: key_space.state.ok_or_else(|| KeySpaceRefusal::Unavailable.to_string()),
        });
        let (mut services, mut files) = (Vec::new(), FilesState::None);
        for pinned in pinned.services {
            let (service, state) = (pinned.service, pinned.state.map_err(|it| it.to_string()));
            if service.has_chunks() {
                assert!(matches!(files, FilesState::None), "only the service of files has chunks");
                files = FilesState::Pinned(state);
                continue;
            }
            let found = source.services.iter().find(|(known, _)| *known == service);
            let data = pinned.data.into_iter();
            let data =
                data.map(|(id, it)| (id, it.ok_or_else(|| DATA_GROUP_NOT_PINNED.to_owned())));
            services.push(ServiceState {
                service,
                group: found.expect("the source lists every pinned service").1,
                state,
                data: data.collect(),
            });
        }
        let origin = KeysState { settings: None, accounts, state: Ok(Box::new(keys)) };
        Self { source, is_one_moment, origin, key_spaces: key_spaces.collect(), services, files }
    }
}
