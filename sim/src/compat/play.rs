//! The released module `play`.

use uwasa_sim_play as current;
use uwasa_sim_servers::ServerPlugin;

use crate::whole::WHOLE;

pub struct Player(current::Player);

impl Default for Player {
    fn default() -> Self {
        Self(current::Player::new(WHOLE.library, &ServerPlugin, None))
    }
}

impl Player {
    pub fn answer(&mut self, request: &[u8]) -> String {
        self.0.answer(request)
    }
}
