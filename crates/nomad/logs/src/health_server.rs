use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tracing::{info, warn};

use crate::clock::now;
use crate::{CollectorStatus, Error};

/// Maximum number of concurrent connections. Further clients wait.
const CONNECTIONS_MAX: usize = 32;

/// Starts a server for `/health` and `/metrics`. `/health` responds with 200, or with 503 and the problem. It has no
/// authentication, so `is_insecure` must allow an address that other machines can reach.
pub(crate) async fn start(
    address: &str,
    is_insecure: bool,
    status: Arc<Mutex<CollectorStatus>>,
) -> Result<(), Error> {
    let unusable = |error| Error::Settings(format!("cannot listen on {address}: {error}"));
    let listener = TcpListener::bind(address).await.map_err(unusable)?;
    let bound = listener.local_addr().map_err(unusable)?;
    if !bound.ip().to_canonical().is_loopback() {
        if !is_insecure {
            return Err(Error::Settings(format!(
                "listen {address} can be reached from other machines, but nothing protects it; set \
                 listen_insecure = true (flag --listen-insecure) to allow everyone to read /health and /metrics, \
                 or listen on 127.0.0.1"
            )));
        }
        warn!("listen: anyone who can connect to {bound} may read /health and /metrics");
    }
    info!(address = %bound, "serving /health and /metrics");
    tokio::spawn(async move {
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        while let Ok(permit) = permits.clone().acquire_owned().await {
            let Ok((socket, _)) = listener.accept().await else {
                // Most likely, the process has too many open files. Wait until some are closed.
                tokio::time::sleep(std::time::Duration::from_millis(100)).await;
                continue;
            };
            let status = status.clone();
            tokio::spawn(async move {
                let service = service_fn(|request: Request<Incoming>| {
                    let response = respond(&request, &status.lock());
                    async move { Ok::<_, std::convert::Infallible>(response) }
                });
                let served = http1::Builder::new()
                    .timer(TokioTimer::new())
                    .serve_connection(TokioIo::new(socket), service);
                // An error means that the client has closed the connection.
                let _ = served.await;
                drop(permit);
            });
        }
    });
    Ok(())
}

fn respond(request: &Request<Incoming>, collector: &CollectorStatus) -> Response<Full<Bytes>> {
    let now = now().0;
    let (status, text) = match request.uri().path() {
        "/metrics" => (StatusCode::OK, collector.metrics(now)),
        "/health" => match collector.problem(now) {
            None => (StatusCode::OK, "ok\n".to_owned()),
            Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, problem + "\n"),
        },
        _ => (
            StatusCode::NOT_FOUND,
            "not found; use /health or /metrics\n".to_owned(),
        ),
    };
    let mut response = Response::new(Full::from(text));
    *response.status_mut() = status;
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_an_explicit_setting_opens_the_port_to_other_machines() {
        let start = async |address: &str, is_insecure: bool| {
            start(address, is_insecure, Arc::default()).await
        };
        start("127.0.0.1:0", false).await.unwrap();
        let refused = start("0.0.0.0:0", false).await.unwrap_err().to_string();
        assert!(refused.contains("listen_insecure = true"), "{refused}");
    }
}
