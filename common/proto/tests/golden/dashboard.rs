//! Messages about access to the dashboard.

use eggs_proto::Time;
use eggs_proto::sign_in::{DashboardRole, TokenKind, TokenRecord};
use expect_test::expect;

use crate::{bytes_of, hex};

pub fn grant() -> TokenRecord {
    TokenRecord {
        kind: TokenKind::Session(DashboardRole::Operator),
        holder: "x".into(),
        issued: Time(2),
    }
}

#[test]
fn token_kinds_are_pinned() {
    pin!(
        TokenKind[Code, Session, Metrics],
        [TokenKind::Code(DashboardRole::User), grant().kind, TokenKind::Metrics { name: "x".into() }],
        expect![[r#"
            Code 0000
            Session 0101
            Metrics 020178
        "#]]
    );
}
