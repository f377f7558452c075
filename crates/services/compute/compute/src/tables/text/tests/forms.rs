//! Tables as people save them.

use std::io::Write;

use super::*;

const PLAIN: &str = "id,name,amount\n1,Zoë,12.5\n2,\"Bob \"\"B\"\"\",1234.75\n";
const ROWS: [&str; 2] = ["1|Zoë|12.5", "2|Bob \"B\"|1234.75"];
const COLUMNS: &str = "id Int64, name Utf8, amount Float64";

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

/// More text than the sample has, in few rows. `row` gets a long value.
fn beyond_sample(row: impl Fn(&str) -> String) -> (String, usize) {
    let rows = 2 * inspect::SURVEY_ROWS as usize;
    (row(&"x".repeat(SAMPLE_BYTES_MAX as usize * 2 / rows)).repeat(rows), rows)
}

#[test]
fn saved_forms_of_a_table_give_the_same_rows() {
    let semicolons = PLAIN.replace(',', ";");
    let german = semicolons.replace("1234.75", "1.234,75").replace("12.5", "12,5");
    let forms: Vec<(Vec<u8>, &[&str])> = vec![
        (PLAIN.into(), &[]),
        (PLAIN.trim_end().into(), &[]),
        (PLAIN.replace('\n', "\r\n").into(), &[]),
        (PLAIN.replace('\n', "\r").into(), &[]),
        (format!("\n{}", PLAIN.replace('\n', "\n\n  \n")).into(), &[]),
        (PLAIN.replace('\n', ",\n").into(), &[]),
        (PLAIN.replace("5\n", "5,\n").into(), &[]),
        (format!("\u{feff}{PLAIN}").into(), &[]),
        (utf16(&format!("\u{feff}{PLAIN}"), u16::to_be_bytes), &[]),
        (utf16(&format!("\u{feff}{PLAIN}"), u16::to_le_bytes), &[]),
        (encoding_rs::WINDOWS_1252.encode(PLAIN).0.into(), &["encoding => 'windows-1252'"]),
        (gzip(PLAIN), &[]),
        (semicolons.clone().into(), &["delimiter => ';'"]),
        (format!("sep=;\r\n{semicolons}").into(), &[]),
        (PLAIN.replace(',', "\t").into(), &[r"delimiter => '\t'"]),
        (PLAIN.replace(',', "|").into(), &["delimiter => '|'"]),
        (PLAIN.replace(',', ", ").into(), &["trim => true"]),
        (PLAIN.replace("\"\"B\"\"", "\\\"B\\\"").into(), &["escape"]),
        ("'id','name','amount'\n1,'Zoë',12.5\n2,'Bob \"B\"',1234.75".into(), &["quote => ''''"]),
        (PLAIN.replace("1234.75", "\"1,234.75\"").into(), &["decimal_separator => '.'"]),
        (german.clone().into(), &["delimiter", "decimal_separator => ','"]),
        (format!("Sales, 2024\n\n{german}").into(), &["delimiter", "decimal", "skip => 2"]),
        (format!("# by ann, bob, cy\n# today\n{PLAIN}").into(), &["skip => 2"]),
        (format!("Sales,,\n,,\n{PLAIN}").into(), &["skip => 2"]),
        (format!("Report\nBy,ann\nOn,2024-05-01\n\n{PLAIN}").into(), &["skip => 4"]),
        (format!("{PLAIN},,\n,,\n").into(), &["skip_empty_rows"]),
    ];
    for (content, notices) in forms {
        println!("{}", String::from_utf8_lossy(&content));
        assert_eq!(csv(content).gives(&ROWS, notices).columns, COLUMNS);
    }
}

