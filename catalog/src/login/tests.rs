//! Logins on a leader's state.
