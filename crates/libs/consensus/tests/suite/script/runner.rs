//! Runs a script under each of its protocols, and compares the output with the expected one.

use super::parse::{self, Block, Item, Script};
use super::world::World;
use synod_consensus::Protocol;

/// What came of a script.
pub(crate) struct Ran {
    /// The protocols that it ran under.
    pub(crate) protocols: Vec<Protocol>,
    /// Where it printed something else than expected; empty if nowhere.
    pub(crate) differences: Vec<String>,
    /// Its text with what it printed.
    pub(crate) rewritten: String,
}

/// Runs the script `text`, called `name`.
///
/// # Errors
/// If it is malformed, an `expect` fails, or safety is broken without an injected fault: with file
/// and line. No other output can fix any of these.
pub(crate) fn run(name: &str, text: &str) -> Result<Ran, String> {
    let script = parse::parse(text).map_err(|(line, why)| format!("{name}:{line}: {why}"))?;
    let mut outputs = Vec::new();
    for protocol in &script.protocols {
        outputs.push((*protocol, run_under(name, &script, *protocol)?));
    }
    let mut ran = Ran {
        protocols: script.protocols.clone(),
        differences: Vec::new(),
        rewritten: String::new(),
    };
    let mut at = 0;
    for item in &script.items {
        match item {
            Item::Text(line) => ran.rewritten += &format!("{line}\n"),
            Item::Block(block) => {
                let printed: Vec<(Protocol, Vec<String>)> =
                    outputs.iter().map(|(of, blocks)| (*of, blocks[at].clone())).collect();
                compare(name, block, &printed, &mut ran.differences);
                ran.rewritten += &block.with_outputs(&printed);
                at += 1;
            }
        }
    }
    Ok(ran)
}

fn run_under(name: &str, script: &Script, protocol: Protocol) -> Result<Vec<Vec<String>>, String> {
    let mut world = World::new(protocol);
    let mut outputs = Vec::new();
    for item in &script.items {
        let Item::Block(block) = item else { continue };
        let mut output = Vec::new();
        for (line, command) in block.commands() {
            let printed = world.command(command);
            output.extend(printed.map_err(|why| format!("{name}:{line} ({protocol}): {why}"))?);
        }
        if output.is_empty() {
            output.push("ok".to_string());
        }
        outputs.push(output);
    }
    Ok(outputs)
}

fn compare(name: &str, block: &Block, printed: &[(Protocol, Vec<String>)], out: &mut Vec<String>) {
    for (protocol, lines) in printed {
        let expected = block.expected(*protocol);
        if expected == lines {
            continue;
        }
        let line = block.lines[0].0;
        let same = expected.iter().zip(lines).take_while(|(one, other)| one == other).count();
        let at = |lines: &[String]| lines.get(same).cloned().unwrap_or("(nothing)".to_string());
        out.push(format!(
            "{name}:{line} ({protocol}): line {} of the output\n  expected: {}\n  printed:  {}",
            same + 1,
            at(expected),
            at(lines)
        ));
    }
}
