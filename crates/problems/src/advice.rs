//! What an operator can do about a problem.

/// What an operator can do about a problem. [`Problem::fill`](crate::Problem::fill) replaces `{node}`, `{group}`,
/// `{command}` and `{agent}` in commands and in the page.
#[derive(Clone, Copy, Debug)]
pub struct Advice {
    /// The remedy in a few words, for a button.
    pub action: &'static str,
    /// Each instruction, with its command or setting.
    pub steps: &'static [(&'static str, &'static str)],
    /// Page of the console that replaces the steps there.
    pub page: Option<&'static str>,
}
