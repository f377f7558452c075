//! Sagas and the other transactions over services.

use crate::problem::Problem;
use crate::query::Link;
use crate::shell;
use crate::view::{Cell, Page, Search, Section, Tone};
use crate::visitor::{Visitor, answer};
use synod_api::synod::sagas::v1::sagas_client::SagasClient;
use synod_api::synod::sagas::v1::{ListRequest, ShowRequest, Transaction, Wait};

const WAIT_COLUMNS: [&str; 5] = ["Waits for", "URL", "Since", "Attempts", "Last error"];

fn status(name: &str) -> Cell {
    Cell::plain(name).tone(match name {
        "succeed" => Tone::Good,
        "aborting" | "failed" => Tone::Warning,
        _ => Tone::Plain,
    })
}

fn wait_cells(wait: &Wait) -> [Cell; WAIT_COLUMNS.len()] {
    [
        Cell::data(format!("{} {}", wait.operation, wait.step).trim_end()),
        Cell::data(&wait.url),
        Cell::time(wait.since_milliseconds),
        Cell::count(wait.attempts.into()),
        Cell::data(&wait.error),
    ]
}

pub(crate) async fn list(visitor: Visitor) -> Result<Page, Problem> {
    let (finished, after) =
        (!visitor.query.text("finished").is_empty(), visitor.query.text("after"));
    let listed =
        answer(SagasClient::new(visitor.channel()).list(ListRequest { finished, after })).await?;
    let row = |it: &Transaction| {
        let gid = Cell::data(&it.gid).link(Link::to("saga").with("gid", &it.gid));
        let mut cells = vec![gid, Cell::plain(&it.r#type), status(&it.status)];
        match it.waits.first() {
            Some(wait) => cells.extend(wait_cells(wait)),
            None => cells.extend([Cell::time(it.changed_milliseconds), Cell::data(&it.reason)]),
        }
        cells
    };
    let all = |finished| {
        if finished { Link::to("sagas").with("finished", "1") } else { Link::to("sagas") }
    };
    let next = listed
        .transactions
        .last()
        .filter(|_| listed.more)
        .map(|it| all(finished).with("after", &it.gid));
    let (title, other, columns, words): (_, _, &[_], &[_]) = match finished {
        true => (
            "Finished",
            "The open ones",
            &["Gid", "Type", "Status", "Ended", "Reason"],
            &["saga", "list", "--finished"],
        ),
        false => (
            "Open",
            "The finished ones",
            &["Gid", "Type", "Status", "Waits for", "URL", "Since", "Attempts", "Last error"],
            &["saga", "list"],
        ),
    };
    let section = Section::new("sagas", title)
        .search(Search::new("saga", "The transaction with the gid", "gid", b""))
        .table(columns, listed.transactions.iter().map(row), "There are no such transactions.")
        .next("Next page", next)
        .command(visitor.command(words, Vec::new()));
    let others = Section::new("others", "").next(other, Some(all(!finished)));
    Ok(Page::new("sagas", "Sagas").with(section).with(others).refreshed_every(5))
}

pub(crate) async fn one(visitor: Visitor) -> Result<Page, Problem> {
    let gid = visitor.query.text("gid");
    let gone = || Problem::NotFound("There is no such transaction. It may have expired.".into());
    if gid.is_empty() {
        return Err(gone());
    }
    let shown = answer(SagasClient::new(visitor.channel()).show(ShowRequest { gid })).await?;
    let it = shown.transaction.ok_or_else(gone)?;
    let facts = Section::new("saga", "")
        .fact("Gid", Cell::whole(&it.gid))
        .fact("Type", Cell::plain(&it.r#type))
        .fact("Status", status(&it.status))
        .fact("Reason", Cell::whole(&it.reason))
        .fact("User", Cell::data(&it.user))
        .fact("Began", Cell::time(it.created_milliseconds))
        .table(&WAIT_COLUMNS, it.waits.iter().map(|wait| wait_cells(wait).into()), "It has ended.")
        .command(visitor.command(&["saga", "show"], shell::name(&it.gid)));
    let rows = it.steps.iter().flat_map(|step| {
        step.operations.iter().map(|it| {
            vec![
                Cell::data(&step.id),
                Cell::plain(&it.name),
                status(&it.status),
                Cell::data(&it.url),
                Cell::data(&step.payload),
            ]
        })
    });
    let steps = Section::new("steps", "Steps").table(
        &["Step", "Operation", "Status", "URL", "Payload"],
        rows,
        "It has no steps.",
    );
    Ok(Page::new("sagas", "Saga").with(facts).with(steps).refreshed_every(5))
}
