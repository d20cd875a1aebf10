//! Reads a distribution, whose parameters may be given as percentiles: `LogNormal(p50: "20ms", p99: "200ms")`.

use serde::de::Error;
use serde::{Deserialize, Deserializer};

use super::Distribution;
use crate::stats::normal_quantile;
use crate::time::SimDuration;

/// A field that may be left out. Unlike an `Option`, it is never written with `Some`.
struct Given<T>(Option<T>);

impl<T> Default for Given<T> {
    fn default() -> Given<T> {
        Given(None)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Given<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Given<T>, D::Error> {
        T::deserialize(deserializer).map(|value| Given(Some(value)))
    }
}

impl<T> Given<T> {
    fn required<E: Error>(self, name: &'static str) -> Result<T, E> {
        self.0.ok_or_else(|| E::missing_field(name))
    }
}

/// A [`Distribution`] as it is written. The variants are in the same order.
#[derive(Deserialize)]
#[serde(rename = "Distribution", deny_unknown_fields)]
#[rustfmt::skip]
enum Written {
    Constant(SimDuration),
    Uniform { low: SimDuration, high: SimDuration },
    Exponential {
        #[serde(default)] mean: Given<SimDuration>,
        #[serde(default)] p50: Given<SimDuration>,
        #[serde(default)] p90: Given<SimDuration>,
        #[serde(default)] p95: Given<SimDuration>,
        #[serde(default)] p99: Given<SimDuration>,
        #[serde(default)] p999: Given<SimDuration>,
    },
    Normal { mean: SimDuration, sd: SimDuration },
    LogNormal {
        #[serde(default)] mean: Given<SimDuration>,
        #[serde(default)] cv: Given<f64>,
        #[serde(default)] p50: Given<SimDuration>,
        #[serde(default)] p90: Given<SimDuration>,
        #[serde(default)] p95: Given<SimDuration>,
        #[serde(default)] p99: Given<SimDuration>,
        #[serde(default)] p999: Given<SimDuration>,
    },
    Gamma { mean: SimDuration, cv: f64 },
    Weibull {
        #[serde(default)] mean: Given<SimDuration>,
        #[serde(default)] shape: Given<f64>,
        #[serde(default)] p50: Given<SimDuration>,
        #[serde(default)] p90: Given<SimDuration>,
        #[serde(default)] p95: Given<SimDuration>,
        #[serde(default)] p99: Given<SimDuration>,
        #[serde(default)] p999: Given<SimDuration>,
    },
    Pareto { low: SimDuration, alpha: f64, #[serde(default)] high: Option<SimDuration> },
    Empirical { file: String, #[serde(default)] column: Option<String> },
    Mixture(Vec<(f64, Distribution)>),
}

impl<'de> Deserialize<'de> for Distribution {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Distribution, D::Error> {
        Ok(match Written::deserialize(deserializer)? {
            Written::Constant(value) => Distribution::Constant(value),
            Written::Uniform { low, high } => Distribution::Uniform { low, high },
            Written::Normal { mean, sd } => Distribution::Normal { mean, sd },
            Written::Gamma { mean, cv } => Distribution::Gamma { mean, cv },
            Written::Pareto { low, alpha, high } => Distribution::Pareto { low, alpha, high },
            Written::Empirical { file, column } => Distribution::Empirical { file, column },
            Written::Mixture(parts) => Distribution::Mixture(parts),
            Written::Exponential { mean, p50, p90, p95, p99, p999 } => {
                match points([p50, p90, p95, p99, p999], mean.0.is_some()).map_err(Error::custom)? {
                    Some([(fraction, value)]) => Distribution::Exponential { mean: duration(value / hazard(fraction)) },
                    None => Distribution::Exponential { mean: mean.required("mean")? },
                }
            }
            Written::LogNormal { mean, cv, p50, p90, p95, p99, p999 } => {
                match points([p50, p90, p95, p99, p999], mean.0.is_some() || cv.0.is_some()).map_err(Error::custom)? {
                    Some(points) => log_normal(points),
                    None => Distribution::LogNormal { mean: mean.required("mean")?, cv: cv.required("cv")? },
                }
            }
            Written::Weibull { mean, shape, p50, p90, p95, p99, p999 } => {
                match points([p50, p90, p95, p99, p999], mean.0.is_some() || shape.0.is_some())
                    .map_err(Error::custom)?
                {
                    Some(points) => weibull(points),
                    None => Distribution::Weibull { mean: mean.required("mean")?, shape: shape.required("shape")? },
                }
            }
        })
    }
}

/// A percentile: the fraction of samples below it, and its value in nanoseconds.
type Point = (f64, f64);

/// The `N` percentiles that are given, in ascending order, or `None` if none is.
fn points<const N: usize>(given: [Given<SimDuration>; 5], has_parameters: bool) -> Result<Option<[Point; N]>, String> {
    let all = [0.5, 0.9, 0.95, 0.99, 0.999].into_iter().zip(given);
    let points: Vec<Point> = all.filter_map(|(fraction, value)| Some((fraction, value.0?.as_nanos() as f64))).collect();
    if points.is_empty() {
        return Ok(None);
    } else if has_parameters || points.len() != N {
        let wanted = if N == 1 { "one percentile" } else { "two percentiles" };
        return Err(format!("this distribution takes either exactly {wanted}, or its other fields"));
    } else if points[0].1 == 0.0 || points.windows(2).any(|pair| pair[0].1 >= pair[1].1) {
        return Err("a percentile must be greater than 0s, and greater than a lower percentile".to_owned());
    }
    Ok(points.try_into().ok())
}

fn log_normal([low, high]: [Point; 2]) -> Distribution {
    let sigma = libm::log(high.1 / low.1) / (normal_quantile(high.0) - normal_quantile(low.0));
    let mean = low.1 * libm::exp(sigma * (sigma / 2.0 - normal_quantile(low.0)));
    Distribution::LogNormal { mean: duration(mean), cv: libm::sqrt(libm::expm1(sigma * sigma)) }
}

fn weibull([low, high]: [Point; 2]) -> Distribution {
    let shape = libm::log(hazard(high.0) / hazard(low.0)) / libm::log(high.1 / low.1);
    let scale = low.1 / libm::pow(hazard(low.0), 1.0 / shape);
    Distribution::Weibull { mean: duration(scale * libm::tgamma(1.0 + 1.0 / shape)), shape }
}

/// The cumulative hazard at the percentile below which this `fraction` lies.
fn hazard(fraction: f64) -> f64 {
    -libm::log1p(-fraction)
}

fn duration(nanos: f64) -> SimDuration {
    SimDuration::from_nanos_f64(nanos)
}
