//! Key distributions, which choose the key of each request: `Zipf(keys: 100000, exponent: 0.99)`.
//!
//! Keys are the numbers 1 to n, from most to least popular. Popularity determines cache hit ratios, and how unevenly
//! hash-based balancing loads replicas. When keys are being added, the newest can be the most popular instead, as in
//! YCSB's "latest" distribution.
//!
//! Not modelled: other changes in popularity over time.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::SettingsError;
use crate::rng::Draw;
use crate::units::Ratio;
use crate::zipf::Zipf;

/// Key distribution: which key each request uses. Keys are numbered from 1.
///
/// Limitations: the popularity of keys changes over time only in the ways that these distributions provide.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Keys {
    /// Every key is equally likely.
    Uniform {
        /// Number of keys.
        keys: u64,
    },
    /// Zipf distribution: popularity falls as a power of the key's rank. Web traffic has exponents between 0.6 and 1.2.
    Zipf {
        /// Number of keys.
        keys: u64,
        /// Skew, from 0 (uniform) to 100. The key of rank k is requested in proportion to k^-exponent.
        exponent: f64,
    },
    /// Hot keys: a few keys receive a fixed percentage of the requests. Hot and cold keys are each uniformly
    /// distributed.
    Hot {
        /// Number of keys, at least 2.
        keys: u64,
        /// Percentage of the keys that are hot, below 100%. They are the lowest-numbered keys, and there is at least
        /// one.
        hot: Ratio,
        /// Percentage of the requests that go to hot keys.
        share: Ratio,
    },
    /// Each request creates a new key with the next number, as for sign-ups or orders.
    New {
        /// Initial number of keys.
        keys: u64,
    },
    /// The newest keys are the most popular: popularity falls as a power of the key's age, as in YCSB's "latest".
    Latest {
        /// Initial number of keys. Requests go to this many of the newest keys.
        keys: u64,
        /// Skew, from 0 (uniform) to 100.
        exponent: f64,
    },
}

/// The maximum number of keys. Ranks are sampled as floats, which represent integers exactly up to this value.
const KEYS_MAX: u64 = 1 << 53;
const EXPONENT_MAX: f64 = 100.0;

impl Keys {
    /// The initial number of keys.
    pub fn count(&self) -> u64 {
        match *self {
            Keys::Uniform { keys }
            | Keys::Zipf { keys, .. }
            | Keys::Hot { keys, .. }
            | Keys::New { keys }
            | Keys::Latest { keys, .. } => keys,
        }
    }

    /// Validates the parameters.
    ///
    /// # Errors
    ///
    /// Returns the first invalid parameter, with its allowed range.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let count = self.count();
        let is_empty = count == 0 && !matches!(self, Keys::New { .. });
        if is_empty || count > KEYS_MAX {
            return Err(SettingsError::new(format_args!("`keys` must be between 1 and {KEYS_MAX}, found {count}")));
        }
        match *self {
            Keys::Zipf { exponent, .. } if !(0.0..=EXPONENT_MAX).contains(&exponent) => Err(SettingsError::at(
                "Zipf",
                format_args!("`exponent` must be between 0 and {EXPONENT_MAX}, found {exponent}"),
            )),
            Keys::Latest { exponent, .. } if !(0.0..=EXPONENT_MAX).contains(&exponent) => Err(SettingsError::at(
                "Latest",
                format_args!("`exponent` must be between 0 and {EXPONENT_MAX}, found {exponent}"),
            )),
            Keys::Hot { hot, .. } if hot >= Ratio::ONE => {
                Err(SettingsError::at("Hot", format_args!("`hot` must be less than 100%, found {hot}")))
            }
            Keys::Hot { share, .. } if share > Ratio::ONE => {
                Err(SettingsError::at("Hot", format_args!("`share` must be at most 100%, found {share}")))
            }
            Keys::Hot { keys: 1, .. } => {
                Err(SettingsError::at("Hot", format_args!("`keys` must be at least 2, for one hot and one cold key")))
            }
            _ => Ok(()),
        }
    }

    /// Builds a sampler. The parameters must have passed [`Keys::validate`].
    pub fn sampler(&self) -> KeySampler {
        KeySampler(match *self {
            Keys::Uniform { keys } => Kind::Uniform { keys },
            Keys::Zipf { keys, exponent } => Kind::Zipf(Zipf::new(keys, exponent)),
            Keys::Hot { keys, hot, share } => {
                let hot = ((keys as f64 * hot.fraction()).round() as u64).clamp(1, keys - 1);
                Kind::Hot { hot, cold: keys - hot, share: share.fraction() }
            }
            Keys::New { keys } => Kind::New { keys },
            Keys::Latest { keys, exponent } => Kind::Latest { keys, ages: Zipf::new(keys, exponent) },
        })
    }
}

