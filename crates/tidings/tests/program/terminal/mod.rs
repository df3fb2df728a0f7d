//! Runs a program in a pseudo-terminal, and reads its screen.

#![allow(dead_code, reason = "each test file uses its part")]

use std::env;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::num::NonZeroU16;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, ioctl_tiocsctty, kill_process, setsid};
use rustix::pty::{OpenptFlags, grantpt, ioctl_tiocgptpeer, openpt, unlockpt};
use rustix::termios::{LocalModes, Winsize, tcgetattr, tcsetwinsize};

/// Timeout of a test step. A correct build needs much less.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Set for the process that runs `start_session`.
const STARTS_SESSION: &str = "TIDINGS_TEST_STARTS_SESSION";

/// `Terminal::start` puts this before the program and each argument, so that the test harness takes none of them for the
/// name of a test.
const ARGUMENT_PREFIX: &str = "=";

/// Checks nothing: `Terminal::start` runs it in a new process, which it replaces by the program that follows `--`.
///
/// A new session makes the standard input the controlling terminal, so that the program receives SIGWINCH for it and is
/// independent of the terminal that runs the tests. `Command::pre_exec` could do the same, but is unsafe.
#[test]
fn start_session() {
    if env::var_os(STARTS_SESSION).is_none() {
        return;
    }
    let terminal = io::stdin().as_fd().try_clone_to_owned().unwrap();
    setsid().unwrap();
    ioctl_tiocsctty(&terminal).unwrap();
    let mut words = env::args().filter_map(|it| Some(it.strip_prefix(ARGUMENT_PREFIX)?.to_owned()));
    let error = Command::new(words.next().unwrap())
        .args(words)
        .env_remove(STARTS_SESSION)
        // Until now, the output was discarded, because the test harness writes to it.
        .stdout(terminal)
        .exec();
    panic!("cannot run the program: {error}");
}

/// A program in a pseudo-terminal. It is killed on drop.
pub struct Terminal {
    child: Child,
    keyboard: File,
    /// The program's side, which shows the modes that it has set.
    program: OwnedFd,
    screen: Arc<Mutex<vt100::Parser>>,
}

impl Terminal {
    pub fn start(command: &Command, rows: u16, columns: u16) -> Terminal {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let keyboard = openpt(flags).unwrap();
        grantpt(&keyboard).unwrap();
        unlockpt(&keyboard).unwrap();
        let program = ioctl_tiocgptpeer(&keyboard, flags).unwrap();
        tcsetwinsize(&keyboard, size(rows, columns)).unwrap();
        // The name of a test does not begin with the name of its crate.
        let (_, module) = module_path!().split_once("::").unwrap();
        let words = [command.get_program()]
            .into_iter()
            .chain(command.get_args());
        let mut session = Command::new(env::current_exe().unwrap());
        session
            .args(["--exact", &format!("{module}::start_session"), "--"])
            .args(words.map(|word| format!("{ARGUMENT_PREFIX}{}", word.display())))
            .env(STARTS_SESSION, "1")
            .env("TERM", "xterm-256color");
        for (name, value) in command.get_envs() {
            match value {
                Some(value) => session.env(name, value),
                None => session.env_remove(name),
            };
        }
        let end = || program.try_clone().unwrap();
        let child = session
            .stdin(end())
            .stdout(Stdio::null())
            .stderr(end())
            .spawn()
            .unwrap();
        let keyboard = File::from(keyboard);
        let (rows, columns) = (not_zero(rows), not_zero(columns));
        let screen = Arc::new(Mutex::new(vt100::Parser::new(rows, columns, 0)));
        let (mut output, shown) = (keyboard.try_clone().unwrap(), Arc::clone(&screen));
        // The thread ends when the terminal is closed.
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length @ 1..) = output.read(&mut bytes) {
                shown.lock().unwrap().process(&bytes[..length]);
            }
        });
        Terminal {
            child,
            keyboard,
            program,
            screen,
        }
    }

    pub fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    pub fn resize(&self, rows: u16, columns: u16) {
        let mut screen = self.screen.lock().unwrap();
        screen
            .screen_mut()
            .set_size(not_zero(rows), not_zero(columns));
        tcsetwinsize(&self.keyboard, size(rows, columns)).unwrap();
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// The text on the screen.
    pub fn text(&self) -> String {
        self.screen.lock().unwrap().screen().contents()
    }

    /// The text of the cells with this number of the terminal's palette, one line for each row that has any.
    pub fn text_in_color(&self, color: u8) -> Vec<String> {
        let parser = self.screen.lock().unwrap();
        let screen = parser.screen();
        let size = screen.size();
        let row = |row| {
            let cells = (0..u16::from(size.1)).filter_map(|column| screen.cell(row, column));
            let colored = cells.filter(|cell| cell.fgcolor() == vt100::Color::Idx(color));
            colored
                .map(|cell| cell.contents())
                .collect::<String>()
                .trim()
                .to_owned()
        };
        (0..u16::from(size.0))
            .map(row)
            .filter(|text| !text.is_empty())
            .collect()
    }

    /// Waits until the screen contains this text.
    pub fn wait_for(&self, text: &str) {
        self.wait_until(text, |screen| screen.contains(text));
    }

    /// Waits until the text on the screen fulfills a condition.
    pub fn wait_until(&self, what: &str, is_so: impl Fn(&str) -> bool) {
        let started = Instant::now();
        while !is_so(&self.text()) {
            assert!(
                started.elapsed() < TIMEOUT,
                "not {what:?}:\n{}",
                self.text()
            );
            thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits for the end of the program.
    pub fn wait(&mut self) -> ExitStatus {
        let started = Instant::now();
        loop {
            if let Some(status) = self.child.try_wait().unwrap() {
                return status;
            }
            assert!(started.elapsed() < TIMEOUT, "it goes on:\n{}", self.text());
            thread::sleep(Duration::from_millis(10));
        }
    }

    /// Checks that the terminal is usable for a shell again: input is echoed, and the previous screen is back.
    pub fn assert_restored(&self) {
        let modes = tcgetattr(&self.program).unwrap().local_modes;
        assert!(
            modes.contains(LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG),
            "{modes:?}"
        );
        self.wait_until("restored", |_| {
            let screen = self.screen.lock().unwrap();
            !screen.screen().alternate_screen() && !screen.screen().hide_cursor()
        });
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn not_zero(number: u16) -> NonZeroU16 {
    NonZeroU16::new(number).unwrap()
}

fn size(rows: u16, columns: u16) -> Winsize {
    Winsize {
        ws_row: rows,
        ws_col: columns,
        ws_xpixel: 0,
        ws_ypixel: 0,
    }
}
