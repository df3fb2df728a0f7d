//! The addresses of links to other systems.

use proptest::prelude::*;
use serde_json::{Value, json};
use tidings_encoding::FrameView;
use tidings_fixtures::{event, line_of, rules};
use tidings_rules::LinkTemplate;

/// The address of a link for an event whose payload has this `value`.
fn address(template: &str, value: &str) -> Option<String> {
    let line = line_of(&[event("T/A", json!({ "value": value }))]);
    let event = FrameView::parse(&line).unwrap().events()[0];
    rules().address(&template.parse().unwrap(), &event)
}

#[test]
fn links_have_fields_and_times_of_the_event() {
    for (template, value, expected) in [
        (
            "/${topic}/${Payload.value}?n=${node}",
            "a/b?c#d",
            Some("/T/a%2Fb%3Fc%23d?n=sender"),
        ),
        (
            "/?t=${time+90m}&u=${time+1s|ms}",
            "",
            Some("/?t=1970-01-01T01%3A30%3A00.000Z&u=1000"),
        ),
        (
            "/?t=${time+1d|ms}&u=${time+PT1S|ms}",
            "",
            Some("/?t=86400000&u=1000"),
        ),
        (
            "/?t=${time-15m}",
            "",
            Some("/?t=1969-12-31T23%3A45%3A00.000Z"),
        ),
        (
            "/#(q:'${Payload.value|rison}')",
            "it's!",
            Some("/#(q:'it%21%27s%21%21')"),
        ),
        ("/${Payload.value}/x", "..", None),
        ("/${Payload.value}", "", None),
    ] {
        let expected = expected.map(|it| format!("https://a.example{it}"));
        assert_eq!(
            address(&format!("https://a.example{template}"), value),
            expected
        );
    }
    for template in [
        "ftp://a/",
        "https://${node}/",
        "https://a.example${key}",
        "${key}",
        "https://a/${key",
        "https://a/${keys}",
        "https://a/${key|ms}",
        "https://a/${key|url}",
    ] {
        assert!(template.parse::<LinkTemplate>().is_err(), "{template}");
    }
}

#[test]
fn documented_links_keep_a_key_inside_its_string() {
    let mut event = event(
        "Allocation/A",
        json!({ "Allocation": { "JobID": "web" }, "Job": { "Namespace": "shop" } }),
    );
    event["Key"] = json!("a\"'&b");
    let line = line_of(&[event]);
    let event = FrameView::parse(&line).unwrap().events()[0];
    let templates = include_str!("../../../../../docs/guides/links.md")
        .lines()
        .filter_map(|it| it.strip_prefix("url = "));
    let addresses = templates.map(|it| {
        rules()
            .address(&it.trim_matches(['\'', '"']).parse().unwrap(), &event)
            .unwrap()
    });
    let addresses: Vec<_> = addresses.collect();
    let last_parameter = |address: &str, name| {
        let value = address
            .rsplit('&')
            .next()
            .unwrap()
            .strip_prefix(name)
            .unwrap();
        percent_encoding::percent_decode_str(value)
            .decode_utf8()
            .unwrap()
            .into_owned()
    };
    let panes: Value = serde_json::from_str(&last_parameter(&addresses[0], "panes=")).unwrap();
    assert_eq!(
        panes["a"]["queries"][0]["expr"],
        r#"{job_name="web"} | alloc_id="a\"'&b""#
    );
    assert_eq!(panes["a"]["range"]["to"], "300000");
    assert_eq!(
        last_parameter(&addresses[1], "_a="),
        r#"(query:(language:kuery,query:'nomad.alloc_id:"a\"!'&b"'))"#
    );
    assert!(addresses[3].ends_with("/ui/jobs/a%22%27%26b@shop"));
}

proptest! {
    #[test]
    fn value_stays_one_string_in_a_query_in_json_in_an_address(value in r#"[a"\\&#%+ {}\nü]{1,8}"#) {
        let address = address(r#"https://a.example/?p={"expr":"id=\"${Payload.value|json|json}\""}"#, &value).unwrap();
        let parameter = address.strip_prefix("https://a.example/?p=").unwrap();
        prop_assert!(!parameter.contains(['&', '#', '+', ' ', '"']));
        let pane: Value = serde_json::from_slice(&percent_encoding::percent_decode_str(parameter).collect::<Vec<_>>()).unwrap();
        let literal = pane["expr"].as_str().unwrap().strip_prefix("id=").unwrap();
        prop_assert_eq!(serde_json::from_str::<String>(literal).unwrap(), value);
    }
}
