//! A minimal D-Bus client for querying systemd. It makes sequential method calls with string arguments
//! (<https://dbus.freedesktop.org/doc/dbus-specification.html>).

use std::io::{self, BufReader, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Instant;

use component::ErrorKind;
use rustix::net::{AddressFamily, SocketAddrUnix, SocketFlags, SocketType};

use super::host::invalid_data;

/// The default message size limit of the system bus. A list of 100,000 units takes 25 MB.
const MAX_MESSAGE: usize = 32 << 20;
/// The size limit of the authentication response, which normally has 37 bytes.
const MAX_AUTH_RESPONSE: usize = 512;
/// The size of the fixed header, including the length of the header fields.
const FIXED_HEADER_LEN: usize = 16;
/// Message types.
const CALL: u8 = 1;
const ERROR: u8 = 3;
/// The flag that prevents the bus from starting a service that is not running.
const NO_AUTO_START: u8 = 2;
/// Header field codes.
const PATH: u8 = 1;
const INTERFACE: u8 = 2;
const MEMBER: u8 = 3;
const REPLY_SERIAL: u8 = 5;
const DESTINATION: u8 = 6;
const SIGNATURE: u8 = 8;

/// A connection to a bus or directly to a peer, with a deadline for all operations.
pub struct Connection {
    stream: BufReader<UnixStream>,
    deadline: Instant,
    serial: u32,
}

/// The destination of a call.
pub struct Object<'a> {
    pub owner: &'a str,
    pub path: &'a str,
}

/// The return values of a method, or the message of its error reply.
pub type MethodReply = Result<MessageReader, String>;

impl Connection {
    /// Connects to a bus at an address such as `unix:path=/run/dbus/system_bus_socket`.
    pub fn connect_bus(address: &str, deadline: Instant) -> io::Result<Self> {
        const BUS: &str = "org.freedesktop.DBus";
        let mut connection = Self::connect_peer(address, deadline)?;
        let bus = Object { owner: BUS, path: "/org/freedesktop/DBus" };
        connection.call(&bus, BUS, "Hello", &[])?.map_err(|rejection| invalid_data(&rejection))?;
        Ok(connection)
    }

    /// Connects directly to a peer and authenticates.
    pub fn connect_peer(address: &str, deadline: Instant) -> io::Result<Self> {
        let socket =
            rustix::net::socket_with(AddressFamily::UNIX, SocketType::STREAM, SocketFlags::CLOEXEC, None)?;
        let mut connection = Self { stream: BufReader::new(socket.into()), deadline, serial: 0 };
        // `connect` can block too, if the peer does not accept the connection.
        connection.apply_deadline()?;
        rustix::net::connect(connection.stream.get_ref(), &socket_address(address)?)?;
        let hex_uid: String =
            rustix::process::geteuid().as_raw().to_string().chars().flat_map(|digit| ['3', digit]).collect();
        connection
            .stream
            .get_mut()
            .write_all(format!("\0AUTH EXTERNAL {hex_uid}\r\nBEGIN\r\n").as_bytes())?;
        let mut auth_response = Vec::new();
        while !auth_response.ends_with(b"\r\n") && auth_response.len() < MAX_AUTH_RESPONSE {
            connection.read(&mut auth_response, 1)?;
        }
        if !auth_response.starts_with(b"OK ") {
            return Err(invalid_data(
                "D-Bus authentication was rejected; in a container, run as a user that exists on the host",
            ));
        }
        Ok(connection)
    }

    /// Calls a method. An `io::Error` means that the connection is no longer usable.
    pub fn call(
        &mut self,
        object: &Object<'_>,
        interface: &str,
        method: &str,
        arguments: &[&str],
    ) -> io::Result<MethodReply> {
        self.serial += 1;
        let fields =
            [(PATH, object.path), (DESTINATION, object.owner), (INTERFACE, interface), (MEMBER, method)];
        self.apply_deadline()?;
        self.stream.get_mut().write_all(&call(self.serial, fields, arguments))?;
        // Skip unsolicited signals.
        loop {
            let (is_error, serial, mut body) = self.read_message()?;
            if serial == Some(self.serial) {
                return Ok(if is_error { Err(body.read_text().unwrap_or_default()) } else { Ok(body) });
            }
        }
    }

    /// Reads the next message. Returns whether it is an error, the serial that it replies to, and its body.
    fn read_message(&mut self) -> io::Result<(bool, Option<u32>, MessageReader)> {
        let invalid = || invalid_data("the response is not a valid D-Bus message");
        let mut reader = MessageReader { bytes: Vec::new(), offset: 4 };
        self.read(&mut reader.bytes, FIXED_HEADER_LEN)?;
        let [body, _serial, fields] = [(); 3].map(|()| reader.read_u32().unwrap_or_default() as usize);
        if !b"lB".contains(&reader.bytes[0]) || body.saturating_add(fields) > MAX_MESSAGE {
            return Err(invalid());
        }
        self.read(&mut reader.bytes, fields.next_multiple_of(8) + body)?;
        let mut serial = None;
        while reader.has_struct_before(FIXED_HEADER_LEN + fields) {
            let [field] = reader.read_fixed().ok_or_else(invalid)?;
            if let (REPLY_SERIAL, Value::Number(number)) = (field, reader.read_variant().ok_or_else(invalid)?)
            {
                serial = u32::try_from(number).ok();
            }
        }
        Ok((reader.bytes[1] == ERROR, serial, reader))
    }

