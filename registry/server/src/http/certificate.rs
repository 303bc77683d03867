//! The certificate of the dashboard.

use std::io;
use std::sync::Arc;

use eggs_durable::replace_file;
use eggs_rpc::{HttpsAcceptor, SelfSignedCertificate};

use crate::{Config, DashboardMode};

/// Loads or makes the certificate, and logs its fingerprint. An open dashboard has none.
pub(crate) fn prepare_certificate(config: &Config) -> io::Result<Option<Arc<HttpsAcceptor>>> {
    let acceptor = match &config.dashboard {
        DashboardMode::Open => return Ok(None),
        DashboardMode::Certified(acceptor) => acceptor.clone(),
        DashboardMode::SelfSigned => Arc::new(keep_self_signed(config)?),
    };
    let sha256 = acceptor.fingerprint()?;
    tracing::info!(%sha256, "the certificate of the dashboard has this fingerprint");
    Ok(Some(acceptor))
}

/// Replaces missing or damaged files, because the dashboard must not keep a replica from starting.
fn keep_self_signed(config: &Config) -> io::Result<HttpsAcceptor> {
    let [certificate, key] = ["dashboard.crt", "dashboard.key"].map(|name| config.dir.join(name));
    match HttpsAcceptor::load(&certificate, &key) {
        Ok(kept) => return Ok(kept),
        Err(error) if certificate.exists() => {
            tracing::warn!(%error, "cannot load the self-signed certificate of the dashboard; creating a new one");
        }
        Err(_) => {}
    }
    let address = match config.advertised() {
        Some(advertised) if config.http.ip().is_unspecified() => advertised.ip(),
        Some(_) | None => config.http.ip(),
    };
    let name = format!("EggsFS {} {address}", config.place());
    let made = SelfSignedCertificate::generate(&name, address)?;
    replace_file(&key, made.key.as_bytes())?;
    replace_file(&certificate, made.certificate.as_bytes())?;
    HttpsAcceptor::load(&certificate, &key)
}
