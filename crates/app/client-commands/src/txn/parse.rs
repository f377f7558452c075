//! Parses conditions and operations.

use super::items::ItemClause;
use super::token::{Token, syntax_error, tokens};
use crate::range::after_prefix;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use std::ops::Bound;
use std::str::FromStr;
use synod_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use synod_api::etcdserverpb::request_op::Request;
use synod_api::etcdserverpb::{Compare, DeleteRangeRequest, PutRequest, RangeRequest};
use synod_cli::problem::Problem;
use synod_cli::text::id;
use synod_client::transactions::{Advance, File, Key, Message};

/// How the name of a file begins.
pub(super) const FILE_SCHEME: &str = "s3://";

/// An argument that was parsed.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Clause<'a, T> {
    /// The argument.
    pub(super) text: &'a str,
    /// The name after `in`; empty without one.
    pub(super) key_space: String,
    /// What follows.
    pub(super) body: T,
}

/// An operation.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Operation {
    /// One that etcd has, too.
    Keys(Request),
    /// `increment`.
    Increment(Increment),
    /// `mv`, with source and target.
    RenameFile(File, File),
    /// `del s3://BUCKET/KEY`.
    DeleteFile(File),
    /// `produce`.
    Produce(Message),
    /// `advance`.
    Advance(Advance),
    /// `put-item`.
    PutItem(ItemClause),
    /// `update-item`.
    UpdateItem(ItemClause),
    /// `delete-item`.
    DeleteItem(ItemClause),
}

/// `increment KEY BY [--min N] [--max N]`.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Increment {
    pub(super) key: Vec<u8>,
    pub(super) by: i64,
    pub(super) bounds: (Bound<i64>, Bound<i64>),
}

/// What `--if` tests.
pub(super) enum Condition {
    Key(Compare),
    Item(ItemClause),
}

impl Condition {
    pub(super) fn on_key(&self) -> Option<&Compare> {
        if let Self::Key(compare) = self { Some(compare) } else { None }
    }
}

/// Parses a condition on a key or on an item.
pub(super) fn any_condition(text: &str) -> Result<Clause<'_, Condition>, Problem> {
    let (key_space, body) = match ItemClause::parse(text, "item", true)? {
        Some(item) => (String::new(), Condition::Item(item)),
        None => condition(text).map(|it| (it.key_space, Condition::Key(it.body)))?,
    };
    Ok(Clause { text, key_space, body })
}

/// Removes `in KEYSPACE` from the front of the tokens, and returns the name.
fn key_space(text: &str, tokens: &mut Vec<Token>) -> Result<String, Problem> {
    let name = match tokens.as_slice() {
        [Token::Word { bytes, quoted: false }, rest @ ..] if bytes == b"in" => match rest.first() {
            Some(Token::Word { bytes, .. }) if !bytes.is_empty() => String::from_utf8_lossy(bytes),
            _ => return Err(syntax_error(text, "the key space is missing after `in`")),
        },
        _ => return Ok(String::new()),
    };
    let name = name.into_owned();
    tokens.drain(..2);
    Ok(name)
}

/// Parses `[in KEYSPACE] KEY`.
pub(super) fn key(text: &str) -> Result<Key, Problem> {
    let (key_space, mut words) = Words::of(text)?;
    let key = words.key()?;
    words.end()?;
    if key_space.is_empty() && key.starts_with(FILE_SCHEME.as_bytes()) {
        return Err(syntax_error(text, "--read takes keys and znodes: use `synod files get`"));
    }
    Ok((key_space, key).into())
}

