//! The tables of all benchmarks.

use serf_sim_report::table::columns;

/// The cells of a row, each with the heading of its column.
pub(super) type Cells = Vec<(String, String)>;

/// Makes [`Cells`] of pairs such as `"nodes" => 100`.
macro_rules! cells {
    ($($heading:expr => $cell:expr),* $(,)?) => {
        vec![$(($heading.to_string(), $cell.to_string())),*]
    };
}

pub(super) struct Table<Row> {
    /// The text before and after it.
    pub(super) title: &'static str,
    pub(super) legend: &'static str,
    pub(super) cells: fn(&Row) -> Cells,
}

impl<Row> Table<Row> {
    pub(super) const fn new(cells: fn(&Row) -> Cells, legend: &'static str) -> Self {
        Self {
            title: "",
            legend,
            cells,
        }
    }

    /// Returns the headings, followed by the rows. A row may lack the last columns.
    pub(super) fn grid(&self, rows: &[Row]) -> Vec<Vec<String>> {
        let rows = Vec::from_iter(rows.iter().map(self.cells));
        let widest = rows.iter().max_by_key(|cells| cells.len());
        let headings = widest.into_iter().flatten().map(|cell| cell.0.clone());
        let mut grid = vec![headings.collect()];
        for cells in rows {
            grid.push(cells.into_iter().map(|cell| cell.1).collect());
        }
        grid
    }

    pub(super) fn text(&self, rows: &[Row]) -> String {
        let end = if self.legend.is_empty() { "" } else { "\n" };
        [self.title, &columns(&self.grid(rows)), self.legend, end].concat()
    }
}
