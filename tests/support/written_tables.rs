//! Reads the tables of a run as its CSV files have them.

use reports::tables::{Table, tables};
use sim_core::results::Results;

pub trait WrittenTables {
    /// Every table. The text is leaked, so that a test can compare it with literals.
    fn tables(&self) -> &'static [Table];

    /// The cells of some `columns` in each row of the table `name`. Panics if there is no such table or column.
    fn entries<const N: usize>(&self, name: &str, columns: [&str; N]) -> Vec<[&'static str; N]> {
        let table = self.tables().iter().find(|table| table.name == name).expect(name);
        let places = columns.map(|column| table.columns.iter().position(|known| *known == column).expect(column));
        table.rows.iter().map(|row| places.map(|place| row[place].as_str())).collect()
    }
}

impl WrittenTables for Results {
    fn tables(&self) -> &'static [Table] {
        tables(self).leak()
    }
}
