//! The help of the commands as Markdown, for `docs/reference/commands/`: an index, and a page for each top-level command.

use crate::groups;
use clap::builder::StyledStr;
use clap::{Arg, Command};
use std::path::Path;
use std::{fs, io};

const NOTICE: &str = "<!-- Generated from the help by tests/docs/command_reference.py. Edit only the notes at the end. -->\n\n";

const COMMON: &str = "The [common options](../cli.md#common-options) apply as well.\n\n";

/// Writes the pages of a command line that is already built.
pub(super) fn write_pages(cli: &Command, directory: &Path) -> io::Result<()> {
    let write = |name: &str, text: String| {
        fs::write(directory.join(format!("{name}.md")), format!("{NOTICE}{}\n", text.trim_end()))
    };
    write("README", index(cli))?;
    subcommands(cli).try_for_each(|command| write(command.get_name(), section(command, 1)))
}

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command.get_subcommands().filter(|it| !it.is_hide_set())
}

fn index(cli: &Command) -> String {
    let mut text = "# Commands\n\nThese pages have the text of `synod COMMAND --help`. \
                    [The command line](../cli.md) describes what all commands share.\n\n"
        .to_owned();
    for (heading, commands) in groups::of(cli) {
        text += &format!("## {heading}\n\n");
        for command in commands {
            text += &entry(command, &format!("{}.md", command.get_name()));
        }
        text += "\n";
    }
    text
}

/// A line of a list of commands, with a link.
fn entry(command: &Command, target: &str) -> String {
    format!("- [`{}`]({target}): {}\n", command.get_name(), sentence(command.get_about()))
}

/// Describes a command below a heading of this level, and then its subcommands.
fn section(command: &Command, level: usize) -> String {
    let mut text = format!("{} {}\n\n", "#".repeat(level), full_name(command));
    text += &blocks(command.get_long_about().or(command.get_about()));
    if command.has_subcommands() {
        let anchor = |it: &Command| format!("#{}", full_name(it).replace(' ', "-"));
        text.extend(subcommands(command).map(|it| entry(it, &anchor(it))));
        text += "\n";
    }
    if !command.is_subcommand_required_set() {
        let usage = command.clone().render_usage().to_string();
        let lines: Vec<_> = usage.trim_start_matches("Usage:").lines().map(str::trim).collect();
        text += &format!("```text\n{}\n```\n\n", lines.join("\n"));
        text += &arguments(command);
    }
    if level == 1 && command.get_arguments().any(|it| it.is_global_set() && !it.is_hide_set()) {
        text += COMMON;
    }
    text += &blocks(command.get_after_long_help().or(command.get_after_help()));
    text.extend(subcommands(command).map(|it| section(it, level + 1)));
    text
}

fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap_or(command.get_name())
}

/// Lists the command's own arguments, and then its options by heading.
fn arguments(command: &Command) -> String {
    let is_own = |it: &&Arg| !(it.is_global_set() || it.is_hide_set() || it.get_id() == "help");
    let mut own: Vec<_> = command.get_arguments().filter(is_own).collect();
    own.sort_by_key(|it| (it.get_help_heading(), !it.is_positional()));
    let list = |group: &[&Arg]| {
        let heading = group[0].get_help_heading().map(|it| format!("{}:\n\n", inline(it)));
        let items: String = group.iter().map(|it| argument(it)).collect();
        format!("{}{items}\n", heading.unwrap_or_default())
    };
    own.chunk_by(|a, b| a.get_help_heading() == b.get_help_heading()).map(list).collect()
}

fn argument(argument: &Arg) -> String {
    let short = argument.get_short().filter(|_| argument.get_long().is_some());
    let short = short.map(|letter| format!("-{letter}, ")).unwrap_or_default();
    let mut parts = vec![sentence(argument.get_long_help().or(argument.get_help()))];
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values.iter().filter(|it| !it.is_hide_set()).map(|it| match it.get_help() {
            Some(help) => {
                format!("`{}` ({})", it.get_name(), sentence(Some(help)).trim_end_matches('.'))
            }
            None => format!("`{}`", it.get_name()),
        });
        parts.push(fact("Values", values.filter(|_| !argument.is_hide_possible_values_set())));
        let defaults = argument.get_default_values().iter().filter(|it| !it.is_empty());
        let defaults = defaults.map(|it| format!("`{}`", it.display()));
        parts.push(fact("Default", defaults.filter(|_| !argument.is_hide_default_value_set())));
    }
    parts.push(fact("Variable", argument.get_env().iter().map(|it| format!("`{}`", it.display()))));
    parts.retain(|part| !part.is_empty());
    format!("- `{short}{argument}`: {}\n", parts.join(" "))
}

/// A sentence such as `Default: 5.`, or nothing without values.
fn fact(label: &str, values: impl Iterator<Item = String>) -> String {
    let values: Vec<_> = values.collect();
    if values.is_empty() { String::new() } else { format!("{label}: {}.", values.join(", ")) }
}

/// A help text in one line, with a full stop.
fn sentence(help: Option<&StyledStr>) -> String {
    let Some(help) = help else { return String::new() };
    let line = help.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    format!("{}.", inline(line.trim_end_matches('.')))
}

/// Converts a longer help text. Its indented lines are examples or tables, and keep their layout.
fn blocks(help: Option<&StyledStr>) -> String {
    let help = help.map(ToString::to_string).unwrap_or_default();
    let is_indented = |line: &str| line.starts_with(' ');
    let block = |lines: &[&str]| {
        let text = lines.join("\n");
        if is_indented(&text) {
            return format!("```text\n{text}\n```\n\n");
        }
        let stop = if text.ends_with(char::is_alphanumeric) { "." } else { "" };
        format!("{}{stop}\n\n", inline(&text))
    };
    let paragraph = |text: &str| -> String {
        let lines: Vec<_> = text.lines().collect();
        lines.chunk_by(|a, b| is_indented(a) == is_indented(b)).map(block).collect()
    };
    help.split("\n\n").map(paragraph).collect()
}

/// Escapes what Markdown would take for markup, except between backticks.
fn inline(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut is_code = false;
    for character in text.chars() {
        is_code ^= character == '`';
        if !is_code && "\\<*_[#~".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_keep_their_layout_and_prose_is_escaped() {
        let help = StyledStr::from("Prints KEY<tab>VALUE, see `a_*`.\n\nExample:\n  synod get <a>");
        let expected =
            "Prints KEY\\<tab>VALUE, see `a_*`.\n\nExample:\n\n```text\n  synod get <a>\n```\n\n";
        assert_eq!(blocks(Some(&help)), expected);
    }
}
