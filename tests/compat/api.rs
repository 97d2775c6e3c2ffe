//! Functions that use the whole Rust API of every release. The test is that they compile.
//!
//! Nothing calls them, so the compiler checks their types and generates no code. Unlike
//! cargo-semver-checks, they follow re-exports between crates and notice a changed type.

#![allow(dead_code, reason = "only type-checked")]

/// Stands for exactly the type `T`. Assigning to a `Type<T>` allows no coercion or subtyping,
/// because a function that both takes and returns `T` is invariant in it.
struct Type<T>(fn(T) -> T);

/// The exact type of a value.
fn type_of<T>(_: &T) -> Type<T> {
    any()
}

/// A stand-in for a value of any type.
fn any<T>() -> T {
    unreachable!("only type-checked")
}

/// Requires a struct or variant to have these fields, and no others unless `..` follows.
macro_rules! fields {
    ($path:path { $($field:tt: $type:ty),* } ..) => {
        $(if let $path { $field: value, .. } = &any() {
            let _: Type<$type> = type_of(value);
        })*
    };
    ($path:path { $($field:tt: $type:ty),* }) => {
        // A pattern without `..` fails to compile if there is any other field.
        if let $path { $($field: _),* } = any() {}
        fields!($path { $($field: $type),* } ..);
    };
}

/// Requires a type to implement these traits.
macro_rules! implements {
    ($type:ty: $($bounds:tt)*) => {{
        fn check<T: $($bounds)*>() {}
        check::<$type>();
    }};
}

#[allow(deprecated, reason = "a deprecated item still works")]
#[allow(unused, non_snake_case, irrefutable_let_patterns, clippy::all, reason = "generated")]
#[rustfmt::skip]
#[path = "releases/api.rs"]
mod released;
