//! Infers the types of a CSV file's columns, and how it writes numbers.

use super::detect::Head;
use super::is_empty_row;
use super::records::Records;
use crate::tables::notices::excerpt;
use crate::tables::options::Options;
use crate::tables::text::inspect::{self, Column, Form, SURVEY_ROWS};
use crate::tables::text::shape::Shape;
use crate::tables::text::source::Step;
use crate::tables::text::values::{Kind, Notation, Spelling, local_date_format};

/// How a last row that adds up the others begins.
const TOTALS: [&str; 8] =
    ["total", "totals", "grand total", "sum", "summe", "gesamt", "totale", "totaal"];

/// What programs write for a missing value. They are NULL only by an option: NA is also Namibia.
const NULLS: [&str; 7] = ["null", "na", "n/a", "#n/a", "none", r"\N", "-"];

pub(in crate::tables::text) struct Survey<'a> {
    head: Head,
    options: &'a Options,
    spelling: &'a Spelling,
    columns: Vec<Evidence>,
    /// The first value of the latest row, if it is one of [`TOTALS`].
    totals: Option<String>,
    is_complete: bool,
}

/// The values of a column in each of [`Notation::ALL`].
#[derive(Clone, Default)]
struct Evidence([Tally; 3]);

#[derive(Clone, Default)]
struct Tally {
    /// Of the values that are not ordinary text.
    kind: Kind,
    values: u64,
    texts: u64,
    first_text: Option<String>,
}

impl<'a> Survey<'a> {
    pub(in crate::tables::text) fn new(
        head: Head,
        options: &'a Options,
        spelling: &'a Spelling,
    ) -> Self {
        let columns = vec![Evidence::default(); head.names.len()];
        Self { head, options, spelling, columns, totals: None, is_complete: false }
    }

    /// Whether the file has decimal commas, if its columns agree.
    fn has_decimal_comma(&self) -> Option<bool> {
        let mut votes = self.columns.iter().filter_map(Evidence::has_decimal_comma);
        let first = votes.next()?;
        // Between commas, a quoted `1,5` says too little about the other columns.
        let is_weak = first && self.head.dialect.syntax.delimiter == Some(b',');
        (!is_weak && votes.all(|vote| vote == first)).then_some(first)
    }
}

impl inspect::Survey for Survey<'_> {
    fn add(&mut self, text: &str, is_at_end: bool) -> Step<u64> {
        let dialect = &mut self.head.dialect;
        let mut records = Records::new(text, is_at_end, dialect.syntax);
        let (mut row, mut rows) = (Vec::new(), 0);
        while rows < SURVEY_ROWS {
            row.clear();
            if dialect.next_row(&mut records, &mut row, self.options)?.is_none() {
                self.is_complete = is_at_end;
                break;
            }
            rows += 1;
            if is_empty_row(&row) && self.options.skip_empty_rows.is_none() {
                dialect.skips_empty_rows = true;
                let guess = "some rows have no values, assumed skip_empty_rows => true";
                self.head.assumptions.push(guess.to_owned());
                continue;
            }
            let first = row.iter().map(|cell| cell.trim()).find(|cell| !cell.is_empty());
            let is_total = |it: &&str| {
                TOTALS.iter().any(|word| it.trim_end_matches(':').eq_ignore_ascii_case(word))
            };
            self.totals = first.filter(is_total).map(str::to_owned);
            for (column, cell) in self.columns.iter_mut().zip(&row) {
                if !self.spelling.is_null(cell) && !cell.trim().is_empty() {
                    column.add(cell.trim(), self.spelling);
                }
            }
        }
        Ok((records.consumed(), (rows > 0).then_some(rows)))
    }

    fn conclude(mut self: Box<Self>, assumptions: &mut Vec<String>) -> (Form, Vec<Column>) {
        assumptions.append(&mut self.head.assumptions);
        if let Some(label) = self.totals.as_ref().filter(|_| self.is_complete) {
            assumptions.push(format!(
                "the last row begins with '{label}' and is read as data: exclude totals with WHERE"
            ));
        }
        let (chosen, of_file) = (self.options.decimal_comma, self.has_decimal_comma());
        let has_semicolons = self.head.dialect.syntax.delimiter == Some(b';');
        let mut columns = Vec::new();
        for (name, evidence) in self.head.names.iter().zip(&self.columns) {
            let has_comma = chosen.or(evidence.has_decimal_comma()).or(of_file);
            let notation = evidence.notation(has_comma);
            let guess = evidence.guess(notation, has_comma.is_none() && has_semicolons);
            if let Some(guess) =
                guess.filter(|it| chosen.is_none() && !assumptions.iter().any(|known| known == it))
            {
                assumptions.push(guess.to_owned());
            }
            let tally = evidence.of(notation);
            columns.push(Column {
                name: name.clone(),
                shape: Shape::Scalar(if tally.texts > 0 { Kind::Text } else { tally.kind }),
                notation,
                remark: evidence.remark(notation).map(|cause| format!("is text, because {cause}")),
            });
        }
        (Form::Csv(self.head.dialect), columns)
    }
}

