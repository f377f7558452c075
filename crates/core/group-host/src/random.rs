//! Random numbers from the operating system, for ids that must be unique and for seeds.

use std::io;

/// A random number that is not zero.
///
/// # Errors
/// The operating system provides no randomness.
pub fn draw() -> io::Result<u64> {
    loop {
        let value = getrandom::u64()?;
        // A zero means "none" wherever such a number is stored.
        if value != 0 {
            return Ok(value);
        }
    }
}
