//! Returns memory that the agent no longer needs to the system.
//!
//! - The start runs through most of the program, and Linux counts these parts of its file as the agent's memory until
//!   another program needs the space. An idle agent uses a tenth of them.
//! - glibc's allocator keeps freed memory for the thread that allocated it. When work moves to another thread, as
//!   after the start, the memory of its caches would be needed once more for each thread.
//! - glibc also reserves an arena of 64 MiB for each thread. Linux counts the whole arena against `RLIMIT_AS`. It counts
//!   the arena's peak size against `RLIMIT_DATA`, even after the thread has freed that memory.

use std::time::Duration;
use std::{fs, io, ptr, thread};

use rustix::mm::{Advice, madvise};

/// Time from the start until an agent usually only does what it will do later.
const START_DURATION: Duration = Duration::from_secs(5);
/// How often the agent checks whether its memory has grown.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Growth after which freed memory is returned. Returning it takes some milliseconds, and using it again costs page
/// faults.
const GROWTH_BYTES: u64 = 8 << 20;

/// Keeps the allocator's arenas from using up the limit of `ulimit -v` or `ulimit -d`. Call it before threads start.
///
/// Each thread gets an arena, up to eight for each core. A busy agent has more threads, and on two cores their arenas
/// reserve up to 1 GiB that holds nothing.
pub fn limit_arenas() {
    #[cfg(target_env = "gnu")]
    {
        use std::ffi::c_int;

        use rustix::process::{Resource, getrlimit};

        /// From glibc's `malloc.h`.
        const M_ARENA_MAX: c_int = -8;
        /// The arenas then reserve at most a sixteenth of the limit.
        const ADDRESS_BYTES_PER_ARENA: u64 = 1 << 30;
        // SAFETY: this is glibc's declaration. The function checks its arguments.
        #[allow(unsafe_code)]
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        let limits = [Resource::As, Resource::Data].map(|it| getrlimit(it).current);
        if let Some(limit) = limits.into_iter().flatten().min() {
            let arenas = (limit / ADDRESS_BYTES_PER_ARENA).max(1);
            mallopt(M_ARENA_MAX, arenas.try_into().unwrap_or(c_int::MAX));
        }
    }
}

/// Returns memory from the end of the start on, in a thread of its own. Code that is needed again comes from the page
/// cache.
pub fn keep_returning() {
    let thread = thread::Builder::new().name("memory".to_owned());
    // If this fails, the program only needs more memory.
    let _ = thread.spawn(|| -> io::Result<()> {
        thread::sleep(START_DURATION);
        let _ = return_program_pages();
        let mut lowest = 0;
        loop {
            lowest = return_heap_if_grown(lowest)?;
            thread::sleep(CHECK_INTERVAL);
        }
    });
}

/// Takes and returns the lowest size of the heap since freed memory was last returned.
fn return_heap_if_grown(lowest: u64) -> io::Result<u64> {
    let size = heap_bytes()?;
    if size < lowest + GROWTH_BYTES {
        return Ok(lowest.min(size));
    }
    // musl's allocator returns freed memory by itself.
    #[cfg(target_env = "gnu")]
    {
        // SAFETY: this is glibc's declaration. Any thread may call the function at any time.
        #[allow(unsafe_code)]
        unsafe extern "C" {
            safe fn malloc_trim(kept_bytes: usize) -> std::ffi::c_int;
        }
        malloc_trim(0);
    }
    heap_bytes()
}

/// Resident memory that belongs to no file.
fn heap_bytes() -> io::Result<u64> {
    let status = fs::read_to_string("/proc/self/status")?;
    let size = status
        .lines()
        .find_map(|line| line.strip_prefix("RssAnon:"));
    let kibibytes = size.and_then(|size| size.trim_end_matches("kB").trim().parse::<u64>().ok());
    Ok(kibibytes.ok_or(io::ErrorKind::InvalidData)? << 10)
}

