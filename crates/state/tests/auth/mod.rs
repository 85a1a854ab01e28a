//! Users, roles, tokens, and the authorization of commands.

mod authorization;
mod changes;
mod checkpoints;
mod ranges;
mod secrets;
mod support;
