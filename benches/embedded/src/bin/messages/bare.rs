//! A Tokio TCP connection without framing. Each end reads into one buffer that it keeps.

use std::net::Ipv4Addr;

use anyhow::Result;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::{Pair, REQUEST_BYTES, STREAM_BYTES};

pub struct Bare {
    ends: [TcpStream; 2],
    buffers: [Vec<u8>; 2],
}

impl Bare {
    pub async fn connect() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let ends = [TcpStream::connect(listener.local_addr()?).await?, listener.accept().await?.0];
        ends.iter().try_for_each(|it| it.set_nodelay(true))?;
        Ok(Self { ends, buffers: [vec![1; STREAM_BYTES], vec![1; STREAM_BYTES]] })
    }
}

impl Pair for Bare {
    async fn ask(&mut self) -> Result<()> {
        // With room to spare in the buffer, Tokio knows that the socket is empty, and saves the next read.
        for (from, to) in [(0, 1), (1, 0)] {
            self.ends[from].write_all(&self.buffers[from][..REQUEST_BYTES]).await?;
            let mut len = 0;
            while len < REQUEST_BYTES {
                len += self.ends[to].read(&mut self.buffers[to][len..]).await?;
            }
        }
        Ok(())
    }

    async fn stream(&mut self, count: u32) -> Result<()> {
        let ([sender, receiver], [sent, received]) = (&mut self.ends, &mut self.buffers);
        let send = async {
            for _ in 0..count {
                sender.write_all(sent).await?;
            }
            anyhow::Ok(())
        };
        let receive = async {
            for _ in 0..count {
                receiver.read_exact(received).await?;
            }
            Ok(())
        };
        tokio::try_join!(send, receive).map(drop)
    }
}
