//! How much the tests that are experiments run.

/// `few` by default, so that people run the tests; `all` if the variable `CI` is set.
pub(crate) fn effort<T>(few: T, all: T) -> T {
    match std::env::var_os("CI") {
        Some(_) => all,
        None => few,
    }
}
