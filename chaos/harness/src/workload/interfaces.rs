//! Interfaces: the same registers through every kind of client at once. Each worker keeps to one
//! interface.
//!
//! `interface_agent.py` uses the mount, `boto3` and the Python package, in one process for each.
//! `EGGS_PYTHON` names a Python with `boto3` and `eggsfs`. Without it, the package is left out.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use eggs_object_store::{EggsStore, ObjectTree};
use object_store::path::Path;
use object_store::{ObjectStore as _, ObjectStoreExt as _, PutMode};
use parking_lot::Mutex;

use super::registers::{RegisterWorkload, directory, file};
use super::{WorkloadWorker, value};
use crate::history::{CallAnswer, ClientOperation, RefusalKind};
use crate::{TestCluster, program_dir};

pub(super) struct InterfaceWorkload {
    pub registers: RegisterWorkload,
    /// All but the library.
    interfaces: Vec<OpenInterface>,
}

struct OpenInterface {
    name: &'static str,
    client: InterfaceClient,
    calls: AtomicU64,
    changes: AtomicU64,
}

enum InterfaceClient {
    ObjectStore(EggsStore),
    /// One call at a time, because the processes of one mount see each other's unfinished files.
    Agent(Arc<Mutex<InterfaceAgent>>),
}

struct InterfaceCall {
    operation: ClientOperation,
    path: String,
    /// Where the content is before a rename.
    beside: String,
    content: Vec<u8>,
}

/// The content of a read, or no bytes; or a refusal.
type InterfaceOutcome = Result<Vec<u8>, RefusalKind>;

impl InterfaceWorkload {
    pub async fn prepare(cluster: &TestCluster, worker: &mut WorkloadWorker) -> Result<Self> {
        let registers = RegisterWorkload::prepare(worker).await?;
        let store = EggsStore::new(ObjectTree::open(worker.client.clone(), "/").await?);
        let interface = |name, client| OpenInterface {
            name,
            client,
            calls: 0.into(),
            changes: 0.into(),
        };
        let mut interfaces = vec![interface(
            "object_store",
            InterfaceClient::ObjectStore(store),
        )];
        let python = std::env::var("EGGS_PYTHON").ok();
        for name in ["mount", "s3"]
            .into_iter()
            .chain(python.as_ref().map(|_| "python"))
        {
            let agent = InterfaceAgent::start(
                python.as_deref().unwrap_or("/usr/bin/python3"),
                name,
                cluster,
            );
            let agent = agent.with_context(|| format!("open the interface {name}"))?;
            interfaces.push(interface(
                name,
                InterfaceClient::Agent(Arc::new(agent.into())),
            ));
        }
        Ok(Self {
            registers,
            interfaces,
        })
    }

    pub async fn step(&self, worker: &mut WorkloadWorker) {
        let Some(interface) = self
            .interfaces
            .get(worker.number as usize % (self.interfaces.len() + 1))
        else {
            return self.registers.step(worker).await;
        };
        let (key, value) = self.registers.choose(worker);
        let operation = match worker.random.below(8) {
            0 => ClientOperation::Create { key, value },
            1 => ClientOperation::Replace { key, value },
            2 => ClientOperation::RenameOver { key, value },
            3 if interface.name == "s3" => ClientOperation::Clear { key },
            3 => ClientOperation::Delete { key },
            _ => ClientOperation::Read { key },
        };
        let call = InterfaceCall {
            operation: operation.clone(),
            path: format!("{}/{}", directory(key), file(key)),
            beside: format!("{}/new-{value}", directory(value)),
            content: value::encode(value),
        };
        let answer = worker
            .ask(operation, async { Ok(interface.ask(call).await) })
            .await;
        interface.calls.fetch_add(1, Ordering::Relaxed);
        interface
            .changes
            .fetch_add((answer == CallAnswer::Done).into(), Ordering::Relaxed);
    }

    /// Also fails the run if an interface changed nothing: any history without answers is
    /// linearizable.
    pub async fn finish(&self, worker: &mut WorkloadWorker) {
        for interface in &self.interfaces {
            let [calls, changes] =
                [&interface.calls, &interface.changes].map(|count| count.load(Ordering::Relaxed));
            let why = format!(
                "interface {}: {calls} calls, {changes} changes",
                interface.name
            );
            worker.recorder.note(&why);
            if changes == 0 {
                worker
                    .ask(ClientOperation::Read { key: 0 }, async {
                        Ok(CallAnswer::Wrong { why })
                    })
                    .await;
            }
        }
        self.registers.finish(worker).await;
    }
}

