//! `snapshot save`, `restore`, `inspect`.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::{Body, Frame};
use serde_json::Value;
use tempfile::NamedTempFile;
use uwasa_agent::file::sync;
use uwasa_agent::go::errors::os_text;
use uwasa_consul_core::store::restore::consul::Inventory;
use uwasa_consul_core::store::{Snapshot, Store};
use uwasa_platform::fs::{owner, set_owner};
use uwasa_platform_runtime::files::{self, make_private, restrict};

use super::api::{Api, ApiError};
use super::call::{Call, CommandResult};
use super::error::{CliError, Context as _, QUERYING};
use super::text::pairs;
use super::{say, warn};
use crate::backup::DATACENTER_HEADER;
use crate::backup::archive::{self, ArchiveError, Contents, HEAD_BYTES};
use crate::{http_client, storage};

const PATH: &str = "/v1/snapshot";
/// Bytes that are sent at once.
const CHUNK_BYTES: u64 = 256 << 10;

/// Why a snapshot file cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum SnapshotError {
    #[error("Missing FILE argument")]
    NoFile,
    #[error("-format cannot be {0:?}: use uwasa or consul")]
    Format(String),
    #[error(
        "-append-filename cannot have {0:?}: use version, dc, node or status, with commas between them"
    )]
    Part(String),
    #[error("Error opening snapshot file: open {path}: {}", os_text(error))]
    Open { path: String, error: io::Error },
    #[error("Error writing unverified snapshot file: open {path}: {}", write_text(error))]
    Write { path: String, error: io::Error },
    #[error("Error verifying snapshot: {0}")]
    Verify(#[from] ArchiveError),
}

/// As [`os_text`], also for a missing directory that `tempfile` reports without an OS error code.
fn write_text(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::NotFound {
        return "no such file or directory".to_owned();
    }
    os_text(error)
}

/// The contents of an archive whose checksums match.
pub(super) fn verify(file: &File) -> Result<Contents, SnapshotError> {
    Ok(archive::read(file, |_, _| true)?)
}

/// A line for each kind that was left out, followed by one for each of its objects.
fn named_losses(inventory: &Inventory) -> impl Iterator<Item = String> {
    inventory.losses().zip(inventory.left_out.keys()).flat_map(|(line, what)| {
        [line].into_iter().chain(inventory.names(what).iter().map(|name| format!("  {name}")))
    })
}

fn directory(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// A file for the download, which only its owner reads: beside the target if possible.
pub(super) fn spool(target: &Path) -> io::Result<NamedTempFile> {
    let beside = tempfile::Builder::new().prefix(".unverified-").tempfile_in(directory(target));
    let spool = beside.or_else(|error| {
        if target.exists() { NamedTempFile::new() } else { Err(error.kind().into()) }
    })?;
    restrict(spool.path(), 0o600)?;
    Ok(spool)
}

/// Replaces the target with the download, and keeps its owner. It keeps its mode too, unless that admits all users: a backup holds
/// every token. What cannot be replaced, such as a device or a mount point, is written to.
fn install(mut spool: NamedTempFile, target: &Path) -> io::Result<()> {
    sync(spool.as_file())?;
    // It fails for a file of somebody else, which is then replaced with one of this user, or not written at all.
    let made_private = make_private(target);
    let is_like = |old: fs::Metadata| {
        old.is_file()
            && owner(&old).is_none_or(|owner| set_owner(spool.as_file(), owner).is_ok())
            && spool.as_file().set_permissions(old.permissions()).is_ok()
    };
    if made_private.is_err() || fs::metadata(target).map_or(!target.is_symlink(), is_like) {
        match spool.persist(target) {
            Ok(_) => return storage::sync_dir(directory(target)).map_err(io::Error::other),
            Err(refused) => spool = refused.file,
        }
    }
    made_private?;
    let mut file =
        files::open(File::options().write(true).create(true).truncate(true), target, 0o600)?;
    spool.rewind()?;
    io::copy(&mut spool, &mut file)?;
    sync(&file)
}

/// Downloads a backup into a file that `create` makes once the agent has answered, and rewinds it.
pub(super) fn download(
    call: &Call,
    create: impl FnOnce() -> io::Result<NamedTempFile>,
    unwritten: impl Fn(io::Error) -> SnapshotError,
) -> Result<NamedTempFile, CliError> {
    call.api.runtime.block_on(fetch(&call.api, create, unwritten))
}

/// The asynchronous form of [`download`].
pub(super) async fn fetch(
    api: &Api,
    create: impl FnOnce() -> io::Result<NamedTempFile>,
    unwritten: impl Fn(io::Error) -> SnapshotError,
) -> Result<NamedTempFile, CliError> {
    let context = "Error saving snapshot";
    let request = api.transfer("GET", PATH, http_client::whole(Bytes::new()));
    let mut body = request.await.context(context)?.into_body();
    let mut spool = create().map_err(&unwritten)?;
    // A backup holds tokens.
    restrict(spool.path(), 0o600).map_err(&unwritten)?;
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(ApiError::Body).context(context)?;
        spool
            .as_file_mut()
            .write_all(&frame.into_data().unwrap_or_default())
            .map_err(&unwritten)?;
    }
    spool.rewind().map_err(&unwritten)?;
    Ok(spool)
}

/// The state of a backup, in memory.
fn load(file: &File) -> Result<Store, SnapshotError> {
    let mut whole = Snapshot::of(&Store::default());
    archive::read(file, |_, chunk| {
        whole.index = chunk.index;
        whole.join(chunk);
        true
    })?;
    let index = whole.index;
    Ok(whole.store(index))
}

