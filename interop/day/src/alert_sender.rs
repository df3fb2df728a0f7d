//! A team's monitoring system, which sends alerts to the team's inbox at any agent, and repeats them.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_generator::{Detail, Fact, JOBS, Random, Team, Topic, digest, job_name};

use crate::cluster::{AGENTS, wait_for};
use crate::day::Day;

/// The model's number for the entry of a team's alert. Those of services are lower.
const ENTRY: u16 = u16::MAX;
const SUMMARY: &str = "the latency is above the objective";

/// Gives events like the alerts that the teams publish, so that the model's conditions hold for them too.
const MAPPING: &str = r#"
[[event]]
topic = "Alert"
type = "Alert{{ body.status.camel() }}"
key = "{{ body.key }}"
filter_keys = ["{{ body.job }}"]
time = "{{ body.time }}"
severity = "warning"
state = { firing = "body.status == 'firing'", since = "{{ body.since }}" }
payload = { Labels = { job = "{{ body.job }}" }, Summary = "{{ body.summary }}" }
"#;

pub struct AlertSender<'a> {
    day: &'a Day,
    team: Team,
    secret: String,
    /// Number of alerts that have fired.
    alerts: u64,
    /// The job and the notification of the alert that fires now.
    firing: Option<(u16, Value)>,
}

impl<'a> AlertSender<'a> {
    /// Adds an inbox with the team's token.
    pub fn new(day: &'a Day, team: Team) -> Result<AlertSender<'a>> {
        let namespace = team.namespace();
        let secret = format!("the-secret-of-the-inbox-of-{namespace}");
        let inbox =
            json!({"Namespace": namespace, "Mapping": MAPPING, "Secret": secret}).to_string();
        let (token, target) = (
            &day.cluster.token(team).secret,
            format!("/v1/inboxes/{namespace}"),
        );
        let added = day
            .cluster
            .send(0, token, "PUT", &target, inbox.as_bytes())?;
        ensure!(
            added.status / 100 == 2,
            "cannot add an inbox: {}",
            added.text()
        );
        Ok(AlertSender {
            day,
            team,
            secret,
            alerts: 0,
            firing: None,
        })
    }

    /// Fires an alert, or resolves the one that fires. Its repeats, also a late one, must add no event: the users would
    /// receive one that the model does not have.
    pub fn notify(&mut self, time: u32, random: &mut Random) -> Result<()> {
        let repeated = self.firing.take();
        let (job, mut body) = repeated.clone().unwrap_or_else(|| {
            self.alerts += 1;
            let job = random.skewed_below(JOBS) as u16;
            let key = format!("Slow-{:06}", self.alerts);
            (
                job,
                json!({"key": key, "job": job_name(job), "since": time, "summary": SUMMARY}),
            )
        });
        let (status, kind) = match repeated {
            None => ("firing", "AlertFiring"),
            Some(_) => ("resolved", "AlertResolved"),
        };
        (body["status"], body["time"]) = (json!(status), json!(time));
        self.deliver(&body, random)?;
        let key = body["key"].as_str().context("no key")?;
        let index = self.await_event(key, kind, random)?;
        self.deliver(&body, random)?;

        let (namespace, name) = (self.team.namespace(), job_name(job));
        let payload = format!(
            r#"{{"Labels":{{"job":"{name}"}},"Summary":"{SUMMARY}","Severity":"warning","Inbox":{{"Name":"{namespace}","State":"{status}"}}}}"#
        );
        let fact = Fact {
            publisher: self.team,
            topic: Topic::Alert,
            kind,
            job: Some(job),
            node: None,
            detail: Detail::None,
            time,
            digest: digest("Alert", namespace, key, &payload),
        };
        match repeated {
            None => self.firing = Some((job, body)),
            Some((_, late)) => self.deliver(&late, random)?,
        }
        self.day.count("inbox", 1);
        let mut model = self.day.model.write();
        model.record_entry(self.team, ENTRY, index, self.firing.is_some());
        model.record(index, &[fact])
    }

    fn deliver(&self, body: &Value, random: &mut Random) -> Result<()> {
        let target = format!("/v1/inbox/{}", self.team.namespace());
        let credential = ("Authorization", &*format!("Bearer {}", self.secret));
        let body = body.to_string();
        let response = self.day.cluster.send_with(
            random.below(AGENTS),
            credential,
            "POST",
            &target,
            body.as_bytes(),
        )?;
        ensure!(
            response.status / 100 == 2,
            "a delivery failed with {}: {}",
            response.status,
            response.text()
        );
        Ok(())
    }

    /// A delivery that an agent has spooled has no index yet, and a retried one is a duplicate.
    fn await_event(&self, key: &str, kind: &str, random: &mut Random) -> Result<u64> {
        let target = format!(
            "/v1/history?namespace={}&topic=Alert:{key}&limit=1",
            self.team.namespace()
        );
        wait_for("the event of a delivery", || {
            let page = self
                .day
                .cluster
                .get(random.below(AGENTS), self.team, &target)?
                .json()?;
            let newest = &page["Frames"][0];
            Ok(newest["Index"]
                .as_u64()
                .filter(|_| newest["Events"][0]["Type"] == kind))
        })
    }
}