/// Parses `[in KEYSPACE] TARGET(KEY) SIGN WORD`.
fn condition(text: &str) -> Result<Clause<'_, Compare>, Problem> {
    let form = || syntax_error(text, "a condition has the form `version(key) = 0`");
    let mut tokens = tokens(text, true)?;
    let key_space = key_space(text, &mut tokens)?;
    let [
        Token::Word { bytes: target, quoted: false },
        Token::Sign("("),
        Token::Word { bytes: key, .. },
        Token::Sign(")"),
        Token::Sign(sign),
        Token::Word { bytes: given, .. },
    ] = tokens.as_slice()
    else {
        return Err(form());
    };
    if key.is_empty() {
        return Err(syntax_error(text, "the key is empty"));
    }
    let result = match *sign {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        "<" => CompareResult::Less,
        ">" => CompareResult::Greater,
        _ => return Err(form()),
    };
    let (target, union) = given_side(text, target, given)?;
    let body = Compare {
        result: result.into(),
        target: target.into(),
        key: key.clone().into(),
        target_union: Some(union),
        ..Compare::default()
    };
    Ok(Clause { text, key_space, body })
}

fn given_side(
    text: &str,
    target: &[u8],
    given: &[u8],
) -> Result<(CompareTarget, TargetUnion), Problem> {
    let number = || {
        let digits = std::str::from_utf8(given).ok();
        let number = digits.and_then(|digits| digits.parse::<i64>().ok());
        number.ok_or_else(|| syntax_error(text, "this target is compared with an integer"))
    };
    Ok(match target {
        b"version" => (CompareTarget::Version, TargetUnion::Version(number()?)),
        b"created" | b"create" => (CompareTarget::Create, TargetUnion::CreateRevision(number()?)),
        b"modified" | b"mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number()?)),
        b"value" => (CompareTarget::Value, TargetUnion::Value(given.to_vec().into())),
        b"lease" => (CompareTarget::Lease, TargetUnion::Lease(lease_id(text, given)?)),
        _ => {
            return Err(syntax_error(
                text,
                "targets are version, created, modified, value and lease",
            ));
        }
    })
}

fn lease_id(text: &str, given: &[u8]) -> Result<i64, Problem> {
    id(&String::from_utf8_lossy(given)).map_err(|why| syntax_error(text, &why))
}

const VERBS: &str = "an operation is `get`, `put`, `del`, `increment`, `mv`, `produce`, `advance`, `put-item`, `update-item` or `delete-item`";

/// Parses `[in KEYSPACE]` and an operation on keys, or an operation on files, topics or items.
pub(super) fn operation(text: &str) -> Result<Clause<'_, Operation>, Problem> {
    let put = ItemClause::parse(text, "put-item", false)?.map(Operation::PutItem);
    let update = ItemClause::parse(text, "update-item", true)?.map(Operation::UpdateItem);
    let delete = ItemClause::parse(text, "delete-item", false)?.map(Operation::DeleteItem);
    if let Some(body) = put.or(update).or(delete) {
        return Ok(Clause { text, key_space: String::new(), body });
    }
    let (key_space, mut words) = Words::of(text)?;
    let verb = words.next(VERBS)?;
    let body = match verb.as_slice() {
        b"produce" | b"advance" if !key_space.is_empty() => {
            return Err(syntax_error(text, "topics are in no key space: leave out `in`"));
        }
        b"produce" => Operation::Produce(message(&mut words)?),
        b"advance" => Operation::Advance(advance(&mut words)?),
        b"increment" => Operation::Increment(increment(&mut words)?),
        verb => on_keys_or_files(verb, &key_space, &mut words)?,
    };
    words.end()?;
    Ok(Clause { text, key_space, body })
}

/// Parses the rest of `produce TOPIC [--key KEY] [--partition N] [--header NAME=VALUE]... VALUE|--tombstone`.
fn message(words: &mut Words<'_>) -> Result<Message, Problem> {
    let text = words.text;
    let (key, partition) = (words.option("--key")?, words.option("--partition")?);
    let headers: Vec<_> =
        std::iter::from_fn(|| words.option("--header").transpose()).collect::<Result<_, _>>()?;
    let is_tombstone = words.take("--tombstone").is_some();
    if words.rest.iter().any(|(word, quoted)| !quoted && word.starts_with(b"--")) {
        return Err(syntax_error(
            text,
            "the options are --key, --partition, --header and --tombstone; quote a value that begins with --",
        ));
    }
    let topic: String = words.parsed("the topic is missing")?;
    let mut message = match (is_tombstone, key) {
        (true, Some(key)) => Message::tombstone(topic, key),
        (true, None) => return Err(syntax_error(text, "a tombstone needs --key")),
        (false, key) => key
            .into_iter()
            .fold(Message::new(topic, words.next("the value is missing")?), Message::key),
    };
    for header in headers {
        let mut halves = header.splitn(2, |byte| *byte == b'=');
        let header = halves.next().and_then(parsed::<String>).zip(halves.next());
        let (name, value) = header.ok_or_else(|| syntax_error(text, "a header is NAME=VALUE"))?;
        message = message.header(name, value.to_vec());
    }
    let Some(partition) = partition else { return Ok(message) };
    Ok(message.partition(
        parsed(&partition).ok_or_else(|| syntax_error(text, "a partition is a number from 0"))?,
    ))
}

