//! The socket by which kubelet finds the driver.

use std::io::{Read as _, Write as _};
use std::os::unix::net::UnixStream;

use eggs_csi::spec::NodeGetInfoRequest;
use tonic::Request;
use tonic::client::Grpc;
use tonic_prost::ProstCodec;

use crate::fixture::connect_socket;
use crate::fixture_node::TestNode;

const GET_INFO: &str = "/pluginregistration.Registration/GetInfo";
const NOTIFY: &str = "/pluginregistration.Registration/NotifyRegistrationStatus";

#[derive(Clone, PartialEq, prost::Message)]
struct PluginInfo {
    #[prost(string, tag = "1")]
    kind: String,
    #[prost(string, tag = "2")]
    name: String,
    #[prost(string, tag = "3")]
    endpoint: String,
}

pub async fn kubelet_finds_the_driver(node: &TestNode) {
    let socket = (node.template.kubelet).join("plugins_registry/eggsfs.csi-reg.sock");
    let endpoint = node.state_path("csi.sock").display().to_string();

    // Another implementation of HTTP/2 accepts both answers on one connection.
    let mut grpc = Grpc::new(connect_socket(&socket).await);
    grpc.ready().await.unwrap();
    let codec = ProstCodec::<(), PluginInfo>::default();
    let info = grpc.unary(Request::new(()), GET_INFO.parse().unwrap(), codec);
    let info = info.await.unwrap().into_inner();
    assert_eq!(
        [info.kind, info.name, info.endpoint],
        ["CSIPlugin", "eggsfs.csi", &endpoint]
    );
    grpc.ready().await.unwrap();
    let codec = ProstCodec::<bool, ()>::default();
    let noted = grpc.unary(Request::new(true), NOTIFY.parse().unwrap(), codec);
    noted.await.unwrap();

    // It cannot send the `:authority` of kubelet, which is the percent-encoded path of the socket.
    let literal = |index: u8, text: &str| [&[index, text.len() as u8], text.as_bytes()].concat();
    let authority = literal(1, "%2Fvar%2Flib%2Fkubelet%2Fplugins_registry%2Fa.sock");
    let headers = [b"\x83\x86".to_vec(), literal(4, GET_INFO), authority].concat();
    let request = [
        &b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..],
        &[0, 0, 0, 4, 0, 0, 0, 0, 0],
        &[0, 0, headers.len() as u8, 1, 4, 0, 0, 0, 1],
        &headers,
        &[0, 0, 5, 0, 1, 0, 0, 0, 1, 0, 0, 0, 0, 0],
    ];
    let (mut stream, mut reply) = (UnixStream::connect(&socket).unwrap(), Vec::new());
    stream.write_all(&request.concat()).unwrap();
    stream.shutdown(std::net::Shutdown::Write).unwrap();
    stream.read_to_end(&mut reply).unwrap();
    assert!(
        String::from_utf8_lossy(&reply).contains(&endpoint),
        "{reply:?}"
    );

    let own = node
        .calls()
        .await
        .node_get_info(NodeGetInfoRequest {})
        .await;
    assert_eq!(own.unwrap().get_ref().node_id, "n1");
}
