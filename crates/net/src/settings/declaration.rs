//! What the declaration of a key says beyond its value: whether it is a path or a secret, and whether hosts share it.

/// One key of a section.
#[derive(Clone, Copy, Debug)]
pub struct Declaration {
    /// Its name in the file.
    pub key: &'static str,
    /// The kind of its value, which follows from its type.
    pub shape: Shape,
    /// Whether all hosts need the same value.
    pub sharing: Sharing,
}

/// The kind of a value. A list and an optional value have the shape of their items.
#[derive(Clone, Copy, Debug)]
pub enum Shape {
    /// A value without a special meaning. This includes a table whose keys the operator chooses.
    Value,
    /// A path on this host.
    Path,
    /// A value that no output may show.
    Secret,
    /// A table with these keys.
    Section(&'static [Declaration]),
}

impl Shape {
    /// Returns the keys of a section. Other values have none.
    pub fn keys(self) -> &'static [Declaration] {
        if let Self::Section(keys) = self { keys } else { &[] }
    }

    /// Returns the declaration of a key below this section, such as `api.oidc.issuer`.
    pub fn find(self, path: &str) -> Option<Declaration> {
        let (name, rest) = path.split_once('.').map_or((path, None), |(name, rest)| (name, Some(rest)));
        let declaration = self.key(name)?;
        rest.map_or(Some(declaration), |rest| declaration.shape.find(rest))
    }

    /// Returns the declaration of one of this section's own keys.
    pub fn key(self, name: &str) -> Option<Declaration> {
        self.keys().iter().copied().find(|declaration| declaration.key == name)
    }

    /// Returns the names of the secret keys at any depth.
    pub fn secret_keys(self) -> Vec<&'static str> {
        let of_key = |declaration: &Declaration| match declaration.shape {
            Self::Secret => vec![declaration.key],
            shape => shape.secret_keys(),
        };
        self.keys().iter().flat_map(of_key).collect()
    }
}

/// Whether a key is compared between hosts, and copied from one host to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// All hosts need the same value. For a path, they need the same file content. This is the default.
    Equal,
    /// A new host receives the value, but it is not compared afterwards.
    Initial,
    /// All hosts need the key, but each may choose its value.
    Presence,
    /// A listen address, whose port must be the same on all hosts.
    Port,
    /// The key describes one host. No other host can set it.
    Local,
}
