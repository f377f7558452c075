//! Parses the value of one setting. Pure.
//!
//! # Invariants
//! The error for a secret does not quote it.

use crate::tokens::TTL_DEFAULT;
use std::fmt::Display;
use std::net::IpAddr;
use std::str::FromStr;
use std::time::Duration;
use synod_access::UpgradeDelay;
use synod_admin_server::parse_outside_url;
use synod_catalog::Skipped;
use synod_cli::duration::{parse_days, parse_duration};
use synod_cli::size::{parse_size, size_between};
use synod_commit_server::IdLifetime;
use synod_kafka_rules::limits::PARTITIONS_MAX;
use synod_service::Limits;
use synod_setup::Subtree;

/// The protocols whose clients can log in without a certificate.
pub(super) const WAIVABLE_PORTS: [&str; 5] = ["s3", "webhdfs", "kafka", "dynamodb", "postgres"];

/// The shortest default lifetime of ids. Clients that name no lifetime rely on it to outlast their retries.
const ID_LIFETIME_MIN: Duration = Duration::from_secs(3600);

/// The largest request that every node accepts from another one, in bytes.
const REQUEST_BYTES_MAX: usize = synod_group::limits::PAYLOAD_BYTES_MAX;

/// The shortest interval of progress notifications: shorter ones would keep idle watches busy. etcd's value.
const PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);

/// The lowest limit for ZooKeeper's requests. Clients restore their watches with requests of 128 KiB and a little more.
const ZOOKEEPER_REQUEST_BYTES_MIN: usize = 256 << 10;
const ZOOKEEPER_REQUEST_BYTES_MAX: usize = synod_zookeeper_rules::REQUEST_BYTES_ALLOWED_MAX;
const _: () = assert!(ZOOKEEPER_REQUEST_BYTES_MAX < REQUEST_BYTES_MAX);

const SESSION_TIMEOUT_MS_MIN: u32 = 1000;
const EXPIRY_DAYS_MAX: u32 = 36_500;

/// The length of a SHA-1 in base64.
const DIGEST_CHARACTERS: usize = 28;

pub(super) fn switch(text: &str) -> Result<bool, String> {
    text.parse().map_err(|_| "write true or false".to_owned())
}

pub(super) fn count<T: FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| "write a whole number".to_owned())
}

pub(super) fn between<T: FromStr + Ord + Display + Copy>(
    least: T,
    most: T,
) -> impl Fn(&str) -> Result<T, String> {
    move |text| {
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| format!("write a number from {least} to {most}"))
    }
}

/// Items are separated by commas. Spaces around them, and empty ones, do not count.
pub(super) fn list<T: FromStr<Err: Display>>(text: &str) -> Result<Vec<T>, String> {
    let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| item.parse().map_err(|error: T::Err| error.to_string())).collect()
}

pub(super) fn host(text: &str) -> Result<String, &'static str> {
    match (text.parse::<IpAddr>(), text.parse()) {
        (Ok(address), _) if !address.is_unspecified() => Ok(address.to_string()),
        (_, Ok(Subtree::Domain(name))) if name.eq_ignore_ascii_case(text) => Ok(name),
        _ => Err("write one host name or address, without scheme and port"),
    }
}

pub(super) fn certified_hosts(text: &str) -> Result<Vec<String>, String> {
    if !text.is_ascii() {
        return Err("a certificate has only names in ASCII: write them with xn--".to_owned());
    }
    list(text)
}

pub(super) fn waived_ports(text: &str) -> Result<Vec<String>, String> {
    let ports: Vec<String> = list(text)?;
    match ports.iter().find(|port| !WAIVABLE_PORTS.contains(&port.as_str())) {
        None => Ok(ports),
        Some(other) => Err(format!("'{other}' is none of {}", WAIVABLE_PORTS.join(", "))),
    }
}

pub(super) fn outside_url(text: &str) -> Result<String, String> {
    parse_outside_url(text)?;
    Ok(text.to_owned())
}

pub(super) fn skipped_names(text: &str) -> Result<String, &'static str> {
    Skipped::is_list(text).then(|| text.to_owned()).ok_or("write whole names, separated by commas")
}

pub(super) fn upgrade_delay(text: &str) -> Result<UpgradeDelay, &'static str> {
    UpgradeDelay::parse(text).ok_or("write a number of hours, or never")
}

