//! The backup file: a gzipped tar of `meta.json`, `state.bin` and `SHA256SUMS`.

use std::io::{self, BufRead as _, BufReader, BufWriter, Read, Write};
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use thiserror::Error;
use uwasa_consul_core::entry::EncodingError;
use uwasa_consul_core::store::restore::consul::{self, Inventory, StateError};
use uwasa_consul_core::store::restore::{Backup, ListedServers, Origin, read_backup};
use uwasa_consul_core::store::{Snapshot, Store};

use super::gzip::Members;

const META: &str = "meta.json";
const STATE: &str = "state.bin";
const SUMS: &str = "SHA256SUMS";
/// The `Version` in `meta.json` of a backup in Consul's format.
const CONSUL_VERSION: u64 = 1;
/// The `Version` of a backup in Uwasa's format. Consul's leader would panic at that state, and then fail at every start, but it
/// refuses this version before it reads the state. Consul's `snapshot save` and `snapshot inspect` accept any version.
const UWASA_VERSION: u64 = 2;
/// Backups of 0.1.7 and earlier have Consul's version. Consul refuses them if this file comes first, because it does not know the
/// name. Every release of Uwasa skips such a file.
const MARKER: &str = "uwasa-format.txt";
const MARKER_TEXT: &[u8] =
    b"This backup is in Uwasa's format, which HashiCorp Consul cannot restore.\n\
    To make one for Consul, run Uwasa's command: consul snapshot save -format=consul FILE\n";
/// So much of the beginning of a backup is enough for [`read_meta`] and [`missing_marker`].
pub(crate) const HEAD_BYTES: u64 = 256 << 10;
/// Largest file in an archive beside the state, and most bytes behind the last file.
const SMALL_MAX: u64 = 1 << 20;
/// Most files in an archive.
const FILES_MAX: usize = 32;
/// Tar pads its files to this size.
const BLOCK: u64 = 512;
const GZIP_HEADER_BYTES: u64 = 10;
const BUFFER_BYTES: usize = 256 << 10;

