//! Decides which field of a log is the duration, and in which unit, from many lines at once.

use sim_core::order::Order;

use super::record::{COLUMNS, Column, Duration, Timing};

/// An unnamed field that holds a duration.
#[derive(Clone, Copy, Debug)]
struct Chosen {
    index: usize,
    field: &'static str,
    unit: f64,
}

/// Which fields of one log's lines hold the request durations, and in which units.
#[derive(Clone, Debug, Default)]
pub(super) struct Decision {
    total: Option<Chosen>,
    upstream: Option<Chosen>,
    /// The inferred units of the total and upstream durations, in seconds. They apply to named fields that do not state
    /// a unit.
    units: [Option<f64>; 2],
    /// Whether the total duration is in Apache's format. Apache timestamps a line with the start of the request.
    is_apache: bool,
    /// A note for the user on what was assumed, or why the log gives no latency. It is printed after the file's name.
    pub(super) note: Option<String>,
}

impl Decision {
    /// Infers the duration fields and their units from sample `lines`. `stated` is the unit that the user gave, if any.
    pub(super) fn new(lines: &[&Timing], stated: Option<f64>) -> Self {
        let mut decision = Self::default();
        if lines.iter().any(|line| line.total.is_some() || line.upstream.is_some()) {
            decision.choose_units(lines, stated);
        } else if !decision.choose_decimals(lines, stated) {
            decision.choose_integer(lines, stated);
        }
        decision
    }

    /// Returns a line's total and upstream durations with their units, and whether the line's timestamp marks the start
    /// of the request.
    pub(super) fn apply(&self, line: &Timing) -> ([Option<Duration>; 2], bool) {
        let pick = |named: Option<Duration>, unit: Option<f64>, chosen: Option<Chosen>| match named {
            Some(named) => Duration::new(named.value, named.origin.field, Some(named.origin.unit.or(unit)?)),
            None => {
                let chosen = chosen?;
                let (Column::Integer(value) | Column::Precise(value) | Column::Rough(value)) =
                    line.columns[chosen.index]
                else {
                    return None;
                };
                Duration::new(f64::from(value), chosen.field, Some(chosen.unit))
            }
        };
        let durations =
            [pick(line.total, self.units[0], self.total), pick(line.upstream, self.units[1], self.upstream)];
        (durations, line.is_start || self.is_apache)
    }

    /// Guesses the unit of named durations that state none, from their median: seconds if they have fractions and it is
    /// below 2, milliseconds below 5,000, microseconds below 1,000,000, and nanoseconds above that.
    fn choose_units(&mut self, lines: &[&Timing], stated: Option<f64>) {
        for which in 0..2 {
            let named = lines.iter().filter_map(|line| [line.total, line.upstream][which]);
            let open: Vec<Duration> = named.filter(|duration| duration.origin.unit.is_none()).collect();
            self.units[which] = stated;
            let (Some(first), None) = (open.first(), stated) else { continue };
            let median = quantile(&sorted(open.iter().map(|duration| duration.value).collect()), 0.5);
            let is_whole = open.iter().all(|duration| duration.value.fract() == 0.0);
            let unit = match median {
                ..2.0 if !is_whole => 1.0,
                ..5e3 => 1e-3,
                ..1e6 => 1e-6,
                _ => 1e-9,
            };
            self.units[which] = Some(unit);
            self.note = Some(format!(
                "does not give the unit of `{}`, which was read as {} because its median is {median}; set another \
                 with --duration-unit",
                first.origin.field,
                unit_name(unit)
            ));
        }
    }

    /// Looks for nginx's durations among the decimal columns. The total time is the first column unless another is
    /// clearly larger, and the upstream time is the largest of the rest.
    fn choose_decimals(&mut self, lines: &[&Timing], stated: Option<f64>) -> bool {
        let mut columns = decimal_columns(lines, |column| if let Column::Precise(v) = column { Some(v) } else { None });
        if columns.is_empty() {
            columns = decimal_columns(lines, |column| if let Column::Rough(v) = column { Some(v) } else { None });
            // Unless the user gave a unit, drop columns with a mean of 1 or more: they may be `$gzip_ratio` or a
            // protocol version.
            columns.retain(|(_, mean)| *mean < 1.0 || stated.is_some());
        }
        let Some(&first) = columns.first() else { return false };
        let total = columns.iter().fold(first, |best, next| if next.1 > best.1 * 1.5 + 0.004 { *next } else { best });
        let others = columns.iter().filter(|column| column.0 != total.0);
        let upstream = others.max_by(|a, b| a.1.total_cmp(&b.1));
        let unit = stated.filter(|_| columns.len() == 1 && total.1 >= 1.0).unwrap_or(1.0);
        self.total = Some(Chosen { index: total.0, field: "$request_time", unit });
        match upstream {
            Some((_, mean)) if *mean <= 0.002 && total.1 > 0.002 + 4.0 * mean => {
                self.note = Some(
                    "has a second time that is nearly 0 and can be $upstream_connect_time, so $request_time was used; \
                     name the fields with --log-format"
                        .to_owned(),
                );
            }
            Some((index, _)) => self.upstream = Some(Chosen { index: *index, field: "$upstream_response_time", unit }),
            None if total.1 >= 5.0 && stated.is_none() => {
                self.note = Some(format!(
                    "has an unnamed time with a mean of {:.1}, which was read as seconds; set another unit with \
                     --duration-unit",
                    total.1
                ));
            }
            None => {}
        }
        true
    }

