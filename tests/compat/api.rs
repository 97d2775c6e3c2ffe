//! Programs that use the whole Rust API of a release. The test is that they compile.
//!
//! Nothing calls them, so the compiler checks their types and generates no code. Unlike
//! cargo-semver-checks, they follow re-exports between crates and notice a changed type.

#![allow(dead_code, reason = "only type-checked")]

/// Wraps a type so that no coercion applies to it.
struct Type<T>(fn(T) -> T);

fn type_of<T>(_: &T) -> Type<T> {
    any()
}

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
#[path = "releases/577b404/api.rs"]
mod release_577b404;

#[allow(deprecated, reason = "a deprecated item still works")]
#[allow(unused, non_snake_case, irrefutable_let_patterns, clippy::all, reason = "generated")]
#[rustfmt::skip]
#[path = "releases/dc9e2ea/api.rs"]
mod release_dc9e2ea;