/// Why an archive is refused.
#[derive(Debug, Error)]
pub(crate) enum ArchiveError {
    #[error("failed to decompress snapshot: {}", cause(.0))]
    Unpack(#[from] io::Error),
    #[error(
        "failed to decompress snapshot: unexpected EOF after {0} bytes: the file is cut short, so copy or save it again"
    )]
    Truncated(u64),
    #[error("the snapshot lacks {0}")]
    Missing(&'static str),
    #[error("the snapshot is damaged: the checksum of {0} is another one")]
    Checksum(&'static str),
    #[error("the snapshot cannot be used: {0}")]
    Foreign(String),
    #[error("{META} cannot be read: {0}")]
    Meta(#[from] serde_json::Error),
    #[error("the snapshot cannot be read: {0}")]
    State(#[from] EncodingError),
    #[error("the snapshot cannot be read: {0}")]
    ConsulState(#[from] StateError),
}

/// What a backup holds beside its rows.
#[derive(Debug)]
pub(crate) struct Contents {
    /// `meta.json`.
    pub(crate) meta: Value,
    /// Of a backup in Consul's format: what was read, and what was left out.
    pub(crate) inventory: Option<Inventory>,
    servers: ListedServers,
}

impl Contents {
    /// The datacenter of which the backup was made, if the backup names it.
    pub(crate) fn datacenter(&self) -> Option<String> {
        self.origin()?.datacenter().map(str::to_owned)
    }

    /// The cluster of which the backup was made. One of 0.1.6 or earlier has no cluster id, so its servers stand in.
    pub(crate) fn origin(&self) -> Option<Origin> {
        if let Some(inventory) = &self.inventory {
            return inventory.origin().cloned();
        }
        let Some(cluster) = self.meta["ClusterID"].as_str() else { return self.servers.origin() };
        let cluster = u64::from_str_radix(cluster, 16).ok()?;
        Some(Origin::new(self.meta["Datacenter"].as_str()?, cluster))
    }
}

fn cause(error: &io::Error) -> String {
    if error.kind() == io::ErrorKind::UnexpectedEof {
        return "unexpected EOF".to_owned();
    }
    error.to_string()
}

/// Hashes and counts the bytes that pass.
struct Tally<T> {
    inner: T,
    /// `None`: they are only counted.
    hash: Option<Sha256>,
    bytes: u64,
    /// Why reading failed. Decoders above would report it as their own error.
    error: Option<io::Error>,
}

impl<T> Tally<T> {
    fn new(inner: T) -> Self {
        Self { inner, hash: Some(Sha256::new()), bytes: 0, error: None }
    }

    fn add(&mut self, bytes: &[u8]) {
        self.hash.iter_mut().for_each(|hash| hash.update(bytes));
        self.bytes += bytes.len() as u64;
    }

    /// The line of `SHA256SUMS` for these bytes.
    fn line(self, name: &str) -> String {
        let sum = self.hash.unwrap_or_default().finalize();
        format!("{}  {name}", sum.iter().map(|byte| format!("{byte:02x}")).collect::<String>())
    }
}

impl<W: Write> Write for Tally<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.add(&bytes[..written]);
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<R: Read> Read for Tally<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.inner.read(buffer).map_err(|error| self.error.insert(error).kind())?;
        self.add(&buffer[..read]);
        Ok(read)
    }
}

/// Writes a backup of a store. Its datacenter and cluster id go into `meta.json`, where earlier releases ignore them.
///
/// # Errors
/// Those of the writer.
pub(crate) fn write(
    store: &Store,
    (datacenter, cluster): (&str, Option<u64>),
    out: impl Write,
) -> io::Result<()> {
    let state = Backup::of(store);
    let meta =
        json!({"Datacenter": datacenter, "ClusterID": cluster.map(|id| format!("{id:016x}"))});
    pack(store.modify_index(), Format::Uwasa(meta), &|out| state.write(out), out)
}

/// Writes a backup that HashiCorp's Consul restores.
///
/// # Errors
/// Those of the writer.
pub(crate) fn write_for_consul(
    store: &Store,
    datacenter: &str,
    out: impl Write,
) -> io::Result<Inventory> {
    let inventory = std::cell::Cell::default();
    pack(
        store.modify_index(),
        Format::Consul,
        &|out| consul::write(store, datacenter, out).map(|written| inventory.set(written)),
        out,
    )?;
    Ok(inventory.take())
}

enum Format {
    /// With the fields of `meta.json` that Consul's backups lack.
    Uwasa(Value),
    Consul,
}

fn pack(
    index: u64,
    format: Format,
    state: &dyn Fn(&mut dyn Write) -> io::Result<()>,
    out: impl Write,
) -> io::Result<()> {
    // Tar names the size of a file before its content.
    let mut counted = Tally { hash: None, ..Tally::new(io::sink()) };
    state(&mut counted)?;
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let id = format!("1-{index}-{}", now.as_millis());
    let (mut meta, version) = match format {
        Format::Uwasa(meta) => (meta, UWASA_VERSION),
        Format::Consul => (json!({}), CONSUL_VERSION),
    };
    meta["ID"] = id.into();
    for (name, value) in
        [("Version", version), ("Index", index), ("Term", 1), ("Size", counted.bytes)]
    {
        meta[name] = value.into();
    }
    let mut gzip = flate2::write::GzEncoder::new(out, flate2::Compression::fast());
    let (time, meta) = (now.as_secs(), format!("{meta}\n"));
    // The snapshot agent expects `meta.json` first.
    let mut sums = append_bytes(&mut gzip, META, time, meta.as_bytes())?;
    sums += &append(&mut gzip, STATE, time, counted.bytes, state)?;
    append_bytes(&mut gzip, SUMS, time, sums.as_bytes())?;
    io::copy(&mut io::repeat(0).take(2 * BLOCK), &mut gzip)?;
    gzip.finish()?.flush()
}

/// Appends a file of `size` bytes to a tar, and returns its line of `SHA256SUMS`.
fn append(
    tar: &mut dyn Write,
    name: &str,
    time: u64,
    size: u64,
    content: &dyn Fn(&mut dyn Write) -> io::Result<()>,
) -> io::Result<String> {
    let mut header = tar::Header::new_gnu();
    header.set_path(name)?;
    header.set_size(size);
    header.set_mode(0o600);
    header.set_mtime(time);
    header.set_cksum();
    tar.write_all(header.as_bytes())?;
    let mut file = BufWriter::with_capacity(BUFFER_BYTES, Tally::new(&mut *tar));
    content(&mut file)?;
    let line = file.into_inner()?.line(name);
    io::copy(&mut io::repeat(0).take(size.next_multiple_of(BLOCK) - size), tar)?;
    Ok(line + "\n")
}

fn append_bytes(tar: &mut dyn Write, name: &str, time: u64, bytes: &[u8]) -> io::Result<String> {
    append(tar, name, time, bytes.len() as u64, &|file| file.write_all(bytes))
}

/// The bytes to send before a backup that begins with `head`, so that Consul refuses it if it is in Uwasa's format. They are a
/// gzip member with the marker file for such a backup that lacks it, and empty for every other file.
///
/// # Errors
/// The marker cannot be compressed.
pub(crate) fn missing_marker(head: &[u8]) -> io::Result<Vec<u8>> {
    let is_missing = || {
        let mut tar = tar::Archive::new(Members::new(head));
        let mut entries = tar.entries().ok()?.raw(true).take(FILES_MAX).map_while(Result::ok);
        let mut entry = entries
            .find(|it| [MARKER, STATE].iter().any(|name| *it.path_bytes() == *name.as_bytes()))?;
        let mut first = [0];
        entry.read_exact(&mut first).ok()?;
        Some(*entry.path_bytes() == *STATE.as_bytes() && !consul::is_consul(first[0]))
    };
    if is_missing() != Some(true) {
        return Ok(Vec::new());
    }
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    append_bytes(&mut gzip, MARKER, 0, MARKER_TEXT)?;
    gzip.finish()
}

/// Reads a backup of Uwasa or of Consul to its end. `sink` gets the size of the state and its rows, chunk by chunk,
/// while it returns `true`.
///
/// # Errors
/// [`ArchiveError`]. Checksums come last, so chunks may have been given by then.
pub(crate) fn read(
    input: impl Read,
    mut sink: impl FnMut(u64, Snapshot) -> bool,
) -> Result<Contents, ArchiveError> {
    let mut input = Tally { hash: None, ..Tally::new(input) };
    let (mut servers, mut inventory) = (ListedServers::default(), None);
    let meta = unpack(&mut input, &mut |size, file| {
        inventory = read_state(file, &mut |chunk| {
            servers.read(&chunk);
            sink(size, chunk)
        })?;
        Ok(())
    });
    match meta.map(|meta| Contents { meta, inventory, servers }) {
        // Shorter input is no archive at all, and gets Consul's message.
        Err(ArchiveError::Unpack(error))
            if error.kind() == io::ErrorKind::UnexpectedEof && input.bytes >= GZIP_HEADER_BYTES =>
        {
            Err(ArchiveError::Truncated(input.bytes))
        }
        // The tally passes on only the kind of an error.
        result => input.error.map_or(result, |error| Err(error.into())),
    }
}

/// Compares the checksums of a backup without decoding its state. That finds any damage to a file that [`read`] once accepted.
///
/// # Errors
/// [`ArchiveError`].
pub(crate) fn verify_checksums(input: impl Read) -> Result<(), ArchiveError> {
    unpack(input, &mut |_, file| Ok(io::copy(file, &mut io::sink()).map(drop)?)).map(drop)
}

/// Gets the size and the content of `state.bin`, and reads it to its end.
type StateReader<'a> = dyn FnMut(u64, &mut dyn Read) -> Result<(), ArchiveError> + 'a;

/// Returns `meta.json` if all checksums match.
fn unpack(input: impl Read, on_state: &mut StateReader<'_>) -> Result<Value, ArchiveError> {
    let mut tar = tar::Archive::new(Members::new(input));
    let (mut meta, mut state, mut sums) = (None, None, None);
    // Raw: the library would read long names and sparse maps of any size into memory.
    for (count, entry) in tar.entries()?.raw(true).enumerate() {
        let entry = entry?;
        let (name, size) =
            (String::from_utf8_lossy(&entry.path_bytes()).into_owned(), entry.size());
        let is_ours = [META, STATE, SUMS].contains(&name.as_str());
        if count >= FILES_MAX {
            return Err(ArchiveError::Foreign(format!("it has more than {FILES_MAX} files")));
        } else if is_ours && !entry.header().entry_type().is_file() {
            return Err(ArchiveError::Foreign(format!("{name} is sparse, or no regular file")));
        } else if size > SMALL_MAX && (name != STATE || state.is_some()) {
            return Err(ArchiveError::Foreign(format!("it has a file {name:?} of {size} bytes")));
        }
        let mut file = Tally::new(entry);
        if name == STATE && state.is_none() {
            let decoded = on_state(size, &mut file);
            file.error.take().map_or(Ok(()), Err)?;
            decoded?;
            if file.bytes < size {
                return Err(ArchiveError::Checksum(STATE));
            }
            state = Some(file.line(STATE));
            continue;
        }
        let mut content = Vec::new();
        file.read_to_end(&mut content).map_err(|error| file.error.take().unwrap_or(error))?;
        match name.as_str() {
            META => meta = Some((file.line(META), content)),
            SUMS => sums = Some(String::from_utf8_lossy(&content).into_owned()),
            _ => {}
        }
    }
    // The checksum of gzip stands at the very end.
    io::copy(&mut tar.into_inner().take(SMALL_MAX), &mut io::sink())?;
    let sums = sums.ok_or(ArchiveError::Missing(SUMS))?;
    let (meta_line, meta) = meta.ok_or(ArchiveError::Missing(META))?;
    for (name, line) in [(META, meta_line), (STATE, state.ok_or(ArchiveError::Missing(STATE))?)] {
        if !sums.lines().any(|known| known == line) {
            return Err(ArchiveError::Checksum(name));
        }
    }
    Ok(serde_json::from_slice(&meta)?)
}

/// `meta.json` alone, which comes first in every backup. No checksum is verified, so the cost does not grow with the state.
///
/// # Errors
/// The file does not begin as a backup does.
pub(crate) fn read_meta(input: impl Read) -> Result<Value, ArchiveError> {
    let mut tar = tar::Archive::new(Members::new(input));
    let first = tar.entries()?.raw(true).next().transpose()?;
    let meta = first.filter(|entry| *entry.path_bytes() == *META.as_bytes());
    Ok(serde_json::from_reader(meta.ok_or(ArchiveError::Missing(META))?.take(SMALL_MAX))?)
}

fn read_state(
    file: impl Read,
    sink: &mut dyn FnMut(Snapshot) -> bool,
) -> Result<Option<Inventory>, ArchiveError> {
    let mut file = BufReader::with_capacity(BUFFER_BYTES, file);
    if file.fill_buf()?.first().copied().is_some_and(consul::is_consul) {
        return Ok(Some(consul::read(file, sink)?));
    }
    read_backup(file, sink)?;
    Ok(None)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may stop at what must not happen")]
mod tests {
    use super::*;

    /// The beginning of an archive whose first file announces a terabyte.
    fn announcing(name: &str, kind: tar::EntryType) -> Vec<u8> {
        let mut header = tar::Header::new_gnu();
        header.set_path(name).unwrap();
        header.set_entry_type(kind);
        header.set_size(1 << 40);
        header.set_cksum();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(header.as_bytes()).and_then(|()| gzip.write_all(&[0; 1 << 20])).unwrap();
        gzip.finish().unwrap()
    }

    #[test]
    fn an_archive_that_unpacks_without_end_is_refused_at_its_first_file() {
        use tar::EntryType::{GNULongName, GNUSparse, Regular, XHeader};
        for (name, kind, why) in [
            (STATE, GNUSparse, "is sparse"),
            (STATE, Regular, "cannot be read"),
            (META, Regular, "it has a file"),
            ("long", GNULongName, "it has a file"),
            ("pax", XHeader, "it has a file"),
        ] {
            let error = read(&announcing(name, kind)[..], |_, _| true).unwrap_err().to_string();
            assert!(error.contains(why), "{name}: {error}");
        }
    }

    #[test]
    fn a_backup_names_the_cluster_that_has_made_it() {
        for cluster in [None, Some(7), Some(u64::MAX)] {
            let mut archive = Vec::new();
            write(&Store::default(), ("dc2", cluster), &mut archive).unwrap();
            let origin = read(&archive[..], |_, _| true).unwrap().origin();
            assert_eq!(origin, cluster.map(|it| Origin::new("dc2", it)));
        }
    }

    #[test]
    fn a_backup_of_consul_names_the_node_ids_of_its_servers() {
        let archive = include_bytes!("../../tests/data/from-consul/shop.snap");
        let origin = json!(read(&archive[..], |_, _| true).unwrap().origin());
        assert_eq!(origin["cluster"], Value::Null);
        let ids: Vec<uuid::Uuid> =
            serde_json::from_value(origin["consul_servers"].clone()).unwrap();
        assert_eq!(ids.len(), 1, "{origin}");
    }

    #[test]
    fn a_backup_of_an_earlier_release_names_the_node_ids_of_its_servers() {
        let archive = include_bytes!("../../tests/data/format-9/backup.tgz");
        let origin = json!(read(&archive[..], |_, _| true).unwrap().origin());
        let ids: Vec<uuid::Uuid> = serde_json::from_value(origin["servers"].clone()).unwrap();
        assert!(!ids.is_empty() && origin["cluster"].is_null(), "{origin}");
    }

    fn names(archive: &[u8]) -> Vec<String> {
        let mut tar = tar::Archive::new(Members::new(archive));
        tar.entries().unwrap().map(|it| it.unwrap().path().unwrap().display().to_string()).collect()
    }

    #[test]
    fn a_backup_has_only_the_files_that_consul_knows_and_a_version_that_it_refuses() {
        let (mut ours, mut theirs) = (Vec::new(), Vec::new());
        write(&Store::default(), ("dc1", Some(7)), &mut ours).unwrap();
        write_for_consul(&Store::default(), "dc1", &mut theirs).unwrap();
        for (archive, version) in [(&ours, 2), (&theirs, 1)] {
            assert_eq!(names(archive), [META, STATE, SUMS]);
            assert_eq!(read_meta(&archive[..]).unwrap()["Version"], version);
        }
        let marked = include_bytes!("../../tests/data/marked/backup.tgz");
        let recorded = include_bytes!("../../tests/data/from-consul/shop.snap");
        for file in [&marked[..], &theirs, recorded, b"no archive", b""] {
            assert!(missing_marker(file).unwrap().is_empty());
        }
    }

    #[test]
    fn a_backup_of_an_earlier_release_gets_the_marker_and_stays_readable() {
        let old = include_bytes!("../../tests/data/origin/backup.tgz");
        let marked = [&missing_marker(old).unwrap()[..], old].concat();
        assert_eq!(names(&marked), [MARKER, META, STATE, SUMS]);
        assert_eq!(read(&marked[..], |_, _| true).unwrap().meta, read_meta(&old[..]).unwrap());
    }

    #[test]
    fn gzip_may_have_several_members_and_padding() {
        let (mut archive, mut tar, mut parts) = (Vec::new(), Vec::new(), Vec::new());
        write(&Store::default(), ("dc1", None), &mut archive).unwrap();
        Members::new(&archive[..]).read_to_end(&mut tar).unwrap();
        for part in tar.chunks(700).chain([&[][..]]) {
            flate2::read::GzEncoder::new(part, flate2::Compression::fast())
                .read_to_end(&mut parts)
                .unwrap();
        }
        read(&parts[..], |_, _| true).unwrap();
        read(&parts[..parts.len() - 1], |_, _| true).unwrap_err();
        read(&[parts, vec![0; 512]].concat()[..], |_, _| true).unwrap();
    }

    #[test]
    fn a_backup_that_is_cut_off_anywhere_is_refused() {
        let mut archive = Vec::new();
        write(&Store::default(), ("dc1", None), &mut archive).unwrap();
        assert_eq!(read(&archive[..], |_, _| true).unwrap().meta["Version"], UWASA_VERSION);
        for end in 0..archive.len() {
            let error = read(&archive[..end], |_, _| true).unwrap_err().to_string();
            assert_eq!(error.contains("copy or save it again"), end >= 10, "{end}: {error}");
            verify_checksums(&archive[..end]).unwrap_err();
        }
    }
}
