//! Random tables, dialects and splits.

use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;

use super::*;

fn config() -> ProptestConfig {
    ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() }
}

/// Texts full of what has a meaning in CSV, or looks like a row.
fn awkward_text() -> impl Strategy<Value = String> {
    let pieces =
        vec!["\n", "\r\n", "\r", "\"", ",", ";", "\t", "|", " ", "ä", "'", "\\", "\n7,x,8\n"];
    (prop::collection::vec(select(pieces), 0..4), 0..4usize).prop_map(|(mut pieces, at)| {
        pieces.insert(at.min(pieces.len()), "word");
        pieces.concat()
    })
}

fn rows() -> impl Strategy<Value = Vec<(i64, String, i16)>> {
    prop::collection::vec((any::<i64>(), awkward_text(), any::<i16>()), 1..40)
}

fn shown(rows: &[(i64, String, i16)]) -> Vec<String> {
    rows.iter().map(|(id, text, number)| format!("{id}|{text}|{number}")).collect()
}

/// Valid files, so that damaged ones get far into the detection.
const FORMS: [&str; 5] = [
    "Sales\r\n\r\nday;price;note\r\n2024-05-01;1.234,50;\"a;\"\"ä\"\"\"\r\n2024-05-02;7,25;\r\n",
    "sep=|\nid|at\n1|2024-05-01 10:00:00\n2|2024-05-01T10:00:00Z\n",
    "1\t'a\tb'\ttrue\r-2e3\t'c'\tfalse\r",
    r#"[{"a": 1, "b": {"c": [1.5, null]}}, {"a": "\u00e4", "d": true}]"#,
    "{\"a\": [{\"b\": 1}]}\n{\"a\": [], \"c\": \"2024-05-01\"}\n",
];

fn gives_a_table_or_one_line(content: &[u8], split_bytes: u64) -> Result<(), TestCaseError> {
    for query in [csv(content), json(content)] {
        let whole = query.run().map(|table| table.rows);
        match (&whole, Query { split_bytes, ..query }.run()) {
            (Ok(rows), Ok(split)) => prop_assert_eq!(rows, &split.rows),
            (_, Err(error)) => {
                let line = error.to_string();
                prop_assert!(line.starts_with("f0") && !line.contains('\n'), "{}", line);
            }
            (Err(error), Ok(_)) => prop_assert!(false, "only without splits: {}", error),
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn csv_is_detected_and_read_in_any_splits(
        rows in rows(),
        delimiter in select(vec![',', ';', '\t', '|']),
        end in select(vec!["\n", "\r\n", "\r"]),
        quotes_all: bool,
        split_bytes in 10..400u64,
        piece_bytes in 1..50usize,
    ) {
        let mut content = format!("id{delimiter}text{delimiter}number{end}");
        for (id, text, number) in &rows {
            let needs_quotes = quotes_all || text.contains([delimiter, '"', '\n', '\r']);
            let text = if needs_quotes { format!("\"{}\"", text.replace('"', "\"\"")) } else { text.clone() };
            content += &format!("{id}{delimiter}{text}{delimiter}{number}{end}");
        }
        let table = Query { split_bytes, piece_bytes, ..csv(&content) }.run()?;
        prop_assert_eq!(table.rows, shown(&rows));
        prop_assert!(table.splits > 1 || rows.len() < 10 || content.len() < 4 * split_bytes as usize);
    }

    #[test]
    fn json_is_read_in_any_splits(rows in rows(), is_pretty: bool, split_bytes in 10..400u64) {
        let object = |(id, text, number): &(i64, String, i16)| {
            let object = serde_json::json!({"a": id, "b": text, "c": number});
            if is_pretty { format!("{object:#}\n") } else { format!("{object}\n") }
        };
        let content: String = rows.iter().map(object).collect();
        let table = Query { split_bytes, ..json(&content) }.run()?;
        prop_assert_eq!(table.rows, shown(&rows));
        prop_assert!(table.splits > 1 || rows.len() < 10 || content.len() < 4 * split_bytes as usize);
    }

    #[test]
    fn any_content_gives_a_table_or_one_line(
        pieces in prop::collection::vec(select(vec![
            &b"\n"[..], b"\r", b"\"", b",", b";", b"\t", b" ", b"1", b".", b"a", b"\xc3\xa4", b"\xff", b"\0",
            b"'", b"\\", b"{", b"}", b"[", b"]", b":", b"{\"a\":", b"sep=", b"2024-05-01", b"\xef\xbb\xbf",
        ]), 0..30),
        split_bytes in 1..40u64,
    ) {
        gives_a_table_or_one_line(&pieces.concat(), split_bytes)?;
    }

    #[test]
    fn a_damaged_form_gives_a_table_or_one_line(
        form in select(&FORMS[..]),
        is_utf16: bool,
        changes in prop::collection::vec((any::<Index>(), any::<Option<u8>>()), 1..4),
        split_bytes in 1..40u64,
    ) {
        let utf16 = format!("\u{feff}{form}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let mut content: Vec<u8> = if is_utf16 { utf16 } else { form.into() };
        for (place, byte) in changes {
            let at = place.index(content.len());
            content.splice(at..=at, byte);
        }
        gives_a_table_or_one_line(&content, split_bytes)?;
    }
}

/// A line of spaces moves the end of the first block into the table.
#[test]
fn a_block_may_end_anywhere() {
    let array = r#"[{"a": -1.5e1, "b": "ä\"\u00e4", "c": true} ,{"a": null}]"#;
    let lines = "-1.5e1,  \"ä\"\"ä\" ,true\r\n,,\"\"\r\n";
    for cut in 0..array.len() {
        let padded = |head: &str, rest: &str| {
            let spaces = " ".repeat(crate::tables::limits::BLOCK_BYTES - head.len() - cut - 1);
            format!("{head}{spaces}\n{rest}")
        };
        let mut queries = vec![json(padded("", array))];
        if cut < lines.len() {
            let query = csv(padded("a,b,c\n1,x,false\n", lines));
            queries.push(query.with("skip_empty_rows", "false").with("delimiter", ","));
        }
        for query in queries {
            let rows = Query { piece_bytes: 1 << 16, ..query }.run().unwrap().rows;
            assert_eq!(rows[rows.len() - 2..], ["-15.0|ä\"ä|true", "NULL|NULL|NULL"], "{cut}");
        }
    }
}