    fn read(&mut self, bytes: &mut Vec<u8>, length_to_read: usize) -> io::Result<()> {
        let mut filled = bytes.len();
        bytes.resize(filled + length_to_read, 0);
        while filled < bytes.len() {
            if self.stream.buffer().is_empty() {
                self.apply_deadline()?;
            }
            match self.stream.read(&mut bytes[filled..]) {
                Ok(0) => return Err(invalid_data("the connection was closed")),
                Ok(length) => filled += length,
                Err(error)
                    if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Sets the socket's timeouts to the time left until the deadline.
    fn apply_deadline(&self) -> io::Result<()> {
        let remaining = self.deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(io::Error::new(
                io::ErrorKind::TimedOut,
                ErrorKind::Timeout.error("no response within half of the remaining scrape time"),
            ));
        }
        self.stream.get_ref().set_read_timeout(Some(remaining))?;
        self.stream.get_ref().set_write_timeout(Some(remaining))
    }
}

/// Returns the first Unix socket in a D-Bus address.
fn socket_address(address: &str) -> io::Result<SocketAddrUnix> {
    let keys =
        address.split(';').filter_map(|entry| entry.strip_prefix("unix:")).flat_map(|keys| keys.split(','));
    for (key, value) in keys.filter_map(|key| key.split_once('=')) {
        let value: Vec<u8> = percent_encoding::percent_decode_str(value).collect();
        match key {
            "path" => return Ok(SocketAddrUnix::new(value)?),
            "abstract" => return Ok(SocketAddrUnix::new_abstract_name(&value)?),
            _ => {}
        }
    }
    Err(invalid_data(
        "the address contains no socket; expected a value such as unix:path=/run/dbus/system_bus_socket",
    ))
}

fn call(serial: u32, fields: [(u8, &str); 4], arguments: &[&str]) -> Vec<u8> {
    let pad = |out: &mut Vec<u8>, alignment: usize| out.resize(out.len().next_multiple_of(alignment), 0);
    let text = |out: &mut Vec<u8>, text: &str| {
        pad(out, 4);
        out.extend((text.len() as u32).to_le_bytes().into_iter().chain(text.bytes()).chain([0]));
    };
    let mut body = Vec::new();
    arguments.iter().for_each(|argument| text(&mut body, argument));
    let mut header = Vec::new();
    for (field, value) in fields {
        header.extend([field, 1, if field == PATH { b'o' } else { b's' }, 0]);
        text(&mut header, value);
        pad(&mut header, 8);
    }
    header.extend([SIGNATURE, 1, b'g', 0, arguments.len() as u8]);
    header.extend(arguments.iter().map(|_| b's').chain([0]));
    let mut message = vec![b'l', CALL, NO_AUTO_START, 1];
    message.extend([body.len() as u32, serial, header.len() as u32].into_iter().flat_map(u32::to_le_bytes));
    message.extend(header);
    pad(&mut message, 8);
    message.extend(body);
    message
}

/// The value of a property.
pub enum Value {
    Text(String),
    Number(u64),
}

/// Reads the values of a message in order. Its methods return `None` if the message is truncated.
pub struct MessageReader {
    bytes: Vec<u8>,
    offset: usize,
}

impl MessageReader {
    /// Reads `N` aligned bytes and returns them in little-endian order.
    fn read_fixed<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.offset = self.offset.next_multiple_of(N);
        let mut bytes: [u8; N] = *self.bytes.get(self.offset..)?.first_chunk()?;
        self.offset += N;
        if self.bytes[0] == b'B' {
            bytes.reverse();
        }
        Some(bytes)
    }

    fn read_string(&mut self, length: usize) -> Option<String> {
        let text = String::from_utf8_lossy(self.bytes.get(self.offset..)?.get(..length)?).into_owned();
        self.offset += length + 1;
        Some(text)
    }

    fn read_signature(&mut self) -> Option<String> {
        let [length] = self.read_fixed()?;
        self.read_string(length.into())
    }

    pub fn read_u32(&mut self) -> Option<u32> {
        self.read_fixed().map(u32::from_le_bytes)
    }

    /// Reads a string or an object path.
    pub fn read_text(&mut self) -> Option<String> {
        let length = self.read_u32()?;
        self.read_string(length as usize)
    }

    /// Reads a variant. Also returns `None` for types that this client does not need.
    pub fn read_variant(&mut self) -> Option<Value> {
        match &*self.read_signature()? {
            "s" | "o" => self.read_text().map(Value::Text),
            "g" => self.read_signature().map(Value::Text),
            "u" => self.read_u32().map(|number| Value::Number(number.into())),
            "t" => self.read_fixed().map(|bytes| Value::Number(u64::from_le_bytes(bytes))),
            _ => None,
        }
    }

    /// Reads an array of structs, using `read_element` for each element.
    pub fn read_structs<T>(&mut self, read_element: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let length = self.read_u32()? as usize;
        let end = self.offset.next_multiple_of(8).checked_add(length)?;
        let mut elements = Vec::new();
        while self.has_struct_before(end) {
            elements.push(read_element(self)?);
        }
        Some(elements)
    }

    /// Aligns to the start of the next struct, and returns whether that is before `end`.
    fn has_struct_before(&mut self, end: usize) -> bool {
        self.offset = self.offset.next_multiple_of(8);
        self.offset < end
    }
}

/// Fuzzing entry point for D-Bus message bodies.
pub fn fuzz(data: &[u8]) {
    let mut reader = MessageReader { bytes: data.to_vec(), offset: 0 };
    // The first byte selects the byte order.
    if reader.read_u32().is_some() {
        drop(reader.read_structs(MessageReader::read_variant));
    }
}
