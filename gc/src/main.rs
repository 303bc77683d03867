//! `eggsgc`: the garbage collector.

use std::process::ExitCode;

const _: () = assert!(!eggs_machine::bugs::COMPILED_IN);

fn main() -> ExitCode {
    eggs_gc::main()
}
