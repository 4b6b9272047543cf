//! Operations for tokens and for the security settings that only muster has.

keywords! {
    /// Kind of a security object.
    ObjectKind {
        /// A user.
        User = "user",
        /// A role.
        Role = "role",
        /// A policy.
        Policy = "policy",
        /// A rule that gives roles.
        Rule = "rule",
    }
}
