//! The types of fields, and the macro that turns a table of fields into a message.

use bytes::Bytes;

use crate::ErrorCode;
use crate::reader::{Malformed, Reader};
use crate::writer::Writer;

/// A value in a message.
pub(crate) trait Field: Sized {
    fn read(reader: &mut Reader) -> Result<Self, Malformed>;
    fn write(&self, writer: &mut Writer);
}

/// Defines structures from rows of the form `name: Type = default, versions;`.
///
/// Without a default a field has that of its type, and without versions it is in all of them.
/// `#[null_from(version)]` marks an `Option` that earlier versions write as empty instead of null.
macro_rules! structs {
    ($(
        $(#[doc = $doc:literal])*
        $name:ident {$(
            $(#[null_from($null_from:literal)])?
            $field:ident: $type:ty $(= $default:expr)? $(, $versions:expr)?;
        )*}
    )*) => {$(
        $(#[doc = $doc])*
        #[derive(Clone, Debug, PartialEq, Eq)]
        pub struct $name {$(
            #[doc = concat!("Versions: `", structs!(@or "all" $(, stringify!($versions))?), "`.")]
            pub $field: $type,
        )*}

        impl Default for $name {
            fn default() -> Self {
                Self { $($field: structs!(@or <$type>::default() $(, $default)?),)* }
            }
        }

        impl $crate::field::Field for $name {
            fn read(reader: &mut $crate::reader::Reader) -> Result<Self, $crate::Malformed> {
                let mut this = Self::default();
                $(if structs!(@or true $(, ($versions).contains(&reader.version))?) {
                    this.$field = $crate::field::Field::read(reader)?;
                })*
                reader.skip_tagged_fields()?;
                Ok(this)
            }

            fn write(&self, writer: &mut $crate::writer::Writer) {
                $(if structs!(@or true $(, ($versions).contains(&writer.version))?) {
                    let value = &self.$field;
                    $(
                        let empty = Some(Default::default());
                        let is_empty = value.is_none() && writer.version < $null_from;
                        let value = if is_empty { &empty } else { value };
                    )?
                    $crate::field::Field::write(value, writer);
                })*
                writer.no_tagged_fields();
            }
        }

        #[cfg(test)]
        impl $crate::tests::sample::Sample for $name {
            fn sample(random: &mut $crate::tests::sample::Random, version: i16) -> Self {
                let mut this = Self::default();
                $(if structs!(@or true $(, ($versions).contains(&version))?) {
                    this.$field = $crate::tests::sample::Sample::sample(random, version);
                    $(if version < $null_from {
                        this.$field.get_or_insert_default();
                    })?
                })*
                this
            }
        }
    )*};
    (@or $otherwise:expr) => { $otherwise };
    (@or $otherwise:expr, $given:expr) => { $given };
}
pub(crate) use structs;

macro_rules! integers {
    ($($type:ty)*) => {$(
        impl Field for $type {
            fn read(reader: &mut Reader) -> Result<Self, Malformed> {
                reader.fixed().map(Self::from_be_bytes)
            }

            fn write(&self, writer: &mut Writer) {
                writer.put(&self.to_be_bytes());
            }
        }
    )*};
}
integers!(i8 i16 i32 i64);

impl Field for bool {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(i8::read(reader)? != 0)
    }

    fn write(&self, writer: &mut Writer) {
        i8::from(*self).write(writer);
    }
}

impl Field for ErrorCode {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        i16::read(reader).map(Self)
    }

    fn write(&self, writer: &mut Writer) {
        self.0.write(writer);
    }
}

impl Field for [u8; 16] {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        reader.fixed()
    }

    fn write(&self, writer: &mut Writer) {
        writer.put(self);
    }
}

/// A value that begins with its length, which may say null.
trait Nullable: Default {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, Malformed>;
    fn write_nullable(value: Option<&Self>, writer: &mut Writer);
}

/// Null reads as empty where the schema forbids it: the two mean the same there.
impl<T: Nullable> Field for T {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        Ok(T::read_nullable(reader)?.unwrap_or_default())
    }

    fn write(&self, writer: &mut Writer) {
        T::write_nullable(Some(self), writer);
    }
}

impl<T: Nullable> Field for Option<T> {
    fn read(reader: &mut Reader) -> Result<Self, Malformed> {
        T::read_nullable(reader)
    }

    fn write(&self, writer: &mut Writer) {
        T::write_nullable(self.as_ref(), writer);
    }
}

impl Nullable for String {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, Malformed> {
        let text = |bytes: Bytes| Self::from_utf8(bytes.to_vec()).map_err(|_| Malformed::Text);
        reader.string()?.map(text).transpose()
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        writer.string(value.map(Self::as_str));
    }
}

impl Nullable for Bytes {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, Malformed> {
        reader.length()?.map(|length| reader.take(length)).transpose()
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        writer.length(value.map(Self::len));
        if let Some(bytes) = value {
            writer.share(bytes);
        }
    }
}

impl<T: Field> Nullable for Vec<T> {
    fn read_nullable(reader: &mut Reader) -> Result<Option<Self>, Malformed> {
        let Some(count) = reader.length()? else { return Ok(None) };
        reader.count_elements(count)?;
        // Grows with the elements that exist, not with the announced count.
        let mut elements = Self::with_capacity(count.min(4));
        for _ in 0..count {
            elements.push(T::read(reader)?);
        }
        Ok(Some(elements))
    }

    fn write_nullable(value: Option<&Self>, writer: &mut Writer) {
        writer.length(value.map(Self::len));
        for element in value.into_iter().flatten() {
            element.write(writer);
        }
    }
}
