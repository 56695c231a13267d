//! The ACL files of the data directory: the tokens that were set through the API, and the bootstrap reset.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use uwasa_agent::file::{ReadError, read_bytes, remove_leftovers, write_secret};
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::acl::Secret;
use uwasa_consul_core::agent::{AgentTokens, Input, RequestId};
use uwasa_consul_core::http::TokenKind;
use uwasa_platform::encoding::decode;

use super::RunningAgent;
use crate::config::Config;
use crate::driver::Driver;
use crate::storage::takeover::shared_files;

/// A JSON object from the kind of token to its secret, as Consul writes it.
const TOKENS_FILE: &str = "acl-tokens.json";
const RESET_FILE: &str = "acl-bootstrap-reset";

/// Why the file of tokens cannot be used. No message quotes its content.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TokensError {
    #[error("cannot read {}: {why}: restore the file, or delete it and set the tokens again", path.display())]
    Read { path: PathBuf, why: String },
    #[error("the token cannot be saved and was not set: {}: {}", path.display(), os_text(error))]
    Write { path: PathBuf, error: io::Error },
}

/// The tokens of an agent. Clones share them.
#[derive(Clone)]
pub(crate) struct Tokens(Arc<Mutex<State>>);

struct State {
    configured: AgentTokens,
    /// Set through the API. They win; an empty one hides the configured token until an operator's next reload.
    set: AgentTokens,
    /// `None` without `enable_token_persistence`.
    file: Option<PathBuf>,
}

/// The bytes of a file; `None` if it does not exist.
fn read(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read_bytes(path) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(ReadError::Open(error)) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(ReadError::Open(error) | ReadError::Read(error)) => Err(error),
    }
}

fn load(path: &Path) -> Result<AgentTokens, TokensError> {
    let refused = |why| TokensError::Read { path: path.to_owned(), why };
    let Some(bytes) = read(path).map_err(|error| refused(os_text(&error)))? else {
        return Ok(AgentTokens::new());
    };
    // A power cut can leave a file without content, or with zeros in its place.
    if bytes.iter().all(|&it| it == 0 || it.is_ascii_whitespace()) {
        tracing::warn!(target: "agent", "{} is empty, so only the tokens of the configuration apply: set the others again with `consul acl set-agent-token`", path.display());
        return Ok(AgentTokens::new());
    }
    let text = decode(&bytes).map_err(|error| refused(error.to_string()))?;
    let named: BTreeMap<String, Secret> = serde_json::from_str(&text).map_err(|error| {
        refused(format!("it is not a JSON object of strings (line {})", error.line()))
    })?;
    let known = |(name, token): (String, Secret)| {
        Ok((
            TokenKind::named(&name)
                .ok_or_else(|| refused("it has an unknown kind of token".to_owned()))?,
            token,
        ))
    };
    named.into_iter().filter(|(_, token)| !token.is_empty()).map(known).collect()
}

/// How to replace an agent token that the servers refuse. `consul reload` and `consul acl set-agent-token` would not work: without a
/// server, the agent cannot check their callers.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AgentTokenRemedy {
    #[error("set acl.tokens.agent to a token with node:write on this node, and send SIGHUP")]
    Configure,
    #[error(
        "the agent token is the one saved in {}, which overrides acl.tokens.agent: remove the entry \"agent\" there, set \
         acl.tokens.agent to a token with node:write on this node, and send SIGHUP",
        .0.display()
    )]
    RemoveSaved(PathBuf),
}

/// The agent token with which an agent would start. It changes no file.
pub(crate) fn preview_agent_token(
    config: &Config,
) -> Result<(Secret, AgentTokenRemedy), TokensError> {
    let (mut tokens, mut remedy) =
        (config.acl.settings.tokens.clone(), AgentTokenRemedy::Configure);
    if config.has_acls() && config.acl.persists_tokens {
        // Before the first start, only Consul's file exists.
        for directory in [config.data_dir.clone().into(), shared_files(&config.data_dir)] {
            let path = directory.join(TOKENS_FILE);
            let saved = load(&path)?;
            if saved.contains_key(&TokenKind::Agent) {
                remedy = AgentTokenRemedy::RemoveSaved(path);
            }
            tokens.extend(saved);
        }
    }
    let given = |kind| tokens.get(&kind).filter(|it| !it.is_empty()).cloned();
    Ok((given(TokenKind::Agent).or_else(|| given(TokenKind::Default)).unwrap_or_default(), remedy))
}

impl State {
    fn current(&self) -> AgentTokens {
        self.configured.clone().into_iter().chain(self.set.clone()).collect()
    }