/// A sampler for a key distribution.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct KeySampler(Kind);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Uniform { keys: u64 },
    Zipf(Zipf),
    Hot { hot: u64, cold: u64, share: f64 },
    New { keys: u64 },
    Latest { keys: u64, ages: Zipf },
}

impl KeySampler {
    /// Draws a key, numbered from 1. `new` counts the keys that all workloads have created so far.
    #[inline]
    pub fn draw(&self, rng: &mut impl Draw, new: &mut u64) -> u64 {
        match &self.0 {
            Kind::Uniform { keys } => 1 + rng.below_u64(*keys),
            Kind::Zipf(zipf) => zipf.draw(rng),
            Kind::Hot { hot, cold, share } => {
                let index = if rng.chance(*share) { rng.below_u64(*hot) } else { hot + rng.below_u64(*cold) };
                1 + index
            }
            Kind::New { keys } => {
                *new += 1;
                keys + *new
            }
            Kind::Latest { keys, ages } => keys + *new + 1 - ages.draw(rng),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::RequestRng;

    #[test]
    fn key_distributions_are_parsed_and_validated() {
        for (text, expected) in [
            ("Uniform(keys:10)", Ok(())),
            ("Zipf(keys:10,exponent:0.99)", Ok(())),
            ("Hot(keys:10,hot:\"1%\",share:\"50%\")", Ok(())),
            ("New(keys:0)", Ok(())),
            ("Latest(keys:10,exponent:0.99)", Ok(())),
            ("Latest(keys:5,exponent:101.0)", Err("Latest: `exponent` must be between 0 and 100, found 101")),
            ("Uniform(keys:0)", Err("`keys` must be between 1 and 9007199254740992, found 0")),
            ("Zipf(keys:5,exponent:-1.0)", Err("Zipf: `exponent` must be between 0 and 100, found -1")),
            ("Hot(keys:10,hot:\"100%\",share:\"50%\")", Err("Hot: `hot` must be less than 100%, found 100%")),
            ("Hot(keys:10,hot:\"1%\",share:\"101%\")", Err("Hot: `share` must be at most 100%, found 101%")),
            (
                "Hot(keys:1,hot:\"1%\",share:\"50%\")",
                Err("Hot: `keys` must be at least 2, for one hot and one cold key"),
            ),
        ] {
            let keys: Keys = ron::from_str(text).unwrap();
            assert_eq!(ron::to_string(&keys).unwrap(), text);
            assert_eq!(keys.validate().map_err(String::from), expected.map_err(str::to_owned));
        }
    }

    #[test]
    fn keys_are_sampled_with_their_expected_frequencies() {
        const SAMPLES: usize = 50_000;
        let hot = Keys::Hot { keys: 10, hot: Ratio::new(0.2), share: Ratio::new(0.6) };
        for (keys, shares) in [
            (Keys::Uniform { keys: 4 }, vec![0.25; 4]),
            (hot, [vec![0.3; 2], vec![0.05; 8]].concat()),
            (Keys::Zipf { keys: 3, exponent: 1.0 }, vec![6.0 / 11.0, 3.0 / 11.0, 2.0 / 11.0]),
            // Even with 0% of the keys marked as hot, one key is hot.
            (Keys::Hot { keys: 2, hot: Ratio::ZERO, share: Ratio::new(0.9) }, vec![0.9, 0.1]),
        ] {
            let sampler = keys.sampler();
            let mut rng = RequestRng::new(5);
            let mut counts = vec![0_u32; shares.len()];
            (0..SAMPLES).for_each(|_| counts[sampler.draw(&mut rng, &mut 0) as usize - 1] += 1);
            for (count, share) in counts.into_iter().zip(shares) {
                let error = (SAMPLES as f64 * share * (1.0 - share)).sqrt();
                assert!(
                    (f64::from(count) - SAMPLES as f64 * share).abs() < 4.5 * error,
                    "{keys:?}: {count} for {share}"
                );
            }
        }
    }

    #[test]
    fn the_latest_distribution_prefers_the_newest_keys() {
        const SAMPLES: u32 = 20_000;
        let mut rng = RequestRng::new(3);
        let mut new = 0;
        let signs_up = Keys::New { keys: 10 }.sampler();
        let reads = Keys::Latest { keys: 10, exponent: 1.0 }.sampler();
        assert_eq!([(); 3].map(|()| signs_up.draw(&mut rng, &mut new)), [11, 12, 13]);
        let mut counts = [0_u32; 14];
        (0..SAMPLES).for_each(|_| counts[reads.draw(&mut rng, &mut new) as usize] += 1);
        assert_eq!(new, 3, "reads create no keys");
        assert_eq!(counts[..4], [0; 4], "only the ten newest keys are read");
        assert!(counts[4..].is_sorted(), "newer keys are more popular: {counts:?}");
    }
}
