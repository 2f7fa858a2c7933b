//! Macros that declare a released type together with its conversions. A field marked `as converted` has a released type itself.

/// Declares a struct of the public API that has public fields, with its conversions to and from an internal (*open*) struct.
///
/// The internal struct may have gained fields since the public one was released. List each such field with its default. Put it under
/// `drops` if old programs can do without it. Put it under `refuses` if another value changes what the struct means; the conversion then
/// fails, unless a function after `=> except` lets it drop the value. If the struct also has private fields, end it with `..`. It then keeps the whole internal value for them.
#[doc(hidden)]
#[macro_export]
macro_rules! released_struct {
    (
        $(#[$meta:meta])* $vis:vis struct $name:ident = $open:ty { $($field:ident: $type:ty $(as $mark:ident)?,)* }
        $(drops { $($dropped:ident: $usual:expr,)* })?
        $(refuses { $($refused:ident: $default:expr $(=> except $may_drop:path)?,)* })?
    ) => {
        $(#[$meta])*
        #[doc = concat!("\n\nThe fields are described in [`", stringify!($open), "`].")]
        #[allow(missing_docs)]
        $vis struct $name { $($vis $field: $type,)* }

        impl $crate::compat::Released for $name {
            type Open = $open;

            #[inline]
            fn into_open(self) -> $open {
                type Open = $open;
                Open {
                    $($field: $crate::released_field!(into self.$field $(, $mark)?),)*
                    $($($dropped: $usual,)*)?
                    $($($refused: $default,)*)?
                }
            }

            #[inline]
            fn from_open(open: $open) -> Result<Self, $crate::compat::Unreleased> {
                $($(if open.$refused != $default $(&& !$may_drop(&open))? {
                    return Err($crate::compat::Unreleased(concat!("`", stringify!($refused), "`")));
                })*)?
                Ok(Self { $($field: $crate::released_field!(from open.$field $(, $mark)?),)* })
            }
        }
    };
    ($(#[$meta:meta])* $vis:vis struct $name:ident = $open:ty { $($field:ident: $type:ty $(as $mark:ident)?,)* .. }) => {
        $(#[$meta])*
        #[doc = concat!("\n\nThe fields are described in [`", stringify!($open), "`].")]
        #[allow(missing_docs)]
        $vis struct $name { $($vis $field: $type,)* pub(crate) open: $open }

        impl $crate::compat::Released for $name {
            type Open = $open;

            #[inline]
            fn into_open(self) -> $open {
                let mut open = self.open;
                $(open.$field = $crate::released_field!(into self.$field $(, $mark)?);)*
                open
            }

            #[inline]
            fn from_open(open: $open) -> Result<Self, $crate::compat::Unreleased> {
                Ok(Self { $($field: $crate::released_field!(from open.$field.clone() $(, $mark)?),)* open })
            }
        }
    };
}

/// Declares an enum of the public API, with its conversions to and from an internal enum. The fields of a tuple variant must be given
/// names.
#[doc(hidden)]
#[macro_export]
macro_rules! released_enum {
    ($(#[$meta:meta])* $vis:vis enum $name:ident = $open:ty { $(
        $variant:ident
        $(($($item:ident: $item_type:ty $(as $item_mark:ident)?),*))?
        $({ $($field:ident: $type:ty $(as $mark:ident)?),* })?,
    )* }) => {
        $(#[$meta])*
        #[doc = concat!("\n\nThe variants are described in [`", stringify!($open), "`].")]
        #[allow(missing_docs)]
        $vis enum $name { $($variant $(($($item_type),*))? $({ $($field: $type),* })?,)* }

        impl $crate::compat::Released for $name {
            type Open = $open;

            #[inline]
            fn into_open(self) -> $open {
                type Open = $open;
                match self { $(
                    Self::$variant $(($($item),*))? $({ $($field),* })? => Open::$variant
                        $(($($crate::released_field!(into $item $(, $item_mark)?)),*))?
                        $({ $($field: $crate::released_field!(into $field $(, $mark)?)),* })?,
                )* }
            }

            #[allow(unreachable_patterns, reason = "the open enum may have no further variant yet")]
            #[inline]
            fn from_open(open: $open) -> Result<Self, $crate::compat::Unreleased> {
                type Open = $open;
                match open {
                    $(Open::$variant $(($($item),*))? $({ $($field,)* .. })? => Ok(Self::$variant
                        $(($($crate::released_field!(from $item $(, $item_mark)?)),*))?
                        $({ $($field: $crate::released_field!(from $field $(, $mark)?)),* })?),
                    )*
                    _ => Err($crate::compat::Unreleased(concat!("this kind of `", stringify!($name), "`"))),
                }
            }
        }
    };
}

/// Declares a public enum without fields, with conversions to and from an internal enum that also work in constants.
#[doc(hidden)]
#[macro_export]
macro_rules! released_tags {
    ($(#[$meta:meta])* $vis:vis enum $name:ident = $open:ty { $($variant:ident,)* }) => {
        $crate::released_enum! { $(#[$meta])* $vis enum $name = $open { $($variant,)* } }

        #[allow(dead_code, unreachable_patterns, reason = "not every enum needs all of these")]
        impl $name {
            const VARIANTS: [Self; [$(Self::$variant),*].len()] = [$(Self::$variant),*];

            const fn open(self) -> $open {
                match self { $(Self::$variant => <$open>::$variant,)* }
            }

            #[doc(hidden)]
            pub const fn known(open: $open) -> Option<Self> {
                match open { $(<$open>::$variant => Some(Self::$variant),)* _ => None }
            }
        }
    };
}

/// Declares a struct of the public API that wraps an internal type, and has no public fields.
#[doc(hidden)]
#[macro_export]
macro_rules! released_wrapper {
    ($(#[$meta:meta])* $vis:vis struct $name:ident = $open:ty) => {
        $(#[$meta])*
        $vis struct $name(pub(crate) $open);

        impl $crate::compat::Released for $name {
            type Open = $open;

            #[inline]
            fn into_open(self) -> $open {
                self.0
            }

            #[inline]
            fn from_open(open: $open) -> Result<Self, $crate::compat::Unreleased> {
                Ok(Self(open))
            }
        }
    };
}

/// Converts a field between its public and its internal type if it is marked `as converted`. Any other field passes unchanged.
#[doc(hidden)]
#[macro_export]
macro_rules! released_field {
    ($direction:ident $value:expr) => {
        $value
    };
    (into $value:expr, converted) => {
        $crate::compat::Released::into_open($value)
    };
    (from $value:expr, converted) => {
        $crate::compat::Released::from_open($value)?
    };
}

/// Implements the listed traits for a public type, so that it behaves like its internal counterpart.
#[doc(hidden)]
#[macro_export]
macro_rules! released_traits {
    ($name:ident: $($trait:ident),+) => { $($crate::released_traits!(@$trait $name);)+ };
    (@Serialize $name:ident) => {
        impl serde::Serialize for $name {
            fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serde::Serialize::serialize(&$crate::compat::Released::to_open(self), serializer)
            }
        }
    };
    (@Deserialize $name:ident) => {
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let open = serde::Deserialize::deserialize(deserializer)?;
                $crate::compat::Released::from_open(open).map_err(serde::de::Error::custom)
            }
        }
    };
    // For a struct that `drops` fields: its release refused their keys, so they must not be lost quietly.
    (@DeserializeLossless $name:ident) => {
        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let open = serde::Deserialize::deserialize(deserializer)?;
                $crate::compat::lossless(open).map_err(serde::de::Error::custom)
            }
        }
    };
    (@JsonSchema $name:ident) => {
        impl schemars::JsonSchema for $name {
            #[inline]
            fn schema_name() -> std::borrow::Cow<'static, str> {
                stringify!($name).into()
            }

            #[inline]
            fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                <<Self as $crate::compat::Released>::Open as schemars::JsonSchema>::json_schema(generator)
            }
        }
    };
    (@Default $name:ident) => {
        impl Default for $name {
            #[inline]
            fn default() -> Self {
                $crate::compat::released(Default::default())
            }
        }
    };
    (@Display $name:ident) => {
        impl std::fmt::Display for $name {
            #[inline]
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&$crate::compat::Released::to_open(self), f)
            }
        }
    };
    (@Error $name:ident) => {
        impl std::error::Error for $name {}
    };
}

/// Builds the public API's list of strategies of one kind, such as repair, from the internal list `open`. With only that argument, it
/// copies every entry with its constructor. With a list of names, it copies only the named entries, and `build` wraps the constructor of
/// each.
#[doc(hidden)]
#[macro_export]
macro_rules! released_entries {
    ($open:expr) => {
        &$crate::compat::registry::entries::<_, { $open.len() }>(
            $open,
            &const { $crate::compat::registry::promises_of::<_, { $open.len() }>($open) },
        )
    };
    ($open:expr, [$($name:literal $(was $former:literal)?),*], |$entry:ident: $type:ty| $build:expr) => {
        &[$({
            const $entry: &tidemark_core::registry::Entry<$type> = $crate::compat::registry::named($open, $name);
            $crate::registry::Entry {
                name: [$($former,)? $name][0],
                about: $entry.about,
                promises: const { &$crate::compat::registry::PromiseList::of($entry.promises) }.as_slice(),
                resolve: $entry.resolve,
                schema: $entry.schema,
                build: $build,
            }
        }),*]
    };
}
