#!/bin/sh
# s3s 0.17.0 gives `S3::post_object` an input with the field `policy`, but that is `None` for a correctly signed form with a policy.
# s3s parses and enforces the policy, and then loses it while it converts the input to that of `PutObject` and back.
# The standard field `acl` of a form does not arrive either, because s3s reads only `x-amz-acl`. Both times the upload succeeds.
#
# Seen with Rust 1.100 on Linux, x86-64. Needs cargo, a C compiler as linker, and openssl.
set -eu
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/src"
cat > "$work/Cargo.toml" <<'TOML'
[package]
name = "form"
version = "0.0.0"
edition = "2024"

[dependencies]
s3s = "=0.17.0"
async-trait = "0.1"
http = "1"
tokio = { version = "1", features = ["macros", "rt"] }

[profile.dev]
debug = 0
TOML
cat > "$work/src/main.rs" <<'RUST'
use std::sync::Arc;

use s3s::config::{S3Config, StaticConfigProvider};
use s3s::dto::{PostObjectInput, PostObjectOutput};
use s3s::{S3Request, S3Response, S3Result};

struct PrintsInput;

#[async_trait::async_trait]
impl s3s::S3 for PrintsInput {
    async fn post_object(&self, request: S3Request<PostObjectInput>) -> S3Result<S3Response<PostObjectOutput>> {
        let input = request.input;
        print!("key {}, policy {:?}, acl {:?}, ", input.key, input.policy, input.acl);
        Ok(S3Response::new(PostObjectOutput::default()))
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let [policy, signature] = [1, 2].map(|at| std::env::args().nth(at).unwrap());
    let fields = [("key", "a"), ("acl", "private"), ("AWSAccessKeyId", "key"), ("policy", &policy), ("signature", &signature), ("file", "1")];
    let parts = fields.map(|(name, value)| format!("--x\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n"));
    let body = parts.concat() + "--x--\r\n";
    let mut config = S3Config::default();
    config.enable_sig_v2 = true;
    let mut service = s3s::service::S3ServiceBuilder::new(PrintsInput);
    service.set_auth(s3s::auth::SimpleAuth::from_single("key", "secret"));
    service.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    let request = http::Request::post("/bucket")
        .header("host", "127.0.0.1")
        .header("content-type", "multipart/form-data; boundary=x")
        .header("content-length", body.len());
    let answer = service.build().call(request.body(body.into()).unwrap()).await.unwrap();
    println!("status {}", answer.status().as_u16());
}
RUST
cd "$work"
CARGO_TARGET_DIR="$work/target" cargo build -q
end=$(date -u -d '1 hour' '+%Y-%m-%dT%H:%M:%SZ')
policy=$(printf '{"expiration": "%s", "conditions": [{"bucket": "bucket"}, {"key": "a"}, {"acl": "private"}]}' "$end" | openssl base64 -A)
seen=$(target/debug/form "$policy" "$(printf %s "$policy" | openssl dgst -sha1 -hmac secret -binary | openssl base64)")
echo "$seen"
[ "$seen" = 'key a, policy None, acl None, status 204' ]
