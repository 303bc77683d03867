//! Answers the queries about a directory whose replies depend on the disks of the cluster.
//!
//! The shard itself knows only `Directory`, with the policies as they were set. A redundancy policy
//! is nothing that a client of 0.3.0 can decode, and the kernel client cannot choose forms for it.

use eggs_cluster::KnownCluster;
use eggs_proto::redundancy::ExtentForms;
use eggs_proto::shard::{
    DescribeDirectory, DirectoryInfo, GetForms, GetPolicies, LeaseDetail, LeaseRequest, ShardQuery,
    ShardReply, ShardRequest,
};
use eggs_proto::{InodeId, Policy, PolicyKind, PolicySet, SHARED_DOMAINS};

/// Returns true if a client of 0.3.0 may be asking for a lease of the root. That lease must not say
/// that the root has no policy, or the client would use the schemes that are built into it.
pub(super) fn may_be_shown_schemes(wanted: &LeaseRequest) -> bool {
    let is_old_detail = matches!(
        wanted.detail,
        LeaseDetail::Attributes | LeaseDetail::Extents
    );
    wanted.dir == InodeId::ROOT && is_old_detail
}

/// How a client wants to see the extent policy of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PolicyView {
    AsSet,
    /// Schemes with one block in each failure domain.
    Schemes,
    Forms,
}

impl PolicyView {
    /// Turns a query about the policies of a directory into `Directory`.
    pub(super) fn take_from(request: &mut ShardRequest) -> Self {
        let ShardRequest::Query { query, .. } = request else {
            return Self::AsSet;
        };
        let (dir, view) = match *query {
            ShardQuery::Directory(DescribeDirectory { dir }) => (dir, Self::Schemes),
            ShardQuery::Policies(GetPolicies { dir }) => (dir, Self::AsSet),
            ShardQuery::Forms(GetForms { dir }) => (dir, Self::Forms),
            _ => return Self::AsSet,
        };
        *query = ShardQuery::Directory(DescribeDirectory { dir });
        view
    }

    pub(super) fn show(self, cluster: &KnownCluster, mut info: DirectoryInfo) -> ShardReply {
        let level = cluster.map.level;
        match self {
            Self::AsSet => {}
            Self::Schemes => {
                let has_none = info
                    .policies
                    .iter()
                    .all(|it| it.kind() != PolicyKind::Extent);
                let is_root = info.parent == info.attributes.inode;
                if has_none && is_root && level.permits(&SHARED_DOMAINS) {
                    info.policies.push(Policy::Redundancy(Default::default()));
                    info.policies.sort_by_key(Policy::kind);
                }
                for policy in &mut info.policies {
                    if let Policy::Redundancy(redundancy) = policy {
                        *policy = Policy::Extent(redundancy.to_schemes(cluster.topology()));
                    }
                }
            }
            Self::Forms => {
                // A replica may learn of the level a moment after the client.
                let level = level.max(SHARED_DOMAINS.since);
                let set = PolicySet::resolve(info.policies, level, cluster.topology());
                let space = set.usable_space(cluster.topology());
                let rows = set.forms;
                return ShardReply::Forms(ExtentForms { rows, space });
            }
        }
        ShardReply::Directory(info)
    }
}
