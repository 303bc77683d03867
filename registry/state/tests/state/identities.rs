//! Client identities: serial numbers, revocation and limits.

use eggs_proto::registry::{IssueIdentity, RegistryReply, RenewIdentity, RevokeIdentity};
use eggs_proto::{
    AccessRight, CallError, ClientIdentity, IdentityRoot, InodeId, Refusal, RenewalRule, Time,
};
use eggs_registry_state::{RegistryCommand, RegistryOutcome, client_identities, client_identity};

use crate::support::Registry;

const DAY_MS: u64 = 24 * 3600 * 1000;

fn issue(registry: &mut Registry, name: &str, days: u64) -> RegistryOutcome {
    let expires = Time(registry.clock).plus_ms(days * DAY_MS);
    let identity = ClientIdentity {
        name: name.into(),
        serial: 0,
        roots: vec![IdentityRoot {
            dir: InodeId::ROOT,
            right: AccessRight::Read,
        }],
        uids: Vec::new(),
        gids: Vec::new(),
        renewal: RenewalRule::ByOperator,
        expires,
    };
    registry.command(&RegistryCommand::from(IssueIdentity { identity }))
}

fn revoke(registry: &mut Registry, name: &str) -> RegistryOutcome {
    let name = name.into();
    registry.command(&RegistryCommand::from(RevokeIdentity { name }))
}

fn serial(outcome: RegistryOutcome) -> u64 {
    match outcome {
        Ok(RegistryReply::Issued(identity)) => identity.serial,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_revocation_ends_all_earlier_credentials_and_no_later_one() {
    let mut registry = Registry::new();
    let first = serial(issue(&mut registry, "a", 1));
    let second = serial(issue(&mut registry, "a", 1));
    assert!(second > first, "in the same millisecond");
    let known = client_identity(&registry.store, "a").unwrap().unwrap();
    assert!(first >= known.valid_from && !known.is_revoked());
    let epoch = registry.epoch();
    assert_eq!(revoke(&mut registry, "a"), Ok(RegistryReply::Done));
    assert!(registry.epoch() > epoch, "servers fetch the list");
    let known = client_identity(&registry.store, "a").unwrap().unwrap();
    assert!(second < known.valid_from && known.is_revoked());
    let third = serial(issue(&mut registry, "a", 1));
    let known = client_identity(&registry.store, "a").unwrap().unwrap();
    assert!(third >= known.valid_from && second < known.valid_from);
    let unknown = revoke(&mut registry, "b");
    assert_eq!(unknown, Err(CallError::Refused(Refusal::NotFound)));
}

#[test]
fn a_revocation_is_remembered_until_the_longest_credential_has_expired() {
    let mut registry = Registry::new();
    issue(&mut registry, "a", 365).unwrap();
    issue(&mut registry, "a", 1).unwrap();
    revoke(&mut registry, "a").unwrap();
    let count = |registry: &Registry| client_identities(&registry.store).unwrap().len();
    registry.clock += 100 * DAY_MS;
    issue(&mut registry, "b", 1).unwrap();
    assert_eq!(count(&registry), 2);
    registry.clock += 300 * DAY_MS;
    issue(&mut registry, "c", 1).unwrap();
    assert_eq!(count(&registry), 1, "all others are over");
}

#[test]
fn a_revoked_client_gets_no_other_credential() {
    let mut registry = Registry::new();
    let Ok(RegistryReply::Issued(old)) = issue(&mut registry, "a", 1) else {
        panic!("not issued");
    };
    let renew = |registry: &mut Registry, old: &ClientIdentity| {
        let identity = old.clone();
        registry.command(&RegistryCommand::from(RenewIdentity { identity }))
    };
    let new = serial(renew(&mut registry, &old));
    assert!(new > old.serial);
    revoke(&mut registry, "a").unwrap();
    for serial in [old.serial, new] {
        let old = ClientIdentity {
            serial,
            ..old.clone()
        };
        let refused = renew(&mut registry, &old);
        assert_eq!(refused, Err(CallError::Refused(Refusal::NotFound)));
    }
}

#[test]
fn a_malformed_identity_is_refused() {
    let mut registry = Registry::new();
    assert!(issue(&mut registry, "a b", 1).is_err());
    assert!(client_identities(&registry.store).unwrap().is_empty());
}
