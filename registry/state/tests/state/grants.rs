//! Sign-in codes, sessions and tokens for metrics.

use eggs_proto::sign_in::DashboardRole::{Operator, User};
use eggs_proto::sign_in::{
    CodeExchange, METRICS_TOKENS_MAX, SESSION_MS, SESSIONS_MAX, SIGN_IN_CODE_MS, TokenHash,
    TokenKind,
};
use eggs_proto::{CallError, Refusal, Time};
use eggs_registry_state::{RegistryCommand, RegistryOutcome, TokenChange, token_record};

use crate::support::Registry;

const NOT_FOUND: RegistryOutcome = Err(CallError::Refused(Refusal::NotFound));

fn change(registry: &mut Registry, change: TokenChange) -> RegistryOutcome {
    registry.clock += 10;
    registry.command(&RegistryCommand::ChangeTokens(change))
}

/// The holder is the part of the token before its dash.
fn issue(registry: &mut Registry, token: &str, kind: TokenKind) -> RegistryOutcome {
    let holder = token.split('-').next().unwrap().to_owned();
    let token = TokenHash::of_token(token);
    change(
        registry,
        TokenChange::Issue {
            enrolled: Time(0),
            token,
            kind,
            holder,
        },
    )
}

fn sign_in(registry: &mut Registry, tokens: [&str; 2]) -> RegistryOutcome {
    let [code, session] = tokens.map(TokenHash::of_token);
    change(
        registry,
        TokenChange::SignIn(CodeExchange { code, session }),
    )
}

fn kind_of(registry: &Registry, token: &str) -> Option<TokenKind> {
    let grant = token_record(
        &registry.store,
        TokenHash::of_token(token),
        Time(registry.clock),
    );
    grant.unwrap().map(|grant| grant.kind)
}

fn metrics(name: &str) -> TokenKind {
    TokenKind::Metrics { name: name.into() }
}

#[test]
fn a_code_starts_one_session_and_both_expire() {
    let registry = &mut Registry::new();
    registry.clock += 2 * SESSION_MS;
    issue(registry, "code", TokenKind::Code(User)).unwrap();
    issue(registry, "late", TokenKind::Code(User)).unwrap();
    issue(registry, "metrics", metrics("a")).unwrap();
    sign_in(registry, ["code", "session"]).unwrap();
    for token in ["code", "session", "metrics", "unknown"] {
        assert_eq!(sign_in(registry, [token, "second"]), NOT_FOUND, "{token}");
    }
    assert!(issue(registry, "session", TokenKind::Code(User)).is_err());
    registry.clock += SIGN_IN_CODE_MS;
    assert_eq!(sign_in(registry, ["late", "second"]), NOT_FOUND);
    assert_eq!(kind_of(registry, "session"), Some(TokenKind::Session(User)));
    for clock in [registry.clock + SESSION_MS, registry.clock - SESSION_MS] {
        registry.clock = clock;
        assert_eq!(kind_of(registry, "session"), None);
        assert_eq!(kind_of(registry, "metrics"), Some(metrics("a")));
    }
}

#[test]
fn a_flood_of_sessions_displaces_only_those_of_its_holder() {
    let registry = &mut Registry::new();
    issue(registry, "a-operator", TokenKind::Session(Operator)).unwrap();
    issue(registry, "b-0", TokenKind::Session(User)).unwrap();
    for number in 0..SESSIONS_MAX {
        issue(registry, &format!("a-{number}"), TokenKind::Session(User)).unwrap();
    }
    let left = ["a-operator", "b-0", "a-0", "a-1"].map(|token| kind_of(registry, token).is_some());
    assert_eq!(left, [true, true, false, true]);
}

#[test]
fn revoking_a_holder_ends_its_sessions_and_codes() {
    let registry = &mut Registry::new();
    for code in ["client-used", "client-unused", "b-unused"] {
        issue(registry, code, TokenKind::Code(Operator)).unwrap();
    }
    issue(registry, "client-metrics", metrics("a")).unwrap();
    sign_in(registry, ["client-used", "session"]).unwrap();
    let revoke = eggs_proto::authority::CertificateChange::Revoke {
        name: "client".into(),
        now: Time(0),
    };
    registry.command(&RegistryCommand::from(revoke)).unwrap();
    assert!(issue(registry, "client-late", TokenKind::Code(User)).is_err());
    let tokens = ["session", "client-unused", "b-unused", "client-metrics"];
    let left = tokens.map(|token| kind_of(registry, token).is_some());
    assert_eq!(left, [false, false, true, true]);
}

#[test]
fn metrics_tokens_are_bounded_and_end_only_by_revocation() {
    let registry = &mut Registry::new();
    assert!(issue(registry, "new", metrics("a b")).is_err());
    for name in (0..METRICS_TOKENS_MAX).map(|number| number.to_string()) {
        issue(registry, &name, metrics(&name)).unwrap();
    }
    assert!(issue(registry, "new", metrics("new")).is_err());
    change(registry, TokenChange::SignOut(TokenHash::of_token("0"))).unwrap();
    let revoke = TokenChange::RevokeMetricsToken("0".into());
    change(registry, revoke.clone()).unwrap();
    assert_eq!(change(registry, revoke), NOT_FOUND);
    assert_eq!(kind_of(registry, "0"), None);
    let taken = issue(registry, "new", metrics("1"));
    assert_eq!(taken, Err(Refusal::Exists.into()));
    issue(registry, "new", metrics("new")).unwrap();
}
