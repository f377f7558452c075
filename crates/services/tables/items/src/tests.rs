use crate::codec::Field;
use crate::{Item, Number, Placeholders, Plain, Value};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

fn number(text: &str) -> Number {
    text.parse().unwrap()
}

fn key(value: &Value) -> Vec<u8> {
    let mut key = Vec::new();
    value.write_key(&mut key);
    key
}

/// Up to 37 digits, often with zeros at the end.
fn whole() -> impl Strategy<Value = i128> {
    (any::<i64>(), 0..64u32, 0..18u32)
        .prop_map(|(digits, shift, zeros)| i128::from(digits >> shift) * 10i128.pow(zeros))
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 4000, ..ProptestConfig::default() })]

    #[test]
    fn numbers_add_and_sort_like_integers(one in whole(), other in whole(), exponent in -130..=88) {
        let [a, b, sum] = [one, other, one + other].map(|it| number(&format!("{it}e{exponent}")));
        prop_assert_eq!(a.plus(b), Ok(sum));
        prop_assert_eq!(sum.plus(-b), Ok(a));
        prop_assert_eq!(number(&a.to_string()), a);
        prop_assert_eq!(a.cmp(&b), one.cmp(&other));
        prop_assert_eq!(key(&Value::Number(a)).cmp(&key(&Value::Number(b))), one.cmp(&other));
    }

    #[test]
    fn keys_give_their_values_back(whole in whole(), exponent in -130..=88, text in "[\0-\x03ÿ]{0,3}") {
        let number = Value::Number(number(&format!("{whole}e{exponent}")));
        let values = [Value::Binary(text.clone().into()), number, Value::String(text)];
        let keys = values.each_ref().map(key).concat();
        let mut rest = &keys[..];
        for value in values {
            prop_assert_eq!(Value::read_key(value.scalar().unwrap(), &mut rest), Some(value));
        }
        prop_assert!(rest.is_empty());
    }

    #[test]
    fn keys_keep_order_and_prefixes(one in "[\0-\x03ÿ]{0,3}", other in "[\0-\x03ÿ]{0,3}") {
        let (a, b, mut prefix) = (Value::String(one.clone()), Value::String(other.clone()), Vec::new());
        b.write_key_prefix(&mut prefix);
        prop_assert_eq!(key(&a).cmp(&key(&b)), one.cmp(&other));
        prop_assert_eq!(key(&a).starts_with(&key(&b)), one == other);
        prop_assert_eq!(key(&a).starts_with(&prefix), one.starts_with(&other));
    }
}

#[test]
fn sums_are_exact_or_refused() {
    assert_eq!(number("1e38").plus(number("-1")), Ok(number(&"9".repeat(38))));
    for (one, other) in [
        ("1e38", "1"),
        ("1e39", "-1"),
        ("1e125", "1e-130"),
        ("9e125", "1e125"),
        ("1.1e-130", "-1e-130"),
    ] {
        assert!(number(one).plus(number(other)).is_err(), "{one} + {other}");
    }
}

#[test]
fn items_keep_their_formats() {
    let json = r#"{"a":{"L":[{"S":"x"},{"N":"-1.5"},{"B":"AQ=="},{"BOOL":true}]},"b":{"M":{"c":{"NULL":true}}},"d":{"SS":["y"]}}"#;
    let bytes = b"\x01\x03\x01a\x06\x04\x01\x01x\x02\x01\x01\x00\x0f\x03\x01\x01\x04\x01\x01b\x07\x01\x01c\x05\x01d\x08\x01\x01\x01\x01y";
    let item: Item = serde_json::from_str(json).unwrap();
    assert_eq!(item.encode(), bytes[..]);
    assert_eq!(serde_json::to_string(&Item::decode(item.encode()).unwrap()).unwrap(), json);
    assert_eq!(
        Plain(&Value::Map(item)).to_string(),
        r#"{"a":["x",-1.5,"AQ==",true],"b":{"c":null},"d":["y"]}"#
    );
}

#[test]
fn deep_expressions_are_refused_before_the_stack_ends() {
    for part in ["(", "NOT ", "NOT(", "size("] {
        let refusal = Placeholders::default().condition("Filter", &part.repeat(800)).unwrap_err();
        assert!(refusal.0.contains("more than 300"), "{refusal}");
    }
}
