//! The messages with which Kafka's clients log in.

use crate::Target;
use synod_kafka_rules::sasl::{ClientFirst, Plain};

/// A message of PLAIN, or the two of SCRAM with a line end between them.
pub(crate) const SASL: Target = Target {
    name: "kafka_sasl",
    run: |input| Plain::read(input).is_ok() | scram(input).is_some(),
    seeds: || {
        let proof = "p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=";
        let scram = format!("n,,n=a=2Cb,r=nonce,x=y\nc=biws,r=nonceYWJj,{proof}");
        let with_identity = format!("y,a=a,n=a,r=1\nc=eSxhPWEs,r=1YWJj,{proof}");
        vec![b"ann\0ann\0secret".to_vec(), scram.into(), with_identity.into()]
    },
    is_slow: false,
};

fn scram(input: &[u8]) -> Option<()> {
    let mut messages = input.splitn(2, |byte| *byte == b'\n');
    let challenge = ClientFirst::read(messages.next()?).ok()?.challenge(b"abc", b"salt", 4096);
    let proof = challenge.read_proof(messages.next()?).ok()?;
    assert!(proof.signed.contains(challenge.message()), "a proof covers the server's nonce");
    Some(())
}
