//! Line plots of durations as SVG, with a logarithmic axis.

use std::fmt::Write;

/// The size of the image and its margins, in SVG units.
const WIDTH: f64 = 860.0;
const HEIGHT: f64 = 320.0;
const LEFT: f64 = 70.0;
const RIGHT: f64 = 20.0;
const TOP: f64 = 30.0;
const BOTTOM: f64 = 45.0;

/// A plotted line, with its name for the legend. The second coordinate is in milliseconds.
pub(super) struct Series {
    pub(super) name: &'static str,
    pub(super) points: Vec<(f64, f64)>,
}

/// The horizontal axis, from zero to `end`, with the positions and texts of its ticks.
pub(super) struct HorizontalAxis {
    pub(super) title: &'static str,
    pub(super) end: f64,
    pub(super) ticks: Vec<(f64, String)>,
}

/// Draws the lines, with the CSS classes `c0`, `c1`, ... for their colours.
pub(super) fn plot(across: &HorizontalAxis, lines: &[Series]) -> String {
    let scale = Scale::new(across.end, lines);
    let mut out = format!(r#"<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img">"#);
    out += &grid(across, &scale);
    for (number, line) in lines.iter().enumerate() {
        out += &legend(number, line.name);
        out += &polyline(number, line, &scale);
    }
    out + "</svg>"
}

/// Draws a dot for each point, and a line through the highest dots from left to right. Dashed lines
/// mark the `limit` and, if there is one, the position `found`.
pub(super) fn scatter(
    across: &HorizontalAxis,
    dots: &[Series],
    limit: f64,
    found: Option<f64>,
) -> String {
    let limit_line = Series { name: "limit", points: vec![(0.0, limit), (across.end, limit)] };
    let scale = Scale::new(across.end, dots.iter().chain([&limit_line]));
    let mut out = format!(r#"<svg viewBox="0 0 {WIDTH} {HEIGHT}" role="img">"#);
    out += &grid(across, &scale);
    for (number, series) in dots.iter().enumerate() {
        out += &legend(number, series.name);
        out += &polyline(number, &highest(series), &scale);
        out.extend(series.points.iter().map(|(across, time)| {
            let (x, y) = (scale.x(*across), scale.y(*time));
            format!(r#"<circle class="dot c{number}" cx="{x:.1}" cy="{y:.1}" r="3"/>"#)
        }));
    }
    out += r#"<g stroke-dasharray="6 4">"#;
    out += &legend(dots.len(), if found.is_some() { "limit, and rate found" } else { "limit" });
    out += &polyline(dots.len(), &limit_line, &scale);
    if let Some(x) = found.map(|across| scale.x(across)) {
        let (number, bottom) = (dots.len(), HEIGHT - BOTTOM);
        out += &format!(r#"<path class="line c{number}" d="M{x:.1} {TOP}V{bottom}"/>"#);
    }
    out + "</g></svg>"
}

/// Returns the highest point at each horizontal position, from left to right.
fn highest(series: &Series) -> Series {
    let mut points = series.points.clone();
    points.sort_by(|a, b| a.0.total_cmp(&b.0).then(b.1.total_cmp(&a.1)));
    points.dedup_by_key(|point| point.0);
    Series { name: series.name, points }
}

/// Maps values to positions in the image.
struct Scale {
    end: f64,
    /// The limits of the vertical axis, as powers of ten of a millisecond.
    lowest: i32,
    highest: i32,
}

impl Scale {
    fn new<'a>(end: f64, lines: impl IntoIterator<Item = &'a Series>) -> Self {
        let times = lines.into_iter().flat_map(|line| &line.points).map(|point| point.1);
        let (low, high) = times.fold((1.0_f64, 1.0_f64), |(low, high), time| {
            (low.min(time.max(MILLISECONDS_MIN)), high.max(time))
        });
        let (lowest, highest) = (low.log10().floor() as i32, high.log10().ceil() as i32);
        Self { end: end.max(f64::MIN_POSITIVE), lowest, highest: highest.max(lowest + 1) }
    }

    fn x(&self, across: f64) -> f64 {
        LEFT + (WIDTH - LEFT - RIGHT) * across / self.end
    }

    fn y(&self, milliseconds: f64) -> f64 {
        let (lowest, highest) = (f64::from(self.lowest), f64::from(self.highest));
        let share = (milliseconds.max(MILLISECONDS_MIN).log10() - lowest) / (highest - lowest);
        HEIGHT - BOTTOM - (HEIGHT - TOP - BOTTOM) * share
    }
}

/// The smallest plotted value, since zero has no logarithm. Measured latencies are longer.
const MILLISECONDS_MIN: f64 = 0.01;

fn grid(across: &HorizontalAxis, scale: &Scale) -> String {
    let mut out = String::new();
    let (right, bottom) = (WIDTH - RIGHT, HEIGHT - BOTTOM);
    for power in scale.lowest..=scale.highest {
        let y = scale.y(10f64.powi(power));
        let text = milliseconds(power);
        write!(
            out,
            r#"<path class="grid" d="M{LEFT} {y:.1}H{right}"/><text x="{:.1}" y="{:.1}" text-anchor="end">{text}</text>"#,
            LEFT - 8.0,
            y + 4.0
        )
        .expect("writing cannot fail");
    }
    for (at, text) in &across.ticks {
        let x = scale.x(*at);
        write!(
            out,
            r#"<path class="grid" d="M{x:.1} {TOP}V{bottom}"/><text x="{x:.1}" y="{:.1}" text-anchor="middle">{text}</text>"#,
            bottom + 18.0
        )
        .expect("writing cannot fail");
    }
    let (middle, title) = ((LEFT + right) / 2.0, across.title);
    out + &format!(r#"<text x="{middle}" y="{}" text-anchor="middle">{title}</text>"#, HEIGHT - 6.0)
}

fn milliseconds(power: i32) -> String {
    match power {
        3.. => format!("{} s", 10_i64.pow(power.unsigned_abs() - 3)),
        0..3 => format!("{} ms", 10_i64.pow(power.unsigned_abs())),
        _ => format!("{} µs", 10_i64.pow((power + 3).max(0).unsigned_abs())),
    }
}

fn legend(number: usize, name: &str) -> String {
    let x = LEFT + 200.0 * number as f64;
    let (end, text) = (x + 22.0, x + 28.0);
    format!(
        r#"<path class="line c{number}" d="M{x} 12H{end}"/><text x="{text}" y="16">{name}</text>"#
    )
}

fn polyline(number: usize, line: &Series, scale: &Scale) -> String {
    let point =
        |(across, time): &(f64, f64)| format!("{:.1},{:.1}", scale.x(*across), scale.y(*time));
    let points = line.points.iter().map(point).collect::<Vec<_>>().join(" ");
    format!(r#"<polyline class="line c{number}" points="{points}"/>"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_point_lies_within_the_picture() {
        let points = vec![(0.0, 0.0), (5.0, 0.3), (10.0, 7_000.0)];
        let scale = Scale::new(10.0, &[Series { name: "a", points: points.clone() }]);
        for (across, time) in points {
            let (x, y) = (scale.x(across), scale.y(time));
            assert!((LEFT..=WIDTH - RIGHT).contains(&x), "{x}");
            assert!((TOP..=HEIGHT - BOTTOM).contains(&y), "{y}");
        }
    }

    #[test]
    fn powers_of_ten_have_their_units() {
        assert_eq!(
            [-2, -1, 0, 2, 3, 4].map(milliseconds),
            ["10 µs", "100 µs", "1 ms", "100 ms", "1 s", "10 s"]
        );
    }
}
