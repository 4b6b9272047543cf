//! Draws the main job as SVG: the progress of the restart, and the response times beside those of Wazuh.

use std::fmt::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::requests::{REQUESTS, ResponseTimes};
use super::{Measurement, timers, timers_with_failover};

/// Size of a plot, and the space to its left, in pixels.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 150.0;
const LEFT: f64 = 170.0;

/// From the palette of Okabe and Ito, which suits colour-blind readers.
const MUSTER: &str = "#0072b2";
const WAZUH: &str = "#d55e00";

/// Labels of the logarithmic axis. The first one is at 0.1 ms.
const DECADES: [&str; 7] = ["0.1 ms", "1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"];

/// Distance between two labels of the time axis, in seconds.
const STEP: usize = 30;

/// Writes the chart, and returns its path.
pub(super) fn write(agents: usize, own: &Measurement, wazuh: &ResponseTimes) -> anyhow::Result<PathBuf> {
    let (width, height) = (LEFT + WIDTH + 30.0, HEIGHT * 2.0 + 135.0);
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}"
font-family="sans-serif" font-size="12"><rect width="100%" height="100%" fill="white"/>
<g transform="translate({LEFT} 35)">
"#
    );
    progress(&mut svg, agents, &own.progress.confirmed)?;
    writeln!(svg, r#"</g><g transform="translate({LEFT} {})">"#, HEIGHT + 105.0)?;
    responses(&mut svg, &own.responses, wazuh)?;
    writeln!(svg, "</g></svg>")?;
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target");
    std::fs::create_dir_all(&directory)?;
    let path = directory.canonicalize()?.join("performance.svg");
    std::fs::write(&path, svg)?;
    Ok(path)
}

fn progress(svg: &mut String, agents: usize, confirmed: &[(Duration, usize)]) -> fmt::Result {
    let end = confirmed.last().map_or(Duration::ZERO, |(time, _)| *time).max(timers_with_failover());
    let end = (end.as_secs() as usize + 1).next_multiple_of(STEP);
    let x = |time: Duration| (time.as_secs_f64() / end as f64 * WIDTH).round();
    let y = |share: f64| (HEIGHT * (1.0 - share)).round();
    let title = format!("Confirmed restarts of {agents} simulated agents, while agents move and the leader is killed");
    writeln!(svg, r#"<text y="-15" font-weight="bold">{title}</text>"#)?;
    for share in [0.0, 0.5, 1.0] {
        writeln!(svg, r#"<path d="M0 {}h{WIDTH}" stroke="lightgray"/>"#, y(share))?;
        writeln!(svg, r#"<text x="-6" y="{}" text-anchor="end">{} %</text>"#, y(share) + 4.0, share * 100.0)?;
    }
    for seconds in (0..=end).step_by(STEP) {
        let x = x(Duration::from_secs(seconds as u64));
        writeln!(svg, r#"<text x="{x}" y="{}" text-anchor="middle">{seconds} s</text>"#, HEIGHT + 18.0)?;
    }
    for (time, whose) in [(timers(), "of an agent"), (timers_with_failover(), "of an agent of the killed node")] {
        writeln!(svg, r#"<path d="M{} 0v{HEIGHT}" stroke="gray" stroke-dasharray="2 3"/>"#, x(time))?;
        writeln!(svg, r#"<text x="{}" y="{}" fill="gray">own timers {whose}</text>"#, x(time) + 15.0, HEIGHT - 8.0)?;
    }
    let point = |(time, count): &(Duration, usize)| (x(*time), y(*count as f64 / agents as f64));
    let mut points: Vec<_> = confirmed.iter().map(point).collect();
    points.dedup();
    let line: String = points.iter().map(|(x, y)| format!("L{x} {y}")).collect();
    writeln!(svg, r#"<path d="M0 {HEIGHT}{line}" fill="none" stroke="{MUSTER}" stroke-width="2"/>"#)
}

fn responses(svg: &mut String, own: &ResponseTimes, wazuh: &ResponseTimes) -> fmt::Result {
    let decade = WIDTH / (DECADES.len() - 1) as f64;
    writeln!(svg, r#"<text y="-15" font-weight="bold">Time until the response, on a logarithmic scale</text>"#)?;
    for (number, label) in DECADES.into_iter().enumerate() {
        let x = number as f64 * decade;
        writeln!(svg, r#"<path d="M{x} 0v{HEIGHT}" stroke="lightgray"/>"#)?;
        writeln!(svg, r#"<text x="{x}" y="{}" text-anchor="middle">{label}</text>"#, HEIGHT + 18.0)?;
    }
    for (index, (request, _)) in REQUESTS.into_iter().enumerate() {
        let top = index as f64 * HEIGHT / REQUESTS.len() as f64 + 6.0;
        writeln!(svg, r#"<text x="-6" y="{}" text-anchor="end">{request}</text>"#, top + 23.0)?;
        for (name, time, colour, top) in
            [("muster", own[index], MUSTER, top), ("Wazuh", wazuh[index], WAZUH, top + 20.0)]
        {
            let length = ((time.as_secs_f64() * 1e4).log10() * decade).clamp(0.0, WIDTH).round();
            writeln!(svg, r#"<rect y="{top}" width="{length}" height="18" fill="{colour}"/>"#)?;
            writeln!(svg, r#"<text x="4" y="{}" fill="white">{name}: {time:.1?}</text>"#, top + 13.0)?;
        }
    }
    Ok(())
}
