//! The timeout that a client sets for its call.
//!
//! The header has the form that gRPC over HTTP/2 defines: up to eight digits and a unit.

use super::errors::deadline_exceeded;
use std::future::Future;
use std::time::Duration;
use tokio::time::timeout;
use tonic::Status;
use tonic::codegen::http::HeaderMap;

/// The timeout, if there is a valid one.
pub(crate) fn time_limit(headers: &HeaderMap) -> Option<Duration> {
    parse(headers.get("grpc-timeout")?.to_str().ok()?)
}

/// Awaits an answer, and fails if it takes longer than `time_limit`.
pub(crate) async fn within<T>(
    time_limit: Option<Duration>,
    answer: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    match time_limit {
        None => answer.await,
        Some(time_limit) => {
            timeout(time_limit, answer).await.unwrap_or_else(|_| Err(deadline_exceeded()))
        }
    }
}

fn parse(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let is_number = (1..=8).contains(&digits.len()) && digits.bytes().all(|b| b.is_ascii_digit());
    let count: u64 = if is_number { digits.parse().ok()? } else { return None };
    Some(match unit {
        "H" => Duration::from_secs(count * 3600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_are_those_of_grpc_and_anything_else_is_no_deadline() {
        let seconds = |text| parse(text).map(|time_limit| time_limit.as_secs_f64());
        assert_eq!(seconds("2H"), Some(7200.0));
        assert_eq!(seconds("3M"), Some(180.0));
        assert_eq!(seconds("99999999S"), Some(99_999_999.0));
        assert_eq!(seconds("250m"), Some(0.25));
        assert_eq!(seconds("1000u"), Some(0.001));
        assert_eq!(seconds("1000000n"), Some(0.001));
        for nonsense in ["", "S", "5", "5s", "-5S", "+5S", "123456789S", "5 S", "5é", "é"] {
            assert_eq!(seconds(nonsense), None, "{nonsense}");
        }
    }
}