pub(super) fn days_or_never(text: &str) -> Result<Option<u32>, String> {
    if text == "never" {
        return Ok(None);
    }
    between(1, EXPIRY_DAYS_MAX)(text).map(Some).map_err(|advice| format!("{advice}, or never"))
}

/// 0 is the default, as in etcd.
pub(super) fn token_ttl(text: &str) -> Result<Duration, String> {
    Ok(match count(text)? {
        0 => TTL_DEFAULT,
        seconds => Duration::from_secs(seconds),
    })
}

/// 0 is the default, as in etcd.
pub(super) fn progress_interval(text: &str) -> Result<Duration, String> {
    Ok(match parse_duration(text)? {
        Duration::ZERO => Limits::default().watch_progress_interval,
        interval => interval.max(PROGRESS_INTERVAL_MIN),
    })
}

/// Negative numbers set none, as in etcd.
pub(super) fn quota(text: &str) -> Result<u64, String> {
    let is_negative = text.parse::<i64>().is_ok_and(i64::is_negative);
    if is_negative { Ok(0) } else { parse_size(text) }
}

pub(super) fn request_bytes(text: &str) -> Result<usize, String> {
    let bytes = usize::try_from(parse_size(text)?).ok().filter(|bytes| *bytes <= REQUEST_BYTES_MAX);
    bytes.ok_or_else(|| {
        format!(
            "nodes accept requests of at most {REQUEST_BYTES_MAX} bytes: set that, and store larger \
             values in several keys"
        )
    })
}

pub(super) fn split_bytes(text: &str) -> Result<u64, String> {
    size_between(1, u64::MAX)(text)
}

pub(super) fn id_lifetime(text: &str) -> Result<IdLifetime, String> {
    match parse_duration(text)? {
        Duration::ZERO => Ok(IdLifetime(None)),
        lifetime if lifetime >= ID_LIFETIME_MIN => Ok(IdLifetime(Some(lifetime))),
        _ => Err("keep ids for at least 1h: a retry after their end commits again".to_owned()),
    }
}

pub(super) fn saga_lifetime(text: &str) -> Result<Duration, String> {
    let too_short =
        || "keep them for at least 1s: clients read the result after the end".to_owned();
    Some(parse_duration(text)?).filter(|keep| keep.as_secs() >= 1).ok_or_else(too_short)
}

pub(super) fn partitions(text: &str) -> Result<i32, String> {
    between(1, i32::try_from(PARTITIONS_MAX).expect("Kafka counts them in 31 bits"))(text)
}

/// Kafka's protocol has timeouts in 31 bits.
pub(super) fn kafka_timeout_ms(text: &str) -> Result<i32, String> {
    let timeout_ms = i32::try_from(parse_days(text)?.as_millis()).ok().filter(|it| *it > 0);
    timeout_ms.ok_or_else(|| "write a duration from 1ms to 24d".to_owned())
}

pub(super) fn session_timeout(text: &str) -> Result<Duration, String> {
    let milliseconds = between(SESSION_TIMEOUT_MS_MIN, u32::MAX)(text)?;
    Ok(Duration::from_millis(milliseconds.into()))
}

pub(super) fn zookeeper_request_bytes(text: &str) -> Result<usize, String> {
    let (min, max) = (ZOOKEEPER_REQUEST_BYTES_MIN, ZOOKEEPER_REQUEST_BYTES_MAX);
    // `jute.maxbuffer` is often written in hexadecimal.
    let bytes = match text.strip_prefix("0x") {
        Some(hex) => usize::from_str_radix(hex, 16).ok(),
        None => parse_size(text).ok().and_then(|it| it.try_into().ok()),
    };
    match bytes {
        Some(bytes) if bytes > max => {
            Err(format!("a request must fit into one entry of the log: set at most {max}"))
        }
        Some(bytes) if bytes >= min => Ok(bytes),
        _ => Err(format!("write a number of bytes from {min} to {max}")),
    }
}

pub(super) fn digest(text: &str) -> Result<String, &'static str> {
    match text.split_once(':') {
        Some((user, hash)) if !user.is_empty() && hash.len() == DIGEST_CHARACTERS => {
            Ok(text.to_owned())
        }
        _ => Err("it is not `user:base64(sha1(user:password))`; never give the password itself"),
    }
}
