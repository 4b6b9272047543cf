//! Conditions that are combined with AND and OR.

/// Expression tree of conditions `C`.
#[derive(Clone, Debug, PartialEq)]
pub enum Tree<C> {
    /// One condition.
    One(C),
    /// All conditions must hold. There are at least two.
    All(Vec<Tree<C>>),
    /// At least one condition must hold. There are at least two.
    Any(Vec<Tree<C>>),
}

impl<C> Tree<C> {
    /// Combines expressions with AND. Returns `None` if there are none.
    pub fn all(mut parts: Vec<Self>) -> Option<Self> {
        if parts.len() < 2 { parts.pop() } else { Some(Self::All(parts)) }
    }

    /// Combines expressions with OR. Returns `None` if there are none.
    pub fn any(mut parts: Vec<Self>) -> Option<Self> {
        if parts.len() < 2 { parts.pop() } else { Some(Self::Any(parts)) }
    }

    /// Returns the expressions that this one combines with AND, at any depth.
    pub fn into_required(self) -> Vec<Self> {
        match self {
            Self::All(parts) => parts.into_iter().flat_map(Self::into_required).collect(),
            Self::One(_) | Self::Any(_) => vec![self],
        }
    }

    /// Evaluates the expression. `does` evaluates one condition.
    pub fn holds(&self, mut does: impl FnMut(&C) -> bool) -> bool {
        self.holds_by(&mut does)
    }

    fn holds_by(&self, does: &mut impl FnMut(&C) -> bool) -> bool {
        match self {
            Self::One(condition) => does(condition),
            Self::All(parts) => parts.iter().all(|part| part.holds_by(does)),
            Self::Any(parts) => parts.iter().any(|part| part.holds_by(does)),
        }
    }

    /// Replaces each condition, from left to right. Removes the conditions for which `change` returns `None`.
    ///
    /// # Errors
    /// Those of `change`.
    pub fn map<D, E>(self, change: &mut impl FnMut(C) -> Result<Option<D>, E>) -> Result<Option<Tree<D>>, E> {
        let mut changed = |parts: Vec<Self>| -> Result<Vec<Tree<D>>, E> {
            let parts = parts.into_iter().map(|part| part.map(change));
            Ok(parts.collect::<Result<Vec<_>, E>>()?.into_iter().flatten().collect())
        };
        match self {
            Self::One(condition) => Ok(change(condition)?.map(Tree::One)),
            Self::All(parts) => Ok(Tree::all(changed(parts)?)),
            Self::Any(parts) => Ok(Tree::any(changed(parts)?)),
        }
    }

    /// Calls `see` for each condition, from left to right.
    pub fn each<'a>(&'a self, see: &mut impl FnMut(&'a C)) {
        match self {
            Self::One(condition) => see(condition),
            Self::All(parts) | Self::Any(parts) => parts.iter().for_each(|part| part.each(see)),
        }
    }
}