    /// Logs each token of the configuration that has no effect.
    fn warn_of_overrides(&self) {
        let Some(path) = &self.file else { return };
        for (kind, saved) in &self.set {
            if self.configured.get(kind).is_some_and(|it| it != saved) {
                let (name, path) = (kind.name(), path.display());
                tracing::warn!(target: "agent", "the {name} token of {path} overrides that of the configuration: to use the latter, remove the entry \"{name}\" from that file and send SIGHUP");
            }
        }
    }
}

impl Tokens {
    /// # Errors
    /// The file of tokens cannot be read.
    pub(crate) fn open(config: &Config) -> Result<Self, TokensError> {
        let is_kept =
            config.has_acls() && config.acl.persists_tokens && !config.data_dir.is_empty();
        let file = is_kept.then(|| shared_files(&config.data_dir).join(TOKENS_FILE));
        file.iter().for_each(|path| remove_leftovers(path));
        let set = file.as_deref().map(load).transpose()?.unwrap_or_default();
        let state = State { configured: config.acl.settings.tokens.clone(), set, file };
        state.warn_of_overrides();
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn current(&self) -> AgentTokens {
        self.lock().current()
    }

    pub(crate) fn agent_token_remedy(&self) -> AgentTokenRemedy {
        let state = self.lock();
        let is_saved = state.set.get(&TokenKind::Agent).is_some_and(|it| !it.is_empty());
        let file = state.file.clone().filter(|_| is_saved);
        file.map_or(AgentTokenRemedy::Configure, AgentTokenRemedy::RemoveSaved)
    }

    /// Saves a token and then uses it. This blocks on the disk.
    ///
    /// # Errors
    /// It cannot be saved.
    pub(crate) fn set(
        &self,
        driver: &Driver,
        kind: TokenKind,
        token: Secret,
    ) -> Result<(), TokensError> {
        let mut state = self.lock();
        let mut set = state.set.clone();
        set.insert(kind, token);
        if let Some(path) = &state.file {
            let named: BTreeMap<_, _> =
                set.iter().map(|(kind, token)| (kind.name(), token)).collect();
            write_secret(path, serde_json::json!(named).to_string().as_bytes())
                .map_err(|error| TokensError::Write { path: path.clone(), error })?;
        }
        state.set = set;
        driver.set_tokens(state.current());
        tracing::info!(target: "agent", "the {} token was updated", kind.name());
        Ok(())
    }

    /// Takes the tokens of an automatic reload. Nobody has asked to discard those of the API, so such a token gives way only to a new
    /// token in the configuration, and only if it is not saved.
    pub(crate) fn follow(&self, driver: &Driver, configured: AgentTokens) {
        let mut state = self.lock();
        if state.configured == configured {
            return;
        }
        for (kind, token) in &configured {
            let is_new = !token.is_empty() && state.configured.get(kind) != Some(token);
            let is_saved =
                state.file.is_some() && state.set.get(kind).is_some_and(|it| !it.is_empty());
            if is_new && !is_saved {
                state.set.remove(kind);
            }
        }
        state.configured = configured;
        state.warn_of_overrides();
        driver.set_tokens(state.current());
    }

    /// Takes the tokens of a configuration that an operator has reloaded. Those of the API stay only if they are in the file, which an operator may have
    /// edited. This blocks on the disk.
    pub(crate) fn reload(&self, driver: &Driver, configured: AgentTokens) {
        let mut state = self.lock();
        match state.file.as_deref().map(load).transpose() {
            Ok(saved) => state.set = saved.unwrap_or_default(),
            Err(error) => {
                tracing::warn!(target: "agent", "the saved tokens stay as they were: {error}");
                state.set.retain(|_, token| !token.is_empty());
            }
        }
        state.configured = configured;
        state.warn_of_overrides();
        driver.set_tokens(state.current());
    }
}

/// Tells the agent the index that an operator has written to allow another bootstrap. The file serves one request: after a restore,
/// its index could fit again.
pub(super) async fn read_bootstrap_reset(agent: Arc<RunningAgent>, id: RequestId) {
    let path = Path::new(&agent.config.data_dir).join(RESET_FILE);
    let has_dir = !agent.config.data_dir.is_empty();
    let index = tokio::task::spawn_blocking(move || match has_dir.then(|| read(&path))? {
        Ok(Some(_)) if std::fs::remove_file(&path).is_err() => {
            Some(Err("the agent cannot remove it".to_owned()))
        }
        Ok(bytes) => {
            let index = decode(&bytes?).ok().and_then(|text| text.trim().parse().ok());
            Some(index.ok_or_else(|| "it must hold the reset index alone".to_owned()))
        }
        Err(error) => Some(Err(os_text(&error))),
    });
    let index = index.await.ok().flatten().unwrap_or(Ok(0)).unwrap_or_else(|why| {
        tracing::warn!(target: "agent", "{RESET_FILE} is ignored: {why}");
        0
    });
    agent.driver.handle(Input::BootstrapReset(id, index));
}