/// Parses the rest of `advance GROUP TOPIC PARTITION FROM TO [--topic-id ID]`.
fn advance(words: &mut Words<'_>) -> Result<Advance, Problem> {
    const FORM: &str =
        "write `advance GROUP TOPIC PARTITION FROM TO [--topic-id ID]`, with three numbers";
    let topic_id = words.option("--topic-id")?.map(|id| URL_SAFE_NO_PAD.decode(id)).transpose();
    let topic_id = topic_id
        .map_err(|_| syntax_error(words.text, "give the id that `synod topic describe` prints"))?;
    let (group, topic): (String, String) = (words.parsed(FORM)?, words.parsed(FORM)?);
    let advance =
        Advance::new(group, topic, words.parsed(FORM)?, words.parsed(FORM)?..words.parsed(FORM)?);
    Ok(advance.topic_id(topic_id.unwrap_or_default()))
}

/// Parses the rest of `increment KEY BY [--min N] [--max N]`.
fn increment(words: &mut Words<'_>) -> Result<Increment, Problem> {
    const FORM: &str = "write `increment KEY BY [--min N] [--max N]`, with integers of 64 bits";
    let mut bound = |option: &str| -> Result<Bound<i64>, Problem> {
        let Some(word) = words.option(option)? else { return Ok(Bound::Unbounded) };
        parsed(&word).map(Bound::Included).ok_or_else(|| syntax_error(words.text, FORM))
    };
    let bounds = (bound("--min")?, bound("--max")?);
    Ok(Increment { key: words.key()?, by: words.parsed(FORM)?, bounds })
}

fn parsed<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

fn on_keys_or_files(
    verb: &[u8],
    key_space: &str,
    words: &mut Words<'_>,
) -> Result<Operation, Problem> {
    let (text, key) = (words.text, words.key()?);
    Ok(match verb {
        b"mv" if !key_space.is_empty() => {
            return Err(syntax_error(text, "files are in no key space: leave out `in`"));
        }
        b"mv" => {
            let target = words.next("the target is missing")?;
            Operation::RenameFile(file(text, &key)?, file(text, &target)?)
        }
        b"del" if key_space.is_empty() && key.starts_with(FILE_SCHEME.as_bytes()) => {
            if words.take("--prefix").is_some() {
                return Err(syntax_error(text, "a commit deletes single files, without --prefix"));
            }
            Operation::DeleteFile(file(text, &key)?)
        }
        verb => Operation::Keys(on_keys(verb, key, words)?),
    })
}

/// Parses `s3://BUCKET/KEY`.
fn file(text: &str, word: &[u8]) -> Result<File, Problem> {
    let path = str::from_utf8(word).ok().and_then(|word| word.strip_prefix(FILE_SCHEME));
    let names = path.and_then(|path| path.split_once('/')).filter(|(_, key)| !key.is_empty());
    let (bucket, key) = names.ok_or_else(|| syntax_error(text, "a file is s3://BUCKET/KEY"))?;
    synod_contract::files::check_bucket_name(bucket)
        .map_err(|why| syntax_error(text, &why.to_string()))?;
    Ok((bucket, key).into())
}

