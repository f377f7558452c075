//! The texts of errors that programs compare as a whole with DynamoDB's. Other clients of tables get them with details.

const ITEM_TOO_LARGE: &str = "Item size has exceeded the maximum allowed size";
const UPDATE_TOO_LARGE: &str = "Item size to update has exceeded the maximum allowed size";

/// What precedes the complaint about a value that the request has.
pub(crate) const INVALID_VALUES: &str = "One or more parameter values were invalid: ";

const COMPARED: [&str; 5] = [
    ITEM_TOO_LARGE,
    "An operand in the update expression has an incorrect data type",
    "The document path provided in the update expression is invalid for update",
    "The provided expression refers to an attribute that does not exist in the item",
    "The provided key element does not match the schema",
];

/// The text of a `ValidationException`.
pub(crate) fn of_invalid(text: &str) -> &str {
    let complaint = text.strip_prefix(INVALID_VALUES).unwrap_or(text);
    COMPARED.into_iter().find(|compared| complaint.starts_with(compared)).unwrap_or(text)
}

/// The text for an update that does not fit the stored item.
pub(crate) fn of_invalid_update(text: &str) -> &str {
    match of_invalid(text) {
        ITEM_TOO_LARGE => UPDATE_TOO_LARGE,
        other => other,
    }
}
