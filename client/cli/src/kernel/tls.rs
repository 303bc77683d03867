//! Hands the keys of a connection to
//! [the kernel's TLS](https://docs.kernel.org/networking/tls.html).

use std::io;
use std::net::TcpStream;
use std::os::fd::AsRawFd as _;

use libc::c_int;
use rustls::{ConnectionTrafficSecrets, ExtractedSecrets};

/// From now on, the kernel encrypts and decrypts all bytes of the socket.
pub(super) fn install_keys(socket: &TcpStream, secrets: &ExtractedSecrets) -> io::Result<()> {
    set_option(socket, libc::SOL_TCP, libc::TCP_ULP, b"tls")?;
    for (direction, (sequence, secret)) in
        [(libc::TLS_TX, &secrets.tx), (libc::TLS_RX, &secrets.rx)]
    {
        let ConnectionTrafficSecrets::Aes128Gcm { key, iv } = secret else {
            return Err(io::Error::other("the cipher is not AES-128-GCM"));
        };
        let (salt, iv) = iv.as_ref().split_at(libc::TLS_CIPHER_AES_GCM_128_SALT_SIZE);
        // `struct tls12_crypto_info_aes_gcm_128`, whose size the kernel checks.
        let info: [&[u8]; 6] = [
            &libc::TLS_1_3_VERSION.to_ne_bytes(),
            &libc::TLS_CIPHER_AES_GCM_128.to_ne_bytes(),
            iv,
            key.as_ref(),
            salt,
            &sequence.to_be_bytes(),
        ];
        set_option(socket, libc::SOL_TLS, direction, &info.concat())?;
    }
    Ok(())
}

#[allow(unsafe_code)]
fn set_option(socket: &TcpStream, level: c_int, name: c_int, value: &[u8]) -> io::Result<()> {
    let length = value.len() as libc::socklen_t;
    // SAFETY: the borrow keeps the socket open. The kernel only reads `length` bytes of the value.
    let result = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            name,
            value.as_ptr().cast(),
            length,
        )
    };
    if result == 0 {
        Ok(())
    } else {
        Err(io::Error::last_os_error())
    }
}
