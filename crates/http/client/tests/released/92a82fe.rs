//! A program for the client of the release 92a82fe. It must compile unchanged, with the feature `without-publisher` of
//! `tidings-event`.

mod since_92a82fe;

use tidings_event::Event;

#[test]
fn event_of_92a82fe_is_matched_and_built_with_all_fields() {
    let line = r#"{"Index":7,"Topic":"Job","Type":"Done","Publisher":"ignored","Payload":null}"#;
    let Event {
        index,
        topic,
        r#type,
        key,
        namespace,
        filter_keys,
        id,
        time,
        node,
        source,
        payload,
    } = serde_json::from_str(line).unwrap();
    let event = Event {
        index,
        topic,
        r#type,
        key,
        namespace,
        filter_keys,
        id,
        time,
        node,
        source,
        payload,
    };
    assert_eq!(since_92a82fe::describe(event), "7 Job Done");
}