#[test]
fn the_first_row_is_data_if_it_is_like_the_others() {
    let table = csv("the\t3\nword\t1\n").gives(&["the|3", "word|1"], &["delim", "header => false"]);
    assert_eq!(table.columns, "column_1 Utf8, column_2 Int64");
    csv("1,5;2,5\n3,5;4,5\n").gives(&["1.5|2.5", "3.5|4.5"], &["delim", "header", "decimal"]);
    csv("a,b\nc,d\n").gives(&["c|d"], &["header => true"]);
    csv("a,b\nc,d\n").with("header", "false").gives(&["a|b", "c|d"], &[]);
    csv("land,2023,2024\nno,5,6\n").gives(&["no|5|6"], &[]);
    csv(",0,1\n0,5,6\n").gives(&["0|5|6"], &["header => true"]);
    csv("a,b\n").gives(&[], &["header => true"]);
}

#[test]
fn rows_of_text_are_not_taken_for_a_title() {
    csv("name\nSmith, John\nDoe, Jane\nRoe, Al\n").fails(&["line 2:"]);
    csv("c0\nv0\na;b\n").gives(&["v0", "a;b"], &["header"]);
    csv("ann,\nbob,rome\ncy,oslo\n").with("header", "true").gives(&["bob|rome", "cy|oslo"], &[]);
    csv("People\r\n\r\nname,city\r\nbob,rome\r\n").gives(&["bob|rome"], &["skip => 2", "header"]);
}

#[test]
fn columns_get_distinct_names() {
    let table = csv(",a, a ,a_3\n1,2,3,4\n").gives(&["1|2|3|4"], &["repeats \"a\""]);
    assert_eq!(table.columns, "column_1 Int64, a Int64, a_3_ Int64, a_3 Int64");
}

#[test]
fn types_preserve_values() {
    let row = "01067|18446744073709551616|true|2024-05-01|2024-05-01T10:30:00Z|2024-05-01T12:30:00";
    let content = "a,b,c,d,e,f\n01067,18446744073709551616,TRUE,2024-05-01,\
                   2024-05-01T12:30:00+02:00,2024-05-01 12:30\n";
    csv(content).gives(&[row], &[]);
    csv("n\n1\n\"\"\n").gives(&["1", "NULL"], &[]);
}

#[test]
fn a_column_that_stays_text_says_why() {
    csv("a,b\n1,2\n2,n/a\n").gives(&["1|2", "2|n/a"], &["nullstr => 'n/a'"]);
    csv("a,b\n1,2\n2,n/a\n").with("nullstr", "n/a").gives(&["1|2", "2|NULL"], &[]);
    csv("a,b\n1,\\N\n2,\\N\n3,4\n").gives(&["1|\\N", "2|\\N", "3|4"], &["nullstr => '\\N'"]);
    csv("a,b\n1,$2.50\n").gives(&["1|$2.50"], &["unit"]);
    csv("d\n1 Feb 2024\n").gives(&["1 Feb 2024"], &["date_format => '%d %B %Y'"]);
    let ambiguous = "a,b\n1,\"1,234\"\n";
    csv(ambiguous).gives(&["1|1,234"], &["decimal_separator"]);
    csv(ambiguous).with("decimal_separator", ".").gives(&["1|1234"], &[]);
    csv(ambiguous).with("decimal_separator", ",").gives(&["1|1.234"], &[]);
    csv("a;b\n1;1.234\n").gives(&["1|1.234"], &["delimiter", "decimal_separator => '.'"]);
    csv("d\n01.02.2024\n").gives(&["01.02.2024"], &["date_format => '%d.%m.%Y'"]);
    csv("d\n01.02.2024\n").with("date_format", "%d.%m.%Y").gives(&["2024-02-01"], &[]);
    csv("a,b\nx,1\nTotal,1\n").gives(&["x|1", "Total|1"], &["'Total'"]);
}

#[test]
fn an_irregular_row_is_reported_with_its_line() {
    let short = "a,b,c\r\n1,\"x\r\ny\",3\r\n\r\n4,5\r\n6,z,7\r\n";
    csv(short).fails(&["f0, line 5:", "has 2 with", "null_padding"]);
    csv(short).with("null_padding", "true").gives(&["1|x\r\ny|3", "4|5|NULL", "6|z|7"], &[]);
    csv(short).with("ignore_errors", "true").gives(&["1|x\r\ny|3", "6|z|7"], &[]);
    csv("a,b,c\r1,x,\r2,Bob, Jr,\r").fails(&["line 3:", "has 4 with"]);
    csv("amount\n12,5\n7,25\n").fails(&["line 2:", "has 2 with"]);
}

