//! Requests about settings, quotas, upgrades and credentials.

use serde::{Deserialize, Serialize};

use super::TypedRequest;
use crate::activity::LoadSources;
use crate::authority::CertificateList;
use crate::last_use::TrackedTree;
use crate::settings::{ClusterSettings, RateLimits};
use crate::sign_in::{TokenHash, TokenRecord};
use crate::{ClientIdentity, FeatureLevel, InodeId, IssuedIdentity, QuotaLimits};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetSettings;

impl TypedRequest for GetSettings {
    type Reply = ClusterSettings;
}

/// Sets or removes a quota. A cluster has at most [`QUOTAS_MAX`](crate::QUOTAS_MAX).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetQuota {
    pub dir: InodeId,
    /// Its limits; `None` removes the quota.
    pub limits: Option<QuotaLimits>,
}

impl TypedRequest for SetQuota {
    type Reply = ();
}

/// Sets or removes the policy on use of a directory. It needs [`LAST_USE`](crate::LAST_USE).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetUsePolicy {
    pub dir: InodeId,
    pub policy: Option<crate::last_use::UsePolicy>,
}

impl TypedRequest for SetUsePolicy {
    type Reply = ();
}

/// Returns all directories with a policy on use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListTrackedTrees;

impl TypedRequest for ListTrackedTrees {
    type Reply = Vec<TrackedTree>;
}

/// Raises the feature level of the cluster. Idempotent. Refused with `Unsupported` unless every
/// registered process supports the new level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RaiseLevel {
    pub level: FeatureLevel,
}

impl TypedRequest for RaiseLevel {
    type Reply = ();
}

/// Returns all identities, in any order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListIdentities;

impl TypedRequest for ListIdentities {
    type Reply = Vec<IssuedIdentity>;
}

/// Issues a credential. A cluster has at most [`IDENTITIES_MAX`](crate::IDENTITIES_MAX) identities.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueIdentity {
    /// The identity. The registry chooses its serial number.
    pub identity: ClientIdentity,
}

impl TypedRequest for IssueIdentity {
    type Reply = ClientIdentity;
}

/// Renews the credential of a restricted client. Refused with `NotFound` if it is revoked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewIdentity {
    /// The identity with its old serial number and its new expiry.
    pub identity: ClientIdentity,
}

impl TypedRequest for RenewIdentity {
    type Reply = ClientIdentity;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeIdentity {
    pub name: String,
}

impl TypedRequest for RevokeIdentity {
    type Reply = ();
}

/// Returns the part of its identity's rate limits that a restricted client may use.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetRateAllowance {
    /// The random id of the client.
    pub client: u64,
    /// The rates that it used recently; `None` where it was throttled.
    pub demand: RateLimits,
}

impl TypedRequest for GetRateAllowance {
    type Reply = RateLimits;
}

/// Returns the certificates in use, and the revocations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListCertificates;

impl TypedRequest for ListCertificates {
    type Reply = CertificateList;
}

/// Registers a token as a sign-in code for the dashboard, with the role of the caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueSignInCode(pub TokenHash);

impl TypedRequest for IssueSignInCode {
    type Reply = TokenRecord;
}

/// Ends a dashboard session. Idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignOut(pub TokenHash);

impl TypedRequest for SignOut {
    type Reply = ();
}

/// Returns what a token grants. Linearizable. Refused with `NotFound` unless the token is valid.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VerifyToken(pub TokenHash);

impl TypedRequest for VerifyToken {
    type Reply = TokenRecord;
}

/// Registers a token that may read metrics. Refused with `Exists` if the name is taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct IssueMetricsToken {
    /// The name by which operators refer to it.
    pub name: String,
    pub token: TokenHash,
}

impl TypedRequest for IssueMetricsToken {
    type Reply = TokenRecord;
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokeMetricsToken(pub String);

impl TypedRequest for RevokeMetricsToken {
    type Reply = ();
}

/// Returns all metrics tokens, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListMetricsTokens;

impl TypedRequest for ListMetricsTokens {
    type Reply = Vec<TokenRecord>;
}

/// Asks who causes the load. The answer is `None` until the leader has heard from the servers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GetLoadSources;

impl TypedRequest for GetLoadSources {
    type Reply = Option<LoadSources>;
}
