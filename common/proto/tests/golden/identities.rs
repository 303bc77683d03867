//! The rights of restricted clients, and the verdicts on them.

use eggs_proto::*;
use expect_test::expect;

use crate::{bytes_of, hex};

#[test]
fn identities_are_pinned() {
    pin!(
        AccessRight[Read, Write],
        [AccessRight::Read, AccessRight::Write],
        expect![[r#"
            Read 00
            Write 01
        "#]]
    );
    pin!(
        RenewalRule[ByOperator, ByClient],
        [RenewalRule::ByOperator, RenewalRule::ByClient],
        expect![[r#"
            ByOperator 00
            ByClient 01
        "#]]
    );
    pin!(
        AdmissionVerdict[Accepted, Expired, Revoked, NotReady, Unsupported],
        [
            AdmissionVerdict::Accepted,
            AdmissionVerdict::Expired,
            AdmissionVerdict::Revoked,
            AdmissionVerdict::NotReady,
            AdmissionVerdict::Unsupported,
        ],
        expect![[r#"
            Accepted 00
            Expired 01
            Revoked 02
            NotReady 03
            Unsupported 04
        "#]]
    );
    pin!(
        AccessProblem[Outside, User, Request],
        [AccessProblem::Outside, AccessProblem::User(3), AccessProblem::Request],
        expect![[r#"
            Outside 00
            User 0103
            Request 02
        "#]]
    );
}
