//! Runs `eggstests` under the name of a server: asks the test for a launch spec, and executes it.

use std::ffi::OsString;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

/// Socket of the test, in the directory of the links.
pub(super) const SOCKET: &str = "interposer.sock";

/// Programs that the interposer replaces.
pub(super) const INTERPOSED: [&str; 5] = [
    "eggsshuckle",
    "eggsshard",
    "eggscdc",
    "eggsblocks",
    "eggsgc",
];

/// Environment variable of processes that have their own network namespace.
pub(super) const IN_NAMESPACE: &str = "EGGS_OWN_NAMESPACE";

/// A server asks what to execute.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LaunchRequest {
    pub namespace: NetworkNamespace,
    /// Process id. `exec` does not change it.
    pub pid: i32,
    pub program: String,
    pub args: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum NetworkNamespace {
    Shared,
    Own,
}

/// The command to execute.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LaunchSpec {
    pub program: String,
    pub args: Vec<String>,
    pub environment: Vec<(String, String)>,
}

/// The server that this program was started as, if any.
pub fn role(own_name: &OsString) -> Option<&'static str> {
    let name = Path::new(own_name).file_name()?;
    INTERPOSED.into_iter().find(|program| name == *program)
}

/// Executes the server. Returns only with an error.
pub fn exec_as_server(own_name: &OsString, program: &str, args: Vec<String>) -> anyhow::Error {
    match ask(own_name, program, args) {
        Ok(spec) => {
            let mut command = Command::new(&spec.program);
            command.args(&spec.args).envs(spec.environment);
            let error = command.exec();
            anyhow::Error::new(error).context(format!("become {}", spec.program))
        }
        Err(error) => error,
    }
}

fn ask(own_name: &OsString, program: &str, args: Vec<String>) -> Result<LaunchSpec> {
    let dir = Path::new(own_name)
        .parent()
        .context("a path to this program")?;
    let socket = dir.join(SOCKET);
    let stream = UnixStream::connect(&socket)
        .with_context(|| format!("reach the test at {}", socket.display()))?;
    let (pid, program) = (
        rustix::process::getpid().as_raw_nonzero().get(),
        program.to_owned(),
    );
    let namespace = match std::env::var_os(IN_NAMESPACE) {
        Some(_) => NetworkNamespace::Own,
        None => NetworkNamespace::Shared,
    };
    let request = LaunchRequest {
        namespace,
        pid,
        program,
        args,
    };
    let mut question = serde_json::to_vec(&request).context("ask the test what to become")?;
    question.push(b'\n');
    (&stream)
        .write_all(&question)
        .context("ask the test what to become")?;
    let mut answer = String::new();
    let mut reader = BufReader::new(&stream);
    reader
        .read_line(&mut answer)
        .context("hear what to become")?;
    serde_json::from_str(&answer).context("hear what to become")
}
