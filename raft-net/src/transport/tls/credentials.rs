//! The settings of rustls for one member, and the checks that find wrong credentials before any peer does.

use std::sync::Arc;

use raft_core::{ClusterId, Member};
use tokio_rustls::rustls::client::{
    Resumption, verify_server_cert_signed_by_trust_anchor, verify_server_name,
};
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::{Pem, TlsError, name};

/// The name of the protocol in ALPN. Another greeting or another frame needs another name.
pub(super) const PROTOCOL: &[u8] = b"raft-net/1";

pub(super) struct Credentials {
    pub(super) acceptor: TlsAcceptor,
    pub(super) connector: TlsConnector,
    certificate: CertificateDer<'static>,
    /// Where the certificate came from.
    origin: String,
}

impl Credentials {
    pub(super) fn new(authority: &Pem, certificate: &Pem, key: &Pem) -> Result<Credentials, TlsError> {
        #[allow(
            deprecated,
            reason = "ring has no post-quantum key exchange; the provider that has one is a second C library"
        )]
        let provider = Arc::new(ring::default_provider());
        let roots = Arc::new(roots(authority)?);
        let chain = certificate.certificates()?;
        let (own, intermediates) = chain.split_first().expect("a Pem without a certificate is an error");
        let clients = WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider));
        let clients = clients.build().expect("there is an authority, and no revocation list");

        let (now, algorithms) = (UnixTime::now(), provider.signature_verification_algorithms.all);
        ParsedCertificate::try_from(own)
            .and_then(|own| {
                verify_server_cert_signed_by_trust_anchor(&own, &roots, intermediates, now, algorithms)
            })
            .and_then(|()| clients.verify_client_cert(own, intermediates, now))
            .map_err(|error| untrusted(authority, certificate, &error))?;

        let own = own.clone();
        let certified = CertifiedKey::from_der(chain, key.key()?, &provider).map_err(|error| {
            if let Error::InconsistentKeys(_) = error {
                let what =
                    format!("the key does not belong to the first certificate of {}", certificate.origin());
                return key.error(what, "give the key for which that certificate was issued");
            }
            key.error(
                "the key is damaged, or is none of these: Ed25519; P-256 or P-384 with the curve's name and an uncompressed \
                 public part; RSA of exactly 2,048, 3,072 or 4,096 bits",
                "make a new one with `openssl genpkey -algorithm ed25519`, and have a certificate issued for it",
            )
        })?;
        let certified = Arc::new(SingleCertAndKey::from(certified));

        // No session is resumed: each connection proves a certificate that is valid now.
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&TLS13])
            .expect("ring has TLS 1.3")
            .with_client_cert_verifier(clients)
            .with_cert_resolver(certified.clone());
        server.alpn_protocols = vec![PROTOCOL.to_vec()];
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect("ring has TLS 1.3")
            .with_root_certificates(roots)
            .with_client_cert_resolver(certified);
        client.alpn_protocols = vec![PROTOCOL.to_vec()];
        client.resumption = Resumption::disabled();
        // The name would travel unencrypted, and a node has only one certificate.
        client.enable_sni = false;
        Ok(Credentials {
            acceptor: Arc::new(server).into(),
            connector: Arc::new(client).into(),
            certificate: own,
            origin: certificate.origin().to_owned(),
        })
    }

    /// Checks that the own certificate is that of this member.
    pub(super) fn check_name(&self, cluster: ClusterId, member: Member) -> Result<(), TlsError> {
        if is_issued_to(&self.certificate, cluster, member) {
            return Ok(());
        }
        Err(TlsError {
            origin: self.origin.clone(),
            what: format!(
                "the certificate is not valid for {}, the name of this member",
                name(cluster, member)
            ),
            cure: "have one issued with that DNS name among its subject alternative names",
        })
    }
}

pub(super) fn server_name(cluster: ClusterId, member: Member) -> ServerName<'static> {
    ServerName::try_from(name(cluster, member))
        .expect("each label is a letter and at most 20 letters or digits")
}

/// Whether a certificate has the name of a member. This does not check who issued it.
pub(super) fn is_issued_to(certificate: &CertificateDer<'_>, cluster: ClusterId, member: Member) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    parsed.and_then(|parsed| verify_server_name(&parsed, &server_name(cluster, member))).is_ok()
}

fn roots(authority: &Pem) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for (number, certificate) in (1_u32..).zip(authority.certificates()?) {
        roots.add(certificate).map_err(|error| {
            authority
                .error(format!("certificate {number} can't be read: {error}"), "copy the whole file again")
        })?;
    }
    Ok(roots)
}

fn untrusted(authority: &Pem, certificate: &Pem, error: &Error) -> TlsError {
    use CertificateError::{
        BadSignature, Expired, ExpiredContext, InvalidPurpose, InvalidPurposeContext, NotValidYet,
        NotValidYetContext, UnknownIssuer,
    };
    let cure = if let Error::InvalidCertificate(UnknownIssuer | BadSignature) = error {
        "give the authority that issued it, and put intermediate certificates after the member's own"
    } else if let Error::InvalidCertificate(
        Expired | ExpiredContext { .. } | NotValidYet | NotValidYetContext { .. },
    ) = error
    {
        "check this machine's clock, or have a new certificate issued"
    } else if let Error::InvalidCertificate(InvalidPurpose | InvalidPurposeContext { .. }) = error {
        "have one issued whose extended key usage has both serverAuth and clientAuth"
    } else {
        "put the member's own certificate first: one of X.509 version 3 that is no authority"
    };
    certificate
        .error(format!("the first certificate is not valid under {}: {error}", authority.origin()), cure)
}
