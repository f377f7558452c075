//! `--auth-token`: what kind of token a login returns, with etcd's options.

use std::collections::BTreeMap;
use std::fs;
use std::sync::Arc;
use std::time::Duration;
use synod_access::{JwtKey, Live, TokenKind};
use synod_cli::duration::parse_duration;

const METHOD: &str = "sign-method";
const PUBLIC_KEY: &str = "pub-key";
const PRIVATE_KEY: &str = "priv-key";
const TTL: &str = "ttl";
const OPTIONS: [&str; 4] = [METHOD, PUBLIC_KEY, PRIVATE_KEY, TTL];

/// As in etcd.
pub(crate) const TTL_DEFAULT: Duration = Duration::from_secs(300);
const TTL_MIN: Duration = Duration::from_secs(1);

/// Reads the value of the flag, and the files that it names. `ttl` is that of simple tokens.
///
/// # Errors
/// Returns what is wrong, and what would be right.
pub(crate) fn parse_tokens(value: &str, ttl: Live<Duration>) -> Result<TokenKind, String> {
    let (kind, options) = value.split_once(',').unwrap_or((value, ""));
    match kind {
        "simple" if options.is_empty() => Ok(TokenKind::Simple(ttl)),
        "jwt" => parse_jwt(options),
        _ => Err(format!(
            "'{value}' is neither `simple` nor `jwt,{METHOD}=METHOD,{PRIVATE_KEY}=FILE`"
        )),
    }
}

fn parse_jwt(options: &str) -> Result<TokenKind, String> {
    let mut given = BTreeMap::new();
    for option in options.split(',').filter(|option| !option.is_empty()) {
        let known = option.split_once('=').filter(|(name, _)| OPTIONS.contains(name));
        let Some((name, value)) = known else {
            return Err(format!("'{option}' is none of its options: {}", OPTIONS.join(", ")));
        };
        if given.insert(name, value).is_some() {
            return Err(format!("{name} is there twice"));
        }
    }
    let read = |name: &str| {
        let file = given.get(name).filter(|file| !file.is_empty());
        let read = |file: &&str| fs::read(file).map_err(|error| format!("{name} {file}: {error}"));
        file.map(read).transpose()
    };
    let (public, private) = (read(PUBLIC_KEY)?, read(PRIVATE_KEY)?);
    let method = given.get(METHOD).copied().unwrap_or_default();
    let key = JwtKey::new(method, public.as_deref(), private.as_deref());
    let key = key.map_err(|error| error.to_string())?;
    let ttl = given.get(TTL).map_or(Ok(TTL_DEFAULT), |ttl| parse_duration(ttl))?;
    if ttl < TTL_MIN {
        return Err(format!("{TTL} must be at least 1s: tokens name the second in which they end"));
    }
    Ok(TokenKind::Jwt(Arc::new(key), ttl))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(value: &str) -> String {
        parse_tokens(value, TTL_DEFAULT.into()).expect_err(value)
    }

    #[test]
    fn options_are_those_of_etcd() {
        let directory = tempfile::tempdir().unwrap();
        let secret = directory.path().join("secret");
        fs::write(&secret, "secret").unwrap();
        let jwt = format!("jwt,sign-method=HS256,priv-key={}", secret.display());
        let parse = |value: &str| parse_tokens(value, Duration::from_secs(7).into()).unwrap();
        assert!(matches!(parse("simple"), TokenKind::Simple(ttl) if ttl.get().as_secs() == 7));
        assert!(matches!(parse(&jwt), TokenKind::Jwt(_, TTL_DEFAULT)));
        let longer = parse(&format!("{jwt},ttl=1h"));
        assert!(matches!(longer, TokenKind::Jwt(_, ttl) if ttl.as_secs() == 3600));

        assert!(refusal(&format!("{jwt},ttl=1")).contains("30s"));
        assert!(refusal(&format!("{jwt},ttl=500ms")).contains("at least 1s"));
        assert!(refusal(&format!("{jwt},ttl=1m,ttl=2m")).contains("ttl is there twice"));
        assert!(refusal(&format!("{jwt},key=a")).contains("'key=a'"));
        assert!(refusal("jwt").contains("HS256, HS384"));
        assert!(refusal("jwt,sign-method=ES512").contains("ES256"));
        assert!(refusal("jwt,sign-method=RS256").contains("priv-key"));
        assert!(
            refusal("jwt,sign-method=RS256,pub-key=/none").contains("pub-key /none: No such file")
        );
        for value in ["", "bcrypt", "simple,ttl=1m"] {
            assert!(refusal(value).contains("neither"), "{value}");
        }
    }
}
