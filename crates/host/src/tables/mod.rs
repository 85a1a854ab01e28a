//! What the tasks of a host note for each other about accounts. Nothing here runs by itself.

pub(crate) mod call_log;
pub(crate) mod freshness;
pub(crate) mod kept;
pub(crate) mod loads;
pub(crate) mod logins;
pub(crate) mod measurement;
pub(crate) mod refusals;
pub(crate) mod residents;
pub(crate) mod visitors;
