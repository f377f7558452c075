//! Sizes with binary units. Pure.

/// Parses a size such as `1048576`, `512MiB` or `2GiB`.
pub fn parse_size(text: &str) -> Result<u64, String> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let digits = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(digits);
    let shift = match unit.trim() {
        "" => 0,
        "KiB" => 10,
        "MiB" => 20,
        "GiB" => 30,
        "TiB" => 40,
        _ => return Err("use a whole number of bytes, or one with KiB, MiB, GiB or TiB".into()),
    };
    let number: u64 = number.parse().map_err(|_| "use a number of bytes, such as 2GiB")?;
    number.checked_mul(1 << shift).ok_or_else(|| "no machine has so many bytes".into())
}

/// A parser of the sizes from `least` to `most`.
pub fn size_between<T: TryFrom<u64>>(
    least: u64,
    most: u64,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| match parse_size(text)? {
        bytes if bytes < least => Err(format!("the least is {least} bytes")),
        bytes => T::try_from(bytes)
            .ok()
            .filter(|_| bytes <= most)
            .ok_or_else(|| format!("the most is {most} bytes")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_have_units() {
        let sizes = [("0", 0), ("7", 7), ("3KiB", 3072), ("2GiB", 2 << 30), ("1 TiB", 1 << 40)];
        for (text, size) in sizes {
            assert_eq!(parse_size(text), Ok(size), "{text}");
        }
        for text in ["", "GiB", "2GB", "-1", "99999999999999999999", "99999999999TiB"] {
            assert!(parse_size(text).is_err(), "{text}");
        }
        let found = ["1023", "1KiB", "2KiB", "2049"].map(|it| size_between(1024, 2048)(it).ok());
        assert_eq!(found, [None, Some(1024_u64), Some(2048), None]);
    }
}
