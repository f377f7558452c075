//! Rewords the errors in which DataFusion shows its own structures, so that they name the construct of the query.

/// How DataFusion begins its error for an expression that its optimizer could not replace.
const UNPLANNED: &str = "does not support logical expression ";

/// Such expressions, and what users call them.
const CONSTRUCTS: [(&str, &str); 8] = [
    (
        "InSubquery",
        "IN (SELECT ...) outside of WHERE, or with this use of the outer query's columns,",
    ),
    (
        "Exists",
        "EXISTS, ANY or ALL outside of WHERE, or with this use of the outer query's columns,",
    ),
    ("SetComparison", "ANY or ALL with a subquery in this place"),
    (
        "ScalarSubquery",
        "a subquery for a value in this place, or one that is tied to the outer query by more than = or has a LIMIT,",
    ),
    ("OuterReferenceColumn", "this use of the outer query's columns in a subquery or LATERAL join"),
    ("WindowFunction", "a window function in this place"),
    ("AggregateFunction", "an aggregate in this place"),
    ("Unnest", "unnest() in this place"),
];

pub(super) fn reworded(text: &str) -> String {
    let text = text.rsplit("\ncaused by\n").next().unwrap_or(text);
    let word_after = |start: &str| {
        text.split_once(start)?.1.split(|it: char| !it.is_alphanumeric() && it != '_').next()
    };
    if let Some(name) = word_after(UNPLANNED) {
        let construct = CONSTRUCTS.iter().find(|it| it.0 == name).map_or(name, |it| it.1);
        format!("{construct} is not supported: compute it in a subquery in FROM, and join that")
    } else if let Some(name) = word_after("Unsupported ast node in sqltorel: ")
        .or_else(|| word_after("Unsupported ast node "))
    {
        format!("{} is not supported", name.to_uppercase())
    } else if let Some(name) = word_after("`retract_batch` is not implemented: ") {
        format!(
            "{name}() over a moving frame is not supported: begin the frame with UNBOUNDED PRECEDING"
        )
    } else if text.contains("Unsupported LIMIT expression")
        || text.contains("Unsupported OFFSET expression")
    {
        "LIMIT and OFFSET are not supported with anything but constants".to_owned()
    } else if text.contains("cannot be larger than end bound") {
        "a frame that ends before it begins is not supported: swap its bounds".to_owned()
    } else if text.contains("only support Literal types for field")
        || text.contains("literal for the second argument of nth_value")
    {
        "lag(), lead(), nth_value() and ntile() are not supported with anything but constants behind their first argument".to_owned()
    } else if text.contains("RecursionLimitReached") || text.contains("recursion limit reached") {
        "the query's plan is nested too deeply to be sent to the nodes: store a part of it with COPY, and query that".to_owned()
    } else if text.contains("No field named ") && text.contains("\"outer_ref(") {
        "a column of an outer query in the select list of a subquery in FROM is not supported without AS: give it a name".to_owned()
    } else if let Some(table) = word_after("No field named ").filter(|name| is_table(text, name)) {
        format!(
            "{table} as a value, which stands for a whole row, is not supported: name its columns, or write count({table}.*)"
        )
    } else if takes_time_for_text(text) {
        let problem = text.find("No function matches").map_or(text, |at| &text[at..]);
        let problem = problem.split("You might need").next().unwrap_or(problem);
        format!(
            "{}: a time is not text, so use to_char or a cast to text; to read a file's column as text, write read_json(..., types => 'COLUMN VARCHAR')",
            problem.trim_end_matches(['.', ' ', '\n'])
        )
    } else if let Some(at) = text.find("No function matches") {
        text[at..].to_owned()
    } else if let Some((_, quoted)) = text.split_once("SQL error: ParserError(\"") {
        format!("SQL error: {}", quoted.strip_suffix("\")").unwrap_or(quoted).replace("\\\"", "\""))
    } else {
        text.to_owned()
    }
}

/// Whether a pattern or a function of texts has got a date or a timestamp.
fn takes_time_for_text(error: &str) -> bool {
    let (problem, candidates) = error.split_once("Candidate functions").unwrap_or((error, ""));
    let has_time = |text: &str| text.contains("Timestamp") || text.contains("Date");
    let is_pattern = problem.contains("LIKE expression") || problem.contains("for regex operation");
    has_time(problem) && (is_pattern || candidates.contains("String") && !has_time(candidates))
}

/// Whether the name of a missing column is that of a table, whose columns DataFusion lists as valid.
fn is_table(error: &str, name: &str) -> bool {
    let is_unqualified = error.contains(&format!("No field named {name}. "))
        || error.contains(&format!("No field named {name}.\n"));
    let valid = error.split_once("Valid fields are").map_or("", |(_, valid)| valid);
    is_unqualified && valid.contains(&format!(" {name}."))
}
