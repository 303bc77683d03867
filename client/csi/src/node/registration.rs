//! The socket by which kubelet learns of the driver: the service `pluginregistration.Registration`.
//!
//! kubelet sends the percent-encoded path of this socket as `:authority`, and `h2` refuses such a
//! request. So this module speaks the few frames of HTTP/2 (RFC 9113) itself. It decodes no header:
//! of the two calls, only `GetInfo` has an empty message.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::time::Duration;

use prost::Message;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::UnixListener;
use tokio::task::JoinSet;

use crate::host::POLL_PAUSE;

const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
// Types of frames, and their flags.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
/// `:status: 200` and `content-type` by HPACK's static table; the trailer as a literal.
const RESPONSE_HEADERS: &[u8] = b"\x88\x0f\x10\x10application/grpc";
const RESPONSE_TRAILERS: &[u8] = b"\x00\x0bgrpc-status\x010";
/// A flag and a length precede each message of gRPC.
const MESSAGE_PREFIX_BYTES: usize = 5;

/// These limits also keep the answers within the first window of flow control.
const FRAME_BYTES_MAX: usize = 16_384;
const FRAMES_MAX: usize = 128;
const CONNECTIONS_MAX: usize = 16;
/// Between its two calls, kubelet updates the objects Node and CSINode.
const CONNECTION_TIME_MAX: Duration = Duration::from_secs(300);

#[derive(Clone, PartialEq, Message)]
struct PluginInfo {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    endpoint: String,
    #[prost(string, repeated, tag = "4")]
    supported_versions: Vec<String>,
}

#[derive(Clone, PartialEq, Message)]
struct RegistrationStatus {
    #[prost(bool, tag = "1")]
    is_registered: bool,
    #[prost(string, tag = "2")]
    error: String,
}

/// Tells each kubelet that connects where the driver listens.
pub(super) async fn serve_registration(
    listener: UnixListener,
    driver_name: &str,
    endpoint: &Path,
) -> Infallible {
    let info = PluginInfo {
        kind: "CSIPlugin".to_owned(),
        name: driver_name.to_owned(),
        endpoint: endpoint.to_string_lossy().into(),
        supported_versions: vec!["1.0.0".to_owned()],
    };
    let mut connections = JoinSet::new();
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            tokio::time::sleep(POLL_PAUSE).await;
            continue;
        };
        while connections.try_join_next().is_some() {}
        if connections.len() < CONNECTIONS_MAX {
            let info = info.encode_to_vec();
            // A connection ends when kubelet closes it. After a failure, kubelet tries again.
            connections.spawn(tokio::time::timeout(CONNECTION_TIME_MAX, async move {
                answer_frames(&mut stream, &info).await.ok();
            }));
        }
    }
}

async fn answer_frames(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    info: &[u8],
) -> io::Result<()> {
    let mut preface = [0; PREFACE.len()];
    stream.read_exact(&mut preface).await?;
    if preface != *PREFACE {
        return Err(io::ErrorKind::InvalidData.into());
    }
    stream.write_all(&encode_frame(SETTINGS, 0, 0, &[])).await?;
    let mut requests: BTreeMap<u32, Vec<u8>> = BTreeMap::new();
    for _ in 0..FRAMES_MAX {
        let [length @ .., kind] = stream.read_u32().await?.to_be_bytes();
        let length = u32::from_be_bytes([0, length[0], length[1], length[2]]) as usize;
        let (flags, id) = (stream.read_u8().await?, stream.read_u32().await?);
        if length > FRAME_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut payload = vec![0; length];
        stream.read_exact(&mut payload).await?;
        if kind == DATA {
            requests.entry(id).or_default().append(&mut payload);
        }
        let answer = match kind {
            SETTINGS if flags & ACK == 0 => encode_frame(SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => encode_frame(PING, ACK, 0, &payload),
            DATA if flags & END_STREAM != 0 => {
                answer_call(id, &requests.remove(&id).unwrap_or_default(), info)?
            }
            _ => continue,
        };
        stream.write_all(&answer).await?;
    }
    Ok(())
}

fn answer_call(id: u32, request: &[u8], info: &[u8]) -> io::Result<Vec<u8>> {
    let request = request.get(MESSAGE_PREFIX_BYTES..);
    let reply = match request.ok_or(io::ErrorKind::InvalidData)? {
        [] => info,
        status => {
            let status = RegistrationStatus::decode(status).map_err(io::Error::other)?;
            if status.is_registered {
                tracing::info!("kubelet has registered the driver");
            } else {
                tracing::error!(error = status.error, "kubelet has refused the driver");
            }
            &[]
        }
    };
    let message = [&[0][..], &(reply.len() as u32).to_be_bytes(), reply].concat();
    let frames = [
        encode_frame(HEADERS, END_HEADERS, id, RESPONSE_HEADERS),
        encode_frame(DATA, 0, id, &message),
        encode_frame(HEADERS, END_HEADERS | END_STREAM, id, RESPONSE_TRAILERS),
    ];
    Ok(frames.concat())
}

fn encode_frame(kind: u8, flags: u8, stream_id: u32, payload: &[u8]) -> Vec<u8> {
    let length = (payload.len() as u32).to_be_bytes();
    [
        &length[1..],
        &[kind, flags],
        &stream_id.to_be_bytes(),
        payload,
    ]
    .concat()
}
