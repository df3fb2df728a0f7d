//! Text files as editors, shells of Windows and web pages leave them.

use serde_json::Value;

use crate::files::folder::Folder;
use crate::real_agent::Agent;

/// Ways to save a text, in which `~` stands for a space between its parts.
const FORMS: [fn(&str) -> Vec<u8>; 3] = [
    |text| windows(text).into_bytes(),
    |text| {
        windows(text)
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect()
    },
    |text| text.replace('~', "\u{a0}").into_bytes(),
];

fn windows(text: &str) -> String {
    format!("\u{feff}{}", text.replace('~', " ").replace('\n', "\r\n"))
}

const EVENT: &str = "{\"Topic\":~\"A\",\"Type\":\"B\",\"Payload\":{\"Name\":\"Zoë\u{a0}🎉\"}}";

/// The forms are byte order marks, UTF-16, CRLF and no-break spaces.
#[test]
#[ignore = "not quick"]
fn agent_reads_its_files_in_every_form() {
    for form in FORMS {
        let folder = Folder::new();
        let write = |name: &str, text: &str| {
            folder.write(name, form(&text.replace("$/", &folder.path(""))))
        };
        folder.self_signed("own");
        for name in ["own.pem", "own.key"] {
            write(name, &folder.read(name).replace(' ', "~"));
        }
        write("token", "0123456789abcdef~\n");
        folder.write("plain-token", "0123456789abcdef");
        write("rpc", "~sesame\n");
        write("keyring", "[\n~\"MDEyMzQ1Njc4OWFiY2RlZg==\"\n]\n");
        write("tags", "{\"rack\":~\"r7\"}\n");
        write(
            "serf.json",
            "{\n~\"keyring_file\":~\"$/keyring\",\"tags_file\":\"$/tags\"\n}\n",
        );
        let config = write(
            "agent.toml",
            "[http]\ntoken_file~=~'$/token'\ntls_cert = '$/own.pem'\ntls_key = '$/own.key'\n\
             [serf]\nconfig_file = '$/serf.json'\nrpc_auth_file = '$/rpc'\n",
        );
        let any = "127.0.0.1:0";
        let flags = [
            "--config",
            &config,
            "--http",
            any,
            "--gossip",
            any,
            "--serf-rpc",
            any,
        ];
        let agent = Agent::spawn(folder.path("data").as_ref(), &flags).unwrap();
        let status = format!("status --addr https://{} --ca-cert own.pem", agent.address);
        folder.run_until_ok(&format!("{status} --token-file plain-token"));
        folder.run(&format!("{status} --token-file token")).unwrap();
        let rpc = agent.listen_address("serf_rpc");
        let members = folder.run(&format!("members --rpc-addr {rpc} --rpc-auth-file rpc"));
        assert!(members.unwrap().contains("rack=r7"));
        folder
            .run(&format!("members --rpc-addr {rpc} --rpc-auth sesame"))
            .unwrap();
    }
}

#[test]
#[ignore = "not quick"]
fn command_line_reads_its_files_in_every_form() {
    let folder = Folder::new();
    folder.write("token", "0123456789abcdef");
    let agent = folder.agent("agent", "[http]\ntoken_file = '$/token'", &[]);
    let at = format!("--addr {} --token-file token", agent.address);
    let run = |line: &str| folder.run(&format!("{line} {at}")).unwrap();
    folder.run_until_ok(&format!("status {at}"));
    for (number, form) in FORMS.into_iter().enumerate() {
        let run_with = |line: &str, text: &str| {
            folder.write("file", form(text));
            run(line)
        };
        let policy = "[[rules]]\nnamespace~=~\"team-a\"\n~permissions = [\"read\"]\n";
        run_with(&format!("policy put p{number} file"), policy);
        assert!(run(&format!("policy get p{number}")).contains("team-a"));
        run_with(
            "catalog register C D @file",
            "{\n~\"type\":~\"object\"\n}\n",
        );
        run_with(
            "publish A B --payload @file",
            "{\"Name\":~\"Zoë\u{a0}🎉\"}\n",
        );
        for events in [
            format!("{EVENT}\n~\n{EVENT}\n"),
            format!("[\n~{EVENT},\n~{EVENT}\n]\n"),
            format!("{{}}\n{}\n{{}}\n{EVENT}\n", EVENT.replace(',', ",\n~")),
        ] {
            let report = run_with("publish --ndjson file", &events);
            assert!(
                report.starts_with("2 transactions published, at"),
                "{report}"
            );
        }
    }
    let recorded = run("stream A --from beginning --count 21 --output json");
    for line in recorded.lines() {
        let frame: Value = serde_json::from_str(line).unwrap();
        assert_eq!(frame["Events"][0]["Payload"]["Name"], "Zoë\u{a0}🎉");
    }

    let markers =
        "{\"Index\":9,\"Events\":[]}\n{\"Index\":9,\"Events\":[],\"Marker\":\"SnapshotEnd\"}\n";
    folder.write("recorded", format!("{{}}\n{recorded}{{}}\n{markers}"));
    let other = folder.agent("other", "", &[]);
    let report = other.ok(&["publish", "--ndjson", &folder.path("recorded")]);
    assert!(
        report.starts_with("21 transactions published, at"),
        "{report}"
    );
}

#[test]
#[ignore = "not quick"]
fn unreadable_files_are_refused_with_the_cause() {
    let folder = Folder::new();
    let agent = folder.agent("agent", "", &[]);
    let at = format!("--addr {}", agent.address);
    for line in [
        "config check --config file".to_owned(),
        "logs status --config file".to_owned(),
        format!("policy put p file {at}"),
        format!("publish A B --payload @file {at}"),
        format!("publish --ndjson file {at}"),
        format!("status --token-file file {at}"),
    ] {
        for (content, cause) in [
            (&b"{\"Key\":\"Zo\xeb\"}\n"[..], "Windows-1252"),
            ("{“Key”:1}\n".as_bytes(), "typographic quotation mark"),
            (b"\x1f\x8b\x08\0", "gzip"),
        ] {
            folder.write("file", content);
            folder.assert_refused(&line, cause);
        }
    }
    folder.write("file", "{{\u{a0}Topic }}");
    let webhook = "webhook add http://127.0.0.1:1 --name w --topic None --template @file";
    folder.assert_refused(&format!("{webhook} {at}"), "no-break space");
    folder.write("file", "[http]\naddress = '127.0.0.1:\u{200b}7480'");
    folder.assert_refused("config check --config file", "invisible character (U+200B)");
}
