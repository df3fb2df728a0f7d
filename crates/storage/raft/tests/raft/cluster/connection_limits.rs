//! Clients that open many connections and announce large messages.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time,
};

use crate::cluster::{
    support::{Cluster, Server, in_time, publish_one, until},
    wire::{NEW_SERVER_VERSION_3, packet, read_one},
};

const MIB: usize = 1 << 20;
/// Size limit of messages with log entries or commands.
const ANNOUNCED: u32 = 288 << 20;
/// Message kinds.
const HELLO: u8 = 1;
const PROPOSE: u8 = 11;

/// Header of a message with commands that has the maximum size.
fn largest_head() -> Vec<u8> {
    let mut head = packet(PROPOSE, &[]);
    head[8..12].copy_from_slice(&ANNOUNCED.to_le_bytes());
    head
}

/// Opens a connection and completes the handshake.
async fn connect_and_greet(address: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.unwrap();
    stream
        .write_all(&packet(HELLO, &NEW_SERVER_VERSION_3))
        .await
        .unwrap();
    read_one(&mut stream).await;
    stream
}

/// Returns everything that the server sends until it closes the connection.
async fn read_to_end_of_connection(mut stream: TcpStream) -> String {
    let mut received = Vec::new();
    // The server may reset the connection after its response, because it has not read all of our data.
    let _ = in_time("the connection ends", stream.read_to_end(&mut received)).await;
    String::from_utf8_lossy(&received).into_owned()
}

async fn cluster_with_small_limits() -> Cluster {
    let mut cluster = Cluster::default();
    for name in ["a", "b", "c"] {
        let server = Server::new(name);
        let others = cluster.addresses.clone();
        let started = server.try_start(3, &others, |peers| {
            peers.limits.buffered_bytes_max = 8 * MIB;
            peers.limits.joining_connections_max = 40;
            peers.limits.unidentified_connections_max = 10;
        });
        let (replica, address) = started.await.unwrap();
        cluster.add(server, replica, address);
    }
    for replica in &cluster.replicas {
        in_time("the cluster has formed", replica.ready()).await;
    }
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn many_large_messages_stay_within_memory_budget() {
    let cluster = cluster_with_small_limits().await;
    let leader = cluster.leader().await;
    let (address, replica) = (&cluster.addresses[leader], &cluster.replicas[leader]);
    let term = replica.status().term;
    let status = || replica.status().peers.unwrap();
    assert_eq!(status().buffered_bytes_max, 8 << 20);

    // Each of the 30 clients announces 288 MiB and sends 1 MiB, which is far above the limit of 8 MiB.
    let mut clients = Vec::new();
    for _ in 0..30 {
        let mut stream = connect_and_greet(address).await;
        clients.push(tokio::spawn(async move {
            let _ = stream.write_all(&largest_head()).await;
            let zeros = vec![0; MIB];
            // The server stops reading at its limit.
            let _ = time::timeout(Duration::from_secs(1), stream.write_all(&zeros)).await;
            read_to_end_of_connection(stream).await
        }));
    }
    until("the memory budget is used up", || {
        status().buffered_bytes > 6 << 20
    })
    .await;
    // Small messages do not need the budget.
    for n in 0..10 {
        publish_one(&cluster.replicas[(leader + 1) % 3], &format!("n{n}")).await;
    }
    let mut refused = 0;
    for response in clients {
        let response = in_time("a client's connection ends", response)
            .await
            .unwrap();
        refused += usize::from(response.contains("raise peers.buffered_bytes of this server"));
        assert!(
            response.contains("peers.buffered_bytes")
                || response.contains("in the middle of a message"),
            "{response}"
        );
    }
    assert!(refused > 0);
    assert!(status().messages_refused >= refused as u64);
    until("all memory is released", || status().buffered_bytes == 0).await;
    assert!(replica.is_leader(), "the leader has not changed");
    assert_eq!(replica.status().term, term);
    publish_one(&cluster.replicas[leader], "after").await;
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_unidentified_connections_do_not_block_members() {
    let mut cluster = cluster_with_small_limits().await;
    let address = cluster.addresses[0].clone();
    let status = |cluster: &Cluster| cluster.replicas[0].status().peers.unwrap();
    let before = status(&cluster).connections_refused;
    let mut clients = Vec::new();
    for _ in 0..30 {
        clients.push(TcpStream::connect(&address).await.unwrap());
    }
    until("the oldest connections are closed", || {
        status(&cluster).connections_refused >= before + 20
    })
    .await;
    let response = read_to_end_of_connection(clients.remove(0)).await;
    assert!(response.contains("send the greeting sooner"), "{response}");

    // Connections of identified servers that are not members have a limit of their own.
    let mut greeted = Vec::new();
    let refused = loop {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream
            .write_all(&packet(HELLO, &NEW_SERVER_VERSION_3))
            .await
            .unwrap();
        let answer = String::from_utf8_lossy(&read_one(&mut stream).await).into_owned();
        if answer.contains("from servers outside its cluster") {
            break answer;
        }
        greeted.push(stream);
        assert!(greeted.len() <= 40, "the limit is not enforced");
    };
    assert!(
        refused.contains("this server has 40 connections"),
        "{refused}"
    );
    assert!(greeted.len() > 20);

    // Members are not affected: one server restarts, and the others keep their connections.
    let back = cluster.replicas.pop().unwrap();
    in_time("shutdown", back.shutdown()).await;
    drop(back);
    let (replica, _) = cluster.servers[2].start(3, &cluster.addresses[..1]).await;
    cluster.replicas.push(replica);
    in_time("it has rejoined", cluster.replicas[2].ready()).await;
    publish_one(&cluster.replicas[2], "meanwhile").await;
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}
