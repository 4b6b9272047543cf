//! Limits of the agents' parser, and two of muster.

/// Largest file in bytes: 10 MiB, the default limit of uploads to a Wazuh manager. Agents have none.
pub const MAX_SIZE: usize = 10_485_760;

/// Largest number of elements in a file. Agents have no such limit. It bounds the memory for a file.
pub const MAX_ELEMENTS: usize = 100_000;

/// Longest text, name or attribute value in bytes, without comments.
pub const MAX_TEXT: usize = 20_479;

/// Largest number of attributes of one element. Agents before 4.14.7 have no such limit.
pub const MAX_ATTRIBUTES: usize = 49;

/// Deepest nesting of elements, the root included.
pub const MAX_LEVELS: usize = 1_024;
