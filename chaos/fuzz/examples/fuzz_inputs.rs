//! `fuzz_inputs DIR` writes the first inputs of each fuzz target into `DIR/TARGET`.

use std::path::PathBuf;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let top = PathBuf::from(env::args_os().nth(1).expect("usage: fuzz_inputs DIR"));
    for family in eggs_fuzz::FAMILIES {
        let dir = top.join(family.name);
        fs::create_dir_all(&dir)?;
        for (number, input) in (family.inputs)().iter().enumerate() {
            fs::write(dir.join(number.to_string()), input)?;
        }
    }
    Ok(())
}
