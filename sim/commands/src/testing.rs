//! What tests hand to the commands.

pub(crate) use crate::whole::WHOLE as PROGRAM;
