use std::path::PathBuf;
use std::sync::Arc;

use tidings_tls::{
    PemFileError, TrustedCertificates, present, read_identity, trust, trust_nobody, trust_system,
};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::crypto::{
    CryptoProvider, ring, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{DigitallySignedStruct, Error as RustlsError, SignatureScheme};

use crate::{Error, Tls};

/// The files and directories that [`connector`] reads.
pub(crate) fn paths(tls: &Tls) -> Vec<PathBuf> {
    let all = [&tls.ca_cert, &tls.client_cert, &tls.client_key];
    all.into_iter().flatten().cloned().collect()
}

/// Creates the connector for agents with an `https://` address.
pub(crate) fn connector(tls: &Tls) -> Result<TlsConnector, Error> {
    let builder = if tls.skip_verify {
        let any_certificate = AnyCertificate(Arc::new(ring::default_provider()));
        tidings_tls::client()
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(any_certificate))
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

/// Accepts every certificate, for `NOMAD_SKIP_VERIFY`.
#[derive(Debug)]
struct AnyCertificate(Arc<CryptoProvider>);

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, RustlsError> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, RustlsError> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls12_signature(message, certificate, signature, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, RustlsError> {
        let algorithms = &self.0.signature_verification_algorithms;
        verify_tls13_signature(message, certificate, signature, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.signature_verification_algorithms.supported_schemes()
    }
}
