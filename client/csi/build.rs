//! Compiles `proto/csi.proto`. protox takes the place of `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto/csi.proto");
    let files = protox::compile(["csi.proto"], ["proto"])?;
    let builder = tonic_prost_build::configure().btree_map(".");
    Ok(builder.generate_default_stubs(true).compile_fds(files)?)
}
