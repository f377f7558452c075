//! The bytes of the records. `docs/format/sagas.md` has the tables.

use crate::limits::STEPS_MAX;
use crate::{Attempts, Definition, Kind, Options, Progress, Status, Step, StepProgress, StepState};
use bytes::Bytes;
use synod_codec::{DecodeError, Reader, Writer};

/// The first byte of every record.
const VERSION: u8 = 1;

/// The latest time: the year 9999. Sums of times and durations cannot overflow below it.
const TIME_MILLISECONDS_MAX: u64 = 253_402_300_799_999;

type Decoded<T> = Result<T, DecodeError>;

impl Definition {
    pub(crate) fn encode(&self) -> Bytes {
        let (mut out, options) = (Writer::new(), &self.options);
        out.u8(VERSION).u8(self.kind as u8).varint(self.created_ms);
        out.string(&self.user).string(&self.query_url).bool(options.is_concurrent);
        for number in [
            options.timeout_seconds,
            options.request_timeout_seconds,
            options.retry_interval_seconds,
            options.retry_limit,
            options.delay_seconds,
        ] {
            out.varint(number.into());
        }
        out.varint(options.headers.len() as u64);
        for (name, value) in &options.headers {
            out.string(name).string(value);
        }
        out.varint(self.steps.len() as u64);
        for Step { id, forward, backward, payload, after } in &self.steps {
            out.string(id)
                .string(forward)
                .string(backward)
                .bytes(payload)
                .varint(after.len() as u64);
            for index in after {
                out.varint(*index as u64);
            }
        }
        out.into_bytes()
    }

    pub(crate) fn decode(record: Bytes) -> Decoded<Self> {
        let fields = &mut open(record)?;
        let (kind, created_ms) = (one_of(fields, "kind", &Kind::ALL)?, time(fields)?);
        let (user, query_url) = (fields.string()?, fields.string()?);
        let options = Options {
            is_concurrent: fields.bool()?,
            timeout_seconds: number(fields)?,
            request_timeout_seconds: number(fields)?,
            retry_interval_seconds: number(fields)?,
            retry_limit: number(fields)?,
            delay_seconds: number(fields)?,
            headers: list(fields, usize::MAX, |it| Ok((it.string()?, it.string()?)))?,
        };
        let steps = list(fields, STEPS_MAX, |fields| {
            Ok(Step {
                id: fields.string()?,
                forward: fields.string()?,
                backward: fields.string()?,
                payload: fields.bytes()?,
                after: list(fields, STEPS_MAX, number)?,
            })
        })?;
        if steps.iter().flat_map(|step| &step.after).any(|index| *index >= steps.len()) {
            return Err(DecodeError::Invalid("a step waits for one that does not exist"));
        }
        Ok(Self { kind, created_ms, user, query_url, options, steps })
    }
}

impl Progress {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Writer::new();
        out.u8(VERSION).u8(self.status as u8).varint(self.changed_ms).string(&self.reason);
        encode_attempts(&mut out, self.query.as_ref());
        out.varint(self.steps.len() as u64);
        for step in &self.steps {
            encode_attempts(
                out.u8(step.forward as u8).u8(step.backward as u8),
                step.attempts.as_ref(),
            );
        }
        out.into_bytes()
    }

    pub(crate) fn decode(record: Bytes) -> Decoded<Self> {
        let fields = &mut open(record)?;
        let step = |fields: &mut Reader| {
            Ok(StepProgress {
                forward: one_of(fields, "state of a step", &StepState::ALL)?,
                backward: one_of(fields, "state of a step", &StepState::ALL)?,
                attempts: decode_attempts(fields)?,
            })
        };
        Ok(Self {
            status: one_of(fields, "status", &Status::ALL)?,
            changed_ms: time(fields)?,
            reason: fields.string()?,
            query: decode_attempts(fields)?,
            steps: list(fields, STEPS_MAX, step)?,
        })
    }
}

