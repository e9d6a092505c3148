//! SOCKS 5 (RFC 1928) with password authentication (RFC 1929). As in Go's client, the proxy resolves host
//! names for both `socks5` and `socks5h`.
//!
//! With a password, Go also offers to connect without one. The connector of `hyper-util` does not, so it fails
//! with a proxy that needs no authentication.

use std::net::IpAddr;

use syntax::Secret;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const VERSION: u8 = 5;
const NO_AUTHENTICATION: u8 = 0;
const USER_AND_PASSWORD: u8 = 2;
const LOGIN_VERSION: u8 = 1;
const CONNECT: u8 = 1;
const IP_V4: u8 = 1;
const DOMAIN_NAME: u8 = 3;
const IP_V6: u8 = 4;

/// User and password for a proxy.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    pub(crate) user: String,
    pub(crate) password: Secret,
}

/// Opens a tunnel to the host over `io`, which is connected to the proxy.
///
/// # Errors
/// Fails if the proxy rejects the request or its response is not valid SOCKS 5.
pub(crate) async fn connect<I>(io: &mut I, login: Option<&Login>, host: &str, port: u16) -> Result<(), String>
where
    I: AsyncRead + AsyncWrite + Unpin,
{
    let methods: &[u8] =
        if login.is_some() { &[NO_AUTHENTICATION, USER_AND_PASSWORD] } else { &[NO_AUTHENTICATION] };
    send(io, &[&[VERSION, methods.len() as u8], methods].concat()).await?;
    let [version, method] = read(io).await?;
    check_version(version)?;
    match (method, login) {
        (NO_AUTHENTICATION, _) => {}
        (USER_AND_PASSWORD, Some(login)) => authenticate(io, login).await?,
        (0xff, _) => {
            return Err("the SOCKS proxy accepts none of the offered authentication methods".to_owned());
        }
        (other, _) => {
            return Err(format!("the SOCKS proxy requires unsupported authentication method {other}"));
        }
    }
    let mut request = vec![VERSION, CONNECT, 0];
    write_address(&mut request, host)?;
    request.extend_from_slice(&port.to_be_bytes());
    send(io, &request).await?;
    let [version, reply, _, address_type] = read(io).await?;
    check_version(version)?;
    if reply != 0 {
        return Err(format!("the SOCKS proxy rejected the request: {}", describe_reply(reply)));
    }
    // Skip the bound address, which is not needed.
    match address_type {
        IP_V4 => drop(read::<I, 6>(io).await?),
        IP_V6 => drop(read::<I, 18>(io).await?),
        DOMAIN_NAME => {
            let [len] = read(io).await?;
            let mut rest = vec![0; usize::from(len) + 2];
            io.read_exact(&mut rest).await.map_err(io_error)?;
        }
        other => return Err(format!("the SOCKS proxy returned unknown address type {other}")),
    }
    Ok(())
}

async fn authenticate<I: AsyncRead + AsyncWrite + Unpin>(io: &mut I, login: &Login) -> Result<(), String> {
    let (user, password) = (login.user.as_bytes(), login.password.expose().as_bytes());
    let (Ok(user_len), Ok(password_len)) = (u8::try_from(user.len()), u8::try_from(password.len())) else {
        return Err("the SOCKS proxy username or password is longer than 255 bytes".to_owned());
    };
    if user_len == 0 || password_len == 0 {
        return Err("the SOCKS proxy requires a username and password, but one of them is empty".to_owned());
    }
    send(io, &[&[LOGIN_VERSION, user_len], user, &[password_len], password].concat()).await?;
    match read(io).await? {
        [LOGIN_VERSION, 0] => Ok(()),
        [LOGIN_VERSION, _] => Err("the SOCKS proxy rejected the username and password".to_owned()),
        [version, _] => Err(format!(
            "the SOCKS proxy responded with unsupported authentication protocol version {version}"
        )),
    }
}

fn write_address(request: &mut Vec<u8>, host: &str) -> Result<(), String> {
    match host.parse() {
        Ok(IpAddr::V4(ip)) => {
            request.push(IP_V4);
            request.extend_from_slice(&ip.octets());
        }
        Ok(IpAddr::V6(ip)) => {
            request.push(IP_V6);
            request.extend_from_slice(&ip.octets());
        }
        Err(_) => {
            let len =
                u8::try_from(host.len()).map_err(|_| "the host name is longer than 255 bytes".to_owned())?;
            request.extend_from_slice(&[DOMAIN_NAME, len]);
            request.extend_from_slice(host.as_bytes());
        }
    }
    Ok(())
}

fn check_version(version: u8) -> Result<(), String> {
    if version == VERSION {
        Ok(())
    } else {
        Err(format!("the proxy does not support SOCKS 5: its response starts with byte {version}"))
    }
}

/// Describes a reply code (RFC 1928 §6).
fn describe_reply(reply: u8) -> String {
    let description = match reply {
        1 => "general failure",
        2 => "connection not allowed by ruleset",
        3 => "network unreachable",
        4 => "host unreachable",
        5 => "connection refused",
        6 => "TTL expired",
        7 => "command not supported",
        8 => "address type not supported",
        other => return format!("unknown code {other}"),
    };
    description.to_owned()
}

