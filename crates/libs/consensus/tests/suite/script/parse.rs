//! Parses scripts, and writes them back with other outputs.

use synod_consensus::Protocol;

/// A script taken apart; nothing of its text is lost.
pub(crate) struct Script {
    /// The protocols that it runs under.
    pub(crate) protocols: Vec<Protocol>,
    /// Its parts, in order.
    pub(crate) items: Vec<Item>,
}

/// One part of a script.
pub(crate) enum Item {
    /// A comment, an empty line, or the line that names the protocols.
    Text(String),
    /// Commands and what they print.
    Block(Block),
}

/// Commands, and what is expected of each protocol.
#[derive(Default)]
pub(crate) struct Block {
    /// Line numbers from 1, and lines; comments between commands among them.
    pub(crate) lines: Vec<(usize, String)>,
    /// One section without a protocol, or one for each.
    pub(crate) sections: Vec<(Option<Protocol>, Vec<String>)>,
}

impl Block {
    /// What `protocol` is expected to print.
    pub(crate) fn expected(&self, protocol: Protocol) -> &[String] {
        let found = self.sections.iter().find(|(of, _)| of.is_none_or(|of| of == protocol));
        found.map_or(&[], |(_, lines)| lines)
    }

    /// The lines that are commands.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &(usize, String)> {
        self.lines.iter().filter(|(_, text)| !text.starts_with('#'))
    }

    /// The block's text with these outputs.
    pub(crate) fn with_outputs(&self, outputs: &[(Protocol, Vec<String>)]) -> String {
        let mut text: String = self.lines.iter().map(|(_, line)| format!("{line}\n")).collect();
        let same = outputs.iter().all(|(_, lines)| *lines == outputs[0].1);
        for (protocol, lines) in if same { &outputs[..1] } else { outputs } {
            text += &if same { "----\n".to_string() } else { format!("---- {protocol}\n") };
            lines.iter().for_each(|line| text += &format!("{line}\n"));
        }
        text
    }
}

/// Takes a script apart.
///
/// # Errors
/// The line's number and what is wrong with it.
pub(crate) fn parse(text: &str) -> Result<Script, (usize, String)> {
    let mut script = Script { protocols: Vec::new(), items: Vec::new() };
    let mut block: Option<Block> = None;
    for (number, line) in text.lines().enumerate().map(|(at, line)| (at + 1, line.trim_end())) {
        let fail = |why: &str| Err((number, why.to_string()));
        if number == 1 && !line.starts_with('#') {
            return fail("a script begins with a comment that says what it shows");
        }
        if let Some(section) = line.strip_prefix("----") {
            let of = section_of(section.trim()).map_err(|why| (number, why))?;
            let Some(block) = &mut block else { return fail("an output without commands") };
            block.sections.push((of, Vec::new()));
            continue;
        }
        match &mut block {
            Some(open) if line.is_empty() && open.sections.is_empty() => {
                return fail("commands without '----' and an output behind them");
            }
            Some(open) if line.is_empty() => {
                check_sections(open, &script.protocols).map_err(|why| (number, why))?;
                script.items.extend(block.take().map(Item::Block));
                script.items.push(Item::Text(String::new()));
            }
            Some(open) => match open.sections.last_mut() {
                Some((_, lines)) => lines.push(line.to_string()),
                None => open.lines.push((number, line.to_string())),
            },
            None if line.is_empty() || line.starts_with('#') => {
                script.items.push(Item::Text(line.to_string()));
            }
            None if line.starts_with("protocol ") => {
                script.protocols = protocols(&line[9..]).map_err(|why| (number, why))?;
                script.items.push(Item::Text(line.to_string()));
            }
            None if script.protocols.is_empty() => {
                return fail("commands before 'protocol raft', 'paxos' or 'both'");
            }
            None => {
                let lines = vec![(number, line.to_string())];
                block = Some(Block { lines, sections: Vec::new() });
            }
        }
    }
    let end = text.lines().count();
    if let Some(open) = block {
        check_sections(&open, &script.protocols).map_err(|why| (end, why))?;
        script.items.push(Item::Block(open));
    }
    if script.protocols.is_empty() {
        return Err((end, "no line says 'protocol raft', 'paxos' or 'both'".to_string()));
    }
    Ok(script)
}

fn section_of(text: &str) -> Result<Option<Protocol>, String> {
    if text.is_empty() { Ok(None) } else { protocol(text).map(Some) }
}

fn protocols(text: &str) -> Result<Vec<Protocol>, String> {
    match text {
        "both" => Ok(vec![Protocol::Raft, Protocol::Paxos]),
        one => Ok(vec![protocol(one)?]),
    }
}

fn protocol(text: &str) -> Result<Protocol, String> {
    text.parse().map_err(|why: synod_consensus::UnknownProtocol| why.to_string())
}

fn check_sections(block: &Block, protocols: &[Protocol]) -> Result<(), String> {
    let named: Vec<Option<Protocol>> = block.sections.iter().map(|(of, _)| *of).collect();
    let each: Vec<Option<Protocol>> = protocols.iter().copied().map(Some).collect();
    if named == [None] || (named == each && each.len() > 1) {
        return Ok(());
    }
    Err("one '----', or '---- raft' and then '---- paxos' in a script for both".to_string())
}
