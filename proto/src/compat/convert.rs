//! Converts between a released type, which can never change, and the open type that the working code uses in its place.

use tidemark_core::event_wire::{InvalidEvent, unreadable};

/// A released type that has an open counterpart.
pub trait Released: Sized {
    /// The type of the working code.
    type Open;

    /// Converts to the open type. What that has gained since the release gets its default.
    fn into_open(self) -> Self::Open;

    /// Converts from the open type. Fails if the value needs something that came after the release.
    fn from_open(open: Self::Open) -> Result<Self, Unreleased>;

    /// Converts a copy to the open type.
    fn to_open(&self) -> Self::Open
    where
        Self: Clone,
    {
        self.clone().into_open()
    }
}

/// Something that a released type has no place for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0} is newer than the types of this function; use the command line, or `tidemark::run::run`"
)]
pub struct Unreleased(pub &'static str);

/// Converts a value that was computed from released values alone.
///
/// # Panics
/// If it needs something that came after the release.
pub fn released<T: Released>(open: T::Open) -> T {
    T::from_open(open).unwrap_or_else(|error| panic!("{error}"))
}

/// Converts a value only if none of its keys is lost.
pub fn lossless<T: Released<Open: serde::Serialize> + Clone>(
    open: T::Open,
) -> Result<T, Unreleased> {
    let keys = serde_json::to_value(&open).ok();
    let released = T::from_open(open)?;
    if serde_json::to_value(released.to_open()).ok() != keys {
        return Err(Unreleased("a key"));
    }
    Ok(released)
}

/// Converts what a peer has sent. A kind that came after the release is an error, as it was for the release itself.
pub(super) fn decoded<T: Released>(open: T::Open) -> Result<T, InvalidEvent> {
    T::from_open(open).map_err(|error| unreadable("event", error))
}

/// Converts a sequence, such as events, and leaves out the kinds that came after the release.
pub fn known<T: Released>(open: impl IntoIterator<Item = T::Open>) -> impl Iterator<Item = T> {
    open.into_iter().filter_map(|it| T::from_open(it).ok())
}

/// Has `work` append open values, and appends those of a released kind to `out`.
pub fn appending<T: Released, R>(out: &mut Vec<T>, work: impl FnOnce(&mut Vec<T::Open>) -> R) -> R {
    let mut open = Vec::new();
    let result = work(&mut open);
    out.extend(known::<T>(open));
    result
}

impl<T: Released> Released for Option<T> {
    type Open = Option<T::Open>;

    fn into_open(self) -> Self::Open {
        self.map(T::into_open)
    }

    fn from_open(open: Self::Open) -> Result<Self, Unreleased> {
        open.map(T::from_open).transpose()
    }
}

impl<T: Released> Released for Vec<T> {
    type Open = Vec<T::Open>;

    fn into_open(self) -> Self::Open {
        self.into_iter().map(T::into_open).collect()
    }

    fn from_open(open: Self::Open) -> Result<Self, Unreleased> {
        open.into_iter().map(T::from_open).collect()
    }
}

impl<T: Released> Released for Box<T> {
    type Open = Box<T::Open>;

    fn into_open(self) -> Self::Open {
        Box::new(T::into_open(*self))
    }

    fn from_open(open: Self::Open) -> Result<Self, Unreleased> {
        T::from_open(*open).map(Box::new)
    }
}

/// The error is not converted.
impl<T: Released, E> Released for Result<T, E> {
    type Open = Result<T::Open, E>;

    fn into_open(self) -> Self::Open {
        self.map(T::into_open)
    }

    fn from_open(open: Self::Open) -> Result<Self, Unreleased> {
        match open {
            Ok(value) => T::from_open(value).map(Ok),
            Err(error) => Ok(Err(error)),
        }
    }
}

/// Only the last part of a triple is converted, as in a time, a node and what happened there.
impl<A, B, T: Released> Released for (A, B, T) {
    type Open = (A, B, T::Open);

    fn into_open(self) -> Self::Open {
        (self.0, self.1, self.2.into_open())
    }

    fn from_open(open: Self::Open) -> Result<Self, Unreleased> {
        Ok((open.0, open.1, T::from_open(open.2)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Debug, PartialEq)]
    enum OpenFault {
        Crash(u8),
        Flood,
    }

    #[derive(Clone, Debug, PartialEq)]
    struct OpenPlan {
        faults: Vec<OpenFault>,
        speed: u8,
        comment: &'static str,
    }

    crate::released_enum! {
        #[derive(Clone, Debug, PartialEq)]
        enum Fault = OpenFault { Crash(node: u8), }
    }

    crate::released_struct! {
        #[derive(Clone, Debug, PartialEq)]
        struct Plan = OpenPlan { faults: Vec<Fault> as converted, }
        drops { comment: "", }
        refuses { speed: 1, }
    }

    /// If this fails, an old program silently runs another plan than the file has.
    #[test]
    fn what_came_after_the_release_is_refused_unless_it_has_its_default() {
        let old = Plan {
            faults: vec![Fault::Crash(2)],
        };
        let open = old.to_open();
        assert_eq!(
            (open.speed, &open.faults[..]),
            (1, &[OpenFault::Crash(2)][..])
        );
        let commented = OpenPlan {
            comment: "why",
            ..open.clone()
        };
        assert_eq!(Plan::from_open(commented), Ok(old));
        let faster = OpenPlan {
            speed: 2,
            ..open.clone()
        };
        assert_eq!(Plan::from_open(faster), Err(Unreleased("`speed`")));
        let faults = vec![OpenFault::Flood, OpenFault::Crash(1)];
        assert_eq!(
            known::<Fault>(faults.clone()).collect::<Vec<_>>(),
            [Fault::Crash(1)]
        );
        assert_eq!(
            Plan::from_open(OpenPlan { faults, ..open }),
            Err(Unreleased("this kind of `Fault`"))
        );
    }
}
