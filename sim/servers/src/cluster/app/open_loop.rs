//! Clients with a `rate`. Each of their connections runs the usual program, but sends by a schedule and not after a pause.

use uwasa_sim_scenario::{Connection, Schedule};

use super::{Effect, Io, Outcome, Program, Slot, Timer};

/// Puts a program on the schedule of its connection, if that has one.
pub(super) fn paced(program: Box<dyn Program>, connection: Option<Connection>) -> Box<dyn Program> {
    match connection.and_then(|it| it.schedule) {
        Some(schedule) => Box::new(Paced { program, schedule }),
        None => program,
    }
}

struct Paced {
    program: Box<dyn Program>,
    schedule: Schedule,
}

impl Paced {
    fn replace_pause(&self, io: &mut Io<'_>) {
        for effect in io.effects.iter_mut() {
            if let Effect::Set(Timer::Next, at) = effect {
                *at = self.schedule.next(io.now + 1);
            }
        }
    }
}

impl Program for Paced {
    fn wake(&mut self, timer: Timer, io: &mut Io<'_>) {
        // All connections wake together when their host boots or resumes.
        let turn = self.schedule.next(io.now);
        if timer == Timer::Next && turn > io.now {
            return io.set(Timer::Next, turn);
        }
        self.program.wake(timer, io);
        self.replace_pause(io);
    }

    fn observe(&mut self, slot: Slot, outcome: Outcome, io: &mut Io<'_>) {
        self.program.observe(slot, outcome, io);
        self.replace_pause(io);
    }

    fn interrupt(&mut self, is_off: bool, io: &mut Io<'_>) {
        self.program.interrupt(is_off, io);
    }
}
