//! Stores the datagrams of GlusterFS as an agent on its server does.

use std::borrow::Cow;

use anyhow::Result;
use tidings_encoding::{DEFAULT_NAMESPACE, NewEvent, Payload};
use tidings_gluster::GlusterEvent;
use tidings_kubernetes_follower::Effect;

use crate::timeline::Timeline;

pub fn receive(
    server: &str,
    server_id: &str,
    datagram: &str,
    timeline: &mut Timeline,
) -> Result<()> {
    let event = GlusterEvent::from_datagram(datagram.as_bytes())?;
    let filter_keys: Vec<_> = event.filter_keys().collect();
    let event = NewEvent {
        topic: event.topic().into(),
        r#type: event.name().into(),
        key: event.key(),
        namespace: DEFAULT_NAMESPACE.into(),
        filter_keys: (!filter_keys.is_empty()).then_some(filter_keys),
        id: None,
        time: None,
        node: Some(server.into()),
        source: Some("gluster".into()),
        report_key: event.report_key().map(Cow::from),
        payload: Payload::from(event.payload(server_id)),
    };
    timeline.store(&event, Effect::Publish)
}
