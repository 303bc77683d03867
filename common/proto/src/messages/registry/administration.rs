//! Requests about settings, quotas, upgrades and credentials.

use serde::{Deserialize, Serialize};

use crate::settings::RateLimits;
use crate::sign_in::TokenHash;
use crate::{ClientIdentity, FeatureLevel, InodeId, QuotaLimits};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetSettings;

/// Sets or removes a quota. A cluster has at most [`QUOTAS_MAX`](crate::QUOTAS_MAX).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetQuota {
    pub dir: InodeId,
    /// Its limits; `None` removes the quota.
    pub limits: Option<QuotaLimits>,
}

/// Sets or removes the policy on use of a directory. It needs [`LAST_USE`](crate::LAST_USE).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetUsePolicy {
    pub dir: InodeId,
    pub policy: Option<crate::last_use::UsePolicy>,
}

/// Returns all directories with a policy on use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListTrackedTrees;

/// Raises the feature level of the cluster. Idempotent. Refused with `Unsupported` unless every
/// registered process supports the new level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub level: FeatureLevel,
}

/// Returns all identities, in any order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListIdentities;

/// Issues a credential. A cluster has at most [`IDENTITIES_MAX`](crate::IDENTITIES_MAX) identities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueIdentity {
    /// The identity. The registry chooses its serial number.
    pub identity: ClientIdentity,
}

/// Renews the credential of a restricted client. Refused with `NotFound` if it is revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewIdentity {
    /// The identity with its old serial number and its new expiry.
    pub identity: ClientIdentity,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeIdentity {
    pub name: String,
}

/// Returns the part of its identity's rate limits that a restricted client may use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetRateAllowance {
    /// The random id of the client.
    pub client: u64,
    /// The rates that it used recently; `None` where it was throttled.
    pub demand: RateLimits,
}

/// Returns the certificates in use, and the revocations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListCertificates;

/// Registers a token as a sign-in code for the dashboard, with the role of the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueSignInCode(pub TokenHash);

/// Ends a dashboard session. Idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOut(pub TokenHash);

/// Returns what a token grants. Linearizable. Refused with `NotFound` unless the token is valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyToken(pub TokenHash);

/// Registers a token that may read metrics. Refused with `Exists` if the name is taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueMetricsToken {
    /// The name by which operators refer to it.
    pub name: String,
    pub token: TokenHash,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeMetricsToken(pub String);

/// Returns all metrics tokens, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListMetricsTokens;

/// Asks who causes the load. The answer is `None` until the leader has heard from the servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetLoadSources;