/// The datacenter that the backup is of.
fn datacenter(call: &Call) -> Result<String, CliError> {
    if let Some(name) = call.api.datacenter() {
        return Ok(name.to_owned());
    }
    // The own one is first, and unlike `agent/self` this needs no right.
    let all: Vec<String> = call.api.get("/v1/catalog/datacenters", &[]).context(QUERYING)?;
    Ok(all.into_iter().next().unwrap_or_default())
}

/// The name with the parts that `-append-filename` asks for before its extension.
fn appended(call: &Call, name: &str) -> Result<String, CliError> {
    let parts = call.text("append-filename");
    if parts.is_empty() {
        return Ok(name.to_owned());
    }
    let agent: Value = call.api.get("/v1/agent/self", &[]).context(QUERYING)?;
    let extension = Path::new(name).extension().map_or(0, |it| it.len() + 1);
    let (stem, extension) = name.split_at_checked(name.len() - extension).unwrap_or((name, ""));
    let mut name = stem.to_owned();
    for part in parts.split(',').map(str::trim) {
        let config = |field: &str| agent["Config"][field].as_str().unwrap_or_default();
        let text = match part {
            "version" => config("Version"),
            "dc" => &datacenter(call)?,
            "node" => config("NodeName"),
            "status" if agent["Stats"]["consul"]["leader"] == "true" => "leader",
            "status" => "follower",
            other => return Err(SnapshotError::Part(other.to_owned()).into()),
        };
        name = format!("{name}-{}", text.replace('/', "_"));
    }
    Ok(name + extension)
}

pub(super) fn save(call: &Call) -> CommandResult {
    let format = call.text("format");
    if !["uwasa", "consul"].contains(&format) {
        return Err(SnapshotError::Format(format.to_owned()).into());
    }
    let name = appended(call, call.only(SnapshotError::NoFile)?)?;
    let target = fs::canonicalize(&name).unwrap_or_else(|_| name.clone().into());
    let unwritten = |error| SnapshotError::Write { path: name.clone(), error };
    let mut file = download(call, || spool(&target), unwritten)?;
    // Nothing replaces an older backup unless it can be read back.
    let contents = verify(file.as_file())?;
    if format == "consul" && contents.inventory.is_none() {
        file.rewind().map_err(unwritten)?;
        let store = load(file.as_file())?;
        file = spool(&target).map_err(unwritten)?;
        let inventory = archive::write_for_consul(&store, &datacenter(call)?, file.as_file())
            .map_err(unwritten)?;
        named_losses(&inventory).for_each(|line| warn(&line));
        file.rewind().map_err(unwritten)?;
        verify(file.as_file())?;
    }
    install(file, &target).map_err(unwritten)?;
    say(&format!("Saved and verified snapshot to index {}", contents.meta["Index"]));
    Ok(0)
}

fn open(call: &Call) -> Result<File, CliError> {
    let name = call.only(SnapshotError::NoFile)?;
    let failed = |error| SnapshotError::Open { path: name.to_owned(), error };
    let file = File::open(name).map_err(failed)?;
    // A directory opens, and fails when it is read.
    (&file).read(&mut []).map(drop).map_err(failed)?;
    Ok(file)
}

/// A file as the body of a request. It blocks, which a command with one request can afford.
struct FileBody(io::Chain<io::Cursor<Vec<u8>>, File>);

impl Body for FileBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let mut chunk = Vec::new();
        Poll::Ready(match (&mut self.0).take(CHUNK_BYTES).read_to_end(&mut chunk) {
            Ok(0) => None,
            read => Some(read.map(|_| Frame::data(chunk.into()))),
        })
    }
}

pub(super) fn restore(call: &Call) -> CommandResult {
    let file = open(call)?;
    // The file may be a pipe, so what is read here is sent from memory.
    let beginning = || {
        let mut head = Vec::new();
        (&file).take(HEAD_BYTES).read_to_end(&mut head)?;
        Ok([archive::missing_marker(&head)?, head].concat())
    };
    let path = call.only(SnapshotError::NoFile)?.to_owned();
    let beginning = beginning().map_err(|error| SnapshotError::Open { path, error })?;
    let body = FileBody(io::Cursor::new(beginning).chain(file));
    let sent = call.api.transfer("PUT", PATH, body.boxed());
    let context = "Error restoring snapshot";
    let (head, body) = call.api.runtime.block_on(sent).context(context)?.into_parts();
    let losses = call.api.runtime.block_on(body.collect()).map_err(ApiError::Body);
    let losses = losses.context(context)?.to_bytes();
    say("Restored snapshot");
    if let Some(name) = head.headers.get(DATACENTER_HEADER).and_then(|it| it.to_str().ok()) {
        say(&format!("The snapshot is of datacenter {name:?}"));
    }
    String::from_utf8_lossy(&losses).lines().for_each(say);
    Ok(0)
}

pub(super) fn inspect(call: &Call) -> CommandResult {
    let Contents { meta, inventory, .. } = verify(&open(call)?)?;
    let rows = ["ID", "Size", "Index", "Term", "Version"].map(|name| {
        let value: &Value = &meta[name];
        (name, value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    });
    say(&format!("{}\n", pairs(&rows)));
    if let Some(inventory) = inventory {
        say("It is in the format of HashiCorp's Consul.");
        inventory
            .kept
            .iter()
            .for_each(|(what, count)| say(&format!("Restorable: {what} ({count})")));
        named_losses(&inventory).for_each(|line| say(&line));
    }
    Ok(0)
}
