use std::path::PathBuf;
use std::sync::Arc;

use tidings_tls::{
    PemFileError, TrustedCertificates, present, read_identity, trust, trust_anybody, trust_nobody,
    trust_system,
};
use tokio_rustls::TlsConnector;

use crate::{Error, Tls};

/// The files and directories that [`connector`] reads.
pub(crate) fn paths(tls: &Tls) -> Vec<PathBuf> {
    let all = [&tls.ca_cert, &tls.client_cert, &tls.client_key];
    all.into_iter().flatten().cloned().collect()
}

/// Creates the connector for agents with an `https://` address.
pub(crate) fn connector(tls: &Tls) -> Result<TlsConnector, Error> {
    let builder = if tls.skip_verify {
        trust_anybody()
    } else if let Some(path) = &tls.ca_cert {
        trust(TrustedCertificates::from_path(path).map_err(unusable)?)
    } else {
        // A system without CA certificates is no error here, since `http://` may be in use. TLS handshakes fail.
        trust_system().unwrap_or_else(|_| trust_nobody())
    };
    let mut config = match (&tls.client_cert, &tls.client_key) {
        (Some(certificate), Some(key)) => {
            present(builder, read_identity(certificate, key).map_err(unusable)?)
        }
        (None, None) => builder.with_no_client_auth(),
        (Some(path), None) | (None, Some(path)) => {
            let reason = "a client certificate needs a private key, and a key needs a certificate";
            let (path, reason) = (path.clone(), reason.to_owned());
            return Err(Error::File { path, reason });
        }
    };
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(TlsConnector::from(Arc::new(config)))
}

fn unusable(error: PemFileError) -> Error {
    let (path, reason) = error.into_path_and_reason();
    Error::File { path, reason }
}
