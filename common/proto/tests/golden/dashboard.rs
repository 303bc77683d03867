//! Messages about access to the dashboard.

use eggs_proto::Time;
use eggs_proto::sign_in::{
    CodeExchange, DashboardGrant, DashboardRequest, DashboardRole, TokenHash, TokenKind,
};
use expect_test::expect;

use crate::{bytes_of, hex};

pub fn grant() -> DashboardGrant {
    DashboardGrant {
        kind: TokenKind::Session(DashboardRole::Operator),
        holder: "x".into(),
        issued: Time(2),
    }
}

#[test]
fn dashboard_requests_are_pinned() {
    let (code, session) = (TokenHash([1; 32]), TokenHash([2; 32]));
    pin!(
        DashboardRequest[
            IssueCode, SignIn, SignOut, Verify, IssueMetricsToken, RevokeMetricsToken, MetricsTokens,
        ],
        [
            DashboardRequest::IssueCode(code),
            DashboardRequest::SignIn(CodeExchange { code, session }),
            DashboardRequest::SignOut(session),
            DashboardRequest::Verify(session),
            DashboardRequest::IssueMetricsToken { name: "x".into(), token: code },
            DashboardRequest::RevokeMetricsToken("x".into()),
            DashboardRequest::MetricsTokens,
        ],
        expect![[r#"
            IssueCode 000101010101010101010101010101010101010101010101010101010101010101
            SignIn 0101010101010101010101010101010101010101010101010101010101010101010202020202020202020202020202020202020202020202020202020202020202
            SignOut 020202020202020202020202020202020202020202020202020202020202020202
            Verify 030202020202020202020202020202020202020202020202020202020202020202
            IssueMetricsToken 0401780101010101010101010101010101010101010101010101010101010101010101
            RevokeMetricsToken 050178
            MetricsTokens 06
        "#]]
    );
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
