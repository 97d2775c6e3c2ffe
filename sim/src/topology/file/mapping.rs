//! What the user says that columns or attributes hold: `drop_rate=packet_loss,connected=unused`.

use std::fmt;
use std::str::FromStr;

use super::attribute::Role;
use super::label::same_name;
use super::link_traits::Property;

/// Stands for every column that is neither mapped nor recognised.
const OTHERS: &str = "*";
/// The most entries.
const ENTRIES_MAX: usize = 256;
const EXPECTED: &str = "expected COLUMN=PROPERTY, such as time=latency_ms, or up to 256 of them with \
    commas between; a property is latency, rtt, jitter, packet_loss or bandwidth, each at most once \
    and optionally with a unit, or else unused";

/// The meaning of some columns, each given by its name or by its number from 1.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnMap(Vec<Entry>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) column: String,
    /// The name that would be recognised, such as `latency_ms` or `rtt_s`, or `unused`.
    pub(super) name: String,
    pub(super) role: Role,
}

impl ColumnMap {
    /// The entry for a column with this name, and in a table this index.
    pub(super) fn find(&self, name: &str, index: Option<usize>) -> Option<&Entry> {
        self.0.iter().find(|entry| is_column(&entry.column, name, index))
    }

    /// The entry that gives a property.
    pub(super) fn source_of(&self, property: Property) -> Option<&Entry> {
        self.0.iter().find(|entry| matches!(entry.role, Role::Property(it, _) if it == property))
    }

    pub(super) fn leaves_others_unused(&self) -> bool {
        self.find(OTHERS, None).is_some()
    }
}

/// Whether `wanted` is the name of a column, or in a table its number.
pub(super) fn is_column(wanted: &str, name: &str, index: Option<usize>) -> bool {
    same_name(wanted, name) || index.is_some_and(|index| wanted.parse() == Ok(index + 1))
}

impl FromStr for ColumnMap {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mut map = Self::default();
        for entry in text.split(',') {
            let (column, name) = entry.rsplit_once('=').ok_or(EXPECTED)?;
            let [column, name] = [column, name].map(str::trim);
            let role = Role::of(&name.replacen("rtt", "latency", 1));

            let is_valid = match role {
                Role::Property(property, _) => {
                    column != OTHERS && map.source_of(property).is_none()
                }
                _ => name == "unused",
            };
            let is_new = !column.is_empty() && map.find(column, None).is_none();
            if !is_valid || !is_new || map.0.len() == ENTRIES_MAX {
                return Err(EXPECTED);
            }
            map.0.push(Entry { column: column.into(), name: name.into(), role });
        }
        Ok(map)
    }
}

impl fmt::Display for ColumnMap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let entries = self.0.iter().map(|entry| format!("{}={}", entry.column, entry.name));
        f.write_str(&entries.collect::<Vec<_>>().join(","))
    }
}