fn encode_attempts(out: &mut Writer, attempts: Option<&Attempts>) {
    out.varint(attempts.map_or(0, |it| it.count.into()));
    if let Some(it) = attempts {
        out.varint(it.since_ms).varint(it.next_ms).bool(it.is_ongoing).string(&it.error);
    }
}

fn decode_attempts(fields: &mut Reader) -> Decoded<Option<Attempts>> {
    let count @ 1.. = number::<u32>(fields)? else { return Ok(None) };
    let (since_ms, next_ms) = (time(fields)?, time(fields)?);
    Ok(Some(Attempts {
        count,
        since_ms,
        next_ms,
        is_ongoing: fields.bool()?,
        error: fields.string()?,
    }))
}

fn open(record: Bytes) -> Decoded<Reader> {
    let mut fields = Reader::new(record);
    match fields.u8()? {
        VERSION => Ok(fields),
        other => Err(DecodeError::UnknownTag("version of a transaction's record", other.into())),
    }
}

fn one_of<T: Copy>(fields: &mut Reader, name: &'static str, all: &[T]) -> Decoded<T> {
    let tag = fields.u8()?;
    all.get(usize::from(tag)).copied().ok_or(DecodeError::UnknownTag(name, tag.into()))
}

fn number<T: TryFrom<u64>>(fields: &mut Reader) -> Decoded<T> {
    let number = fields.varint()?;
    number.try_into().map_err(|_| DecodeError::OverLimit("number", number))
}

fn time(fields: &mut Reader) -> Decoded<u64> {
    match fields.varint()? {
        time @ ..=TIME_MILLISECONDS_MAX => Ok(time),
        later => Err(DecodeError::OverLimit("time", later)),
    }
}

fn list<T>(
    fields: &mut Reader,
    max: usize,
    item: impl Fn(&mut Reader) -> Decoded<T>,
) -> Decoded<Vec<T>> {
    (0..fields.count_up_to("list", max)?).map(|_| item(fields)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const DEFINITION: &[u8] =
        b"\x01\x02\xac\x02\x03ann\x01q\x01\x01\x02\x03\x04\x05\x01\x01h\x01v\x01\x0201\x01f\x01b\x02{}\x01\x00";
    const PROGRESS: &[u8] = b"\x01\x02\xac\x02\x01r\x00\x01\x03\x01\x02\x07\x08\x01\x01e";

    #[test]
    fn records_keep_their_format() {
        let [id, forward, backward, user, query_url] =
            ["01", "f", "b", "ann", "q"].map(String::from);
        let options = Options {
            is_concurrent: true,
            timeout_seconds: 1,
            request_timeout_seconds: 2,
            retry_interval_seconds: 3,
            retry_limit: 4,
            delay_seconds: 5,
            headers: vec![("h".into(), "v".into())],
        };
        let steps = vec![Step { id, forward, backward, payload: "{}".into(), after: vec![0] }];
        let definition =
            Definition { kind: Kind::Message, created_ms: 300, user, query_url, options, steps };
        assert_eq!(definition.encode(), DEFINITION);
        assert_eq!(Definition::decode(DEFINITION.into()), Ok(definition));

        let attempts = Some(Attempts {
            count: 2,
            since_ms: 7,
            next_ms: 8,
            is_ongoing: true,
            error: "e".into(),
        });
        let steps = vec![StepProgress {
            forward: StepState::Failed,
            backward: StepState::Pending,
            attempts,
        }];
        let progress = Progress {
            status: Status::Aborting,
            changed_ms: 300,
            reason: "r".into(),
            query: None,
            steps,
        };
        assert_eq!(progress.encode(), PROGRESS);
        assert_eq!(Progress::decode(PROGRESS.into()), Ok(progress));
    }

    proptest! {
        #[test]
        fn damaged_records_never_panic(at: prop::sample::Index, byte: u8, length in 0..50usize) {
            for record in [DEFINITION, PROGRESS] {
                let mut damaged = record.to_vec();
                damaged[at.index(record.len())] = byte;
                damaged.truncate(length);
                let _ = (Definition::decode(damaged.clone().into()), Progress::decode(damaged.into()));
            }
        }
    }
}
