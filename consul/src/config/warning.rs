//! Warnings about a configuration that is accepted.

use std::path::PathBuf;

use super::error::DefinitionError;
use super::syntax::Position;

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Warning {
    #[error(
        "skipping file {}, extension must be .hcl or .json, or config format must be set", .0.display()
    )]
    SkippedFile(PathBuf),
    #[error("{} is empty", .0.display())]
    EmptyFile(PathBuf),
    #[error("{}: {key} is set again ({position}): the last value is used", path.display())]
    RepeatedKey { path: PathBuf, key: String, position: Position },
    #[error("{}: {key} is skipped: only services are read", path.display())]
    NotAService { path: PathBuf, key: String },
    #[error("an agent will not start with this: {0}")]
    Definition(DefinitionError),
    #[error(
        "Node name \"{0}\" will not be discoverable via DNS due to invalid characters. Valid characters include all alpha-numerics and dashes."
    )]
    NodeName(String),
    #[error("bootstrap = true: do not enable unless necessary")]
    Bootstrap,
    #[error(
        "bootstrap_expect = 2: the cluster loses its quorum if either server fails; use 3 to tolerate one failure"
    )]
    TwoServers,
    #[error(
        "bootstrap_expect = {count}: an even number of servers tolerates no more failures than {}", count - 1
    )]
    EvenServers { count: i64 },
    #[error(
        "The 'acl_datacenter' field is deprecated. Use the 'primary_datacenter' field instead."
    )]
    AclDatacenter,
    #[error(
        "ACLs are on without {}: anybody who reaches the gossip and server ports can bypass them; see docs/security.md", .0.join(", ")
    )]
    AclsWithout(Vec<&'static str>),
    #[error(
        "auto_encrypt.ip_san: {0:?} is skipped, because it is no IP address: put names in dns_san"
    )]
    IpSan(String),
    #[error("auto_encrypt.dns_san: {0:?} is skipped, because {1}")]
    DnsSan(String, uwasa_consul_core::auto_encrypt::InvalidHost),
    #[error(
        "auto_encrypt.allow_tls gives a certificate to anybody who reaches the server port: enable ACLs with default_policy = \"deny\""
    )]
    OpenCa,
    #[error(
        "using enable_script_checks without ACLs and without http_config.allow_write_http_from is DANGEROUS: every HTTP client on this host can run programs as the agent's user; use enable_local_script_checks instead"
    )]
    OpenScripts,
    #[error("{key} is off, so gossip is not protected: switch it on once all agents have the key")]
    PlainGossip { key: &'static str },
    #[error("{setting} has no effect: {reason}")]
    Ignored { setting: &'static str, reason: &'static str },
    #[error(
        "{key} in {} has no effect: {} overrides it. Before you change either, read \"The Debian package\" in docs/consul/configuration.md",
        path.display(), by.display()
    )]
    Overridden { key: &'static str, path: PathBuf, by: PathBuf },
    #[error("encrypt is ignored: the keys are those of {}", .0.display())]
    KeyringWins(PathBuf),
    #[error("{0:?} has no effect: the key is unknown; correct or remove it")]
    UnknownKey(String),
    #[error("{key} in a service definition has no effect: {reason}")]
    IgnoredInService { key: &'static str, reason: &'static str },
    #[error("{key} has changed, but takes effect only after a restart")]
    NeedsRestart { key: &'static str },
    #[error("{key} has changed, but takes effect only after `consul reload` or SIGHUP")]
    NeedsReload { key: &'static str },
    #[error(
        "{key} no longer has a CA that this agent trusts: its removal is waiting for `consul reload`, SIGHUP or a restart"
    )]
    RemovalWaits { key: &'static str },
    #[error(
        "{key}: the new certificate {why}, so peers might refuse it, and the old one stays: correct that, or install it as it is with `consul reload`"
    )]
    CertificateWaits { key: &'static str, why: &'static str },
    #[error("{key}: the new certificate is not valid yet: the old one stays until it is")]
    CertificateIsEarly { key: &'static str },
}
