//! Limits for what one agent or one address can cause. Both agent protocols use them.

mod address_limit;
mod agent_rate;
mod password_throttle;
mod refusal_throttle;

pub(crate) use address_limit::AddressLimit;
pub use agent_rate::AgentRate;
pub(crate) use password_throttle::PasswordThrottle;
pub(crate) use refusal_throttle::RefusalThrottle;
