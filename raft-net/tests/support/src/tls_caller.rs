//! Calls a node over TLS with any certificate, and speaks the bytes that `raft_net::transport::tls` documents.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use raft_core::Member;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

use crate::certificates::{Authority, Issued};

const PATIENCE: Duration = Duration::from_secs(30);

/// The node to call.
pub struct Callee<'a> {
    pub address: SocketAddr,
    pub name: String,
    pub authority: &'a Authority,
    /// What the caller offers in ALPN.
    pub protocols: &'a [&'a str],
}

pub struct Caller(TlsStream<TcpStream>);

impl Callee<'_> {
    /// Claims to be this member in its first boot, and sends these payloads without waiting for the node's greeting.
    pub async fn call(
        &self,
        issued: Option<&Issued>,
        claim: Member,
        payloads: &[&[u8]],
    ) -> io::Result<Caller> {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.authority.pem().as_bytes()).unwrap()).unwrap();
        #[allow(deprecated, reason = "the transport uses ring, too")]
        let config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_root_certificates(roots);
        let mut config = match issued {
            Some(Issued { certificate, key }) => {
                let chain = vec![CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap()];
                config
                    .with_client_auth_cert(chain, PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap())
                    .unwrap()
            }
            None => config.with_no_client_auth(),
        };
        config.alpn_protocols = self.protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let call = async {
            let name = ServerName::try_from(self.name.clone()).unwrap();
            let socket = TcpStream::connect(self.address).await?;
            let mut caller = Caller(TlsConnector::from(Arc::new(config)).connect(name, socket).await?);
            let mut bytes = [claim.id.0, claim.incarnation.0, 1].map(u64::to_le_bytes).concat();
            bytes.extend(payloads.iter().flat_map(|payload| frame(payload)));
            caller.write(&bytes).await?;
            caller.0.read_exact(&mut [0; 24]).await?;
            Ok(caller)
        };
        tokio::time::timeout(PATIENCE, call).await.expect("the node greets or hangs up")
    }
}

impl Caller {
    pub async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes).await?;
        self.0.flush().await
    }

    /// The payload of the next frame.
    pub async fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut payload = vec![0; self.0.read_u32_le().await? as usize];
        self.0.read_exact(&mut payload).await?;
        Ok(payload)
    }

    /// Reads until the node hangs up.
    pub async fn closed(mut self) {
        let closed = async { while self.read().await.is_ok() {} };
        tokio::time::timeout(PATIENCE, closed).await.expect("the node hangs up");
    }
}

pub fn frame(payload: &[u8]) -> Vec<u8> {
    [&(payload.len() as u32).to_le_bytes(), payload].concat()
}
