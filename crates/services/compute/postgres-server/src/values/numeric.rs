//! The binary format of `numeric`: the number of digits to the base 10,000, the power of the first, the sign, the scale, and the
//! digits. Each has two bytes.

const NEGATIVE: i16 = 0x4000;

/// Above the 76 digits of the engine's decimals. A few bytes could otherwise stand for 100,000 digits.
const PLACES_MAX: i16 = 100;

/// Takes a text such as `-12.50`.
pub(crate) fn encode(text: &str) -> Vec<u8> {
    let unsigned = text.trim_start_matches('-');
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let (before, behind) = (whole.len().next_multiple_of(4), fraction.len().next_multiple_of(4));
    let padded = format!("{whole:0>before$}{fraction:0<behind$}");
    let digits = padded
        .as_bytes()
        .chunks(4)
        .map(|it| it.iter().fold(0, |sum, it| sum * 10 + i16::from(it - b'0')));
    let mut digits: Vec<_> = digits.skip_while(|it| *it == 0).collect();
    let power = if digits.is_empty() { 0 } else { digits.len() as i16 - behind as i16 / 4 - 1 };
    while digits.pop_if(|it| *it == 0).is_some() {}
    let head = [
        digits.len() as i16,
        power,
        if unsigned == text { 0 } else { NEGATIVE },
        fraction.len() as i16,
    ];
    head.into_iter().chain(digits).flat_map(i16::to_be_bytes).collect()
}

/// `None` for NaN, an infinity or invalid bytes.
pub(crate) fn decode(bytes: &[u8]) -> Option<String> {
    let words: Vec<_> = bytes.as_chunks().0.iter().map(|it| i16::from_be_bytes(*it)).collect();
    let [count, power, sign @ (0 | NEGATIVE), scale @ 0..PLACES_MAX, ref digits @ ..] = words[..]
    else {
        return None;
    };
    if count as usize != digits.len()
        || !(-PLACES_MAX..PLACES_MAX).contains(&power)
        || digits.iter().any(|it| !(0..10_000).contains(it))
    {
        return None;
    }
    let digit = |of: i16| format!("{:04}", digits.get((power - of) as usize).unwrap_or(&0));
    let (whole, fraction): (String, String) = (
        (0..=power.max(0)).rev().map(digit).collect(),
        (1..=scale / 4 + 1).map(|it| digit(-it)).collect(),
    );
    Some(format!(
        "{}{whole}.{}",
        if sign == NEGATIVE { "-" } else { "" },
        &fraction[..scale as usize]
    ))
}
