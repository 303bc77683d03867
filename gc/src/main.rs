//! `eggsgc`: the garbage collector.

use std::process::ExitCode;

const _: () = assert!(!eggs_machine::bugs::COMPILED_IN);

fn main() -> ExitCode {
    let args = eggs_obs::parse_options("eggsgc");
    eggs_obs::exit_code("eggsgc", eggs_gc::main(args))
}
