//! A name server on UDP and TCP. The address of `hostN.test.` is the number N.

use std::io;
use std::net::Ipv4Addr;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

const HEADER_BYTES: usize = 12;
/// An authoritative response with one question and one answer.
const FLAGS_AND_COUNTS: [u8; 10] = [0x85, 0x80, 0, 1, 0, 1, 0, 0, 0, 0];
/// The name of the question, type A, class IN, 60 s to live, and four bytes of data.
const RECORD: [u8; 12] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 60, 0, 4];

pub async fn serve() -> elara_tokio::Result {
    let socket = UdpSocket::bind("0.0.0.0:53").await?;
    let listener = TcpListener::bind("0.0.0.0:53").await?;
    let mut query = [0; 512];
    loop {
        tokio::select! {
            Ok((length, from)) = socket.recv_from(&mut query) => {
                _ = socket.send_to(&respond(&query[..length]), from).await;
            }
            Ok((stream, _)) = listener.accept() => drop(tokio::spawn(serve_stream(stream))),
        }
    }
}

async fn serve_stream(mut stream: TcpStream) -> io::Result<()> {
    loop {
        let mut query = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut query).await?;
        let response = respond(&query);
        let length = (response.len() as u16).to_be_bytes();
        stream.write_all(&[&length, &*response].concat()).await?;
    }
}

fn respond(query: &[u8]) -> Vec<u8> {
    let name = &query[HEADER_BYTES..];
    let end = name.iter().position(|&byte| byte == 0).expect("a name ends with a zero");
    // The zero, the type and the class take five bytes.
    let question = &name[..end + 5];

    let label = String::from_utf8_lossy(&name[1..=name[0].into()]);
    let number: u32 = label["host".len()..].parse().expect("the name has a number");
    [&query[..2], &FLAGS_AND_COUNTS, question, &RECORD, &Ipv4Addr::from(number).octets()].concat()
}
