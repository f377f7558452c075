//! Replaces `eprint!` and `eprintln!` in this crate. The standard ones panic if the reader has closed the pipe, which would end a
//! command halfway, and with a wrong exit code.

macro_rules! eprint {
    ($($arguments:tt)*) => {{
        // There is no other place to report an error to.
        let _ = std::io::Write::write_fmt(&mut std::io::stderr(), format_args!($($arguments)*));
    }};
}

macro_rules! eprintln {
    ($($arguments:tt)+) => {
        eprint!("{}\n", format_args!($($arguments)+))
    };
}
