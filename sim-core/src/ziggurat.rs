//! Exponential and normal variates by the ziggurat method, which usually takes one random word and one multiplication.
//!
//! The density is covered by 256 horizontal layers of equal area. A sample picks a layer and a point along its width.
//! 98.9% of the points are within the width of the next narrower layer, so they are under the curve and are accepted
//! immediately. The rest are tested against the curve, or sampled from the tail.
//!
//! Source: Marsaglia and Tsang, "The ziggurat method for generating random variables" (2000), with Doornik's correction
//! (2005). That correction makes the choices independent by giving each its own bits of the random word: bits 0 to 7
//! select the layer, bit 8 the sign, and bits 11 to 63 the position. The tables are computed at compile time in
//! software arithmetic, so they are identical on every machine and have no startup cost.

use crate::rng::Draw;

const LAYERS: usize = 256;

/// The layers that cover one density curve. Layer `i` spans `0..x[i]` in width and `y[i]..y[i + 1]` in height.
///
/// Layer 0 is the rectangle at the base, widened to include the area of the distribution's tail. `x[0]` therefore lies
/// beyond `x[1]`, where the tail starts. The top layer ends at the curve's peak, the point `(0, 1)`.
struct Layers {
    x: [f64; LAYERS + 1],
    y: [f64; LAYERS + 1],
}

/// The x at which the exponential distribution's tail begins. It is chosen so that 256 layers of equal area end exactly
/// at the density's peak.
const EXPONENTIAL_TAIL: f64 = 7.697_117_470_131_05;
/// Each layer's area under exp(-x).
const EXPONENTIAL_AREA: f64 = 0.003_949_659_822_581_557;
/// The x at which the normal distribution's tail begins.
const NORMAL_TAIL: f64 = 3.654_152_885_361_009;
/// Each layer's area under exp(-x²/2).
const NORMAL_AREA: f64 = 0.004_928_673_233_974_655;
/// The value of exp(-x²/2) where the normal distribution's tail begins.
const NORMAL_TAIL_HEIGHT: f64 = 0.001_260_285_930_498_597_6;

static EXPONENTIAL: Layers = {
    // With r = `EXPONENTIAL_TAIL`, the base layer's area is e^-r for the tail plus r * e^-r for the rectangle. Its
    // height e^-r is therefore the area divided by r + 1. This avoids `exp`, which is not available at compile time.
    let height = EXPONENTIAL_AREA / (EXPONENTIAL_TAIL + 1.0);
    layers(EXPONENTIAL_TAIL, EXPONENTIAL_AREA, height, false)
};
static NORMAL: Layers = layers(NORMAL_TAIL, NORMAL_AREA, NORMAL_TAIL_HEIGHT, true);

/// Builds the ziggurat from layers of equal `area`. The base rectangle ends at x = `tail`, where the density is
/// `height`.
const fn layers(tail: f64, area: f64, height: f64, is_normal: bool) -> Layers {
    let mut layers = Layers { x: [0.0; LAYERS + 1], y: [0.0; LAYERS + 1] };
    layers.x[0] = area / height;
    layers.x[1] = tail;
    layers.y[1] = height;
    let mut i = 2;
    while i < LAYERS {
        let y = layers.y[i - 1] + area / layers.x[i - 1];
        layers.y[i] = y;
        layers.x[i] = if is_normal { const_sqrt(-2.0 * const_ln(y)) } else { -const_ln(y) };
        i += 1;
    }
    layers.y[LAYERS] = 1.0;
    layers
}

