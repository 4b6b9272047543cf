//! Draws the samples as SVG: one chart for each measure, on a common time axis.

use std::fmt::{self, Write};
use std::time::Duration;

use super::progress::Progress;
use super::series::{INTERVAL, Series};

/// Size of the plot of one chart, and the space to its left and above it, in pixels.
const WIDTH: f64 = 720.0;
const HEIGHT: f64 = 100.0;
const LEFT: f64 = 55.0;
const ABOVE: f64 = 40.0;

/// From the palette of Okabe and Ito, which suits colour-blind readers.
const COLOURS: [&str; 4] = ["#0072b2", "#d55e00", "#009e73", "#000"];

const CAPTION: &str =
    "Minutes. Dotted lines mark faults, and the shaded half is judged. The highest peaks are cut off.";

/// Returns the picture. Each item of `measures` has the lines of one chart.
pub(super) fn draw(measures: &[&[Series]], progress: &Progress) -> Result<String, fmt::Error> {
    let bottom = measures.len() as f64 * (ABOVE + HEIGHT);
    let (width, height) = (LEFT + WIDTH + 25.0, bottom + 50.0);
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"
font-family="sans-serif" font-size="12"><rect width="100%" height="100%" fill="white"/>"#
    );
    for (row, lines) in measures.iter().enumerate() {
        writeln!(svg, r#"<g transform="translate({LEFT} {})">"#, ABOVE + row as f64 * (ABOVE + HEIGHT))?;
        chart(&mut svg, lines, progress)?;
        writeln!(svg, "</g>")?;
    }
    writeln!(svg, r#"<g transform="translate({LEFT} {bottom})" text-anchor="middle">"#)?;
    for share in [0.0, 0.25, 0.5, 0.75, 1.0] {
        writeln!(
            svg,
            r#"<text x="{}" y="18">{}</text>"#,
            WIDTH * share,
            progress.duration.as_secs_f64() / 60.0 * share
        )?;
    }
    writeln!(svg, r#"<text x="{}" y="38">{CAPTION}</text></g></svg>"#, WIDTH / 2.0)?;
    Ok(svg)
}

fn chart(svg: &mut String, lines: &[Series], progress: &Progress) -> fmt::Result {
    let top = top_of_axis(lines);
    let x = |time: Duration| (time.div_duration_f64(progress.duration) * WIDTH).round();
    let y = |value: f64| HEIGHT * (1.0 - (value / top).clamp(0.0, 1.0));
    writeln!(svg, r#"<text y="-10" font-weight="bold">{}</text>"#, lines[0].measure)?;
    writeln!(svg, r#"<rect x="{0}" width="{0}" height="{HEIGHT}" fill="whitesmoke"/>"#, WIDTH / 2.0)?;
    for value in [0.0, top / 2.0, top] {
        writeln!(svg, r#"<path d="M0 {}h{WIDTH}" stroke="lightgray"/>"#, y(value))?;
        writeln!(svg, r#"<text x="-6" y="{}" text-anchor="end">{value}</text>"#, y(value) + 4.0)?;
    }
    let faults: Vec<String> = progress.faults().into_iter().map(|time| format!("M{} 0v{HEIGHT}", x(time))).collect();
    writeln!(svg, r#"<path d="{}" stroke="darkgray" stroke-dasharray="1 3"/>"#, faults.concat())?;
    for (number, (line, colour)) in lines.iter().zip(COLOURS).enumerate() {
        let legend = WIDTH - 60.0 * (lines.len() - number - 1) as f64;
        writeln!(svg, r#"<text x="{legend}" y="-10" text-anchor="end" fill="{colour}">{}</text>"#, line.subject)?;
        write!(svg, r#"<path fill="none" stroke="{colour}" stroke-linejoin="round" d=""#)?;
        let mut command = 'M';
        for (count, sample) in (1..).zip(&line.samples) {
            if let Some(value) = sample {
                write!(svg, "{command}{} {:.1}", x(INTERVAL * count), y(*value))?;
            }
            command = if sample.is_some() { 'L' } else { 'M' };
        }
        writeln!(svg, r#""/>"#)?;
    }
    Ok(())
}

/// Returns a round number above most values. The peaks of faults would flatten everything else.
fn top_of_axis(lines: &[Series]) -> f64 {
    let mut values: Vec<f64> = lines.iter().flat_map(|line| line.samples.iter().flatten().copied()).collect();
    values.sort_by(f64::total_cmp);
    let high = values.get(values.len() * 9 / 10).map_or(1.0, |value| (value * 1.2).max(1.0));
    let step = 10_f64.powf(high.log10().floor());
    (high / step).ceil() * step
}