async fn send<I: AsyncWrite + Unpin>(io: &mut I, data: &[u8]) -> Result<(), String> {
    io.write_all(data).await.map_err(io_error)?;
    io.flush().await.map_err(io_error)
}

async fn read<I: AsyncRead + Unpin, const N: usize>(io: &mut I) -> Result<[u8; N], String> {
    let mut data = [0; N];
    io.read_exact(&mut data).await.map_err(io_error)?;
    Ok(data)
}

fn io_error(error: std::io::Error) -> String {
    format!("failed to communicate with the SOCKS proxy: {error}")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Connects through a mock proxy that sends `response`. Returns the result and the data that the proxy
    /// received.
    async fn connect_via_mock(
        response: &[u8],
        login: Option<(&str, &str)>,
        host: &str,
    ) -> (Result<(), String>, Vec<u8>) {
        let (mut io, mut proxy) = tokio::io::duplex(64 << 10);
        proxy.write_all(response).await.unwrap();
        proxy.shutdown().await.unwrap();
        let login =
            login.map(|(user, password)| Login { user: user.to_owned(), password: Secret::new(password) });
        let result = connect(&mut io, login.as_ref(), host, 0x1234).await;
        drop(io);
        let mut received = Vec::new();
        proxy.read_to_end(&mut received).await.unwrap();
        (result, received)
    }

    const SUCCESS_REPLY: [u8; 10] = [5, 0, 0, IP_V4, 0, 0, 0, 0, 0, 0];

    #[tokio::test]
    async fn encodes_host_as_name_or_address() {
        for (host, encoded) in [
            ("a.example", [&[DOMAIN_NAME, 9][..], b"a.example"].concat()),
            ("10.0.0.1", vec![IP_V4, 10, 0, 0, 1]),
            ("fd00::1", [&[IP_V6, 0xfd][..], &[0; 14], &[1]].concat()),
        ] {
            let (result, received) =
                connect_via_mock(&[&[5, 0][..], &SUCCESS_REPLY].concat(), None, host).await;
            assert_eq!(result, Ok(()));
            assert_eq!(received, [&[5, 1, 0, 5, 1, 0][..], &encoded, &[0x12, 0x34]].concat(), "{host}");
        }
        assert!(connect_via_mock(&[5, 0], None, &"x".repeat(256)).await.0.unwrap_err().contains("255"));
    }

    #[tokio::test]
    async fn sends_credentials_only_when_requested() {
        let (result, received) =
            connect_via_mock(&[&[5, 2, 1, 0][..], &SUCCESS_REPLY].concat(), Some(("me", "hunter2")), "h")
                .await;
        assert_eq!(result, Ok(()));
        assert_eq!(received[..4], [5, 2, 0, 2]);
        assert_eq!(&received[4..16], b"\x01\x02me\x07hunter2");
        let (result, received) =
            connect_via_mock(&[&[5, 0][..], &SUCCESS_REPLY].concat(), Some(("me", "hunter2")), "h").await;
        assert_eq!(result, Ok(()));
        assert!(!received.windows(7).any(|expected| expected == b"hunter2"));
    }

    #[tokio::test]
    async fn skips_every_bound_address_type() {
        for bound in [&[IP_V6][..], &[DOMAIN_NAME, 3, b'a', b'b', b'c']] {
            let rest = if bound[0] == IP_V6 { 18 } else { 2 };
            let response = [&[5, 0, 5, 0, 0][..], bound, &vec![0; rest]].concat();
            assert_eq!(connect_via_mock(&response, None, "h").await.0, Ok(()));
            assert!(
                connect_via_mock(&response[..response.len() - 1], None, "h")
                    .await
                    .0
                    .unwrap_err()
                    .contains("failed to communicate with the SOCKS proxy")
            );
        }
    }

    #[tokio::test]
    async fn errors_do_not_leak_secrets() {
        for (response, expected) in [
            (&[5, 0xff][..], "none of the offered authentication methods"),
            (&[5, 1], "authentication method 1"),
            (&[5, 2, 1, 1], "rejected the username and password"),
            (&[5, 2, 9, 0], "version 9"),
            (&[5, 0, 5, 5, 0, 1], "rejected the request: connection refused"),
            (&[5, 0, 5, 99, 0, 1], "unknown code 99"),
            (&[5, 0, 5, 0, 0, 9], "unknown address type 9"),
            (b"HTTP/1.1 400", "does not support SOCKS 5"),
        ] {
            let error = connect_via_mock(response, Some(("me", "hunter2")), "h").await.0.unwrap_err();
            assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
        }
        assert!(connect_via_mock(&[5, 2], Some(("me", "")), "h").await.0.unwrap_err().contains("empty"));
        assert!(connect_via_mock(&[5, 2], None, "h").await.0.unwrap_err().contains("method 2"));
    }
}
