//! The figures of all rounds, as tables in Markdown.

/// Rows and columns are in the order of their first figures.
#[derive(Default)]
pub(crate) struct Table {
    rows: Vec<String>,
    columns: Vec<&'static str>,
    figures: Vec<(String, &'static str, f64)>,
}

impl Table {
    /// Each cell gets one figure in each round, or none in all of them.
    pub(crate) fn note(&mut self, row: String, column: &'static str, figure: f64) {
        if !self.rows.contains(&row) {
            self.rows.push(row.clone());
        }
        if !self.columns.contains(&column) {
            self.columns.push(column);
        }
        self.figures.push((row, column, figure));
    }

    pub(crate) fn print(&self) {
        self.print_with(&self.columns, |row, column| self.cell(row, column));
    }

    /// Prints the first column divided by each of the others. The two figures of a ratio are from one round.
    pub(crate) fn print_ratios(&self) {
        let Some((first, others)) = self.columns.split_first() else { return };
        println!("\n{first} divided by:");
        self.print_with(others, |row, column| {
            self.cell(row, first).iter().zip(self.cell(row, column)).map(|(ours, its)| ours / its).collect()
        });
    }

    fn cell(&self, row: &str, column: &str) -> Vec<f64> {
        self.figures.iter().filter(|it| it.0 == row && it.1 == column).map(|it| it.2).collect()
    }

    fn print_with(&self, columns: &[&str], cell: impl Fn(&str, &str) -> Vec<f64>) {
        println!("\n| | {} |\n|---|{}", columns.join(" | "), "---:|".repeat(columns.len()));
        for row in &self.rows {
            let cells: Vec<String> = columns.iter().map(|column| spread(&cell(row, column))).collect();
            println!("| {row} | {} |", cells.join(" | "));
        }
    }
}

pub(crate) fn median(figures: &[f64]) -> f64 {
    percentile(figures, 50)
}

pub(crate) fn percentile(figures: &[f64], percent: usize) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() - 1) * percent / 100]
}

/// The median, and in brackets the least and the most.
fn spread(figures: &[f64]) -> String {
    if figures.is_empty() {
        return String::new();
    }
    let [least, middle, most] = [0, 50, 100].map(|percent| percentile(figures, percent));
    let digits = usize::from(middle < 100.0) + usize::from(middle < 10.0);
    format!("{middle:.digits$} ({least:.digits$}–{most:.digits$})")
}