    /// Looks for the duration among the integer columns: Apache's `%D`, or the only plausible column if the user stated
    /// a unit.
    fn choose_integer(&mut self, lines: &[&Timing], stated: Option<f64>) {
        let integer = |column| if let Column::Integer(value) = column { Some(value) } else { None };
        let mut columns: Vec<(usize, Vec<f64>)> = (1..COLUMNS).map(|at| (at, values(lines, at, integer))).collect();
        columns.retain(|(_, values)| values.len() * 2 > lines.len());
        let sizes = sorted(values(lines, 0, integer));
        let is_size_evidence =
            stated.is_none() || columns.len() > 1 || quantile(&sizes, 0.9) > quantile(&sizes, 0.1) + 2e3;
        let sent = columns.iter().map(|(at, _)| *at).rfind(|at| is_size_evidence && tracks_size(lines, *at));
        // Rule out the bytes sent (`%O`), the bytes received (`%I`) in the column before it, and serial numbers.
        columns.retain(|(at, values)| {
            !sent.is_some_and(|sent| *at == sent || *at + 1 == sent) && !is_serial_number(values)
        });
        let likely: Vec<usize> =
            columns.iter().filter(|(_, values)| is_like_micros(values)).map(|(at, _)| *at).collect();
        let (index, field, unit) = match (stated, &columns[..], &likely[..]) {
            (Some(unit), [(index, _)], _) => (*index, "the unnamed number", unit),
            (None | Some(..=2e-6), _, [index]) => (*index, "%D", 1e-6),
            (_, [], _) => return,
            _ => {
                self.note = Some(
                    "has numbers that can be sizes or durations, so it gives no latency; name the fields with \
                     --log-format, or the unit of a single number with --duration-unit"
                        .to_owned(),
                );
                return;
            }
        };
        if stated.is_none() {
            self.note = Some(
                "has an unnamed number that was read as Apache's %D, in microseconds; if it is not, use --log-format \
                 or --duration-unit"
                    .to_owned(),
            );
        }
        (self.total, self.is_apache) = (Some(Chosen { index, field, unit }), true);
    }
}

/// The symbol of a unit given in seconds.
pub(super) fn unit_name(unit: f64) -> String {
    let known = [(1.0, "s"), (1e-3, "ms"), (1e-6, "µs"), (1e-9, "ns")];
    let found = known.iter().find(|(size, _)| (unit / size - 1.0).abs() < 1e-6);
    found.map_or_else(|| format!("{unit} s"), |(_, name)| (*name).to_owned())
}

fn values(lines: &[&Timing], at: usize, pick: fn(Column) -> Option<f32>) -> Vec<f64> {
    lines.iter().filter_map(|line| pick(line.columns[at])).map(f64::from).collect()
}

/// The index and the mean over all lines of each column that `pick` accepts in more than a few lines.
fn decimal_columns(lines: &[&Timing], pick: fn(Column) -> Option<f32>) -> Vec<(usize, f64)> {
    let columns = (0..COLUMNS).map(|at| (at, values(lines, at, pick)));
    let columns = columns.filter(|(_, values)| values.len() * 50 > lines.len());
    columns.map(|(at, values)| (at, values.iter().sum::<f64>() / lines.len() as f64)).collect()
}

/// Whether a column is the size of the response plus headers and TLS records.
fn tracks_size(lines: &[&Timing], at: usize) -> bool {
    let tracking = lines.iter().filter(|line| {
        let size = if let Column::Integer(size) = line.columns[0] { size } else { 0.0 };
        matches!(line.columns[at], Column::Integer(value) if value >= size && value <= size * 1.03 + 1_500.0)
    });
    // Require only a majority of lines to match: the first response on a TLS connection also includes the handshake.
    tracking.count() * 2 > lines.len()
}

/// Whether the values grow through the file, as the number of a connection or request does.
fn is_serial_number(values: &[f64]) -> bool {
    let lag = values.len() / 4;
    lag >= 5 && values.iter().zip(&values[lag..]).filter(|(early, late)| late > early).count() * 100 > lag * 3 * 97
}

/// Whether the values look like durations in microseconds: too large and varied to be request sizes, ports or process
/// IDs. The median must be at least 2,000.
fn is_like_micros(values: &[f64]) -> bool {
    let mut values = sorted(values.to_vec());
    let count = values.len();
    let [least, low, median, high, most] = [0.0, 0.1, 0.5, 0.9, 1.0].map(|share| quantile(&values, share));
    let is_round = median >= 1e4 && values.iter().all(|value| value % 1e3 == 0.0);
    let is_client_port = least >= 32_768.0 && most <= 65_535.0;
    values.dedup();
    let is_varied = values.len() >= (count / 2).min(200) && (median >= 1e4 || high >= 1.5 * low);
    is_round || (median >= 2e3 && is_varied && !is_client_port)
}

fn sorted(mut values: Vec<f64>) -> Vec<f64> {
    values.order_by(f64::total_cmp);
    values
}

/// A quantile of ascending values; 0 if there are none.
pub(super) fn quantile(values: &[f64], share: f64) -> f64 {
    sim_core::stats::observed_quantile(values, share).unwrap_or(0.0)
}