#[test]
fn a_stray_quote_never_joins_rows() {
    let stray = "a,b,c\n1,\"x,2\n3,\"y\",4\n";
    csv(stray).fails(&["line 2:", "quote"]);
    csv(stray).with("quote", "").gives(&["1|\"x|2", "3|\"y\"|4"], &[]);
    csv("a,b\n1,x\n2,\"cut off").fails(&["line 3:", "quote"]);
    csv("a,b\n1,5\" disk\n").gives(&["1|5\" disk"], &[]);
    let words = "a\t1\n\"b\t2\nc\"\t3\n";
    csv(words).gives(&["a|1", "\"b|2", "c\"|3"], &["delimiter", "quote => ''", "header"]);
}

#[test]
fn other_files_are_named_for_what_they_are() {
    csv(b"PK\x03\x04\x14\0").fails(&["f0", ".xlsx"]);
    csv(b"PAR1\x15\x04").fails(&["read_parquet"]);
    csv("{\"a\":1,\"b\":2}\n").fails(&["read_json"]);
    csv("<!DOCTYPE html>\n<p>Sign in").fails(&["HTML"]);
    json(PLAIN).fails(&["line 1:", "id,name"]);
    csv(&gzip(PLAIN)[..30]).fails(&["f0", "damaged"]);
    let russian = encoding_rs::WINDOWS_1251.encode("a,b\n1,Москва\n").0;
    csv(&russian).fails(&["encoding => 'windows-1251'"]);
    let unmarked = utf16(PLAIN, u16::to_le_bytes);
    csv(&unmarked).fails(&["without a byte order mark"]);
    csv(&unmarked).with("encoding", "utf-16le").gives(&ROWS, &[]);
    for word in ["£5", "20 °C", "½", "Škoda", "ação", "Größe"] {
        let content = format!("a,b\n1,x {word}\n");
        let western = encoding_rs::WINDOWS_1252.encode(&content).0;
        csv(&western).gives(&[&format!("1|x {word}")], &["windows-1252"]);
    }
    csv(&russian).with("encoding", "cp1251").gives(&["1|Москва"], &[]);
    csv(b"a,b\n1,\xc3\xa4\xc3\xb6\n2,\xff\n").fails(&["line 3:", "UTF-8"]);
}

#[test]
fn a_value_that_contradicts_the_sample_is_an_error() {
    let (rows, count) = beyond_sample(|long| format!("1,2024-05-01,{long}\n"));
    let line = format!("line {}, column", count + 2);
    for (last, column) in
        [("1.5,,", "\"n\""), ("007,,", "\"n\""), (",2024-05-01 12:00:00,", "\"d\"")]
    {
        let query = csv(format!("n,d,t\n{rows}{last}\n"));
        query.fails(&[&line, column, "sample_size"]);
        if last == "1.5,," {
            Query { split_bytes: 1 << 20, ..csv(&query.files[0]) }.fails(&[&line]);
            assert!(
                query.with("sample_size", "-1").run().unwrap().columns.starts_with("n Float64")
            );
        }
    }
    let (rows, count) = beyond_sample(|long| format!("{{\"n\":1,\"t\":\"{long}\"}}\n"));
    let line = format!("line {}", count + 1);
    json(format!("{rows}{{\"n\":1.5}}")).fails(&[&line, "\"n\"", "1.5"]);
    json(format!("{rows}{{\"new\":1}}")).fails(&[&line, "\"new\"", "ignore_unknown_keys"]);
}

#[test]
fn the_files_of_a_table_are_matched_by_name() {
    let query = csv("a,b\n1,2\n").and("B;c;A\r\n2,5;x;3\r\n").and("\n");
    let table = query
        .gives(&["1|2.0|NULL", "3|2.5|x"], &["f1: assumed del", "f1: assumed dec", "f0: has no"]);
    assert_eq!(table.columns, "a Int64, b Float64, c Utf8");
    csv("a,b\n1,2\n").and("3,4\n5,6\n").fails(&["f1: none of its columns", "f0"]);
}

