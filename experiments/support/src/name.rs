//! Short names for operations by hand: `n2.7` is the seventh that node n2 received in its first life, `n2~3.7` in its third.
//!
//! The history counts the operations of all lives in one number, so there they are `n2.4294967303` and `n2.12884901895`.

use tidemark_core::id::{Actor, NameError, OperationId, Role};
use xxhash_rust::xxh3::xxh3_64;

/// Reads the name of an operation: short, as in the history, or as the number in a gRPC answer.
pub fn read(name: &str) -> Result<OperationId, NameError> {
    let by_hand = || {
        let (life, number) = name.split_once('.')?;
        let (life, number) = (life.parse::<Actor>().ok()?, number.parse().ok()?);
        (life.node().role() != Role::Client).then(|| OperationId::by_hand(life, number))
    };
    let by_number = || {
        let operation = OperationId::from_bits(name.parse().ok()?);
        (!operation.is_none() && operation.is_known()).then_some(operation)
    };
    by_hand()
        .or_else(by_number)
        .map_or_else(|| name.parse(), Ok)
}

/// Returns the short name of an operation; client operations, like `c3.17`, keep theirs.
#[must_use]
pub fn short(operation: OperationId) -> String {
    let sequence = operation.sequence();
    let is_timed = sequence >= OperationId::first_in(Actor::TIMED);
    let life = (sequence >> if is_timed { 24 } else { 32 }) as u32;
    let number = sequence - OperationId::first_in(life);
    if !operation.is_known() || operation.issuer().role() == Role::Client || life == 0 {
        return operation.to_string();
    }
    let life = Actor::new(operation.issuer(), life, 1);
    format!("{life}.{number}")
}

/// Shortens the name of every operation in a text. What stands in curly quotes is a user's own text, and stays.
#[must_use]
pub fn shortened(text: &str) -> String {
    let is_name = |letter: char| letter.is_ascii_alphanumeric() || letter == '.';
    let shorten = |word: &str| {
        let name = word.trim_end_matches(|letter: char| !letter.is_ascii_digit());
        let operation = name
            .parse::<OperationId>()
            .ok()
            .filter(|_| name.contains('.'));
        operation.map_or_else(|| name.to_owned(), short) + &word[name.len()..]
    };
    let words = text.split_inclusive(|letter: char| !is_name(letter));
    let mut is_quoted = false;
    let words = words.map(|word| {
        let shown = if is_quoted {
            word.to_owned()
        } else {
            shorten(word)
        };
        is_quoted = word.ends_with('“') || is_quoted && !word.ends_with(['”', '\n']);
        shown
    });
    words.collect()
}

/// Returns the operation that a context came from: the node that answered appended its name and a checksum.
#[must_use]
pub fn origin(context: &[u8]) -> Option<OperationId> {
    let (marked, checksum) = context.split_last_chunk::<8>()?;
    let (_, operation) = marked.split_last_chunk::<8>()?;
    let is_marked = u64::from_be_bytes(*checksum) == xxh3_64(marked);
    is_marked.then(|| OperationId::from_bits(u64::from_be_bytes(*operation)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// If this fails, `tidemark why` explains another operation than the one that was named.
    #[test]
    fn both_names_of_an_operation_mean_the_same() {
        for (long, name) in [
            ("n2.4294967303", "n2.7"),
            ("g1.12884901895", "g1~3.7"),
            ("n2.140737505132551", "n2~8388609.7"),
            ("c3.17", "c3.17"),
        ] {
            let operation = long.parse().unwrap();
            assert_eq!(short(operation), name);
            assert_eq!([long, name].map(read), [Ok(operation), Ok(operation)]);
        }
        let operation: OperationId = "n2.4294967303".parse().unwrap();
        assert_eq!(read(&operation.bits().to_string()), Ok(operation));
        for wrong in ["n2", "n2~3.x", "0", "7"] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
        let text = "it misses n2.4294967303; 1.5 ms (n2.4294967303, c3.17) 0x10. “c3.017”\n";
        let expected = "it misses n2.7; 1.5 ms (n2.7, c3.17) 0x10. “c3.017”\n";
        assert_eq!(shortened(text), expected);
    }
}
