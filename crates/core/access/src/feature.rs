//! What a node may propose, send or store only once the previous release has left the cluster.

use crate::Status;

/// The oldest cluster version at which this release serves. A start raises older data to it.
pub const CLUSTER_VERSION_MIN: u32 = 5;

/// Something that the previous release cannot read, or would mishandle. Check it where it is
/// proposed, never where it is applied: groups have no common order.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Feature {
    /// Ids of commits that expire without a lease.
    CommitIdExpiry,
    /// The period of grace for old data after downtime.
    GracePeriod,
    /// The expiry of abandoned uploads.
    UploadExpiry,
    /// Partial restores that are conditional on what exists.
    GuardedRestore,
    /// The command that raises the revision before an import.
    RevisionFloor,
    /// One stream for all calls to a service of a member.
    SharedCalls,
    /// Settings of topics, buckets and tables that are stored only to be reported back, and the newer versions of Kafka's calls.
    ReportedSettings,
    /// Bucket policies with tags, the delimiter, or every resource.
    PolicyElements,
    /// The index by which a bucket counts shared bytes once, and uploads that become encrypted after their start.
    SharedBytes,
    /// The channel of a feed's creator, in the feed's record.
    FeedChannel,
    /// Streams of tables that count in their quota, and have sequence numbers of their own.
    ScopedStreams,
    /// Offsets in commits that name the incarnation of their topic.
    OffsetTopicId,
    /// Stored views in PostgreSQL's dialect, their renames, and changes of several definitions at once.
    PostgresViews,
    /// A `COPY` that replaces its output.
    ReplacedOutput,
    /// Backups without the contents of some buckets and topics.
    SkippedInBackups,
    /// The question where a member's logs end, by which survivors are compared.
    LogEnds,
}

impl Feature {
    /// The cluster version that brings it.
    #[must_use]
    pub const fn cluster_version(self) -> u32 {
        match self {
            Self::CommitIdExpiry
            | Self::GracePeriod
            | Self::UploadExpiry
            | Self::GuardedRestore
            | Self::RevisionFloor
            | Self::SharedCalls
            | Self::ReportedSettings
            | Self::PolicyElements
            | Self::SharedBytes
            | Self::FeedChannel
            | Self::ScopedStreams
            | Self::OffsetTopicId
            | Self::PostgresViews
            | Self::ReplacedOutput
            | Self::SkippedInBackups
            | Self::LogEnds => after_the_minimum::<6>(),
        }
    }
}

/// Fails the build of a release whose minimum has reached `VERSION`, until it deletes the features
/// of that version and their checks.
const fn after_the_minimum<const VERSION: u32>() -> u32 {
    const { assert!(VERSION > CLUSTER_VERSION_MIN, "every cluster has this feature") };
    VERSION
}

impl Status {
    /// Whether the member has adopted the cluster version that brings `feature`.
    #[must_use]
    pub const fn supports(&self, feature: Feature) -> bool {
        self.cluster_version >= feature.cluster_version()
    }
}
