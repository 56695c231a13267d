//! Writes the agent's small files in order, outside its lock.

use std::sync::Arc;

use tokio::sync::mpsc;
use uwasa_agent::task;
use uwasa_consul_core::storage::Files;

/// Takes the name and the content of a file.
pub(super) type Saver = mpsc::UnboundedSender<(&'static str, String)>;

pub(super) fn start(files: Arc<dyn Files>) -> Saver {
    let (saver, mut queue): (Saver, _) = mpsc::unbounded_channel();
    task::spawn(async move {
        while let Some((name, content)) = queue.recv().await {
            let shared = Arc::clone(&files);
            let write = move || shared.replace(name, content.as_bytes());
            if let Ok(Err(error)) = tokio::task::spawn_blocking(write).await {
                tracing::warn!(target: "agent", "cannot write {}: {}", files.path(name).display(), files.describe(&error));
            }
        }
    });
    saver
}
