//! The demo's GlusterFS: clients mount volumes all day, a quota is crossed, and a brick crashes.

use tidings_gluster::GlusterEvent;

use super::day::{Day, HOUR, MINUTE, Micros, SECOND};
use super::step::{Action, Step};
use super::stories::stories;
use crate::random::Random;

/// The share of the day's events.
pub(super) const PERCENT: u64 = 20;
const VOLUMES: [&str; 5] = ["uploads", "reports", "exports", "backups", "thumbnails"];
const SERVERS: usize = 3;

// GlusterFS's numbers of event types.
const BRICK_DISCONNECTED: u32 = 76;
const BRICK_CONNECTED: u32 = 77;
const QUOTA_CROSSED_SOFT_LIMIT: u32 = 95;
const CLIENT_CONNECT: u32 = 97;
const CLIENT_DISCONNECT: u32 = 99;

pub(super) fn steps(day: Day, mut random: Random) -> impl Iterator<Item = Step> + Send {
    let servers: Vec<String> = (0..SERVERS).map(|_| random.uuid()).collect();
    let sent = move |time: Micros, server: usize, number: u32, body: &str| {
        let datagram = format!("{} {number} {body}", time / SECOND);
        let event = GlusterEvent::from_datagram(datagram.as_bytes());
        let event = event.expect("the demo's datagrams are valid");
        let event_type = event.event_type().expect("the catalogue has the type");
        Step {
            time,
            action: Action::Publish,
            topic: event.topic(),
            kind: &event_type.name,
            key: event.key().into_owned(),
            namespace: "default".to_owned(),
            filter_keys: event.filter_keys().map(String::from).collect(),
            source: "gluster",
            node: format!("storage-{}", server + 1),
            payload: event.payload(&servers[server]).get().to_owned(),
        }
    };
    let brick = "peer=storage-2;volume=uploads;brick=/data/bricks/uploads";
    let quota = "Usage=812.4GB;volume=backups;path=/";
    let crash = day.start + 9 * HOUR + 12 * MINUTE;
    let opening = vec![
        sent(crash, 1, BRICK_DISCONNECTED, brick),
        sent(crash + 4 * MINUTE, 1, BRICK_CONNECTED, brick),
        sent(crash + 7 * HOUR, 0, QUOTA_CROSSED_SOFT_LIMIT, quota),
    ];
    stories(day, PERCENT, opening, move |time| {
        let (volume, client, host) = (random.pick(&VOLUMES), random.uuid(), 1 + random.below(12));
        let (process, port) = (1_000 + random.below(30_000), 48_000 + random.below(1_000));
        let unmounted = time + (5 + random.below(240) as Micros) * SECOND;
        // A client connects to each brick of the replicated volume.
        let mut story = Vec::new();
        for server in 0..SERVERS {
            let body = format!(
                "client_uid=CTX_ID:{client}-GRAPH_ID:0-PID:{process}-HOST:batch-{host:02}-PC_NAME:{volume}-client-{server}-RECON_NO:-0;client_identifier=10.0.2.{host}:{port};server_identifier=10.0.3.{}:49152;brick_path=/data/bricks/{volume}",
                server + 1
            );
            let connected = format!("{body};subdir_mount=(null)");
            story.push(sent(time, server, CLIENT_CONNECT, &connected));
            story.push(sent(unmounted, server, CLIENT_DISCONNECT, &body));
        }
        story
    })
}
