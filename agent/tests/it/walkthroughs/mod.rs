//! The classic walk-throughs of Serf, command by command, with our program alone: what tutorials show must happen.
//!
//! `UWASA_TRANSCRIPT_BIN` names another program to be taken in place of ours.

mod clusters;
mod configs;
mod figures;
mod handlers;
mod settings;
mod terminals;
mod two_hosts;
