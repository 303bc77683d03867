//! Sign-in codes, sessions and tokens for metrics (ADR 83).
//!
//! **Invariant:** a code starts at most one session, which has its role and its holder.
//! **Invariant:** a token displaces only one of the same kind and role.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use eggs_machine::{Fault, Store, StoreRead, Stored};
use eggs_proto::registry::RegistryReply;
use eggs_proto::sign_in::{
    CodeExchange, METRICS_TOKENS_MAX, SESSIONS_MAX, TokenHash, TokenKind, TokenRecord,
    is_token_name,
};
use eggs_proto::{InvalidArgument, Refusal, Time};
use serde::{Deserialize, Serialize};

use crate::tables::{self, TOKENS};
use crate::transaction::{CommandError, Transaction};

/// A code or session ends if the date steps back this far before its start, in milliseconds.
const STEP_BACK_MS_MAX: u64 = 10 * 60_000;

/// A change of the tokens for the dashboard. Append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TokenChange {
    /// Adds a token. The leader has checked that the holder may have this kind.
    Issue {
        token: TokenHash,
        kind: TokenKind,
        /// The name of the credential that asks for it.
        holder: String,
        /// When that credential was enrolled. A revoked one stays connected for a moment.
        enrolled: Time,
    },
    SignIn(CodeExchange),
    SignOut(TokenHash),
    RevokeMetricsToken(String),
}

#[derive(Serialize, Deserialize)]
struct StoredToken(TokenRecord);

impl Stored for StoredToken {
    const WHAT: &'static str = "registry_tokens";
}

/// Applies a change. Only the registry checks tokens, so the epoch stays.
pub(crate) fn change_tokens(
    tx: &mut Transaction<'_>,
    change: TokenChange,
) -> Result<RegistryReply, CommandError> {
    match change {
        TokenChange::Issue {
            token,
            kind,
            holder,
            enrolled,
        } => match super::read_revocations(tx.store)?.get(&holder) {
            Some(before) if enrolled < *before => Err(Refusal::Forbidden.into()),
            Some(_) | None => issue_token(tx, token, kind, holder),
        },
        TokenChange::SignIn(CodeExchange { code, session }) => {
            let grant = token_record(tx.store, code, tx.now)?.ok_or(Refusal::NotFound)?;
            let TokenKind::Code(role) = grant.kind else {
                return Err(Refusal::NotFound.into());
            };
            let reply = issue_token(tx, session, TokenKind::Session(role), grant.holder)?;
            tables::remove(tx.store, TOKENS, code);
            Ok(reply)
        }
        TokenChange::SignOut(session) => {
            let known: Option<StoredToken> = tables::get(tx.store, TOKENS, session)?;
            if known.is_some_and(|known| matches!(known.0.kind, TokenKind::Session(_))) {
                tables::remove(tx.store, TOKENS, session);
            }
            Ok(RegistryReply::Done)
        }
        TokenChange::RevokeMetricsToken(name) => {
            let kind = TokenKind::Metrics { name };
            let named = find_tokens(tx.store, |grant| grant.kind == kind)?;
            let (token, _) = named.first().ok_or(Refusal::NotFound)?;
            tables::remove(tx.store, TOKENS, *token);
            Ok(RegistryReply::Done)
        }
    }
}

/// Returns false if the token has expired, or if clocks were far ahead when it was issued.
fn is_valid(grant: &TokenRecord, now: Time) -> bool {
    let is_current = |end| now < end && grant.issued <= now.plus_ms(STEP_BACK_MS_MAX);
    grant.expires_at().is_none_or(is_current)
}

fn issue_token(
    tx: &mut Transaction<'_>,
    token: TokenHash,
    kind: TokenKind,
    holder: String,
) -> Result<RegistryReply, CommandError> {
    let issued = tx.now;
    if token_record(tx.store, token, issued)?.is_some() {
        return Err(Refusal::Exists.into());
    }
    match &kind {
        TokenKind::Code(_) | TokenKind::Session(_) => make_room(tx.store, &kind, issued)?,
        TokenKind::Metrics { name } => {
            let others = metrics_tokens(tx.store)?;
            if !is_token_name(name) {
                return Err(Refusal::Invalid(InvalidArgument::Range).into());
            }
            if others.iter().any(|other| other.kind == kind) {
                return Err(Refusal::Exists.into());
            }
            if others.len() >= METRICS_TOKENS_MAX {
                return Err(Refusal::Invalid(InvalidArgument::List).into());
            }
        }
    }
    let record = StoredToken(TokenRecord {
        kind,
        holder,
        issued,
    });
    tables::put(tx.store, TOKENS, token, &record);
    Ok(RegistryReply::TokenRecord(record.0))
}

/// Removes expired tokens. At the limit, it also removes the oldest of the holder that has most. A
/// refusal would let one holder keep all others out.
fn make_room(store: &mut dyn Store, kind: &TokenKind, now: Time) -> Result<(), Fault> {
    remove_tokens(store, |grant| !is_valid(grant, now))?;
    let alike = find_tokens(store, |grant| grant.kind == *kind)?;
    if alike.len() < SESSIONS_MAX {
        return Ok(());
    }
    let mut counts = BTreeMap::<&String, usize>::new();
    for (_, grant) in &alike {
        *counts.entry(&grant.holder).or_default() += 1;
    }
    let rank = |grant: &TokenRecord| (counts[&grant.holder], Reverse(grant.issued));
    if let Some((token, _)) = alike.iter().max_by_key(|(_, grant)| rank(grant)) {
        tables::remove(store, TOKENS, *token);
    }
    Ok(())
}

/// Ends all sessions and unused codes of some holders. Tokens for metrics stay, because
/// monitoring must outlive the credential that set it up.
pub(super) fn end_sessions(
    store: &mut dyn Store,
    is_ended: impl Fn(&str) -> bool,
) -> Result<(), Fault> {
    remove_tokens(store, |grant| {
        is_ended(&grant.holder) && !is_for_metrics(grant)
    })
}

/// What a token grants at this time.
pub fn token_record(
    store: &dyn StoreRead,
    token: TokenHash,
    now: Time,
) -> Result<Option<TokenRecord>, Fault> {
    let known = tables::get(store, TOKENS, token)?.map(|StoredToken(grant)| grant);
    Ok(known.filter(|grant| is_valid(grant, now)))
}

/// All tokens for metrics, the oldest first.
pub fn metrics_tokens(store: &dyn StoreRead) -> Result<Vec<TokenRecord>, Fault> {
    let mut found = find_tokens(store, is_for_metrics)?;
    found.sort_by_key(|(_, grant)| grant.issued);
    Ok(found.into_iter().map(|(_, grant)| grant).collect())
}

const fn is_for_metrics(grant: &TokenRecord) -> bool {
    matches!(grant.kind, TokenKind::Metrics { .. })
}

fn find_tokens(
    store: &dyn StoreRead,
    is_wanted: impl Fn(&TokenRecord) -> bool,
) -> Result<Vec<(TokenHash, TokenRecord)>, Fault> {
    let all = tables::list(store, TOKENS)?.into_iter();
    let all = all.map(|(token, StoredToken(grant))| (token, grant));
    Ok(all.filter(|(_, grant)| is_wanted(grant)).collect())
}

fn remove_tokens(
    store: &mut dyn Store,
    is_over: impl Fn(&TokenRecord) -> bool,
) -> Result<(), Fault> {
    for (token, _) in find_tokens(store, is_over)? {
        tables::remove(store, TOKENS, token);
    }
    Ok(())
}
