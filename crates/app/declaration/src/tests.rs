use super::*;

const SAMPLE: &str = r#"# Café
[[topic]]
name = "orders"
config = { retention.ms = 1000, "cleanup.policy" = ["compact", "delete"] }

[[table]]
name = "carts"
partition-key = "shop:id:S"
sort-key = "line:N"

[[user]]
name = "ann"
password = { file = "ann.txt" }
"#;

fn error_of(text: &str) -> String {
    let parsed = Declaration::with_secrets("f".to_owned(), text.to_owned(), BTreeMap::new());
    parsed.err().expect("the file is refused")
}

#[test]
fn a_file_and_its_secrets_are_read_however_they_were_saved() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("resources.toml");
    let passwords = synod_text::saved_forms("a b\n");
    for (bytes, password) in synod_text::saved_forms(SAMPLE).into_iter().zip(passwords) {
        std::fs::write(&file, bytes).unwrap();
        std::fs::write(directory.path().join("ann.txt"), password).unwrap();
        let declaration = Declaration::read(&file).unwrap();
        assert_eq!(declaration.text, SAMPLE);
        let password = declaration.resources.users[0].password.as_ref().unwrap();
        assert_eq!(declaration.reveal(password), "a b");
    }
}

#[test]
fn names_with_dots_and_colons_stay_whole() {
    let resources = syntax::parse("f", SAMPLE).unwrap();
    let config = &resources.topics[0].config.as_ref().unwrap().get_ref().0;
    assert_eq!(config["retention.ms"], "1000");
    assert_eq!(config["cleanup.policy"], "compact,delete");
    let table = &resources.tables[0];
    assert_eq!(table.partition_key.name, "shop:id");
    assert_eq!(table.sort_key.as_ref().unwrap().kind, KeyType::Number);
}

#[test]
fn an_error_has_its_line_and_says_what_to_write() {
    let cases = [
        ("\n[[buckets]]\nname = 'a'", "line 2: unknown key `buckets`: did you mean `bucket`?"),
        ("[[bucket]]\nname = 'a'\nversiond = true", "line 3: unknown key `versiond`: did you mean"),
        ("[[topic]]\nname = 'a'\nzzz = 1", "line 3: unknown key `zzz`: use one of `name`, "),
        ("[bucket]\nname = 'a'", "line 1: each entry begins with two brackets, as in [[bucket]]"),
        ("[[table]]\nname = 'a'", "line 1: missing key `partition-key`"),
        ("[[table]]\nname = 'a'\npartition-key = 'id:int'", "line 3: the type after"),
        ("[[user]]\nname = 'a'\nrights = [\n{ allow = 'raed' }]", "line 4: unknown value `raed`"),
        ("[[user]]\nname = 'a'\npassword = { evn = 'A' }", "did you mean `env`?"),
        ("[[user]]\nname = 'a'\npassword = { env = 'A' }", "line 3: the request lacks env:A"),
        (
            "[[topic]]\nname = 'a'\n[[feed]]\nname = 'a'\nsource = ''",
            "line 4: \"a\" is declared twice",
        ),
        ("[[bucket]]\nname = “a”", "line 2: it has typographic quotes"),
        ("[[bucket]]\nname\u{a0}= 'a'", "line 2: it has the invisible character U+00A0"),
        ("# \u{fffd}\n[[user]]\nname = '\u{fffd}'", "line 3: a value is not UTF-8"),
        ("[[topic]]\nname = 'a'\npartitions = '3'", "expected a number from 1 to 65535"),
        ("```toml\n[[topic]]", "line 1: this line marks a block of Markdown"),
        (" \n", "f is empty"),
        ("[[user]]\nname = 'a'\nauthentication = true", "line 3: `authentication` is below"),
        ("[[topic]]\nname = 'a'\n[topic.config]\nauthentication = true", "to the first line"),
    ];
    for (text, expected) in cases {
        let error = error_of(text);
        assert!(error.contains(expected), "{text:?}: {error}");
    }
}

#[test]
fn a_path_of_windows_needs_single_quotes() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("resources.toml");
    for path in [r"C:\Users\ann", r"C:\data", r"C:\xyz", r"C:\temp\new"] {
        let text = format!("[[user]]\nname = 'a'\npassword = {{ file = \"{path}\" }}\n");
        std::fs::write(&file, text).unwrap();
        let error = Declaration::read(&file).err().expect("the file is refused");
        assert!(error.contains("line 3") && error.contains("use single quotes"), "{path}: {error}");
    }
}

#[test]
fn a_file_of_settings_has_the_same_advice_for_backslashes() {
    for text in [r#"data-dir = "C:\Users""#, r#"data-dir = "C:\""#] {
        let error = settings_file::parse("f".as_ref(), text, &["data-dir"]).unwrap_err();
        assert!(error.contains("use single quotes"), "{error}");
    }
}

#[test]
fn a_comment_may_have_another_encoding() {
    assert!(syntax::parse("f", "[[bucket]] # caf\u{fffd}\nname = 'a'").is_ok());
}

#[test]
fn an_error_does_not_quote_a_secret() {
    for value in ["987654", "x987654", "\"987654", "['987654']", "{ env = 987654 }"] {
        let error = error_of(&format!("[[user]]\nname = 'a'\npassword = {value}"));
        assert!(error.contains("line 3") && !error.contains("987654"), "{error}");
    }
}
