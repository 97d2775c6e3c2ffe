//! The description of one statistic, and the macros that declare statistics.

/// The name and meaning of one value in [`Statistics`](crate::Statistics).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Statistic {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// The doc comment of its declaration.
    pub(super) docs: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
}

impl Statistic {
    /// Returns its name, such as `datagrams_sent`. A name never changes.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// Returns its description, as plain text: the doc comment of its declaration, without the
    /// markup of links to limits.
    #[must_use]
    pub fn help(&self) -> String {
        self.docs.trim().replace("[`Limits::", "the limit ").replace("`]", "")
    }

    /// Returns whether it counts up from the node's start. Otherwise it is a gauge, which describes
    /// the present state.
    #[must_use]
    pub fn is_counter(&self) -> bool {
        self.kind == Kind::Counter
    }
}

/// A statistic, and the function that reads it from a `T`.
pub(super) type Reading<T> = (Statistic, fn(&T) -> u64);

/// Defines a struct. Each `u64` field that ends in `as Counter` or `as Gauge` is also a statistic,
/// with the field's name and doc comment.
macro_rules! with_statistics {
    (
        $(#[$attribute:meta])*
        $type_vis:vis struct $type:ident {
            $($(#[doc = $doc:literal])* $vis:vis $name:ident: $field:ty $(as $kind:ident)?,)*
        }
    ) => {
        $(#[$attribute])*
        $type_vis struct $type {
            $($(#[doc = $doc])* $vis $name: $field,)*
        }

        impl $type {
            /// One entry per field; `None` if it is not a statistic.
            pub(super) const STATISTICS: &[Option<$crate::report::statistic::Reading<Self>>] =
                &[$(with_statistics!(@field $name, concat!($($doc),*) $(, $kind)?),)*];
        }
    };
    (@field $name:ident, $docs:expr) => {
        None
    };
    (@field $name:ident, $docs:expr, $kind:ident) => {
        Some((
            $crate::report::statistic::Statistic {
                name: stringify!($name),
                kind: $crate::report::statistic::Kind::$kind,
                docs: $docs,
            },
            |report| report.$name,
        ))
    };
}

/// Defines a table of statistics that are computed from a report. Every entry is `Some`, so that
/// the table has the same type as those of `with_statistics!`.
macro_rules! derived_statistics {
    (
        $table:ident($report:ident: $type:ty) {
            $($(#[doc = $doc:literal])* $name:ident as $kind:ident = $value:expr,)*
        }
    ) => {
        const $table: &[Option<Reading<$type>>] = &[$(Some((
            Statistic { name: stringify!($name), kind: Kind::$kind, docs: concat!($($doc),*) },
            |$report| $value,
        )),)*];
    };
}

pub(super) use {derived_statistics, with_statistics};
