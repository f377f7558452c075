//! The type of a column as far as the sample shows it.

use std::collections::HashMap;

use datafusion::arrow::datatypes::{DataType, Field};

use super::values::Kind;
use crate::tables::limits::STRUCT_FIELDS_MAX;

#[derive(Clone, Debug)]
pub(super) enum Shape {
    Scalar(Kind),
    List(Box<Shape>),
    Object(Members),
    /// Empty JSON strings. Among times they are NULL, like the empty fields of CSV.
    Blank,
    /// JSON strings of which only some are times.
    TimesAndText,
    /// JSON values without a common type. They are read as their text.
    Mixed,
}

impl Default for Shape {
    fn default() -> Self {
        Self::Scalar(Kind::Empty)
    }
}

impl Shape {
    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Scalar(Kind::Empty))
    }

    fn is_of_strings(&self) -> bool {
        match self {
            Self::Scalar(kind) => *kind == Kind::Text || kind.is_time(),
            other => matches!(other, Self::Blank | Self::TimesAndText),
        }
    }

    /// The subscripts that lead to [`Shape::TimesAndText`], such as `['created']`, if it has that.
    pub(super) fn path_to_times_in_text(&self) -> Option<String> {
        match self {
            Self::TimesAndText => Some(String::new()),
            Self::List(items) => Some(format!("[...]{}", items.path_to_times_in_text()?)),
            Self::Object(members) => members.iter().find_map(|(name, shape)| {
                let rest = shape.path_to_times_in_text()?;
                Some(format!("['{name}']{rest}"))
            }),
            Self::Scalar(_) | Self::Blank | Self::Mixed => None,
        }
    }

    /// Widens the shape, so that it also holds the values of another.
    pub(super) fn join(&mut self, other: &Self) {
        match (&mut *self, other) {
            _ if other.is_empty() => {}
            (Self::Scalar(Kind::Empty), _) => *self = other.clone(),
            (Self::Scalar(kind), Self::Scalar(other))
                if kind == other || kind.join(*other) != Kind::Text =>
            {
                *kind = kind.join(*other);
            }
            (known, _) if known.is_of_strings() && other.is_of_strings() => match (&known, other) {
                (_, Self::Blank) => {}
                (Self::Blank, _) => *known = other.clone(),
                _ => *known = Self::TimesAndText,
            },
            (Self::List(items), Self::List(other)) => items.join(other),
            (Self::Object(members), Self::Object(other)) => {
                other.iter().for_each(|(name, shape)| members.entry(name).join(shape));
                if members.len() > STRUCT_FIELDS_MAX {
                    *self = Self::Mixed;
                }
            }
            _ => *self = Self::Mixed,
        }
    }

    pub(super) fn data_type(&self) -> DataType {
        match self {
            Self::Scalar(kind) => kind.data_type(),
            Self::List(items) => DataType::new_list(items.data_type(), true),
            Self::Object(members) if members.len() > 0 => {
                let fields =
                    members.iter().map(|(name, it)| Field::new(name, it.data_type(), true));
                DataType::Struct(fields.collect())
            }
            Self::Object(_) | Self::Blank | Self::TimesAndText | Self::Mixed => DataType::Utf8,
        }
    }
}

/// Named shapes, in the order of their first appearance.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    list: Vec<(String, Shape)>,
    positions: HashMap<String, usize>,
}

impl Members {
    pub(super) fn entry(&mut self, name: &str) -> &mut Shape {
        let position = self.positions.get(name).copied().unwrap_or_else(|| {
            self.positions.insert(name.to_owned(), self.list.len());
            self.list.push((name.to_owned(), Shape::default()));
            self.list.len() - 1
        });
        &mut self.list[position].1
    }

    pub(super) fn len(&self) -> usize {
        self.list.len()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(String, Shape)> {
        self.list.iter()
    }
}
