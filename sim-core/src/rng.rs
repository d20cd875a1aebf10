//! Random numbers: named ChaCha streams, and a lightweight generator for each request.
//!
//! Each model owns a stream with a stable name, such as "workload/web/arrivals", so adding a pod, fault or observer
//! does not shift any other stream. ChaCha8 costs about 2 ns per number but has 300 bytes of state, which suits dozens
//! of streams, not thousands.
//!
//! Each request therefore carries a [`RequestRng`], a SplitMix64 sequence (Steele, Lea and Flood, 2014) seeded from its
//! workload's stream. Runs of different configurations thus see identical traffic (common random numbers).

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng};

/// A source of random numbers. Implement [`next_u64`](Self::next_u64); the other methods are derived from it.
pub trait Draw {
    /// Returns the next 64 uniformly random bits.
    fn next_u64(&mut self) -> u64;

    /// Returns a uniform sample from [0, 1), as a multiple of 2^-53.
    fn unit(&mut self) -> f64 {
        (self.next_u64() >> 11) as f64 * (1.0 / (1u64 << 53) as f64)
    }

    /// Returns a uniform sample from (0, 1], whose logarithm is always finite.
    fn unit_open(&mut self) -> f64 {
        1.0 - self.unit()
    }

    /// Returns a uniform integer in `0..bound`. The bias is less than `bound` / 2^64.
    ///
    /// # Panics
    ///
    /// Panics if `bound` is 0.
    fn below(&mut self, bound: usize) -> usize {
        self.below_u64(bound as u64) as usize
    }

    /// Like [`below`](Self::below), for a bound that is not the size of a collection. In WebAssembly, a `usize` has only
    /// 32 bits.
    fn below_u64(&mut self, bound: u64) -> u64 {
        assert!(bound > 0, "the bound must be at least 1");
        ((u128::from(self.next_u64()) * u128::from(bound)) >> 64) as u64
    }

    /// Returns true with probability `p`. Consumes no random number if `p` is at most 0 or at least 1.
    fn chance(&mut self, p: f64) -> bool {
        if p <= 0.0 {
            false
        } else if p >= 1.0 {
            true
        } else {
            self.unit() < p
        }
    }
}

/// The random seed of a run, from which all its streams are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(u64);

impl Seed {
    /// Creates a seed from a user-supplied number.
    pub const fn new(seed: u64) -> Seed {
        Seed(seed)
    }

    /// Derives the seed of replication `index`. Replication 0 uses this seed unchanged.
    pub fn replication(self, index: u32) -> Seed {
        if index == 0 { self } else { Seed(mix(self.0 ^ mix(u64::from(index)))) }
    }

    /// The number from which [`new`](Seed::new) creates this seed.
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Derives the stream called `name`. The same seed and name always give the same stream.
    pub fn stream(self, name: &str) -> Rng {
        let mut key = [0; 32];
        let mut hash = hash_text(self.0, name);
        for chunk in key.chunks_exact_mut(8) {
            hash = mix(hash);
            chunk.copy_from_slice(&hash.to_le_bytes());
        }
        Rng(ChaCha8Rng::from_seed(key))
    }
}

/// A named random stream. It uses ChaCha8, and is identical on every platform.
#[derive(Clone, Debug)]
pub struct Rng(ChaCha8Rng);

impl Draw for Rng {
    #[inline]
    fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }
}

/// The random generator of one request: SplitMix64, seeded from its workload's stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestRng(u64);

const GOLDEN: u64 = 0x9e37_79b9_7f4a_7c15;

impl RequestRng {
    /// Creates a generator whose initial state is `seed`.
    pub const fn new(seed: u64) -> RequestRng {
        RequestRng(seed)
    }

    /// The generator's current state, which differs between requests and between the branches of a request.
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Derives an independent generator for one part of the request's work, identified by the number `part`. This
    /// generator does not advance.
    #[inline]
    pub const fn branch(self, part: u64) -> RequestRng {
        RequestRng(mix(self.0 ^ mix(part.wrapping_add(GOLDEN))))
    }
}

impl Draw for RequestRng {
    #[inline]
    fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(GOLDEN);
        finish(self.0)
    }
}

/// Mixes every input bit into all output bits. [`hash_words`] and the derivation of streams are built on it.
#[inline]
pub const fn mix(word: u64) -> u64 {
    finish(word.wrapping_add(GOLDEN))
}

#[inline]
const fn finish(word: u64) -> u64 {
    let word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    word ^ (word >> 31)
}

/// A stable hash of a name, for use as a compact random key.
pub fn hash_name(name: &str) -> u64 {
    hash_text(0, name)
}

fn hash_text(start: u64, text: &str) -> u64 {
    text.bytes().fold(start, |hash, byte| mix(hash ^ u64::from(byte)))
}

/// A fixed hash of several words, for consistent hashing and the like.
pub fn hash_words(words: &[u64]) -> u64 {
    words.iter().fold(0, |hash, word| mix(hash ^ word))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_depend_on_seed_and_name_alone() {
        let first = |seed: Seed, name| seed.stream(name).next_u64();
        assert_eq!(first(Seed::new(1), "a"), first(Seed::new(1), "a"));
        assert_ne!(first(Seed::new(1), "a"), first(Seed::new(1), "b"));
        assert_ne!(first(Seed::new(1), "a"), first(Seed::new(2), "a"));
        assert_ne!(first(Seed::new(1).replication(1), "a"), first(Seed::new(1), "a"));
        assert_eq!(Seed::new(7).replication(0), Seed::new(7));
    }

    #[test]
    fn splitmix_yields_its_published_sequence() {
        // Compare with SplitMix64's published output for the seed 1234567.
        let mut rng = RequestRng::new(1_234_567);
        let got: Vec<u64> = (0..5).map(|_| rng.next_u64()).collect();
        let published = [
            6_457_827_717_110_365_317,
            3_203_168_211_198_807_973,
            9_817_491_932_198_370_423,
            4_593_380_528_125_082_431,
            16_408_922_859_458_223_821,
        ];
        assert_eq!(got, published);
    }

    #[test]
    fn bounded_draws_stay_in_bounds() {
        let mut rng = Seed::new(1).stream("bounds");
        for _ in 0..10_000 {
            assert!(rng.below(3) < 3);
            assert!((0.0..1.0).contains(&rng.unit()));
            assert!(rng.unit_open() > 0.0);
        }
        assert!(!rng.chance(0.0) && rng.chance(1.0));
    }
}
