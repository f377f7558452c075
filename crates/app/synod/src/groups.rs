//! The headings under which `synod --help` and the reference list the commands. clap has only one heading for all of them.

use clap::Command;

/// Each heading with the names of its commands, the everyday ones first.
const GROUPS: [(&str, &[&str]); 10] = [
    ("Check a cluster", &["status", "doctor", "top"]),
    ("Keys and locks", &["get", "put", "del", "watch", "txn", "lease", "lock", "elect"]),
    (
        "Files, topics and tables",
        &["files", "produce", "consume", "topic", "consumer-group", "table", "apply"],
    ),
    ("Run nodes", &["dev", "init", "join", "start", "etcd"]),
    (
        "Manage a cluster",
        &["member", "disk", "cluster", "config", "keyspace", "backup", "import", "recover"],
    ),
    ("Users and certificates", &["user", "role", "auth", "ca"]),
    ("Queries and jobs", &["sql", "mapreduce", "job", "spark"]),
    ("Coordinate services", &["service", "proxy", "saga", "broadcast"]),
    ("Measure and test", &["demo", "bench", "tune", "chaos", "sim", "replay", "placement"]),
    ("Set up a shell", &["completion", "manual"]),
];

/// Returns each heading with those of its commands that the command line `cli` has.
pub(crate) fn of(cli: &Command) -> impl Iterator<Item = (&'static str, Vec<&Command>)> {
    GROUPS.into_iter().map(move |(heading, names)| {
        (heading, names.iter().filter_map(|name| cli.find_subcommand(name)).collect())
    })
}

/// Makes the help of `cli` list its commands by group. Completions and manual pages do not use that text.
pub(crate) fn list_in_help(cli: Command) -> Command {
    let width = cli.get_subcommands().map(|it| it.get_name().len()).max().unwrap_or(0);
    let lists: String = of(&cli).map(|(heading, group)| list(heading, &group, width)).collect();
    let style = *cli.get_styles().get_header();
    cli.help_template(format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{lists}\
         `synod COMMAND --help` explains a command.\n\n\
         {style}Options:{style:#}\n{{options}}{{after-help}}"
    ))
}

/// Has clap lay out one group, so that it is wrapped and styled like the rest. Names are padded to `width` to align all groups.
fn list(heading: &'static str, commands: &[&Command], width: usize) -> String {
    let entry = |command: &&Command| {
        let about = command.get_about().cloned().unwrap_or_default();
        Command::new(format!("{:width$}", command.get_name())).about(about)
    };
    let mut group = Command::new(heading)
        .subcommands(commands.iter().map(entry))
        .subcommand_help_heading(heading)
        .disable_help_subcommand(true)
        .disable_help_flag(true)
        .max_term_width(crate::HELP_COLUMNS_MAX)
        .help_template("{all-args}");
    format!("{}\n", group.render_help().ansi())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let grouped = GROUPS.map(|(_, names)| names).concat();
        for command in crate::cli().get_subcommands().filter(|it| !it.is_hide_set()) {
            let name = command.get_name();
            let count = grouped.iter().filter(|it| **it == name).count();
            assert_eq!(count, 1, "list `{name}` once in GROUPS");
        }
    }
}
