//! Unix sockets for gRPC, and the service `Identity` that each endpoint has.

use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use tokio::net::UnixListener;
use tokio_stream::wrappers::UnixListenerStream;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::{Request, Response};

use crate::calls::CallReply;
use crate::spec::identity_server::{Identity, IdentityServer};
use crate::spec::plugin_capability::{Service, Type, VolumeExpansion, service, volume_expansion};
use crate::spec::{
    GetPluginCapabilitiesRequest, GetPluginCapabilitiesResponse, GetPluginInfoRequest,
    GetPluginInfoResponse, PluginCapability, ProbeRequest, ProbeResponse,
};

/// How long a stopping server waits for its calls. Their callers repeat the others.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// Removes the file of a socket when it is dropped.
pub(crate) struct SocketFile(pub(crate) PathBuf);

impl SocketFile {
    /// Takes a path for a new socket. Removes the socket that a killed process has left there.
    pub(crate) fn reserve_path(path: &Path) -> Result<Self> {
        let shown = path.display();
        match fs::symlink_metadata(path) {
            Ok(old) if !old.file_type().is_socket() => bail!("{shown} exists, and is no socket"),
            Ok(_) => fs::remove_file(path).with_context(|| format!("remove {shown}"))?,
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => return Err(error).with_context(|| format!("listen on {shown}")),
        }
        Ok(Self(path.to_owned()))
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        fs::remove_file(&self.0).ok(); // the next process replaces it
    }
}

pub(crate) fn listen_at(path: &Path) -> Result<(UnixListener, SocketFile)> {
    let file = SocketFile::reserve_path(path)?;
    let listener = UnixListener::bind(path);
    let listener = listener.with_context(|| format!("listen on {}", path.display()))?;
    Ok((listener, file))
}

/// Serves calls until `end` completes, and returns its result.
pub(crate) async fn serve_until<T>(
    listener: UnixListener,
    routes: Routes,
    end: impl Future<Output = T>,
) -> Result<T> {
    let closing = CancellationToken::new();
    let incoming = UnixListenerStream::new(listener);
    let server = Server::builder().add_routes(routes);
    let mut server = Box::pin(server.serve_with_incoming_shutdown(incoming, closing.cancelled()));
    let result = tokio::select! {
        result = end => result,
        ended = &mut server => {
            ended.context("accept connections")?;
            bail!("the socket accepts no more connections");
        }
    };
    closing.cancel();
    tokio::time::timeout(DRAIN_MAX, server).await.ok();
    Ok(result)
}

/// Returns routes with the service `Identity`.
pub(crate) fn identity_routes(driver_name: &str) -> Routes {
    Routes::new(IdentityServer::new(IdentityService(driver_name.to_owned())))
}

struct IdentityService(String);

#[tonic::async_trait]
impl Identity for IdentityService {
    async fn get_plugin_info(
        &self,
        _: Request<GetPluginInfoRequest>,
    ) -> CallReply<GetPluginInfoResponse> {
        Ok(Response::new(GetPluginInfoResponse {
            name: self.0.clone(),
            vendor_version: env!("CARGO_PKG_VERSION").to_owned(),
        }))
    }

    /// The specification wants the same answer from all roles.
    async fn get_plugin_capabilities(
        &self,
        _: Request<GetPluginCapabilitiesRequest>,
    ) -> CallReply<GetPluginCapabilitiesResponse> {
        let controller = Type::Service(Service {
            r#type: service::Type::ControllerService.into(),
        });
        let expansion = Type::VolumeExpansion(VolumeExpansion {
            r#type: volume_expansion::Type::Online.into(),
        });
        let all = [controller, expansion].map(|it| PluginCapability { r#type: Some(it) });
        let capabilities = all.into();
        Ok(Response::new(GetPluginCapabilitiesResponse {
            capabilities,
        }))
    }

    /// A process listens only when it is ready. A restart does not help against a cluster that is
    /// down, so the answer does not depend on it.
    async fn probe(&self, _: Request<ProbeRequest>) -> CallReply<ProbeResponse> {
        Ok(Response::new(ProbeResponse { ready: Some(true) }))
    }
}