/// Parses the rest of `get KEY [--prefix]`, `put KEY VALUE [--lease ID]` or `del KEY [--prefix]`.
fn on_keys(verb: &[u8], key: Vec<u8>, words: &mut Words<'_>) -> Result<Request, Problem> {
    let text = words.text;
    Ok(match verb {
        b"get" => Request::RequestRange(RangeRequest {
            range_end: words.prefix_end(&key).into(),
            key: key.into(),
            ..RangeRequest::default()
        }),
        b"del" => Request::RequestDeleteRange(DeleteRangeRequest {
            range_end: words.prefix_end(&key).into(),
            key: key.into(),
            prev_kv: false,
        }),
        b"put" => Request::RequestPut(PutRequest {
            lease: words.lease(text)?,
            key: key.into(),
            value: words.next("the value is missing")?.into(),
            ..PutRequest::default()
        }),
        _ => return Err(syntax_error(text, VERBS)),
    })
}

/// The words of an operation. Options are removed when they are read.
struct Words<'a> {
    text: &'a str,
    rest: Vec<(Vec<u8>, bool)>,
}

impl<'a> Words<'a> {
    /// Returns the key space, and the words after it.
    fn of(text: &'a str) -> Result<(String, Self), Problem> {
        let word = |token| match token {
            Token::Word { bytes, quoted } => (bytes, quoted),
            Token::Sign(_) => unreachable!("operations are split without signs"),
        };
        let mut tokens = tokens(text, false)?;
        let key_space = key_space(text, &mut tokens)?;
        Ok((key_space, Self { text, rest: tokens.into_iter().map(word).collect() }))
    }

    fn key(&mut self) -> Result<Vec<u8>, Problem> {
        let key = self.next("the key is missing")?;
        if key.is_empty() { Err(syntax_error(self.text, "the key is empty")) } else { Ok(key) }
    }

    fn next(&mut self, missing: &str) -> Result<Vec<u8>, Problem> {
        if self.rest.is_empty() {
            Err(syntax_error(self.text, missing))
        } else {
            Ok(self.rest.remove(0).0)
        }
    }

    fn take(&mut self, option: &str) -> Option<usize> {
        let is_it = |(bytes, quoted): &(Vec<u8>, bool)| !quoted && bytes == option.as_bytes();
        let index = self.rest.iter().position(is_it)?;
        self.rest.remove(index);
        Some(index)
    }

    fn parsed<T: FromStr>(&mut self, wrong: &str) -> Result<T, Problem> {
        parsed(&self.next(wrong)?).ok_or_else(|| syntax_error(self.text, wrong))
    }

    /// Removes an option and the word after it.
    fn option(&mut self, option: &str) -> Result<Option<Vec<u8>>, Problem> {
        let Some(index) = self.take(option) else { return Ok(None) };
        if index >= self.rest.len() {
            return Err(syntax_error(self.text, &format!("a word is missing after {option}")));
        }
        Ok(Some(self.rest.remove(index).0))
    }

    fn prefix_end(&mut self, key: &[u8]) -> Vec<u8> {
        self.take("--prefix").map_or_else(Vec::new, |_| after_prefix(key))
    }

    fn lease(&mut self, text: &str) -> Result<i64, Problem> {
        let Some(index) = self.take("--lease") else { return Ok(0) };
        if index >= self.rest.len() {
            return Err(syntax_error(text, "the id is missing after --lease"));
        }
        lease_id(text, &self.rest.remove(index).0)
    }

