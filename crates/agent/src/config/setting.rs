//! Finds settings in the table of sections.

use tidings_settings::Setting;

use crate::config::sections::SECTIONS;

/// All settings, in the order of the reference page.
pub(crate) fn settings() -> impl Iterator<Item = &'static Setting> {
    SECTIONS.iter().flat_map(|section| section.settings)
}

/// The setting with this name.
pub(crate) fn setting(name: &str) -> Option<&'static Setting> {
    settings().find(|setting| setting.name == name)
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use tidings_settings::RawValue;

    use super::*;
    use crate::config::sections::Config;

    #[test]
    fn setting_names_and_variables_are_unique() {
        let mut names: Vec<String> = settings().map(|setting| setting.name.to_owned()).collect();
        names.extend(settings().map(Setting::variable));
        let count = names.len();
        names.sort();
        names.dedup();
        assert_eq!(names.len(), count);
        for section in SECTIONS {
            for setting in section.settings {
                assert_eq!(setting.name, format!("{}.{}", section.name, setting.key()));
            }
        }
    }

    #[test]
    fn written_value_parses_to_the_same_value() {
        let defaults = Config::default();
        for setting in settings() {
            let written = setting.to_toml(&defaults);
            let table: toml::Table = format!("it = {written}").parse().expect("TOML");
            let raw = match &table["it"] {
                toml::Value::String(text) => RawValue::Text(text.clone()),
                toml::Value::Integer(number) => RawValue::Number(number.to_string()),
                toml::Value::Array(texts) => RawValue::Texts(
                    texts
                        .iter()
                        .map(|text| text.as_str().expect("a text").to_owned())
                        .collect(),
                ),
                toml::Value::Boolean(switch) => RawValue::Boolean(*switch),
                other => panic!("{} is written as {other}", setting.name),
            };
            let mut parsed = Config::default();
            setting.parse(&mut parsed, &raw).expect(setting.name);
            assert_eq!(parsed, defaults, "{}", setting.name);
        }
    }

    #[test]
    fn values_outside_the_range_are_rejected() {
        // (setting, accepted, rejected), at the lower and the upper limit
        for (name, accepted, rejected) in [
            ("http.connections_max", "1", "0"),
            ("http.connections_max", "1000000", "1000001"),
            ("http.header_timeout", "1s", "999ms"),
            ("http.header_timeout", "5m", "301s"),
            ("limits.event_bytes", "1KiB", "1023B"),
            ("limits.event_bytes", "64MiB", "65MiB"),
            ("limits.payload_depth", "120", "121"),
            ("limits.id_bytes", "26", "25"),
            ("retention.age", "1m", "59s"),
            ("retention.age", "36500d", "36501d"),
            ("retention.bytes", "1MiB", "1048575"),
            ("retention.frames", "1", "0"),
            ("stream.backlog_frames", "0", "1000001"),
            ("store.segment_bytes", "2GiB", "2049MiB"),
        ] {
            let setting = setting(name).expect(name);
            let mut config = Config::default();
            let mut parse =
                |text: &str| setting.parse(&mut config, &RawValue::Untyped(text.to_owned()));
            parse(accepted).expect(name);
            let problem = parse(rejected).expect_err(name);
            assert!(
                problem.starts_with(name) && problem.contains("; it must be between "),
                "{problem}"
            );
        }
    }

    #[test]
    fn errors_name_the_problem_and_the_expected_value() {
        let text = |text: &str| RawValue::Text(text.to_owned());
        for (name, raw, sentence) in [
            (
                "http.insecure",
                text("true"),
                "http.insecure is \"true\"; it must be true or false, without quotes",
            ),
            (
                "http.connections_max",
                text("5"),
                "http.connections_max is \"5\"; it must be a number, without quotes",
            ),
            (
                "http.connections_max",
                RawValue::Number("-5".to_owned()),
                "http.connections_max is -5; it must be a whole number, 0 or more",
            ),
            (
                "stream.heartbeat",
                RawValue::Number("30".to_owned()),
                "stream.heartbeat is 30, which has no unit: write \"30s\" for seconds or \"30ms\" for milliseconds",
            ),
            (
                "stream.heartbeat",
                text("2h"),
                "stream.heartbeat is \"2h\"; it must be between \"100ms\" and \"1h\"",
            ),
            (
                "broker.ring_bytes",
                text("64MB"),
                "broker.ring_bytes is invalid: \"64MB\" is not a size: write \"64MiB\"",
            ),
            (
                "log.level",
                text("loud"),
                "log.level is \"loud\"; it must be \"error\", \"warn\", \"info\", \"debug\" or \"trace\"",
            ),
            (
                "http.address",
                text(":7480"),
                "http.address is \":7480\"; it must be an IP address and a port, such as \"127.0.0.1:7480\" or \"[::1]:7480\"",
            ),
            (
                "node.name",
                text("a b"),
                "node.name is \"a b\", which contains ' '; it must be 1 to 128 characters of A-Z a-z 0-9 . _ -",
            ),
            (
                "node.data_dir",
                text(""),
                "node.data_dir is empty; it must be the path of a directory, such as \"/var/lib/tidings\"",
            ),
            (
                "http.token_file",
                RawValue::Other("an array"),
                "http.token_file is an array; it must be the path of a file, such as \"/etc/tidings/token\"",
            ),
        ] {
            let setting = setting(name).expect(name);
            let problem = setting.parse(&mut Config::default(), &raw);
            assert_eq!(problem.expect_err(name), sentence);
        }
    }

    #[test]
    fn host_names_are_separated_by_spaces_or_commas() {
        let mut config = Config::default();
        let setting = setting("http.host_names").expect("a setting");
        let mut parse = |text: &str| {
            let parsed = setting.parse(&mut config, &RawValue::Untyped(text.to_owned()));
            parsed.map(|()| (config.http.host_names.clone(), setting.to_toml(&config)))
        };
        let (names, written) = parse("tidings,  Tidings.Example").expect("valid");
        assert_eq!(names, ["tidings", "tidings.example"]);
        assert_eq!(written, "\"tidings tidings.example\"");
        assert_eq!(parse("").expect("valid").0, Vec::<String>::new());
        let problem = parse("tidings:7480").expect_err("a port");
        assert!(problem.contains("without a port"), "{problem}");
    }

    #[test]
    fn servers_are_hosts_with_ports() {
        let mut config = Config::default();
        let setting = setting("peers.join").expect("a setting");
        let mut parse = |raw: RawValue| {
            let parsed = setting.parse(&mut config, &raw);
            parsed.map(|()| (config.peers.join.clone(), setting.to_toml(&config)))
        };
        let texts = |all: &[&str]| RawValue::Texts(all.iter().map(ToString::to_string).collect());
        let (join, written) = parse(texts(&["a:7481", "[::1]:7481"])).expect("valid");
        assert_eq!(join, ["a:7481", "[::1]:7481"]);
        assert_eq!(written, "[\"a:7481\", \"[::1]:7481\"]");
        let words = RawValue::Untyped("a.b:1, 192.0.2.1:2  c-d:3".to_owned());
        assert_eq!(
            parse(words).expect("valid").0,
            ["a.b:1", "192.0.2.1:2", "c-d:3"]
        );
        assert_eq!(parse(texts(&[])).expect("valid").1, "[]");
        for invalid in [
            "a",
            "a:",
            ":1",
            "a:70000",
            "a:+1",
            "::1:7481",
            "[a]:1",
            "a b:1",
            "http://a:1",
        ] {
            let problem = parse(texts(&[invalid])).expect_err(invalid);
            assert!(problem.contains("hosts with their ports"), "{problem}");
        }
        assert!(parse(RawValue::Number("1".to_owned())).is_err());
        assert!(parse(texts(&["a:1"; 65])).is_err());
    }

    #[test]
    fn servers_of_a_relay_can_have_a_scheme() {
        let mut config = Config::default();
        let setting = setting("relay.servers").expect("a setting");
        let mut parse = |text: &str| {
            let parsed = setting.parse(&mut config, &RawValue::Untyped(text.to_owned()));
            parsed.map(|()| config.relay.servers.clone())
        };
        let all = ["https://a:7480", "http://[::1]:7480", "192.0.2.1:7480"];
        assert_eq!(parse(&all.join(" ")).expect("valid"), all);
        for invalid in [
            "ftp://a:1",
            "https://a",
            "https://a:1/path",
            "https://u@a:1",
        ] {
            let problem = parse(invalid).expect_err(invalid);
            assert!(
                problem.contains("https://server-1.example:7480"),
                "{problem}"
            );
        }
    }

    #[test]
    fn localhost_is_an_address() {
        let mut config = Config::default();
        let setting = setting("http.address").expect("a setting");
        let raw = RawValue::Untyped("localhost:0".to_owned());
        setting.parse(&mut config, &raw).expect("valid");
        assert_eq!(config.http.address, SocketAddr::from(([127, 0, 0, 1], 0)));
    }
}
