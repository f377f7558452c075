//! Reads the form of a browser's upload: its fields, and then its file. What follows the file is ignored, as in AWS.

mod policy;

pub(crate) use policy::check_policy;

use crate::body::RequestBody;
use crate::error::{Code, Error, Result, quoted};
use crate::head::{AMZ, Head};
use crate::limits::FORM_FIELDS_BYTES_MAX;
use crate::{metadata, properties};
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::{HeaderName, HeaderValue};
use multer::{Field, Multipart};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::pin::pin;

/// The fields before the file, by their names in lower case.
pub(crate) type Fields = BTreeMap<String, String>;

/// The fields of a signature of version 4, which are no headers.
const SIGNATURE_FIELDS: [&str; 3] = ["x-amz-algorithm", "x-amz-credential", "x-amz-signature"];

/// A form whose file has yet to be read.
pub(crate) struct Form<'a> {
    pub(crate) fields: Fields,
    source: Source<'a>,
    file: Field<'static>,
}

/// Gives the parser bytes only when it lacks some. By itself it would buffer all that have arrived.
struct Source<'a> {
    body: &'a mut RequestBody,
    /// `None` once the body has ended.
    parser: Option<UnboundedSender<Result<Bytes, Infallible>>>,
    received_bytes: usize,
}

impl Source<'_> {
    /// Fails if the step needs bytes after `bytes_max` of the body.
    async fn drive<T>(
        &mut self,
        step: impl Future<Output = multer::Result<T>>,
        bytes_max: usize,
    ) -> Result<T> {
        let mut step = pin!(step);
        loop {
            if let Some(result) = step.as_mut().now_or_never() {
                return result.map_err(malformed);
            }
            if self.received_bytes > bytes_max {
                return Err(too_many_fields());
            }
            let parser = self.parser.as_ref().ok_or_else(|| malformed("it ends early"))?;
            match self.body.next().await? {
                Some(bytes) => {
                    self.received_bytes += bytes.len();
                    parser.unbounded_send(Ok(bytes)).map_err(malformed)?;
                }
                None => self.parser = None,
            }
        }
    }
}

fn malformed(reason: impl ToString) -> Error {
    Code::MalformedPOSTRequest.because(format!(
        "The body is not well-formed multipart/form-data: {}.",
        quoted(&reason.to_string())
    ))
}

fn too_many_fields() -> Error {
    Code::MaxPostPreDataLengthExceededError
        .because(format!("The fields before the file have more than {FORM_FIELDS_BYTES_MAX} bytes. The file's field must be named file."))
}

impl<'a> Form<'a> {
    /// The body from which the file will be read.
    pub(crate) fn body(&mut self) -> &mut RequestBody {
        self.source.body
    }

    /// Reads up to the file.
    pub(crate) async fn read(head: &Head, body: &'a mut RequestBody) -> Result<Self> {
        let boundary = multer::parse_boundary(head.header("content-type")?.unwrap_or_default());
        let boundary = boundary.map_err(|_| {
            Code::PreconditionFailed.because("A POST to a bucket must be multipart/form-data.")
        })?;
        let (parser, bytes) = unbounded();
        let (mut form, mut source) = (
            Multipart::new(bytes, boundary),
            Source { body, parser: Some(parser), received_bytes: 0 },
        );
        let mut fields = Fields::new();
        while let Some(field) = source.drive(form.next_field(), FORM_FIELDS_BYTES_MAX).await? {
            let name = field.name().unwrap_or_default().to_ascii_lowercase();
            if name == "file" {
                // Some browsers send the whole path.
                let file_name = field
                    .file_name()
                    .and_then(|it| it.rsplit(['/', '\\']).next())
                    .unwrap_or_default();
                let mut bytes = 0;
                for value in fields.values_mut() {
                    bytes += value.len() + value.matches("${filename}").count() * file_name.len();
                    if bytes > FORM_FIELDS_BYTES_MAX {
                        return Err(too_many_fields());
                    }
                    *value = value.replace("${filename}", file_name);
                }
                return Ok(Self { fields, source, file: field });
            }
            let value = source.drive(field.bytes(), FORM_FIELDS_BYTES_MAX).await?;
            let value = String::from_utf8(value.into())
                .map_err(|_| malformed(format_args!("{name} is not UTF-8")))?;
            if fields.insert(name.clone(), value).is_some() {
                return Err(Code::InvalidArgument
                    .because(format!("The field {} is repeated. Send it once.", quoted(&name))));
            }
        }
        Err(Code::InvalidArgument.because("The form has no field named file."))
    }

    /// Makes a request that of a put with the form's key, and with its fields in place of the object's headers.
    pub(crate) fn apply_to(&self, head: &mut Head) -> Result<()> {
        if let Some(name) = self.fields.keys().find(|name| name.starts_with("x-minio-")) {
            return Err(Error::unsupported(format_args!("MinIO's field {}", quoted(name))));
        }
        let key = self.fields.get("key").filter(|it| !it.is_empty());
        head.key.clone_from(key.ok_or_else(|| {
            Code::InvalidArgument.because("The form needs a field named key before its file.")
        })?);
        let is_of_object = |name: &str| {
            name.starts_with(AMZ) || name == "content-md5" || metadata::STANDARD.contains(&name)
        };
        // The policy does not cover the headers of the request itself.
        let own: Vec<_> =
            head.headers.keys().filter(|it| is_of_object(it.as_str())).cloned().collect();
        own.into_iter().for_each(|name| drop(head.headers.remove(name)));
        for (name, value) in &self.fields {
            let name = if name == "acl" { properties::ACL } else { name };
            if is_of_object(name) && !SIGNATURE_FIELDS.contains(&name) {
                let header = HeaderName::try_from(name).ok().zip(HeaderValue::try_from(value).ok());
                let (name, value) = header.ok_or_else(|| {
                    Code::InvalidArgument
                        .because(format!("The field {} is not valid as a header.", quoted(name)))
                })?;
                head.headers.try_append(name, value).map_err(|_| too_many_fields())?;
            }
        }
        Ok(())
    }

    /// The next bytes of the file; `None` at its end.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        self.source.drive(self.file.chunk(), usize::MAX).await
    }

    /// Reads what follows the file, if that is little, so that the connection stays usable.
    pub(crate) async fn finish(self) {
        let mut bytes = 0;
        while bytes <= FORM_FIELDS_BYTES_MAX
            && let Ok(Some(rest)) = self.source.body.next().await
        {
            bytes += rest.len();
        }
    }
}