/// The natural logarithm for 0 < y <= 1. It exists because `libm::log` cannot be called at compile time.
const fn const_ln(y: f64) -> f64 {
    let mut mantissa = y;
    let mut halvings = 0.0;
    while mantissa < 0.75 {
        mantissa *= 2.0;
        halvings += 1.0;
    }
    // Use the series for ln(mantissa) = 2 artanh(z). Because |z| is at most 1/7, the error after 12 terms is below
    // 2^-64.
    let z = (mantissa - 1.0) / (mantissa + 1.0);
    let mut series = 0.0;
    let mut k = 12;
    while k > 0 {
        k -= 1;
        series = series * z * z + 1.0 / (2 * k + 1) as f64;
    }
    2.0 * z * series - halvings * std::f64::consts::LN_2
}

/// The square root of 0 < y < 16 by Newton's method, at compile time.
const fn const_sqrt(y: f64) -> f64 {
    let mut root = 4.0;
    let mut step = 0;
    while step < 32 {
        root = 0.5 * (root + y / root);
        step += 1;
    }
    root
}

/// The word's high bits as a fraction in [0, 1); bits 0 to 10 stay free for other uses.
fn fraction(word: u64) -> f64 {
    (word >> 11) as f64 * (1.0 / (1u64 << 53) as f64)
}

/// Samples the exponential distribution with mean 1. The result may be zero.
#[inline(always)]
pub fn exponential(rng: &mut impl Draw) -> f64 {
    let word = rng.next_u64();
    let layer = (word & 0xff) as usize;
    let x = fraction(word) * EXPONENTIAL.x[layer];
    if x < EXPONENTIAL.x[layer + 1] { x } else { exponential_edge(rng, layer, x) }
}

/// The slow path of exponential sampling: samples the tail for layer 0, and otherwise accepts `x` if it is under the
/// density curve or draws again.
#[cold]
#[inline(never)]
fn exponential_edge(rng: &mut impl Draw, layer: usize, x: f64) -> f64 {
    if layer == 0 {
        // The exponential distribution is memoryless, so its tail is the same distribution, shifted.
        return EXPONENTIAL_TAIL + exponential(rng);
    }
    if height(&EXPONENTIAL, layer, rng.unit()) < libm::exp(-x) { x } else { exponential(rng) }
}

/// A number from the normal distribution of mean 0 and standard deviation 1.
#[inline(always)]
pub fn normal(rng: &mut impl Draw) -> f64 {
    let word = rng.next_u64();
    let layer = (word & 0xff) as usize;
    let x = fraction(word) * NORMAL.x[layer];
    if x < NORMAL.x[layer + 1] { with_sign(x, word) } else { normal_edge(rng, layer, x, word) }
}

/// The slow path of normal sampling: samples the tail for layer 0, and otherwise accepts `x` if it is under the density
/// curve or draws again.
#[cold]
#[inline(never)]
fn normal_edge(rng: &mut impl Draw, layer: usize, x: f64, word: u64) -> f64 {
    if layer == 0 {
        return with_sign(normal_tail(rng), word);
    }
    if height(&NORMAL, layer, rng.unit()) < libm::exp(-0.5 * x * x) { with_sign(x, word) } else { normal(rng) }
}

/// A number from the normal distribution beyond [`NORMAL_TAIL`] (Marsaglia 1964).
fn normal_tail(rng: &mut impl Draw) -> f64 {
    loop {
        let beyond = exponential(rng) / NORMAL_TAIL;
        if 2.0 * exponential(rng) > beyond * beyond {
            return NORMAL_TAIL + beyond;
        }
    }
}

/// The height at the fraction `along` of a layer's thickness.
fn height(layers: &Layers, layer: usize, along: f64) -> f64 {
    layers.y[layer] + along * (layers.y[layer + 1] - layers.y[layer])
}

