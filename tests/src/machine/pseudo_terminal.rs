//! A program at a terminal, as a user runs it.

use std::fs::File;
use std::io::{Read, Write};
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::pty::{OpenptFlags, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::until;

/// Timeout for the output and for the end of the program, also on a loaded machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Program whose controlling terminal is a pseudo-terminal. It is killed when this value is dropped.
#[derive(Debug)]
pub struct PseudoTerminal {
    child: Child,
    /// Side of the user: keys go in, output comes out.
    user: File,
    output: Arc<Mutex<Vec<u8>>>,
    /// Thread that reads the output. It ends after the program.
    reader: JoinHandle<()>,
}

impl PseudoTerminal {
    /// Starts a program at a terminal with this number of columns.
    ///
    /// # Panics
    /// If the system has no pseudo-terminals, or the program does not start.
    pub fn start(columns: u16, program: &std::process::Command) -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let user = openpt(flags).expect("the system has pseudo-terminals");
        unlockpt(&user).expect("the pseudo-terminal can be unlocked");
        let size = Winsize { ws_row: 24, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&user, size).expect("the size can be set");
        let terminal = ioctl_tiocgptpeer(&user, flags).expect("the pseudo-terminal can be opened");
        let stream = || Stdio::from(terminal.try_clone().expect("a file descriptor is free"));

        // Only a new session can get the terminal, and then Ctrl-C and /dev/tty work.
        let mut command = Command::new("setsid");
        command.arg("--ctty").arg(program.get_program()).args(program.get_args());
        for (name, value) in program.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.stdin(stream()).stdout(stream()).stderr(stream()).kill_on_drop(true);
        let child = command.spawn().expect("setsid starts");

        let user = File::from(user);
        let mut source = user.try_clone().expect("a file descriptor is free");
        let output = Arc::<Mutex<Vec<u8>>>::default();
        let read = Arc::clone(&output);
        let reader = thread::spawn(move || {
            let mut part = [0; 4096];
            // The read fails after the program has closed the terminal.
            while let Ok(length @ 1..) = source.read(&mut part) {
                read.lock().expect("no thread panicked with the lock").extend_from_slice(&part[..length]);
            }
        });
        Self { child, user, output, reader }
    }

    /// Returns all output until now, with control sequences.
    ///
    /// # Panics
    /// If the thread that reads the output panicked.
    pub fn output(&self) -> String {
        String::from_utf8_lossy(&self.output.lock().expect("no thread panicked with the lock")).into_owned()
    }

    /// Waits until the output contains this text.
    ///
    /// # Panics
    /// If the text does not appear within 60 s.
    pub async fn shows(&self, text: &str) {
        until(&format!("the terminal shows {text:?}"), DEADLINE, async || {
            let output = self.output();
            if output.contains(text) { Ok(()) } else { Err(output) }
        })
        .await;
    }

    /// Waits until the terminal does not show what the user types.
    ///
    /// # Panics
    /// If it still shows the keys after 60 s.
    pub async fn hides_keys(&self) {
        until("the terminal hides the keys", DEADLINE, async || {
            let modes = tcgetattr(&self.user).map_err(|error| error.to_string())?.local_modes;
            if modes.contains(LocalModes::ECHO) { Err("it echoes them".to_owned()) } else { Ok(()) }
        })
        .await;
    }

    /// Types this text.
    ///
    /// # Panics
    /// If the terminal is closed.
    pub fn type_keys(&mut self, keys: &str) {
        self.user.write_all(keys.as_bytes()).expect("the terminal is open");
    }

    /// Waits until the program has ended. Returns its exit code and its whole output.
    ///
    /// # Panics
    /// If it runs for more than 60 s.
    pub async fn ended(mut self) -> (Option<i32>, String) {
        let status = timeout(DEADLINE, self.child.wait()).await;
        let status = status.unwrap_or_else(|_| panic!("the program still runs: {}", self.output()));
        until("the output is complete", DEADLINE, async || {
            let is_complete = self.reader.is_finished();
            if is_complete { Ok(()) } else { Err(self.output()) }
        })
        .await;
        (status.expect("the program can be waited for").code(), self.output())
    }
}
