//! Experimental designs, which choose the combinations of factor values to run.
//!
//! A full factorial design shows all interactions but grows exponentially with the number of factors. One-at-a-time
//! shows each factor alone, without interactions. The other three designs fill the space with a given number of points.
//! Source: Santner, Williams and Notz, The Design and Analysis of Computer Experiments, chapter 5.

use sim_core::{Draw, Seed};

use super::file_options::Design;
use super::quantity::POINTS_MAX;
use super::sobol::{DIMENSIONS_MAX, sobol};
use super::varied_parameters::{Factor, Level};

/// Why a design cannot generate its points.
#[derive(Debug, thiserror::Error)]
pub(super) enum DesignError {
    #[error("a Sobol design supports at most {DIMENSIONS_MAX} factors")]
    TooManyFactors,
    #[error("`points` must be from 1 to {POINTS_MAX}, found {points}")]
    PointCount { points: usize },
    #[error("the full factorial design exceeds {POINTS_MAX} points")]
    TooManyCombinations,
    #[error("this design requires a number of steps: write LOW..HIGH:STEPS")]
    MissingSteps { factor: String },
}

impl DesignError {
    /// The path of the invalid setting in the study file.
    pub(super) fn path(&self) -> String {
        match self {
            DesignError::MissingSteps { factor } => format!("factors.{}", gameday_loader::text::key(factor)),
            _ => "design".to_owned(),
        }
    }
}

/// Generates the configurations of an experimental design, each with one value per varied parameter.
pub(super) fn points(design: &Design, factors: &[Factor], seed: u64) -> Result<Vec<Vec<Level>>, DesignError> {
    match *design {
        Design::Full => full(&grids(factors)?),
        Design::OneAtATime => Ok(one_at_a_time(&grids(factors)?)),
        Design::Random { points } => {
            let mut rng = Seed::new(seed).stream("study/random");
            let row = |_| factors.iter().map(|factor| factor.at(rng.unit())).collect();
            Ok((0..counted(points)?).map(row).collect())
        }
        Design::LatinHypercube { points } => {
            let shares = latin_hypercube(factors.len(), counted(points)?, seed);
            Ok(shares.iter().map(|row| at(factors, row)).collect())
        }
        Design::Sobol { points } if factors.len() <= DIMENSIONS_MAX => {
            Ok(sobol(factors.len(), counted(points)?).iter().map(|row| at(factors, row)).collect())
        }
        Design::Sobol { .. } => Err(DesignError::TooManyFactors),
    }
}

fn counted(points: u32) -> Result<usize, DesignError> {
    match points as usize {
        points @ 1..=POINTS_MAX => Ok(points),
        points => Err(DesignError::PointCount { points }),
    }
}

fn at(factors: &[Factor], shares: &[f64]) -> Vec<Level> {
    factors.iter().zip(shares).map(|(factor, share)| factor.at(*share)).collect()
}

fn grids(factors: &[Factor]) -> Result<Vec<Vec<Level>>, DesignError> {
    let grid = |factor: &Factor| factor.grid().ok_or_else(|| DesignError::MissingSteps { factor: factor.path.clone() });
    factors.iter().map(grid).collect()
}

/// All combinations, the last factor changing fastest.
fn full(grids: &[Vec<Level>]) -> Result<Vec<Vec<Level>>, DesignError> {
    let count = grids.iter().map(Vec::len).try_fold(1_usize, |all, levels| all.checked_mul(levels));
    if count.is_none_or(|count| count > POINTS_MAX) {
        return Err(DesignError::TooManyCombinations);
    }
    let extend = |points: Vec<Vec<Level>>, levels: &Vec<Level>| {
        let with = |point: &Vec<Level>| {
            let point = point.clone();
            levels.iter().map(move |level| point.iter().cloned().chain([level.clone()]).collect()).collect::<Vec<_>>()
        };
        points.iter().flat_map(with).collect()
    };
    Ok(grids.iter().fold(vec![Vec::new()], extend))
}

fn one_at_a_time(grids: &[Vec<Level>]) -> Vec<Vec<Level>> {
    let base: Vec<Level> = grids.iter().map(|levels| levels[0].clone()).collect();
    let mut points = vec![base.clone()];
    for (factor, levels) in grids.iter().enumerate() {
        points.extend(levels.iter().skip(1).map(|level| {
            let mut point = base.clone();
            point[factor] = level.clone();
            point
        }));
    }
    points
}

/// Latin hypercube sampling: one value from each of `points` equal slices of every dimension, combined at random.
fn latin_hypercube(dimensions: usize, points: usize, seed: u64) -> Vec<Vec<f64>> {
    let mut rng = Seed::new(seed).stream("study/latin-hypercube");
    let mut rows = vec![vec![0.0; dimensions]; points];
    for dimension in 0..dimensions {
        let mut slices: Vec<usize> = (0..points).collect();
        (1..points).rev().for_each(|last| slices.swap(last, rng.below(last + 1)));
        for (row, slice) in rows.iter_mut().zip(slices) {
            row[dimension] = (slice as f64 + rng.unit()) / points as f64;
        }
    }
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    fn factors(arguments: &[&str]) -> Vec<Factor> {
        arguments.iter().map(|argument| Factor::parse(argument).unwrap()).collect()
    }

    fn labels(points: &[Vec<Level>]) -> Vec<String> {
        let label = |point: &Vec<Level>| point.iter().map(|level| level.label.as_str()).collect::<Vec<_>>().join(" ");
        points.iter().map(label).collect()
    }

    #[test]
    fn full_and_one_at_a_time_designs_list_the_expected_points() {
        let factors = factors(&["a=x,y", "b=1..3:3"]);
        let full = points(&Design::Full, &factors, 1).unwrap();
        assert_eq!(labels(&full), ["x 1", "x 2", "x 3", "y 1", "y 2", "y 3"]);
        let cross = points(&Design::OneAtATime, &factors, 1).unwrap();
        assert_eq!(labels(&cross), ["x 1", "y 1", "x 2", "x 3"]);
    }

    #[test]
    fn a_latin_hypercube_samples_every_slice_once() {
        for row in 0..4 {
            let mut slices: Vec<usize> =
                latin_hypercube(4, 50, 9).iter().map(|shares| (shares[row] * 50.0) as usize).collect();
            slices.sort_unstable();
            assert_eq!(slices, (0..50).collect::<Vec<_>>());
        }
        let factors = factors(&["a=x,y", "b=0.0..1.0"]);
        let points = points(&Design::LatinHypercube { points: 10 }, &factors, 1).unwrap();
        assert_eq!(labels(&points).iter().filter(|label| label.starts_with('x')).count(), 5);
    }

    #[test]
    fn invalid_designs_are_rejected_and_random_ones_are_reproducible() {
        let error = points(&Design::Full, &factors(&["a.b=1..3"]), 1).unwrap_err();
        assert_eq!((error.path().as_str(), error.to_string().contains("STEPS")), ("factors.\"a.b\"", true));
        assert_eq!(points(&Design::Random { points: 0 }, &factors(&["a=1,2"]), 1).unwrap_err().path(), "design");
        let drawn = points(&Design::Random { points: 20 }, &factors(&["a=1..3", "b=x,y"]), 1).unwrap();
        assert_eq!(drawn, points(&Design::Random { points: 20 }, &factors(&["a=1..3", "b=x,y"]), 1).unwrap());
    }
}
