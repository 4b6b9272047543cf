//! Limits for what one agent or one address can cause. Both agent protocols use them.

mod address_limit;
mod agent_rate;
mod enrollment_limits;
mod password_throttle;
mod refusal_throttle;

use address_limit::AddressLimit;
pub use agent_rate::AgentRate;
pub use enrollment_limits::EnrollmentLimits;
use password_throttle::PasswordThrottle;
pub(crate) use refusal_throttle::RefusalThrottle;
