//! Texts of refusals that a client command recognizes, explains, or reports before it asks a member.

/// Begins the refusal of a member's removal that passes by itself.
pub const HAND_OVER_IN_PROGRESS: &str = "the member is handing its files over";

/// Begins the refusal of a member's removal that would lose data.
pub const HAND_OVER_NEEDED: &str = "too few other members are known to have the member's data";

/// etcd's refusal of a membership change that would leave too few started members.
pub const TOO_FEW_STARTED: &str =
    "etcdserver: re-configuration failed due to not enough started members";

/// etcd's refusal of a membership change that would put the quorum at risk.
pub const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// The refusal to grant `manage` for anything but topics.
pub const MANAGE_NEEDS_TOPICS: &str =
    "`manage` is a right to topics, tables and files only: grant `readwrite` instead";

/// What to do about errors of users and rights. The texts are etcd's.
const ADVICE: [(&str, &str); 5] = [
    ("user name is empty", "this needs a user: give its name with --user NAME"),
    (
        "root user does not exist",
        "there is no user `root`, who could disable it again: `synod user add root`, then `synod user \
         grant-role root root`",
    ),
    (
        "root user does not have root role",
        "the user `root` lacks the role `root`: `synod user grant-role root root`",
    ),
    (
        "invalid auth management",
        "this would lock out every administrator, or the end of the keys is before their beginning",
    ),
    (
        "permission denied",
        "permission denied: the user has no right to this. `synod user get NAME` and `synod role get ROLE` \
         show what it has",
    ),
];

/// Says what an error means, if etcd's text does not.
#[must_use]
pub fn explain(message: &str) -> String {
    // A watch ends with the text of a whole error.
    let text =
        message.strip_prefix("rpc error: code = ").and_then(|rest| rest.split_once(" desc = "));
    let text = text.map_or(message, |(_, text)| text);
    // The command prints its own name.
    let text = text.strip_prefix("synod: ").unwrap_or(text);
    let known = text.strip_prefix("etcdserver: ");
    let advice = known.and_then(|known| ADVICE.iter().find(|(error, _)| *error == known));
    advice.map_or(text, |(_, advice)| advice).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_rights_say_what_to_do() {
        let raw = "rpc error: code = InvalidArgument desc = etcdserver: user name is empty";
        for message in [raw, "etcdserver: user name is empty"] {
            assert!(explain(message).contains("--user NAME"));
        }
        assert_eq!(explain("etcdserver: key not found"), "etcdserver: key not found");
    }
}