impl OpenInterface {
    async fn ask(&self, call: InterfaceCall) -> CallAnswer {
        let operation = call.operation.clone();
        let outcome = match &self.client {
            InterfaceClient::ObjectStore(store) => match ask_store(store, call).await {
                Err(object_store::Error::NotFound { .. }) => Ok(Err(RefusalKind::NotFound)),
                Err(object_store::Error::AlreadyExists { .. }) => Ok(Err(RefusalKind::Exists)),
                other => other.map(Ok).map_err(Into::into),
            },
            InterfaceClient::Agent(agent) => {
                let agent = agent.clone();
                let asked = tokio::task::spawn_blocking(move || agent.lock().ask(&call));
                asked.await.unwrap_or_else(|panic| Err(panic.into()))
            }
        };
        match (
            operation,
            outcome.map_err(|error| format!("{}: {error:#}", self.name)),
        ) {
            (ClientOperation::Read { .. }, Ok(Ok(content))) => value::decode(&content),
            (ClientOperation::Read { .. }, Ok(Err(RefusalKind::NotFound))) => {
                CallAnswer::Value { value: None }
            }
            (ClientOperation::Read { .. }, Err(why)) => CallAnswer::Failed { why },
            (ClientOperation::Create { .. }, Ok(Err(why @ RefusalKind::Exists)))
            | (ClientOperation::Delete { .. }, Ok(Err(why @ RefusalKind::NotFound))) => {
                CallAnswer::Refused { why }
            }
            (_, Ok(Err(refusal))) => CallAnswer::Wrong {
                why: format!("{} refused with {refusal:?}", self.name),
            },
            (_, Ok(Ok(_))) => CallAnswer::Done,
            (_, Err(why)) => CallAnswer::Unknown { why },
        }
    }
}

async fn ask_store(store: &EggsStore, call: InterfaceCall) -> object_store::Result<Vec<u8>> {
    let (path, beside, content) = (
        &Path::from(call.path),
        &Path::from(call.beside),
        call.content.into(),
    );
    match call.operation {
        ClientOperation::Create { .. } => drop(
            store
                .put_opts(path, content, PutMode::Create.into())
                .await?,
        ),
        ClientOperation::Replace { .. } => drop(store.put(path, content).await?),
        ClientOperation::RenameOver { .. } => {
            store.put(beside, content).await?;
            store.rename(beside, path).await?;
        }
        ClientOperation::Delete { .. } => store.delete(path).await?,
        _read => return Ok(store.get(path).await?.bytes().await?.into()),
    }
    Ok(Vec::new())
}

/// A running `interface_agent.py`. It ends, with its mount or server, when its input ends.
struct InterfaceAgent {
    process: Child,
    answers: BufReader<ChildStdout>,
}

impl InterfaceAgent {
    fn start(python: &str, interface: &str, cluster: &TestCluster) -> Result<Self> {
        let mut process = Command::new(python)
            .args(["-c", include_str!("interface_agent.py"), interface])
            .env("PROGRAMS", program_dir()?)
            .env("LOGS", cluster.dir().join("log"))
            .env("EGGS_REGISTRY", cluster.registry().to_string())
            .env("EGGS_SECRET_FILE", cluster.dir().join("secret/client"))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let answers = BufReader::new(process.stdout.take().context("the agent's output")?);
        let mut agent = Self { process, answers };
        ensure!(agent.answer()?.is_ok());
        Ok(agent)
    }

    fn ask(&mut self, call: &InterfaceCall) -> Result<InterfaceOutcome> {
        let input = self.process.stdin.as_mut().context("the agent's input")?;
        let (verb, bytes) = (call.operation.kind(), call.content.len());
        writeln!(input, "{verb} {} {} {bytes}", call.path, call.beside)?;
        input.write_all(&call.content)?;
        self.answer()
    }

    fn answer(&mut self) -> Result<InterfaceOutcome> {
        let mut line = String::new();
        self.answers.read_line(&mut line)?;
        let (outcome, bytes) = line.trim().split_once(' ').context("the agent has ended")?;
        let mut content = vec![0; bytes.parse()?];
        self.answers.read_exact(&mut content)?;
        match outcome {
            "done" => Ok(Ok(content)),
            "exists" => Ok(Err(RefusalKind::Exists)),
            "missing" => Ok(Err(RefusalKind::NotFound)),
            _ => anyhow::bail!("{}", String::from_utf8_lossy(&content)),
        }
    }
}

impl Drop for InterfaceAgent {
    fn drop(&mut self) {
        let _ended = self.process.wait(); // closes its input first
    }
}