/// Makes the non-negative `x` negative if bit 8 of the random `word` is set.
fn with_sign(x: f64, word: u64) -> f64 {
    f64::from_bits(x.to_bits() | (word & 0x100) << 55)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{RequestRng, Seed};

    fn assert_closed(layers: &Layers, area: f64, curve: impl Fn(f64) -> f64) {
        for i in 1..=LAYERS {
            assert!((layers.y[i] - curve(layers.x[i])).abs() < 4e-16, "layer {i}");
        }
        let top = layers.x[LAYERS - 1] * (1.0 - layers.y[LAYERS - 1]);
        assert!((top - area).abs() < 1e-13, "{top} {area}");
    }

    #[test]
    fn layer_corners_lie_on_the_density_curve_and_end_at_its_peak() {
        assert_closed(&EXPONENTIAL, EXPONENTIAL_AREA, |x| libm::exp(-x));
        assert_closed(&NORMAL, NORMAL_AREA, |x| libm::exp(-0.5 * x * x));
    }

    /// The scaled Kolmogorov-Smirnov statistic: the largest distance between the sample's distribution function and
    /// `cdf`, multiplied by the square root of the sample size.
    fn kolmogorov_smirnov(mut sample: Vec<f64>, cdf: impl Fn(f64) -> f64) -> f64 {
        sample.sort_by(f64::total_cmp);
        let n = sample.len() as f64;
        let distance = sample.iter().enumerate().fold(0.0_f64, |worst, (i, &x)| {
            let below = cdf(x);
            worst.max(below - i as f64 / n).max((i + 1) as f64 / n - below)
        });
        distance * n.sqrt()
    }

    // The Kolmogorov-Smirnov critical value at the 0.1% level. The seeds are fixed, so the tests cannot be flaky.
    const KS_LIMIT: f64 = 1.95;
    const MANY: usize = 1_000_000;

    #[test]
    fn samples_follow_their_distribution_functions() {
        let mut rng = RequestRng::new(1);
        let sample = (0..MANY).map(|_| exponential(&mut rng)).collect();
        assert!(kolmogorov_smirnov(sample, |x| -libm::expm1(-x)) < KS_LIMIT);
        let sample = (0..MANY).map(|_| normal(&mut rng)).collect();
        assert!(kolmogorov_smirnov(sample, |x| 0.5 * libm::erfc(-x * std::f64::consts::FRAC_1_SQRT_2)) < KS_LIMIT);
        let mut rng = Seed::new(1).stream("ziggurat");
        let sample = (0..MANY / 4).map(|_| normal(&mut rng)).collect();
        assert!(kolmogorov_smirnov(sample, |x| 0.5 * libm::erfc(-x * std::f64::consts::FRAC_1_SQRT_2)) < KS_LIMIT);
    }

    #[test]
    fn tails_have_the_expected_probability_and_shape() {
        let mut rng = RequestRng::new(2);
        let beyond: Vec<f64> =
            (0..2 * MANY).map(|_| exponential(&mut rng) - EXPONENTIAL_TAIL).filter(|x| *x > 0.0).collect();
        let expected = 2.0 * MANY as f64 * libm::exp(-EXPONENTIAL_TAIL);
        assert!((beyond.len() as f64 - expected).abs() < 4.0 * expected.sqrt(), "{} {expected}", beyond.len());
        assert!(kolmogorov_smirnov(beyond, |x| -libm::expm1(-x)) < KS_LIMIT);
        // Only 1 in 3,900 normal samples is in the tail, so sample the tail directly.
        let survivors = |x: f64| libm::erfc(x * std::f64::consts::FRAC_1_SQRT_2);
        let sample = (0..20_000).map(|_| normal_tail(&mut rng)).collect();
        assert!(kolmogorov_smirnov(sample, |x| 1.0 - survivors(x) / survivors(NORMAL_TAIL)) < KS_LIMIT);
    }

    #[test]
    fn samples_are_bit_identical_on_every_machine() {
        let mut rng = RequestRng::new(3);
        let mut hash = 0;
        for _ in 0..10_000 {
            hash = crate::rng::hash_words(&[hash, exponential(&mut rng).to_bits(), normal(&mut rng).to_bits()]);
        }
        assert_eq!(hash, 11_858_686_054_731_375_015);
    }
}
