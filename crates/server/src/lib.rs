//! The Meridian server: networking, configuration, security and admin commands around the engine.

mod archive;
pub mod audit;
pub mod cli;
pub mod config;
pub mod ctl;
pub mod dashboard;
pub mod descriptors;
mod diagnosis;
pub mod grpc;
pub mod http;
pub mod keys;
pub mod member;
pub mod observe;
pub mod peers;
pub mod probe;
pub mod resolver;
pub mod rpc;
pub mod security;
pub mod serve;
pub mod signals;
pub mod start;
pub mod wire;
