//! The download of `muster snapshot save`. The program verifies the file, because that needs the snapshot format.

use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use muster_api::cluster::GetSnapshot;

use crate::client::ClusterArgs;

/// Interval for printing the progress.
const DISPLAY_INTERVAL: Duration = Duration::from_secs(2);

/// Writes the state of a cluster to `file`, and prints the progress. `path` names the file in errors.
///
/// # Errors
/// Fails if the cluster is unreachable or refuses the request, or if the file cannot be written.
pub async fn download(cluster: &ClusterArgs, file: &mut impl Write, path: &Path) -> anyhow::Result<()> {
    let mut client = cluster.log_in().await?;
    let (mut bytes, mut shown) = (0, Instant::now());
    let write = |part: &[u8]| {
        bytes += part.len();
        if shown.elapsed() >= DISPLAY_INTERVAL {
            eprintln!("{}", progress(bytes));
            shown = Instant::now();
        }
        file.write_all(part).with_context(|| format!("cannot write {}", path.display()))
    };
    client.download(GetSnapshot::request(), write).await?;
    Ok(())
}

/// Returns a line of progress, in a unit in which the number is not zero. In a log, it must not look like the result.
fn progress(bytes: usize) -> String {
    let size = match bytes {
        ..1_000 => format!("{bytes} bytes"),
        1_000..1_000_000 => format!("{} kB", bytes / 1_000),
        _ => format!("{:.1} MB", bytes as f64 / 1e6),
    };
    format!("downloading: {size} so far")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_snapshot_has_a_size() {
        let expected = ["512 bytes", "32 kB", "2.5 MB"].map(|size| format!("downloading: {size} so far"));
        assert_eq!([512, 32_400, 2_460_000].map(progress), expected);
    }
}
