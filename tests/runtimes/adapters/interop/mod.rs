//! Mixed clusters of our nodes and HashiCorp's agents. These tests need HashiCorp's `serf`.

mod agent;
mod capture;
mod keys;
mod membership;
mod messages;
mod partition;
mod takeover;
