//! Replacements of the standard macros for output. They escape characters that control a terminal.
//!
//! Messages repeat texts of agents, files and nodes. These macros hide those of `std` in this crate, and in each crate with
//! `#[macro_use] extern crate muster_cli`, so no message can omit the escaping. Code that controls the terminal itself
//! calls `std::eprint!`.

/// Like [`std::print!`], but escapes control characters.
#[macro_export]
macro_rules! print {
    ($($argument:tt)+) => { std::print!("{}", $crate::output::escaped(&format!($($argument)+))) };
}

/// Like [`std::println!`], but escapes control characters.
#[macro_export]
macro_rules! println {
    () => { std::println!() };
    ($($argument:tt)+) => { std::println!("{}", $crate::output::escaped(&format!($($argument)+))) };
}

/// Like [`std::eprint!`], but escapes control characters.
#[macro_export]
macro_rules! eprint {
    ($($argument:tt)+) => { $crate::output::print_message(&format!($($argument)+)) };
}

/// Like [`std::eprintln!`], but escapes control characters.
#[macro_export]
macro_rules! eprintln {
    () => { $crate::output::print_message("\n") };
    ($($argument:tt)+) => { $crate::output::print_message(&(format!($($argument)+) + "\n")) };
}
