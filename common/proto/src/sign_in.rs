//! Proof of identity for the dashboard: codes that `eggscli sign-in` prints, and sessions.
//!
//! A token is text that a browser can carry: role, time of expiry, a random number, and an
//! HMAC-SHA256 over them with the secret of the role. Every registry process can check it, and none
//! has to store it.

use subtle::ConstantTimeEq as _;

use crate::Time;
use crate::hello::Secret;

/// How long a code can be used, in milliseconds.
pub const SIGN_IN_CODE_MS: u64 = 10 * 60_000;
/// How long a session lasts, in milliseconds.
pub const SESSION_MS: u64 = 12 * 3_600_000;
/// Bytes of the HMAC that a token has.
const PROOF_BYTES: usize = 16;

/// What a person may do on the dashboard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DashboardRole {
    /// Has the client secret: may read and change files and policies.
    User,
    /// Has the cluster secret: may also change the state of disks.
    Operator,
}

/// What a token is good for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TokenKind {
    /// Starts a session, once.
    Code,
    /// Accompanies each request of a browser.
    Session,
}

/// A verified or new token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DashboardToken {
    /// What its owner may do.
    pub role: DashboardRole,
    /// It is refused from this time on.
    pub expires: Time,
    /// Distinguishes tokens; random.
    pub nonce: u64,
}

/// Why a token is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadToken {
    /// It has another form, or its proof is wrong.
    #[error("it was not made with the secret of this cluster")]
    Forged,
    /// Its time is over, or the clocks of two hosts differ.
    #[error("its time is over, or the clocks of the hosts differ")]
    Expired,
}

impl TokenKind {
    const fn label(self) -> &'static [u8] {
        match self {
            Self::Code => b"eggsfs sign-in code v1",
            Self::Session => b"eggsfs dashboard session v1",
        }
    }

    const fn lifetime_ms(self) -> u64 {
        match self {
            Self::Code => SIGN_IN_CODE_MS,
            Self::Session => SESSION_MS,
        }
    }
}

impl DashboardToken {
    /// Returns a token that begins now.
    pub const fn new(role: DashboardRole, kind: TokenKind, now: Time, nonce: u64) -> Self {
        let expires = Time(now.0.saturating_add(kind.lifetime_ms()));
        Self {
            role,
            expires,
            nonce,
        }
    }

    /// Returns the text of the token. `secret` is that of the role.
    pub fn sign(&self, kind: TokenKind, secret: &Secret) -> String {
        let proof = self.proof(kind, secret);
        format!("{}.{:032x}", self.content(), u128::from_be_bytes(proof))
    }

    /// Checks the text of a token. A server passes the cluster secret.
    pub fn verify(
        kind: TokenKind,
        text: &str,
        cluster_secret: &Secret,
        now: Time,
    ) -> Result<Self, BadToken> {
        let (token, proof) = Self::parse(text.trim()).ok_or(BadToken::Forged)?;
        let secret = match token.role {
            DashboardRole::User => cluster_secret.derive_client(),
            DashboardRole::Operator => cluster_secret.clone(),
        };
        if !bool::from(token.proof(kind, &secret).ct_eq(&proof)) {
            return Err(BadToken::Forged);
        }
        let latest = now.0.saturating_add(2 * kind.lifetime_ms());
        if token.expires <= now || token.expires.0 > latest {
            return Err(BadToken::Expired);
        }
        Ok(token)
    }

    fn content(&self) -> String {
        let role = match self.role {
            DashboardRole::User => "user",
            DashboardRole::Operator => "operator",
        };
        format!("{role}.{:x}.{:016x}", self.expires.0, self.nonce)
    }

    fn proof(&self, kind: TokenKind, secret: &Secret) -> [u8; PROOF_BYTES] {
        let whole = secret.mac(&[kind.label(), self.content().as_bytes()]);
        let mut proof = [0; PROOF_BYTES];
        proof.copy_from_slice(&whole[..PROOF_BYTES]);
        proof
    }

