//! Splits a stream into JSON objects, and reads each byte only once.

use bytes::{Bytes, BytesMut};

/// Finds the end of an object by counting braces outside of strings. The parser decides whether the
/// object is valid.
#[derive(Default)]
pub(super) struct ObjectSplitter {
    buffer: BytesMut,
    /// How many bytes of the buffer have been scanned.
    seen: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
}

/// The result of a search for the next object.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum NextObject {
    /// An object, whose content may be invalid.
    Object(Bytes),
    /// The following bytes are not an object.
    Invalid(Bytes),
    /// The object is not complete yet.
    Incomplete,
}

impl ObjectSplitter {
    pub(super) fn push(&mut self, data: &[u8]) {
        self.buffer.extend_from_slice(data);
    }

    /// The number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.buffer.len()
    }

    /// The remaining bytes at the end of the stream; empty after a complete object.
    pub(super) fn rest(self) -> Bytes {
        self.buffer.freeze()
    }

    pub(super) fn next(&mut self) -> NextObject {
        if self.depth == 0 {
            self.skip_space();
        }
        while let Some(&byte) = self.buffer.get(self.seen) {
            if self.depth == 0 && byte != b'{' {
                return NextObject::Invalid(self.buffer.split().freeze());
            }
            self.seen += 1;
            self.count(byte);
            if self.depth == 0 {
                let object = self.buffer.split_to(std::mem::take(&mut self.seen));
                return NextObject::Object(object.freeze());
            }
        }
        NextObject::Incomplete
    }

    fn skip_space(&mut self) {
        let space = self.buffer.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
        let _ = self.buffer.split_to(space);
    }

    fn count(&mut self, byte: u8) {
        if self.in_string {
            match byte {
                _ if self.escaped => self.escaped = false,
                b'\\' => self.escaped = true,
                b'"' => self.in_string = false,
                _ => {}
            }
            return;
        }
        match byte {
            b'"' => self.in_string = true,
            b'{' => self.depth += 1,
            b'}' => self.depth -= 1,
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(stream: &[u8], piece: usize) -> (Vec<String>, NextObject) {
        let mut objects = ObjectSplitter::default();
        let mut found = Vec::new();
        for piece in stream.chunks(piece) {
            objects.push(piece);
            loop {
                match objects.next() {
                    NextObject::Object(text) => {
                        found.push(String::from_utf8(text.to_vec()).unwrap())
                    }
                    NextObject::Incomplete => break,
                    invalid @ NextObject::Invalid(_) => return (found, invalid),
                }
            }
        }
        (found, NextObject::Incomplete)
    }

    #[test]
    fn objects_come_out_whole_wherever_the_stream_is_cut() {
        let all = [r#"{}"#, r#"{"a":{"b":"}\"\\"}}"#, r#"{"c":["{",1]}"#];
        let stream = format!("{}{}\n \t{}  ", all[0], all[1], all[2]);
        for piece in 1..stream.len() {
            assert_eq!(
                cut(stream.as_bytes(), piece),
                (all.map(str::to_owned).to_vec(), NextObject::Incomplete)
            );
        }
    }

    #[test]
    fn what_is_no_object_is_said_to_be_none_after_those_before_it() {
        let (found, end) = cut(b"{} nonsense", 100);
        assert_eq!((found, end), (vec!["{}".to_owned()], NextObject::Invalid("nonsense".into())));
        assert!(matches!(cut(b"}", 1).1, NextObject::Invalid(_)));
        assert!(matches!(cut(b"[{}]", 1).1, NextObject::Invalid(_)));
    }
}