fn return_program_pages() -> io::Result<()> {
    let program = std::env::current_exe()?;
    let mappings = fs::read_to_string("/proc/self/maps")?;
    for (start, end) in unwritten_mappings(&mappings, &program.to_string_lossy()) {
        let address = ptr::without_provenance_mut(start);
        // SAFETY: these pages are a private, read-only mapping of the program's file, and nothing has written to them.
        // The next access reads the same bytes from the file.
        #[allow(unsafe_code)]
        unsafe {
            madvise(address, end - start, Advice::LinuxDontNeed)?;
        }
    }
    Ok(())
}

/// Start and end of the program's code and constants in `/proc/PID/maps`. The linker has written addresses to other
/// read-only parts, which follow them.
fn unwritten_mappings<'a>(
    mappings: &'a str,
    program: &'a str,
) -> impl Iterator<Item = (usize, usize)> + use<'a> {
    let of_program = mappings.lines().filter(move |line| line.ends_with(program));
    of_program.filter_map(|line| {
        let mut fields = line.split_ascii_whitespace();
        let (range, permissions, offset) = (fields.next()?, fields.next()?, fields.next()?);
        let is_first = offset.bytes().all(|digit| digit == b'0');
        let is_unwritten = permissions == "r-xp" || (permissions == "r--p" && is_first);
        let (start, end) = range.split_once('-').filter(|_| is_unwritten)?;
        let parse = |address| usize::from_str_radix(address, 16).ok();
        Some((parse(start)?, parse(end)?))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_and_constants_are_returned() {
        let mappings = "\
55e0a0000000-55e0a0001000 r--p 00000000 fe:00 1311 /usr/bin/tidings
55e0a0001000-55e0a0003000 r-xp 00001000 fe:00 1311 /usr/bin/tidings
55e0a0003000-55e0a0004000 r--p 00003000 fe:00 1311 /usr/bin/tidings
55e0a0004000-55e0a0005000 rw-p 00004000 fe:00 1311 /usr/bin/tidings
55e0a0005000-55e0a0006000 rw-p 00000000 00:00 0 [heap]
7f0000000000-7f0000001000 r-xp 00000000 fe:00 1312 /usr/lib/libc.so.6
";
        let found: Vec<_> = unwritten_mappings(mappings, "/usr/bin/tidings").collect();
        let expected = [
            (0x55e0_a000_0000, 0x55e0_a000_1000),
            (0x55e0_a000_1000, 0x55e0_a000_3000),
        ];
        assert_eq!(found, expected);
    }

    /// Size of the program's code in memory, in KiB.
    fn resident_code() -> u64 {
        let program = std::env::current_exe().unwrap();
        let mappings = fs::read_to_string("/proc/self/smaps").unwrap();
        let mut lines = mappings.lines();
        let is_code =
            |line: &&str| line.contains(" r-xp ") && line.ends_with(program.to_str().unwrap());
        lines.find(is_code).unwrap();
        let size = lines.find_map(|line| line.strip_prefix("Rss:")).unwrap();
        let size = size.split_ascii_whitespace().next().unwrap();
        size.parse().unwrap()
    }

    #[test]
    fn program_continues_with_less_memory() {
        // Other tests may need more code meanwhile.
        let is_smaller = (0..100).any(|_| {
            let before = resident_code();
            return_program_pages().unwrap();
            resident_code() < before
        });
        assert!(is_smaller);
    }

    #[test]
    #[cfg(target_env = "gnu")]
    fn freed_memory_between_used_memory_is_returned() {
        const BLOCK_BYTES: usize = 32 << 10;
        const FREED_BYTES: usize = 128 << 20;
        let pairs =
            (0..FREED_BYTES / BLOCK_BYTES).map(|_| (vec![1u8; BLOCK_BYTES], vec![1u8; 2_000]));
        let (freed, used): (Vec<_>, Vec<_>) = pairs.unzip();
        drop(std::hint::black_box(freed));
        let before = heap_bytes().unwrap();
        let after = return_heap_if_grown(0).unwrap();
        assert!(
            after + FREED_BYTES as u64 / 2 < before,
            "{before} to {after}"
        );
        drop(std::hint::black_box(used));
    }
}
