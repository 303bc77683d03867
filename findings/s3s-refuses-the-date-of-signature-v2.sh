#!/bin/sh
# s3s 0.17.0 refuses a correct signature of version 2 if the request has its date in `x-amz-date`, also with `enable_sig_v2`.
# Version 2 writes that header as an HTTP date, but s3s parses it in the format of version 4, and answers 400 "invalid x-amz-date".
# The same date in the header `Date` passes. Here an accepted request ends with 501, because the service has no operations.
#
# Seen with Rust 1.100 on Linux, x86-64. Needs cargo, a C compiler as linker, and openssl.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cat > "$work/Cargo.toml" <<'TOML'
[package]
name = "dated"
version = "0.0.0"
edition = "2024"

[dependencies]
s3s = "=0.17.0"
http = "1"
tokio = { version = "1", features = ["macros", "rt"] }

[profile.dev]
debug = 0
TOML
cat > "$work/src/main.rs" <<'RUST'
use std::sync::Arc;

use s3s::config::{S3Config, StaticConfigProvider};

struct NoOperations;
impl s3s::S3 for NoOperations {}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let [header, date, signature] = [1, 2, 3].map(|at| std::env::args().nth(at).unwrap());
    let mut config = S3Config::default();
    config.enable_sig_v2 = true;
    let mut service = s3s::service::S3ServiceBuilder::new(NoOperations);
    service.set_auth(s3s::auth::SimpleAuth::from_single("key", "secret"));
    service.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    let request = http::Request::get("/bucket/object")
        .header("host", "127.0.0.1")
        .header(header, date)
        .header("authorization", format!("AWS key:{signature}"));
    let answer = service.build().call(request.body(s3s::Body::empty()).unwrap()).await.unwrap();
    println!("{} {}", answer.status().as_u16(), String::from_utf8_lossy(&answer.body().bytes().unwrap()));
}
RUST
cd "$work"
CARGO_TARGET_DIR="$work/target" cargo build -q
now=$(LC_ALL=C date -u '+%a, %d %b %Y %H:%M:%S GMT')
sign() { printf 'GET\n\n\n%b\n/bucket/object' "$1" | openssl dgst -sha1 -hmac secret -binary | openssl base64; }
in_date=$(target/debug/dated date "$now" "$(sign "$now")")
in_amz=$(target/debug/dated x-amz-date "$now" "$(sign "\nx-amz-date:$now")")
printf 'Date: %s\nx-amz-date: %s\n' "$in_date" "$in_amz"
case "$in_date / $in_amz" in '501 '*' / 400 '*'invalid x-amz-date'*) ;; *) exit 1 ;; esac
