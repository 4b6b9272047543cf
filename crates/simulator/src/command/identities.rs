//! Identities of the agents in a run. They come from a file, or from a new enrollment.

use std::path::Path;
use std::time::Instant;

use anyhow::{Context, ensure};
use futures_util::StreamExt;
use muster_cli::input::text_file;
use muster_cli::private_files::write_private;
use muster_wazuh::v4::ClientKeyLine;
use tokio::time::interval;

use super::Interrupt;
use super::args::SimulateArgs;
use super::progress::{DISPLAY_INTERVAL, Report};
use crate::enroll::Enroller;

/// Reads the identities from the file, or enrolls new agents. Returns `None` if the user interrupts the enrollment.
pub(crate) async fn identities(
    args: &SimulateArgs,
    enroller: Option<&Enroller>,
    report: &mut Report,
    interrupt: &mut Interrupt,
) -> anyhow::Result<Option<Vec<ClientKeyLine>>> {
    if let Some(file) = args.keys.as_deref().filter(|file| file.exists()) {
        return read_keys(file, args.agents).map(Some);
    }
    let enroller = enroller.context("--nodes requires --enroll, because there are no identities yet")?;
    let prefix = args.name.clone().unwrap_or_else(|| format!("sim-{:06x}", rand::random::<u32>() >> 8));
    let names = (1..=args.agents).map(|number| format!("{prefix}-{number:05}"));
    let began = Instant::now();
    let mut identities = Vec::with_capacity(args.agents);
    let mut results = std::pin::pin!(enroller.enroll_all(names, args.parallel));
    let mut lines = interval(DISPLAY_INTERVAL);
    lines.tick().await;
    loop {
        tokio::select! {
            result = results.next() => match result {
                Some(Ok(identity)) => identities.push(identity),
                Some(Err(error)) => {
                    report.enroll_failures += 1;
                    if report.enroll_failures == 1 {
                        eprintln!("first failed enrollment: {:#}", anyhow::Error::new(error));
                    }
                }
                None => break,
            },
            _ = lines.tick() => eprintln!("enrolled {} of {}", identities.len(), args.agents),
            () = &mut *interrupt => return Ok(None),
        }
        report.enrolled = identities.len();
        report.enroll_time = began.elapsed();
    }
    ensure!(!identities.is_empty(), "all enrollments failed");
    eprintln!("enrolled {} agents in {:.1} s", identities.len(), report.enroll_time.as_secs_f64());
    // Sort by number, because responses arrive in any order. Each agent must have the version with which it enrolled.
    identities.sort_by(|a, b| (a.name.as_str().len(), &a.name).cmp(&(b.name.as_str().len(), &b.name)));
    if let Some(file) = &args.keys {
        write_keys(file, &identities)?;
    }
    Ok(Some(identities))
}

fn read_keys(file: &Path, agents: usize) -> anyhow::Result<Vec<ClientKeyLine>> {
    let text = text_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
    let lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with(['#', ' ']));
    let identities: Vec<ClientKeyLine> = lines
        .take(agents)
        .map(|line| line.parse().with_context(|| format!("in {}: {line:?}", file.display())))
        .collect::<anyhow::Result<_>>()?;
    ensure!(
        identities.len() == agents,
        "{} contains {} identities, but --agents is {agents}",
        file.display(),
        identities.len()
    );
    Ok(identities)
}

fn write_keys(file: &Path, identities: &[ClientKeyLine]) -> anyhow::Result<()> {
    let text: String = identities.iter().map(|identity| format!("{identity}\n")).collect();
    write_private(file, text.as_bytes()).with_context(|| format!("cannot write {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identities_round_trip_through_a_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("sim.keys");
        let identities: Vec<ClientKeyLine> = vec!["001 a1 any k1".parse().unwrap(), "002 a2 any k2".parse().unwrap()];
        write_keys(&file, &identities).unwrap();
        assert_eq!(read_keys(&file, 2).unwrap(), identities);
        assert_eq!(read_keys(&file, 1).unwrap(), identities[..1]);
        assert!(read_keys(&file, 3).unwrap_err().to_string().contains("contains 2 identities"));
    }
}
