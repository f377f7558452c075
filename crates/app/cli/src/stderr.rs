//! Replacements for `eprint!` and `eprintln!`. The standard ones panic if the reader has closed the pipe, which would end a
//! command halfway, and with a wrong exit code.
//!
//! A crate gets them with `#[macro_use] extern crate synod_cli;`. The lint `clippy::print_stderr` finds uses of the standard ones.

/// Prints to stderr, and ignores errors.
#[macro_export]
macro_rules! eprint {
    ($($arguments:tt)*) => {{
        // There is no other place to report an error to.
        let _ = std::io::Write::write_fmt(&mut std::io::stderr(), format_args!($($arguments)*));
    }};
}

/// Prints a line to stderr, and ignores errors.
#[macro_export]
macro_rules! eprintln {
    ($($arguments:tt)+) => {
        $crate::eprint!("{}\n", format_args!($($arguments)+))
    };
}
