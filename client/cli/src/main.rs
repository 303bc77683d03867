//! The entry point of `eggscli`. `lib.rs` describes the program.

use std::process::ExitCode;

use clap::CommandFactory as _;

// Released programs must not contain planted bugs.
const _: () = assert!(!eggs_client::BUGS);

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    eggs_obs::generate_if_asked(eggs_cli::CommandLine::command);
    eggs_trace::install_span_layer("eggscli");
    let args = eggs_cli::CommandLine::of_this_process();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    match runtime {
        Ok(runtime) => {
            let code = runtime.block_on(eggs_cli::run(args));
            runtime.shutdown_background();
            eggs_trace::finish_export();
            code
        }
        Err(error) => {
            eprintln!("eggscli: cannot start threads: {error}; see `ulimit -u`");
            ExitCode::from(eggs_cli::ExitStatus::Failed as u8)
        }
    }
}
