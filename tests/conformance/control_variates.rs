//! Estimates a mean from independent samples, using control variates to reduce its variance.
//!
//! A control variate is a metric of the same runs whose expected value is known, such as utilisation. A run that
//! receives more work than expected also has longer waits than expected, and linear regression removes that part of the
//! noise. In heavy traffic, this halves the variance of the mean waiting time. Sources: Lavenberg and Welch 1981;
//! Asmussen and Glynn, Stochastic Simulation, V.2.

use sim_core::stats::student;

/// A control variate: a metric of the same runs whose expected value is known.
#[derive(Clone, Debug)]
pub(crate) struct Control {
    /// The value in each run.
    pub(crate) samples: Vec<f64>,
    /// The known expected value.
    pub(crate) mean: f64,
}

/// An estimate of a mean, with its standard error.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    /// The estimated mean.
    pub(crate) value: f64,
    /// The standard error of `value`.
    pub(crate) error: f64,
    df: f64,
}

/// A regression column, centred and made orthogonal to the previous columns.
struct Regressor {
    residues: Vec<f64>,
    /// The sample mean minus the known expected value.
    offset: f64,
    square: f64,
}

impl Regressor {
    /// The regression coefficient of `residues` on this column.
    fn slope(&self, residues: &[f64]) -> f64 {
        dot(residues, &self.residues) / self.square
    }

    fn remove_from(&self, residues: &mut [f64], slope: f64) {
        for (residue, own) in residues.iter_mut().zip(&self.residues) {
            *residue -= slope * own;
        }
    }
}

impl Estimate {
    /// Estimates the mean from independent `samples`. Panics if there are too few.
    pub(crate) fn new(samples: &[f64], controls: &[Control]) -> Estimate {
        let regressors = orthogonal(controls);
        let count = samples.len() as f64;
        let df = count - 1.0 - regressors.len() as f64;
        assert!(df > 0.0, "{count} samples are too few");
        let (mut residues, mut value) = centred(samples);
        let mut leverage = 1.0 / count;
        for regressor in &regressors {
            let slope = regressor.slope(&residues);
            regressor.remove_from(&mut residues, slope);
            value -= slope * regressor.offset;
            leverage += regressor.offset * regressor.offset / regressor.square;
        }
        Estimate { value, error: (dot(&residues, &residues) / df * leverage).sqrt(), df }
    }

    /// Half the width of the 95 % confidence interval.
    pub(crate) fn half_width(&self) -> f64 {
        student(self.df, 0.95) * self.error
    }
}

/// Orthogonalises the controls by Gram-Schmidt, dropping those that are linearly dependent on earlier ones.
fn orthogonal(controls: &[Control]) -> Vec<Regressor> {
    let mut regressors: Vec<Regressor> = Vec::new();
    for control in controls {
        let (mut residues, mean) = centred(&control.samples);
        let mut offset = mean - control.mean;
        let whole = dot(&residues, &residues);
        for regressor in &regressors {
            let slope = regressor.slope(&residues);
            regressor.remove_from(&mut residues, slope);
            offset -= slope * regressor.offset;
        }
        let square = dot(&residues, &residues);
        if square > 1e-9 * whole {
            regressors.push(Regressor { residues, offset, square });
        }
    }
    regressors
}

/// Subtracts the mean from the samples, and also returns that mean.
fn centred(samples: &[f64]) -> (Vec<f64>, f64) {
    let mean = samples.iter().sum::<f64>() / samples.len() as f64;
    (samples.iter().map(|sample| sample - mean).collect(), mean)
}

fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}
