//! A whole protocol: it answers `KEY` with the value, stores `KEY=VALUE`, and has one command for administrators.

use bytes::Bytes;
use std::io;
use synod_access::{Access, Failure};
use synod_frontend::{Client, PerConnection, Requests};
use synod_mvcc::{Command, KeyRange, LeaseId, Put, Range};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

pub(super) const PROTOCOL: PerConnection =
    PerConnection { name: "lines", serve: |client| Box::pin(serve(client)) };

async fn serve(Client { stream, requests, mut closing }: Client) -> io::Result<()> {
    let (input, mut output) = stream.into_split();
    let mut lines = BufReader::new(input).lines();
    loop {
        let line = tokio::select! {
            line = lines.next_line() => line?,
            () = closing.wait() => None,
        };
        let Some(line) = line else { return Ok(()) };
        let response = answer(&requests, &line).await.unwrap_or_else(|failure| failure.to_string());
        output.write_all(format!("{response}\n").as_bytes()).await?;
        output.flush().await?;
    }
}

async fn answer(requests: &Requests, line: &str) -> Result<String, Failure> {
    let bytes = |text: &str| Bytes::from(text.to_owned());
    match line.split_once('=') {
        _ if line.is_empty() => Ok(String::new()),
        _ if line == "!defragment" => requests.run("defragment", String::new(), defragment).await,
        Some((key, value)) => {
            requests
                .run("put", key.to_owned(), |access| put(access, bytes(key), bytes(value)))
                .await
        }
        None => requests.run("get", line.to_owned(), |access| get(access, bytes(line))).await,
    }
}

async fn get(access: Access, key: Bytes) -> Result<String, Failure> {
    access.linearize().await?;
    let (reader, range) = (access.reader().await?, KeyRange::single(key));
    if !reader.shows(&range) {
        return Err(Failure::Refused(synod_access::Refused::Denied(access.refuse())));
    }
    let found =
        reader.range_stale(&Range::of(range)).map_err(|error| Failure::Fatal(error.to_string()))?;
    Ok(found
        .keys
        .first()
        .map(|it| String::from_utf8_lossy(&it.value).into_owned())
        .unwrap_or_default())
}

async fn put(access: Access, key: Bytes, value: Bytes) -> Result<String, Failure> {
    let put = Put {
        key,
        value,
        lease: LeaseId::NONE,
        want_previous: false,
        keep_value: false,
        keep_lease: false,
    };
    let applied = access.propose(&Command::Put(put)).await?;
    Ok(applied.result.map_or_else(|refusal| format!("{refusal:?}"), |_| "stored".to_owned()))
}

async fn defragment(access: Access) -> Result<String, Failure> {
    access.defragment().await.map(|()| "done".to_owned())
}
