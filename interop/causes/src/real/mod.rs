//! Scores the incidents in the recordings of live clusters, which `interop/live` writes.
//!
//! | file | contents |
//! | --- | --- |
//! | `labels.json` | when tidings started, and each fault with its times |
//! | `messages.ndjson.zst` | what the cluster reported, from its own start on |
//! | `incidents.ndjson` | the events of the topic `Incident`, if an agent followed the cluster |

mod kubernetes;
mod labels;
mod nomad;
mod score;

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tidings_api_types::incidents::{Incident, OPENED};
use tidings_encoding::Timestamp;

use self::labels::{Labels, System};
use self::score::Score;
use crate::incidents::{Tracked, Version, track};
use crate::replay::Replay;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct IncidentEvent {
    time: Timestamp,
    r#type: String,
    payload: Incident,
}

/// The score of a replay, and that of the agent if one has followed the cluster.
pub fn score(folder: &Path) -> Result<Vec<Score>> {
    let read = || -> Result<Vec<Score>> {
        let labels: Labels = serde_json::from_slice(&fs::read(folder.join("labels.json"))?)?;
        ensure!(
            labels.gaps.is_empty(),
            "the recording is incomplete: {}",
            labels.gaps.join("; ")
        );
        let name = folder.file_name().unwrap_or_default().to_string_lossy();
        let mut scores = vec![Score::new(
            format!("{name}, replayed"),
            &labels,
            &replay(folder, &labels)?,
        )];
        if let Ok(file) = File::open(folder.join("incidents.ndjson")) {
            let tracked = read_incidents(BufReader::new(file))?;
            scores.push(Score::new(format!("{name}, live"), &labels, &tracked));
        }
        Ok(scores)
    };
    read().with_context(|| format!("cannot score {}", folder.display()))
}

fn replay(folder: &Path, labels: &Labels) -> Result<Tracked> {
    let file = File::open(folder.join("messages.ndjson.zst"))?;
    let text = BufReader::new(zstd::Decoder::new(file)?);
    let story = tidings_faults::Incident {
        messages: match labels.system {
            System::Kubernetes => kubernetes::messages(values(text)?, labels.started),
            System::Nomad => nomad::messages(values(text)?, labels.started, labels.ended)?,
        },
        ..tidings_faults::Incident::default()
    };
    track(&Replay::of(&story)?, labels.ended.as_unix_micros())
}

fn read_incidents(text: impl BufRead) -> Result<Tracked> {
    let mut tracked = Tracked::default();
    for event in values::<IncidentEvent>(text)? {
        tracked
            .incidents
            .entry(event.payload.id)
            .or_default()
            .push(Version {
                time: event.time.as_unix_micros(),
                is_opening: event.r#type == OPENED,
                incident: event.payload,
            });
    }
    Ok(tracked)
}

fn values<T: DeserializeOwned>(text: impl BufRead) -> Result<Vec<T>> {
    text.lines()
        .map(|line| Ok(serde_json::from_str(&line?)?))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_meets_goals(name: &str) {
        let recordings = Path::new(env!("CARGO_MANIFEST_DIR")).join("../live/recordings");
        let score = score(&recordings.join(name)).unwrap().remove(0);
        assert!(score.missed_goals().is_empty(), "{score}");
    }

    #[test]
    #[ignore = "not quick"]
    fn each_fault_of_kubernetes_has_one_incident() {
        assert_meets_goals("kubernetes-faults");
    }

    #[test]
    #[ignore = "not quick"]
    fn each_fault_of_nomad_has_one_incident() {
        assert_meets_goals("nomad-faults");
    }

    #[test]
    #[ignore = "not quick"]
    fn healthy_hour_of_kubernetes_has_no_incident() {
        assert_meets_goals("kubernetes-healthy");
    }

    #[test]
    #[ignore = "not quick"]
    fn healthy_hour_of_nomad_has_no_incident() {
        assert_meets_goals("nomad-healthy");
    }
}
