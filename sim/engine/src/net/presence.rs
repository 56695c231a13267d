//! Whether a host and the process on it run, and how well.

/// Whether a host and the process on it run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Power {
    /// The machine is off, or not booted yet: silence.
    Off,
    /// The machine runs, the process does not: connections are refused.
    Down,
    /// Running.
    Up,
    /// The process is stopped; the machine still answers for it where the kernel does.
    Paused,
}

/// State of one host as the network sees it.
#[derive(Clone, Copy, Debug)]
pub struct Presence {
    /// What runs.
    pub power: Power,
    /// How often the process was started; 0: never.
    pub life: u32,
    /// What the process sends and what reaches it waits, while its timers fire on time.
    pub blocked: bool,
    /// Its processor takes its time for every input.
    pub slow: bool,
}

impl Presence {
    /// A machine that is off and has never run a process.
    pub const OFF: Self = Self { power: Power::Off, life: 0, blocked: false, slow: false };

    /// A process in its `life`th life, in good health.
    #[must_use]
    pub const fn running(life: u32) -> Self {
        Self { power: Power::Up, life, blocked: false, slow: false }
    }

    /// Whether the process exists, paused or not.
    #[must_use]
    pub const fn is_up(self) -> bool {
        matches!(self.power, Power::Up | Power::Paused)
    }

    /// Whether the process takes what reaches it at once.
    #[must_use]
    pub const fn takes_input(self) -> bool {
        self.is_responsive() && !self.slow
    }

    /// Whether the process runs and its sockets work, at whatever speed.
    #[must_use]
    pub const fn is_responsive(self) -> bool {
        matches!(self.power, Power::Up) && !self.blocked
    }
}
