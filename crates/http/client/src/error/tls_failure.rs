//! Recognizes failures of TLS, so that programs can suggest a remedy.

use std::error::Error;

use tokio_rustls::rustls::{self, AlertDescription, CertificateError, InvalidMessage};

/// What was wrong with a TLS connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TlsFailure {
    /// No trusted CA certificate confirms the server's certificate.
    UnknownAuthority,
    /// The server's certificate does not have the name that the client expects.
    WrongName,
    /// The server requires a client certificate, or rejected that of the client.
    ClientCertificate,
    /// The address begins with `https://`, but the server does not use TLS.
    ServerWithoutTls,
    /// The address begins with `http://`, but the server uses TLS, or does not speak HTTP at all.
    ServerRequiresTls,
}

impl TlsFailure {
    /// Recognizes the innermost error of a failed connection.
    pub(crate) fn of(error: &(dyn Error + 'static)) -> Option<TlsFailure> {
        use AlertDescription as Alert;
        if let Some(error) = error.downcast_ref::<hyper::Error>() {
            return error.is_parse().then_some(TlsFailure::ServerRequiresTls);
        }
        match error.downcast_ref::<rustls::Error>()? {
            // A signature is invalid if a trusted authority has the same name as the one that issued the certificate.
            rustls::Error::InvalidCertificate(
                CertificateError::UnknownIssuer | CertificateError::BadSignature,
            ) => Some(TlsFailure::UnknownAuthority),
            rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            ) => Some(TlsFailure::WrongName),
            rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
                Some(TlsFailure::ServerWithoutTls)
            }
            rustls::Error::AlertReceived(
                Alert::CertificateRequired
                | Alert::BadCertificate
                | Alert::UnsupportedCertificate
                | Alert::CertificateRevoked
                | Alert::CertificateExpired
                | Alert::CertificateUnknown
                | Alert::UnknownCA,
            ) => Some(TlsFailure::ClientCertificate),
            _ => None,
        }
    }

    /// Describes the failure, for users who do not know the terms of the TLS library.
    pub(crate) fn describe(self, error: &(dyn Error + 'static)) -> String {
        match self {
            TlsFailure::UnknownAuthority => {
                "the server's certificate was not issued by a trusted authority".to_owned()
            }
            TlsFailure::WrongName => error.to_string(),
            TlsFailure::ClientCertificate => {
                format!("the server does not accept this client's certificate: {error}")
            }
            TlsFailure::ServerWithoutTls => "the server does not use TLS".to_owned(),
            TlsFailure::ServerRequiresTls => format!("the response is not HTTP: {error}"),
        }
    }
}