    fn end(self) -> Result<(), Problem> {
        if self.rest.is_empty() { Ok(()) } else { Err(syntax_error(self.text, "too many words")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(text: &str) -> (Vec<u8>, Vec<u8>, i64) {
        match operation(text).unwrap().body {
            Operation::Keys(Request::RequestPut(put)) => {
                (put.key.to_vec(), put.value.to_vec(), put.lease)
            }
            other => panic!("not a put: {other:?}"),
        }
    }

    #[test]
    fn conditions_do_not_need_spaces() {
        assert_eq!(
            condition("version(a)=0").unwrap().body,
            condition(" version ( a ) = 0 ").unwrap().body
        );
        assert_eq!(condition("value(a)!=\"b c\"").unwrap().body.result(), CompareResult::NotEqual);
    }

    #[test]
    fn quoted_words_are_taken_literally() {
        assert_eq!(put(r#"put "a b" "x\"\\\n\x00""#), (b"a b".into(), b"x\"\\\n\0".into(), 0));
        assert_eq!(put(r#"put a "--lease""#), (b"a".into(), b"--lease".into(), 0));
        assert_eq!(put("put a b=(c)"), (b"a".into(), b"b=(c)".into(), 0));
    }

    #[test]
    fn options_may_stand_anywhere_behind_the_key() {
        assert_eq!(put("put a --lease 4d 1"), (b"a".into(), b"1".into(), 0x4d));
        assert_eq!(put("put a 1 --lease 4d"), (b"a".into(), b"1".into(), 0x4d));
    }

    #[test]
    fn what_is_not_understood_is_a_usage_error() {
        let wrong =
            ["", "version(a)", "size(a) = 1", "version(a) = x", "version(a) ! 1", "value(\"a"];
        assert!(wrong.iter().all(|text| matches!(condition(text), Err(Problem::Usage(_)))));
        let wrong = ["", "put a", "get", "move a b", "get a b", "put a b c", "put a 1 --lease"];
        assert!(wrong.iter().all(|text| matches!(operation(text), Err(Problem::Usage(_)))));
    }

    #[test]
    fn in_names_a_key_space_only_at_the_beginning() {
        let within = condition("in a.b-c value(in) = in").unwrap();
        assert_eq!(within.key_space, "a.b-c");
        assert_eq!(within.body, condition("value(in) = in").unwrap().body);
        assert_eq!(operation("in in put in in").unwrap().key_space, "in");
        assert_eq!(operation("put in in").unwrap().key_space, "");
        assert_eq!(key("in orders \"a b\""), Ok(("orders", "a b").into()));
        assert_eq!(key("\"in\""), Ok("in".into()));
        for text in ["in", "in \"\" put a 1", "in orders", "in a in b put a 1", "in (a) = 1"] {
            assert!(condition(text).is_err() && operation(text).is_err(), "{text}");
        }
        assert!(["", "in", "in orders", "a b", "a --prefix"].iter().all(|it| key(it).is_err()));
    }

    #[test]
    fn files_have_a_bucket_and_a_key() {
        let parsed = |text| operation(text).map(|clause| clause.body);
        let renamed = Operation::RenameFile(("shop", "new/1").into(), ("box", "a b").into());
        assert_eq!(parsed("mv s3://shop/new/1 \"s3://box/a b\""), Ok(renamed));
        assert_eq!(parsed("del s3://shop/a"), Ok(Operation::DeleteFile(("shop", "a").into())));
        assert!(matches!(parsed("in orders del s3://shop/a"), Ok(Operation::Keys(_))));
        for text in [
            "mv a b",
            "mv s3://shop/a",
            "mv s3://shop/a s3://shop/",
            "in orders mv s3://shop/a s3://shop/b",
            "del s3://shop",
            "del s3:///a",
            "del s3://shop/a --prefix",
            "del \"s3://shop/\\xff\"",
        ] {
            assert!(matches!(parsed(text), Err(Problem::Usage(_))), "{text}");
        }
    }

    /// Every sequence of up to four of the pieces that the syntax knows.
    #[test]
    fn no_text_makes_the_parser_panic() {
        let pieces = [
            "put ", "get ", "value(", ")", "\"", "\\", "x", "é", "=", " ", "--lease ", "9", "in ",
            "mv ",
        ];
        let mut texts = vec![String::new()];
        for _ in 0..4 {
            texts = texts
                .iter()
                .flat_map(|text| pieces.map(|piece| format!("{text}{piece}")))
                .collect();
            for text in &texts {
                assert!(condition(text).is_err() || operation(text).is_err(), "{text}");
            }
        }
    }

    #[test]
    fn each_sign_stands_for_its_comparison() {
        let result = |sign: &str| condition(&format!("version(a) {sign} 1")).unwrap().body.result();
        assert_eq!(result("="), CompareResult::Equal);
        assert_eq!(result("!="), CompareResult::NotEqual);
        assert_eq!(result("<"), CompareResult::Less);
        assert_eq!(result(">"), CompareResult::Greater);
    }
}