/// Whether a text is like `$12.50`, `12,50 €` or `7%`.
fn has_unit(text: &str) -> bool {
    let number = text.replace(['$', '€', '£', '¥', '%'], "");
    let is_number =
        |it: Notation| it.plain(number.trim()).and_then(|it| Kind::of_number(&it)).is_some();
    number.len() < text.len() && Notation::ALL.into_iter().any(is_number)
}

impl Tally {
    fn is_mostly(&self, kind: impl Fn(Kind) -> bool) -> bool {
        kind(self.kind) && self.values >= self.texts
    }
}

impl Evidence {
    fn of(&self, notation: Notation) -> &Tally {
        &self.0[notation as usize]
    }

    fn add(&mut self, text: &str, spelling: &Spelling) {
        for (tally, kind) in self.0.iter_mut().zip(spelling.kinds(text)) {
            if let Some(kind) = kind {
                (tally.kind, tally.values) = (tally.kind.join(kind), tally.values + 1);
            } else {
                tally.texts += 1;
                tally.first_text.get_or_insert_with(|| excerpt(text));
            }
        }
    }

    /// `12,5` and `12.5` decide; `1,234` and `1.234` do not.
    fn has_decimal_comma(&self) -> Option<bool> {
        let (point, comma) = (self.of(Notation::Grouped), self.of(Notation::Comma));
        let wins = |one: &Tally, other: &Tally| {
            one.texts < other.texts && one.is_mostly(Kind::is_fraction)
        };
        (wins(comma, point) || wins(point, comma)).then(|| wins(comma, point))
    }

    fn notation(&self, has_decimal_comma: Option<bool>) -> Notation {
        let has_groups = self.of(Notation::Grouped).texts < self.of(Notation::Plain).texts;
        match has_decimal_comma {
            Some(true) => Notation::Comma,
            Some(false) if has_groups => Notation::Grouped,
            _ => Notation::Plain,
        }
    }

    /// `expects_comma`: the file has semicolons, as is usual with decimal commas, and no number that decides.
    fn guess(&self, notation: Notation, expects_comma: bool) -> Option<&'static str> {
        let (tally, comma) = (self.of(notation), self.of(Notation::Comma));
        let is_ambiguous = comma.texts == 0 && comma.kind != tally.kind;
        match notation {
            _ if !tally.is_mostly(Kind::is_number) => None,
            Notation::Comma => Some("assumed decimal_separator => ',', as in 1.234,5"),
            Notation::Plain if !(expects_comma && is_ambiguous) => None,
            _ => Some("assumed decimal_separator => '.', as in 1,234.5"),
        }
    }

    fn remark(&self, notation: Notation) -> Option<String> {
        let tally = self.of(notation);
        let text = tally.first_text.as_ref()?;
        let is_numeric = |it: &Tally| it.texts == 0 && it.kind.is_number();
        let is_typed = !matches!(tally.kind, Kind::Empty | Kind::Text);
        let may_be_null = is_typed && NULLS.iter().any(|null| null.eq_ignore_ascii_case(text));
        if self.0.iter().any(is_numeric) {
            Some(format!("'{text}' needs decimal_separator => '.' or ',' to be a number"))
        } else if let Some(format) = local_date_format(text) {
            let (option, time) =
                if text.contains(':') { ("timestamp", " %H:%M") } else { ("date", "") };
            let seconds = if text.matches(':').count() > 1 { ":%S" } else { "" };
            Some(format!(
                "'{text}' needs a format such as {option}_format => '{format}{time}{seconds}'"
            ))
        } else if self.0.iter().all(|it| it.values == 0) && has_unit(text) {
            Some(format!("'{text}' has a unit (remove it with replace(), then CAST)"))
        } else if tally.is_mostly(|it| it != Kind::Text) || may_be_null {
            Some(format!("it has '{text}' (nullstr => '{text}' reads that as NULL)"))
        } else {
            None
        }
    }
}
