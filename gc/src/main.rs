//! `eggsgc`: the garbage collector.

use std::process::ExitCode;

const _: () = assert!(!eggs_machine::bugs::COMPILED_IN);

#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    eggs_gc::main()
}