#[test]
fn a_file_outside_the_sample_is_examined_when_it_is_read() {
    let mut query = csv("a\n1\n").and("z;a\n5;2\n");
    (0..70).for_each(|_| query.files.push("a\n1\n".into()));
    let table = query.run().unwrap();
    assert_eq!(table.rows[1], "2");
    assert!(table.notices.iter().any(|it| it.contains("f1: not reading \"z\"")), "{table:?}");
}

#[test]
fn declared_columns_are_matched_by_name_or_else_by_position() {
    let columns = [("id", DataType::Int32), ("zip", DataType::Int64)];
    csv("Zip,more,ID\n01067,x,1\n").declaring(&columns).gives(&["1|1067"], &[]);
    csv("a,b\n1,2\n").declaring(&columns).gives(&["1|2"], &[]);
    csv("1|2|\n").declaring(&columns).gives(&["1|2"], &["delimiter", "header => false"]);
    csv("1,2,3\n").declaring(&columns).fails(&["3 columns", "2 are declared"]);
    csv("id,zip\n1,2\n3000000000,2\n").declaring(&columns).fails(&["line 3", "INTEGER"]);
    json("{\"ID\":1,\"more\":2}").declaring(&columns).gives(&["1|NULL"], &[]);
}

#[test]
fn json_is_lines_or_an_array() {
    let (one, two) = (
        r#"{"id":1,"name":"Zo\u00eb","amount":12.5}"#,
        r#"{"amount":1234.75,"name":"Bob \"B\"","id":2}"#,
    );
    for content in [
        format!("{one}\n{two}").into_bytes(),
        format!("\u{feff}{one}\r\n\r\n{two}\r\n").into(),
        format!("[\n  {one},\n  {two}\n]\n").replace(":", ":\n").into(),
        utf16(&format!("\u{feff}[{one},{two}]"), u16::to_le_bytes),
        gzip(&format!("{one}{two}")),
    ] {
        assert_eq!(json(content).gives(&ROWS, &[]).columns, COLUMNS);
    }
    json(format!("[{one},\n{two}")).fails(&["line 2:", "ends within"]);
    json(format!("[{one},\n]")).fails(&["line 2:", "expected an object"]);
    let broken = format!("{one}\n{{\"id\":3,\n[warn] slow\n{two}\n");
    json(&broken).fails(&["line 3:", "invalid JSON"]);
    json(&broken).with("ignore_errors", "true").gives(&ROWS, &[]);
    json(format!("{one}\n{{\"id\":3\n{two}\n")).fails(&["line 2:"]);
}

#[test]
fn json_keeps_nested_and_mixed_values() {
    let content = r#"{"a":{"b":[1,null]},"c":1,"d":18446744073709551617,"e":""}
                     {"a":{"b":[],"x":true},"c":{"k":"v"},"d":null}"#;
    let rows = [
        "{b: [1, NULL], x: NULL}|1|18446744073709551617|",
        r#"{b: [], x: true}|{"k":"v"}|NULL|NULL"#,
    ];
    json(content).gives(&rows, &["\"c\" is text"]);
    let deep = format!("{{\"a\":{}1{}}}", "[".repeat(5000), "]".repeat(5000));
    assert_eq!(json(deep).run().unwrap().rows.len(), 1);
}

#[test]
fn a_wrong_split_is_an_error() {
    // The second value looks like the rows of its own table for more than a window.
    let content = format!("a,b\n1,x\n2,\"\n{}\"\n", "3,y\n".repeat(WINDOW_BYTES));
    let query = Query { split_bytes: content.len() as u64 / 2, ..csv(&content) };
    query.fails(&["line 3:", "parallel => false"]);
    assert_eq!(query.with("parallel", "false").run().unwrap().rows.len(), 2);
}
