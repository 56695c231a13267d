//! The least that a write or a linearizable read of one client costs on three servers: its round trips and syncs, and nothing else.
//!
//! `raft-floor ADDRESS DIRECTORY` serves HTTP at the address, and `benches/etcd.py` loads it. For each request the leader sends a byte
//! to two followers, and answers when one has echoed it. For a `PUT`, all three first sync a record in a prefilled file.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::thread;

const RESPONSE: &[u8] = b"HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\ntrue";
/// The first letter of `PUT`.
const WRITE: u8 = b'P';
/// About what a value of 100 bytes takes in the WAL.
const RECORD: [u8; 300] = [1; 300];
const LOG_PAGES: usize = 2_048;

struct Log {
    file: File,
    records: usize,
}

impl Log {
    fn create(path: &Path) -> io::Result<Self> {
        let mut file = File::create(path)?;
        (0..LOG_PAGES).try_for_each(|_| file.write_all(&[0; 4_096]))?;
        file.sync_all()?;
        Ok(Self { file, records: 0 })
    }

    fn append(&mut self) -> io::Result<()> {
        if self.records.is_multiple_of(LOG_PAGES * 4_096 / RECORD.len()) {
            self.file.rewind()?;
        }
        self.records += 1;
        self.file.write_all(&RECORD)?;
        self.file.sync_data()
    }
}

/// Acknowledges how many requests it has handled. Both followers use one socket of the leader, so that it can wait for either.
fn follow(mut leader: TcpStream, acknowledgements: &UdpSocket, mut log: Log) -> io::Result<()> {
    let (mut kinds, mut handled) = ([0; 1_024], 0);
    while let count @ 1.. = leader.read(&mut kinds)? {
        if kinds[..count].contains(&WRITE) {
            log.append()?;
        }
        handled += count;
        acknowledgements.send(&handled.to_le_bytes())?;
    }
    Ok(())
}

fn start_follower(acknowledgements: &UdpSocket, log: Log) -> io::Result<TcpStream> {
    let (listener, socket) = (TcpListener::bind("127.0.0.1:0")?, UdpSocket::bind("127.0.0.1:0")?);
    socket.connect(acknowledgements.local_addr()?)?;
    let link = TcpStream::connect(listener.local_addr()?)?;
    link.set_nodelay(true)?;
    let leader = listener.accept()?.0;
    thread::spawn(move || follow(leader, &socket, log).expect("a follower has failed"));
    Ok(link)
}

fn main() -> io::Result<()> {
    let [_, address, directory] = &Vec::from_iter(std::env::args())[..] else {
        return Err(io::Error::other("usage: raft-floor ADDRESS DIRECTORY"));
    };
    let create = |name| Log::create(&Path::new(directory).join(name));
    let (mut log, acknowledgements) = (create("0")?, UdpSocket::bind("127.0.0.1:0")?);
    let mut followers = [
        start_follower(&acknowledgements, create("1")?)?,
        start_follower(&acknowledgements, create("2")?)?,
    ];
    let (mut request, mut sent) = ([0; 4_096], 0_usize);
    for client in TcpListener::bind(address)?.incoming() {
        let mut client = client?;
        client.set_nodelay(true)?;
        // h2load writes each request at once, and resets its connection at the end.
        while client.read(&mut request).is_ok_and(|count| count > 0) {
            sent += 1;
            followers.iter_mut().try_for_each(|it| it.write_all(&request[..1]))?;
            if request[0] == WRITE {
                log.append()?;
            }
            let mut handled = 0_usize.to_le_bytes();
            while usize::from_le_bytes(handled) < sent {
                acknowledgements.recv(&mut handled)?;
            }
            if client.write_all(RESPONSE).is_err() {
                break;
            }
        }
    }
    Ok(())
}
