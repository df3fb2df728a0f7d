//! A program for the client of the release a1f3115. It must compile unchanged.

#![allow(dead_code, reason = "the compiler checks the functions")]

mod since_92a82fe;

use std::path::PathBuf;

use serde_json::Value;
use since_92a82fe::{Outcome, fields, is_data, is_json, is_plain, is_readable};
use tidings_client::*;
use tidings_event::{Event, Index, Timestamp};

#[test]
fn event_of_a1f3115_is_matched_and_built_with_all_fields() {
    let line = r#"{"Index":7,"Topic":"Job","Type":"Done","Publisher":"team","Payload":null}"#;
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
        publisher,
        payload,
    } = serde_json::from_str(line).unwrap();
    let _: &String = &publisher;
    assert_eq!(publisher, "team");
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
        publisher,
        payload,
    };
    assert_eq!(since_92a82fe::describe(event), "7 Job Done");
}

fn structs() {
    fields!(HistoryHead { timeline: Option<String>, first: Index, index: Index, chain: String, time: String });
    fields!(HistoryLinks { timeline: Option<String>, first: Index, links: Vec<HistoryLink> });
    fields!(HistoryLink {
        index: Index,
        chain: String
    });
    let _ = (
        is_data::<HistoryHead>,
        is_data::<HistoryLinks>,
        is_data::<HistoryLink>,
        is_data::<StateTopic>,
    );
    let _ = (
        is_json::<HistoryHead>,
        is_json::<StateTopic>,
        is_readable::<HistoryLinks>,
        is_readable::<HistoryLink>,
    );
    let _ = (
        is_data::<TlsConfig>,
        is_plain::<TlsFailure>,
        TlsConfig::default,
    );
}

fn open_structs(topic: StateTopic, tls: TlsConfig) {
    let _: (String, u64, Index) = (topic.topic, topic.entries, topic.modify_index);
    let _: [Option<PathBuf>; 4] = [tls.ca_cert, tls.ca_path, tls.client_cert, tls.client_key];
    let _: Option<String> = tls.server_name;
}

fn errors(error: ClientError, cause: TransportCause, path: PathBuf, text: String) {
    let _: [Option<TlsFailure>; 2] = [error.tls_failure(), cause.tls_failure()];
    let _ = [
        TlsFailure::UnknownAuthority,
        TlsFailure::WrongName,
        TlsFailure::ClientCertificate,
        TlsFailure::ServerWithoutTls,
        TlsFailure::ServerRequiresTls,
    ];
    let _ = [
        ConfigError::File {
            path,
            reason: text.clone(),
        },
        ConfigError::KeyWithoutCertificate,
        ConfigError::ServerName { name: text },
        ConfigError::NoAuthority,
    ];
}

fn clients(config: ClientConfig) -> Result<Client, ConfigError> {
    let _: Token = Token::from_file("token")?;
    let _: StreamRequest = StreamRequest::default().search("words");
    let _: HistoryRequest = HistoryRequest::default().search("words");
    Client::with_tls(config.clone(), TlsConfig::from_env())?
        .with_config(config)?
        .with_server("s1:7480")
}

fn requests(client: Client, value: Value, time: Timestamp) -> impl Future<Output = Outcome> + Send {
    Box::pin(async move {
        let _: Index = client.history_index_at(time).await?;
        let _: HistoryHead = client.history_head(true).await?;
        let _: HistoryLinks = client.history_links(Index::FIRST).await?;
        let _: Vec<StateTopic> = client.state_topics(Some("namespace")).await?;
        let _: [Value; 14] = [
            client.tokens().await?,
            client.token("accessor").await?,
            client.create_token(&value).await?,
            client.revoke_token("accessor").await?,
            client.policies().await?,
            client.policy("name").await?,
            client.put_policy("name", &value).await?,
            client.delete_policy("name").await?,
            client.issuers().await?,
            client.put_issuer("name", &value).await?,
            client.delete_issuer("name").await?,
            client.attempts("name", true).await?,
            client.attempt("name", 1_u64).await?,
            client.resend_attempt("name", 1_u64).await?,
        ];
        Ok(())
    })
}
