//! The own tags: clients change them, a reload takes over what was edited, a file may keep them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use tokio::task::spawn_blocking;
use uwasa_core::command::{Command, OpError};
use uwasa_core::tags::Tags;
use uwasa_core::wire;

use super::{AgentError, AgentHandle, errors};
use crate::tags_file;

impl AgentHandle {
    /// Removes the tags `delete`, then sets the tags `set`. The tags file is written first.
    ///
    /// # Errors
    ///
    /// Too large, or the file cannot be written.
    pub async fn update_tags(&self, set: &Tags, delete: &[String]) -> Result<(), AgentError> {
        let _turn = self.shared.tags.lock().await;
        let mut tags = self.local().await.tags;
        for name in delete {
            tags.remove(name);
        }
        for (name, value) in set.iter() {
            tags.insert(name, value);
        }
        // A change that is refused must not reach the file: the next start would fail with it.
        self.check_size(&tags)?;
        if let Some(path) = self.shared.settings.tags_file.clone() {
            self.store(path, tags.clone()).await?;
        }
        self.announce(tags).await
    }

    /// Takes over what was edited since the last time: the tags file, or the tags of the configuration if there is no
    /// such file. What clients have set stays: a reload for another reason must not undo it.
    ///
    /// # Errors
    ///
    /// Too large, the file cannot be read, or there are both a tags file and configured tags. All tags stay.
    pub async fn reload_tags(
        &self,
        configured: &BTreeMap<String, String>,
        before: &BTreeMap<String, String>,
    ) -> Result<(), AgentError> {
        let _turn = self.shared.tags.lock().await;
        let present = self.local().await.tags;
        let edited = match self.shared.settings.tags_file.clone() {
            None => edited(&present, configured, before),
            Some(_) if !configured.is_empty() => {
                let text = "Tags config not allowed while using tag files";
                return Err(AgentError(text.to_owned()));
            }
            Some(path) => match read(path.clone()).await? {
                Some(tags) => {
                    if tags != present {
                        log_restored(&tags, &path);
                    }
                    tags
                }
                None if present.is_empty() => return Ok(()),
                None => {
                    let shown = path.display();
                    tracing::warn!(target: "agent", "Tags file {shown} is gone, writing it again");
                    return self.store(path, present).await;
                }
            },
        };
        if edited == present {
            return Ok(());
        }
        self.check_size(&edited)?;
        self.announce(edited).await
    }

    fn check_size(&self, tags: &Tags) -> Result<(), AgentError> {
        match wire::tags::encode(tags, self.driver.config.serf_protocol_version) {
            Ok(_) => Ok(()),
            Err(error) => {
                Err(errors::update(OpError::TagsTooLarge { size: error.len, limit: error.limit }))
            }
        }
    }

    async fn announce(&self, tags: Tags) -> Result<(), AgentError> {
        self.driver.command(Command::SetTags(tags)).await.map_err(errors::update)?;
        Ok(())
    }

    async fn store(&self, path: PathBuf, tags: Tags) -> Result<(), AgentError> {
        // A slow disk must not stop the node.
        let written = spawn_blocking(move || tags_file::write(&path, &tags)).await;
        written.unwrap_or_else(|error| Err(error.to_string())).map_err(|error| {
            tracing::error!(target: "agent", "{error}");
            AgentError(error)
        })
    }
}

/// Says that tags come from their file, at the start and after it was edited.
pub(crate) fn log_restored(tags: &Tags, path: &Path) {
    tracing::info!(target: "agent", "Restored {} tag(s) from {}", tags.len(), path.display());
}

async fn read(path: PathBuf) -> Result<Option<Tags>, AgentError> {
    let read = spawn_blocking(move || tags_file::read(&path)).await;
    read.unwrap_or_else(|error| Err(error.to_string())).map_err(AgentError)
}

/// The tags `present` with what lies between two configurations.
fn edited(
    present: &Tags,
    configured: &BTreeMap<String, String>,
    before: &BTreeMap<String, String>,
) -> Tags {
    let mut tags = present.clone();
    for name in before.keys().filter(|&name| !configured.contains_key(name)) {
        tags.remove(name);
    }
    for (name, value) in configured.iter().filter(|&(name, value)| before.get(name) != Some(value))
    {
        tags.insert(name, value);
    }
    tags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reload_takes_over_what_was_edited_and_nothing_else() {
        let map = |pairs: &[(&str, &str)]| -> BTreeMap<String, String> {
            pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
        };
        let before = map(&[("same", "1"), ("changed", "1"), ("removed", "1")]);
        let configured = map(&[("same", "1"), ("changed", "2"), ("new", "1")]);
        let present: Tags =
            [("same", "by hand"), ("changed", "by hand"), ("removed", "1"), ("run", "1")]
                .into_iter()
                .collect();
        let want: Tags = [("same", "by hand"), ("changed", "2"), ("new", "1"), ("run", "1")]
            .into_iter()
            .collect();
        assert_eq!(edited(&present, &configured, &before), want);
        assert_eq!(edited(&present, &before, &before), present);
    }
}
