//! The gamma distribution with a scale of 1: its upper tail, and random values.
//!
//! Reference: W. Press et al., "Numerical Recipes", 3rd edition, 2007, §6.2.

use crate::draw::MessageRng;
use rand_distr::{Distribution as _, Gamma};
use rand_xoshiro::Xoshiro256PlusPlus;
use rand_xoshiro::rand_core::SeedableRng as _;

/// Returns the share of values above `x`: the regularized upper incomplete gamma function Q(shape, x).
pub(super) fn share_above(shape: f64, x: f64) -> f64 {
    if x <= 0.0 {
        return 1.0;
    }
    let prefactor = libm::exp(shape * libm::log(x) - x - libm::lgamma(shape));
    // The series converges quickly below `shape + 1`, and the continued fraction above.
    if x < shape + 1.0 {
        1.0 - prefactor * lower_tail_series(shape, x)
    } else {
        prefactor * continued_fraction(shape, x)
    }
}

/// Sums the series for the gamma distribution's probability of a value below `x`. The sum lacks a factor, which [`share_above`] applies.
fn lower_tail_series(shape: f64, x: f64) -> f64 {
    let mut term = 1.0 / shape;
    let mut sum = term;
    let mut denominator = shape;
    while term > sum * f64::EPSILON {
        denominator += 1.0;
        term *= x / denominator;
        sum += term;
    }
    sum
}

/// Evaluates the continued fraction for the share of values above `x`, without the factor that [`share_above`] applies.
///
/// This is Lentz's method, with the variable names of Numerical Recipes: `a` and `b` are the partial numerator and denominator of a
/// step, and `c * d` is the ratio of one approximation to the one before.
fn continued_fraction(shape: f64, x: f64) -> f64 {
    let mut b = x + 1.0 - shape;
    let mut c = f64::MAX;
    let mut d = 1.0 / b;
    let mut product = d;
    for step in 1..MAX_STEPS {
        let step = f64::from(step);
        let a = -step * (step - shape);
        b += 2.0;
        d = 1.0 / (a * d + b);
        c = b + a / c;
        product *= c * d;
        if (c * d - 1.0).abs() < f64::EPSILON {
            break;
        }
    }
    product
}

/// Draws a value with `rand_distr`, because the distribution's inverse has no closed form. `shape` must be above 0.
pub(super) fn sample(shape: f64, rng: &mut MessageRng) -> f64 {
    // The library takes a varying count of random numbers. With a generator of its own, it takes one from `rng`, as inversion does.
    let mut library_rng = Xoshiro256PlusPlus::seed_from_u64(rng.bits());
    let gamma = Gamma::new(shape, 1.0).expect("a distribution's shape has been checked");
    gamma.sample(&mut library_rng)
}

/// The limit on the steps of the continued fraction.
const MAX_STEPS: u32 = 10_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::distribution::normal;

    /// If this fails, gamma latencies have the wrong tail: for whole shapes, it must be that of a sum of exponentials.
    #[test]
    fn whole_shapes_have_a_closed_form() {
        for x in [1e-6_f64, 0.5, 2.9, 3.1, 4.5, 20.0, 60.0] {
            for (shape, polynomial) in [
                (1.0, 1.0),
                (2.0, 1.0 + x),
                (4.0, 1.0 + x + x * x / 2.0 + x * x * x / 6.0),
            ] {
                let actual = share_above(shape, x);
                let exact = polynomial * (-x).exp();
                assert!(
                    (actual / exact - 1.0).abs() < 1e-12,
                    "shape {shape}: {actual} exceed {x}, not {exact}"
                );
            }
        }
        // Half the square of a standard normal value.
        let actual = share_above(0.5, 2.0);
        let exact = 2.0 * normal::share_above(2.0);
        assert!(
            (actual / exact - 1.0).abs() < 1e-12,
            "{actual}, not {exact}"
        );
    }
}
