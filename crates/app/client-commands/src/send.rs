//! A short form for commands that send many requests.

/// Sends one request of a generated client.
macro_rules! send {
    ($cluster:expr, $kind:ident, $client:ident.$call:ident($request:expr)) => {
        $cluster
            .call(synod_client::Kind::$kind, |channel| {
                let request = $request;
                async move { $client::new(channel).$call(request).await }
            })
            .await
    };
}
