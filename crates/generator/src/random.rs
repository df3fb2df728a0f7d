//! Random numbers that a seed determines.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Hashes a counter.
pub struct Random {
    seed: u64,
    counter: u64,
}

impl Random {
    /// The same seed gives the same numbers.
    pub fn new(seed: u64) -> Random {
        Random { seed, counter: 0 }
    }

    /// An independent generator.
    pub fn fork(&mut self) -> Random {
        Random::new(self.bits())
    }

    /// 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.counter += 1;
        xxh3_64_with_seed(&self.counter.to_le_bytes(), self.seed)
    }

    /// A number from 0 to `limit - 1`.
    pub fn below(&mut self, limit: usize) -> usize {
        (self.bits() % limit.max(1) as u64) as usize
    }

    /// A number from 0 to `limit - 1`. Each order of magnitude is equally likely, as in Zipf's law.
    pub fn skewed_below(&mut self, limit: usize) -> usize {
        let fraction = self.below(1 << 20) as f64 / f64::from(1 << 20);
        ((limit + 1) as f64).powf(fraction) as usize - 1
    }

    /// True with this probability.
    pub fn percent(&mut self, probability: usize) -> bool {
        self.below(100) < probability
    }

    /// One of the choices.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// A text in the form of the ID of a Git commit.
    pub fn commit(&mut self) -> String {
        format!(
            "{:016x}{:016x}{:08x}",
            self.bits(),
            self.bits(),
            self.bits() as u32
        )
    }

    /// A text in the form of a UUID.
    pub fn uuid(&mut self) -> String {
        let hex = format!("{:016x}{:016x}", self.bits(), self.bits());
        let parts = [0..8, 8..12, 12..16, 16..20, 20..32];
        parts.map(|part| &hex[part]).join("-")
    }
}
