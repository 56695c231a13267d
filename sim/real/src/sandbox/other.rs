//! Systems without namespaces. No value of these types exists, because [`isolate`] fails first.

#![allow(missing_docs, reason = "`linux` documents the same items")]

use std::io;
use std::net::Ipv4Addr;
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use crate::sandbox::{Error, Signal};

#[derive(Debug)]
pub enum Network {}
#[derive(Debug)]
pub enum Cable {}
#[derive(Debug)]
pub enum Poller {}

pub fn isolate() -> Result<Option<u8>, Error> {
    Err(Error::Unsupported)
}

pub fn spawn_group(_: &mut Command) -> io::Result<Child> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn signal_group(_: u32, _: Signal) {}

pub fn is_ended_by(_: ExitStatus, _: Signal) -> bool {
    false
}

pub fn thread_cpu_time() -> Duration {
    Duration::ZERO
}

impl Network {
    pub fn new(_: Ipv4Addr) -> io::Result<(Self, Cable)> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn enter(&self) -> io::Result<()> {
        match *self {}
    }
}

impl Cable {
    pub fn receive(&self, _: &mut [u8]) -> Option<usize> {
        match *self {}
    }

    pub fn send(&self, _: &[u8]) {
        match *self {}
    }
}

impl Poller {
    pub fn new() -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub fn add(&self, _: &Cable, _: u32) -> io::Result<()> {
        match *self {}
    }

    pub fn wait(&self, _: Duration) -> Vec<u32> {
        match *self {}
    }
}
