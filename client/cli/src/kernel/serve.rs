//! `kernel serve`: opens connections for the module, and keeps the credential renewed.
//!
//! **Invariant:** a failure of the cluster or the credential fails one order, never the process.

use std::io;
use std::net::TcpStream;
use std::os::fd::AsRawFd as _;
use std::time::{Duration, Instant};

use eggs_client::Client;
use eggs_proto::{AdmissionVerdict, MessageKind};
use eggs_rpc::RpcError;
use futures::{TryStreamExt as _, stream};
use parking_lot::Mutex;
use rand::seq::IndexedRandom as _;
use rustix::io::{Errno, retry_on_intr};
use tokio::sync::OnceCell;

use super::order::{ConnectionOrder, ORDER_BYTES};
use super::tls::install_keys;
use crate::access::connect;
use crate::args::GlobalOptions;
use crate::failure::{ExitStatus, VerbFailure};

/// Most concurrent handshakes. Those with dead servers outlast the calls that ordered them.
const ORDERS_MAX: usize = 512;
/// Longest work on one order.
const ORDER_TIME_MAX: Duration = Duration::from_secs(10);
/// Least time between two lines of the log.
const LOG_PAUSE: Duration = Duration::from_secs(10);

struct MountHelper<'a> {
    args: &'a GlobalOptions,
    client: OnceCell<Client>,
    logged: Mutex<Option<Instant>>,
}

/// An errno for the module, and a sentence for the log.
struct OrderFailure(Errno, String);

pub(super) async fn run(args: &GlobalOptions) -> Result<ExitStatus, VerbFailure> {
    let helper = MountHelper {
        args,
        // The mount waits for the first read. After a failure, each order tries again.
        client: OnceCell::new_with(connect(args).await.ok()),
        logged: Mutex::new(None),
    };
    let orders = stream::try_unfold((), |()| async {
        let order = tokio::task::spawn_blocking(read_order).await??;
        io::Result::Ok(order.map(|order| (order, ())))
    });
    let served = orders.try_for_each_concurrent(ORDERS_MAX, |order| helper.answer_order(order));
    served
        .await
        .map_err(|error| VerbFailure::local("use", "the standard input as /dev/eggsfs", &error))?;
    Ok(ExitStatus::Fine)
}

/// Waits for the next order. Returns `None` when the mount has ended.
fn read_order() -> io::Result<Option<ConnectionOrder>> {
    let mut bytes = [0; ORDER_BYTES];
    match retry_on_intr(|| rustix::io::read(io::stdin(), &mut bytes))? {
        0 => Ok(None),
        ORDER_BYTES => Ok(Some(ConnectionOrder(bytes))),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

impl MountHelper<'_> {
    async fn answer_order(&self, order: ConnectionOrder) -> io::Result<()> {
        if order.is_report() {
            if let (Some(client), Some(target)) = (self.client.get(), order.target()) {
                client.cluster().rpc().doubt_path(target.address);
            }
            return Ok(());
        }
        let opened = tokio::time::timeout(ORDER_TIME_MAX, Box::pin(self.open_socket(&order))).await;
        let late = |_| {
            Err(OrderFailure(
                Errno::TIMEDOUT,
                "the cluster does not answer".into(),
            ))
        };
        let opened = opened.unwrap_or_else(late);
        let result = match &opened {
            Ok(socket) => socket.as_raw_fd(),
            Err(OrderFailure(errno, sentence)) => {
                self.log_failure(sentence);
                -errno.raw_os_error()
            }
        };
        // The module takes its own reference to the socket.
        rustix::io::write(io::stdin(), &order.encode_answer(result))?;
        Ok(())
    }

    async fn open_socket(&self, order: &ConnectionOrder) -> Result<TcpStream, OrderFailure> {
        let unknown = || {
            OrderFailure(
                Errno::INVAL,
                "the cluster map has an unknown kind of process".into(),
            )
        };
        let mut target = order.target().ok_or_else(unknown)?;
        let client = self.client.get_or_try_init(|| connect(self.args)).await?;
        let (cluster, is_registry) = (client.cluster(), order.kind() == MessageKind::Registry);
        // The module knows the addresses that the names had at the mount. Any replica will do.
        if is_registry
            && let current = cluster.registry_addresses()
            && !current.contains(&target.address)
        {
            target.address = *current.choose(&mut rand::rng()).unwrap_or(&target.address);
        }
        let connection = cluster
            .rpc()
            .connect_detached(target, order.kind())
            .await
            .inspect_err(|_| {
                if is_registry {
                    cluster.refresh_soon();
                }
            })?;
        if let Some(secrets) = &connection.secrets {
            install_keys(&connection.socket, secrets).map_err(|error| {
                let sentence = format!("the kernel cannot encrypt: {error}; it needs CONFIG_TLS");
                OrderFailure(Errno::PROTO, sentence)
            })?;
        }
        Ok(connection.socket)
    }

    fn log_failure(&self, sentence: &str) {
        let mut logged = self.logged.lock();
        if logged.is_none_or(|at| at.elapsed() >= LOG_PAUSE) {
            *logged = Some(Instant::now());
            let line = format!("{} {sentence}\n", jiff::Timestamp::now());
            let _ = rustix::io::write(io::stderr(), line.as_bytes()); // a full disk ends no mount
        }
    }
}

impl From<RpcError> for OrderFailure {
    fn from(error: RpcError) -> Self {
        let is_refused = matches!(
            error,
            RpcError::Unauthorized { .. }
                | RpcError::NotAdmitted {
                    verdict: AdmissionVerdict::Expired | AdmissionVerdict::Revoked,
                    ..
                }
        );
        let errno = if is_refused {
            Errno::ACCESS
        } else {
            Errno::HOSTUNREACH
        };
        Self(errno, error.to_string())
    }
}

impl From<VerbFailure> for OrderFailure {
    fn from(failure: VerbFailure) -> Self {
        match failure {
            VerbFailure::Message {
                exit: ExitStatus::Unreachable,
                sentence,
            } => Self(Errno::HOSTUNREACH, sentence),
            VerbFailure::Message { sentence, .. } => Self(Errno::ACCESS, sentence),
            VerbFailure::BrokenPipe => Self(Errno::PIPE, "the output is closed".into()),
        }
    }
}
