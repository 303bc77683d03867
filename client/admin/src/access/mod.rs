//! Issues and revokes credentials. No report contains a private key.

pub mod authority;
pub mod identity;
pub mod secret;
pub mod token;
