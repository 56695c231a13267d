//! Members of `uwasa` with their defaults.

use std::time::Duration;

use anyhow::{Context as _, Result};
use tokio::time::sleep;
use uwasa::{Event, Events, Node};

use crate::process::memory_kib;
use crate::{Pair, REQUEST_BYTES, STREAM_BYTES};

/// Each of so many members dials each other one. Their sockets fit into the usual limit of 1,024 descriptors.
const MESH: u32 = 20;

async fn start(name: &str) -> Result<(Node, Events)> {
    Ok(Node::builder(name).bind(([127, 0, 0, 1], 0)).start().await?)
}

async fn message(events: &mut Events) -> Result<Vec<u8>> {
    loop {
        if let Event::Message { payload, .. } =
            events.next().await.context("a member has stopped")?
        {
            return Ok(payload);
        }
    }
}

/// The KiB of a member without connections, and of a connection that has carried a message.
pub async fn idle_memory() -> Result<(f64, f64)> {
    let (empty, mut members) = (memory_kib()?, Vec::new());
    for index in 0..MESH {
        members.push(start(&format!("m{index}")).await?);
    }
    // After the second round, each has the first member's whole list.
    for _ in 0..2 {
        for (node, _) in &members[1..] {
            node.join([members[0].0.addr()]).await?;
        }
    }
    sleep(Duration::from_secs(3)).await;
    let unconnected = memory_kib()?;
    for from in 0..members.len() {
        for to in (0..from).chain(from + 1..members.len()) {
            members[from].0.send(members[to].0.name(), vec![1; STREAM_BYTES]).await?;
            message(&mut members[to].1).await?;
        }
    }
    sleep(Duration::from_secs(1)).await;
    let connections = (memory_kib()? - unconnected) / f64::from(MESH * (MESH - 1));
    for (node, _) in members {
        node.stop().await;
    }
    Ok(((unconnected - empty) / f64::from(MESH), connections))
}

pub struct Members {
    a: (Node, Events),
    b: (Node, Events),
    payload: Vec<u8>,
}

impl Members {
    pub async fn start() -> Result<Self> {
        let (a, b) = (start("a").await?, start("b").await?);
        a.0.join([b.0.addr()]).await?;
        Ok(Self { a, b, payload: vec![1; STREAM_BYTES] })
    }
}

impl Pair for Members {
    async fn ask(&mut self) -> Result<()> {
        self.a.0.send("b", &self.payload[..REQUEST_BYTES]).await?;
        let request = message(&mut self.b.1).await?;
        self.b.0.send("a", request).await?;
        message(&mut self.a.1).await.map(drop)
    }

    async fn stream(&mut self, count: u32) -> Result<()> {
        let send = async {
            for _ in 0..count {
                self.a.0.send("b", &self.payload).await?;
            }
            anyhow::Ok(())
        };
        let receive = async {
            for _ in 0..count {
                message(&mut self.b.1).await?;
            }
            Ok(())
        };
        tokio::try_join!(send, receive).map(drop)
    }
}
