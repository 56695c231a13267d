//! The engine of `sim play` for `sim/web/worker.js`. Requests and answers pass through one buffer.
#![cfg(target_arch = "wasm32")]

use std::cell::RefCell;

use uwasa_sim_library::LIBRARY;
use uwasa_sim_play::Player;
use uwasa_sim_servers::ServerPlugin;

thread_local! {
    static PLAYER: RefCell<Player> = RefCell::new(Player::new(&LIBRARY, &ServerPlugin, None));
    static BUFFER: RefCell<Vec<u8>> = RefCell::default();
}

/// Resizes the buffer, and returns its address.
#[expect(unsafe_code, reason = "an export needs a fixed name")]
#[unsafe(no_mangle)]
pub extern "C" fn uwasa_buffer(len: usize) -> *mut u8 {
    BUFFER.with_borrow_mut(|buffer| {
        buffer.resize(len, 0);
        buffer.as_mut_ptr()
    })
}

/// Replaces the request in the buffer by its answer, and returns the length of that.
#[expect(unsafe_code, reason = "an export needs a fixed name")]
#[unsafe(no_mangle)]
pub extern "C" fn uwasa_answer() -> usize {
    BUFFER.with_borrow_mut(|buffer| {
        *buffer = PLAYER.with_borrow_mut(|player| player.answer(buffer)).into_bytes();
        buffer.len()
    })
}

/// `raft` draws an election timeout, which `consul/core` replaces by a seeded one.
fn no_entropy(bytes: &mut [u8]) -> Result<(), getrandom::Error> {
    bytes.fill(0);
    Ok(())
}

getrandom::register_custom_getrandom!(no_entropy);