    /// Splits a text into the token and its proof.
    fn parse(text: &str) -> Option<(Self, [u8; PROOF_BYTES])> {
        let mut parts = text.split('.');
        let role = match parts.next()? {
            "user" => DashboardRole::User,
            "operator" => DashboardRole::Operator,
            _ => return None,
        };
        let expires = Time(u64::from_str_radix(parts.next()?, 16).ok()?);
        let nonce = u64::from_str_radix(parts.next()?, 16).ok()?;
        let proof = u128::from_str_radix(parts.next()?, 16).ok()?.to_be_bytes();
        let token = Self {
            role,
            expires,
            nonce,
        };
        parts.next().is_none().then_some((token, proof))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Time = Time(1_800_000_000_000);

    #[test]
    fn a_secret_gives_its_own_role_only() {
        let cluster = Secret::new([7; 32]);
        let client = cluster.derive_client();
        let check = |text: &str| DashboardToken::verify(TokenKind::Code, text, &cluster, NOW);
        let user = DashboardToken::new(DashboardRole::User, TokenKind::Code, NOW, 5);
        assert_eq!(check(&user.sign(TokenKind::Code, &client)), Ok(user));
        let operator = DashboardToken::new(DashboardRole::Operator, TokenKind::Code, NOW, 5);
        let text = operator.sign(TokenKind::Code, &cluster);
        assert_eq!(check(&format!(" {text}\n")), Ok(operator));
        // The client secret makes no operator, neither by signing nor by changing the text.
        assert_eq!(
            check(&operator.sign(TokenKind::Code, &client)),
            Err(BadToken::Forged)
        );
        let raised = user.sign(TokenKind::Code, &client);
        assert_eq!(
            check(&raised.replace("user", "operator")),
            Err(BadToken::Forged)
        );
    }

    #[test]
    fn a_restricted_client_cannot_sign_in() {
        let cluster = Secret::new([7; 32]);
        let identity = crate::ClientIdentity {
            name: "a".into(),
            serial: 1,
            roots: Vec::new(),
            uids: Vec::new(),
            gids: Vec::new(),
            renewal: crate::RenewalRule::ByOperator,
            expires: Time(u64::MAX),
        };
        let secret = cluster.derive_identity(&identity);
        for role in [DashboardRole::User, DashboardRole::Operator] {
            let token = DashboardToken::new(role, TokenKind::Session, NOW, 5);
            let text = token.sign(TokenKind::Session, &secret);
            let verified = DashboardToken::verify(TokenKind::Session, &text, &cluster, NOW);
            assert_eq!(verified, Err(BadToken::Forged));
        }
    }

    #[test]
    fn a_token_is_good_for_one_purpose_and_time() {
        let secret = Secret::new([7; 32]);
        let token = DashboardToken::new(DashboardRole::Operator, TokenKind::Code, NOW, 1);
        let text = token.sign(TokenKind::Code, &secret);
        let at = |kind, ms| DashboardToken::verify(kind, &text, &secret, Time(ms));
        assert_eq!(at(TokenKind::Session, NOW.0), Err(BadToken::Forged));
        assert_eq!(
            at(TokenKind::Code, NOW.0 + SIGN_IN_CODE_MS - 1),
            Ok(token),
            "the last moment"
        );
        assert_eq!(
            at(TokenKind::Code, NOW.0 + SIGN_IN_CODE_MS),
            Err(BadToken::Expired)
        );
        // A code cannot be made for next year.
        assert_eq!(
            at(TokenKind::Code, NOW.0 - 2 * SIGN_IN_CODE_MS),
            Err(BadToken::Expired)
        );
    }

    #[test]
    fn every_changed_letter_is_noticed() {
        let secret = Secret::new([7; 32]);
        let token = DashboardToken::new(DashboardRole::User, TokenKind::Session, NOW, 99);
        let text = token.sign(TokenKind::Session, &secret.derive_client());
        for at in 0..text.len() {
            let mut changed = text.clone().into_bytes();
            changed[at] = if changed[at] == b'1' { b'2' } else { b'1' };
            let changed = String::from_utf8(changed).unwrap();
            let checked = DashboardToken::verify(TokenKind::Session, &changed, &secret, NOW);
            assert!(checked.is_err(), "{changed}");
        }
        for nonsense in ["", ".", "user", "user.1.2.3.4", "user.-1.2.3", "é"] {
            let checked = DashboardToken::verify(TokenKind::Session, nonsense, &secret, NOW);
            assert_eq!(checked, Err(BadToken::Forged), "{nonsense}");
        }
    }
}
