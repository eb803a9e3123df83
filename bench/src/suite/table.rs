//! The suite's results as Markdown: the measurements with their targets, and every load with its percentiles.

use std::fmt::Write as _;

use crate::load::Report;

/// A measured value and its target.
pub(crate) struct Measurement {
    /// What was measured.
    pub(crate) name: String,
    /// The value, with its unit.
    pub(crate) measured: String,
    /// The target value.
    pub(crate) target: String,
    /// Whether the target is met, or `None` if there is no target.
    pub(crate) met: Option<bool>,
    /// The value as a fraction of the reference server's in the same run, if there is one.
    pub(crate) ratio: Option<f64>,
}

/// All results so far.
#[derive(Default)]
pub(crate) struct Table {
    measurements: Vec<Measurement>,
    loads: Vec<Report>,
    failures: Vec<String>,
}

impl Table {
    /// Adds a measurement, and prints it as progress.
    pub(crate) fn measurement(&mut self, measurement: Measurement) {
        let verdict = match measurement.met {
            Some(true) => format!(" (target {}): met", measurement.target),
            Some(false) => format!(" (target {}): NOT MET", measurement.target),
            None => String::new(),
        };
        eprintln!("   {}: {}{verdict}", measurement.name, measurement.measured);
        self.measurements.push(measurement);
    }

    /// Adds a load, and prints it as progress.
    pub(crate) fn load(&mut self, report: Report) {
        eprintln!("   {}", crate::json(&report));
        self.loads.push(report);
    }

    /// Adds a scenario that could not be run.
    pub(crate) fn failure(&mut self, scenario: &str, reason: &str) {
        eprintln!("   {scenario} FAILED: {reason}");
        self.failures.push(format!("{scenario}: {reason}"));
    }

    /// True if every scenario could be run.
    pub(crate) fn complete(&self) -> bool {
        self.failures.is_empty()
    }

    /// Renders all results as Markdown.
    pub(crate) fn markdown(&self) -> String {
        // Writing to a string does not fail.
        let mut text = String::from("| metric | measured | target | met | of the reference |\n");
        text.push_str("|---|---|---|---|---|\n");
        for measurement in &self.measurements {
            let Measurement {
                name,
                measured,
                target,
                met,
                ratio,
            } = measurement;
            let met = match met {
                Some(true) => "yes",
                Some(false) => "no",
                None => "",
            };
            let ratio = ratio
                .map(|ratio| format!("{:.1} %", 100.0 * ratio))
                .unwrap_or_default();
            writeln!(text, "| {name} | {measured} | {target} | {met} | {ratio} |").ok();
        }
        text.push_str(
            "\n| load | messages or records/s | p50 ms | p99 ms | p99.9 ms | CPU-s per 100,000 | errors |\n",
        );
        text.push_str("|---|---|---|---|---|---|---|\n");
        for load in &self.loads {
            let latency = &load.latency;
            writeln!(
                text,
                "| {} | {:.0} | {} | {} | {} | {} | {} |",
                load.name,
                load.messages_per_s,
                ms(latency.p50_us),
                ms(latency.p99_us),
                ms(latency.p999_us),
                load.cpu_s_per_100k
                    .map(|cpu_s| format!("{cpu_s:.2}"))
                    .unwrap_or_default(),
                errors(load),
            )
            .ok();
        }
        for failure in &self.failures {
            writeln!(text, "\nNot run: {failure}").ok();
        }
        text
    }
}

fn errors(load: &Report) -> String {
    match &load.first_error {
        Some(first) => format!("{} ({first})", load.errors),
        None => load.errors.to_string(),
    }
}

/// Formats microseconds as milliseconds, with two decimals below 10 ms and one above.
pub(crate) fn ms(us: u64) -> String {
    let ms = us as f64 / 1000.0;
    if ms < 10.0 {
        format!("{ms:.2}")
    } else {
        format!("{ms:.1}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_one_row_per_measurement() {
        let mut table = Table::default();
        table.measurement(Measurement {
            name: "send".to_owned(),
            measured: "10/s".to_owned(),
            target: "50 %".to_owned(),
            met: Some(false),
            ratio: Some(0.123),
        });
        assert!(table.complete());
        table.failure("idle", "no binary");
        let text = table.markdown();
        assert!(text.contains("| send | 10/s | 50 % | no | 12.3 % |\n"));
        assert!(text.contains("Not run: idle: no binary"));
        assert!(!table.complete());
    }

    #[test]
    fn milliseconds_are_formatted_with_enough_precision() {
        assert_eq!((ms(420).as_str(), ms(12_345).as_str()), ("0.42", "12.3"));
    }
}
