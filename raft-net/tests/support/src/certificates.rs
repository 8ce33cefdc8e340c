//! An authority and its certificates, made for one test.

use std::path::Path;

use raft_net::directory;
use raft_net::transport::tls::{self, Pem, Tls};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

pub use rcgen::{ExtendedKeyUsagePurpose, date_time_ymd};

pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate and its key, in PEM.
pub struct Issued {
    pub certificate: String,
    pub key: String,
}

impl Authority {
    pub fn new(name: &str) -> Authority {
        Authority(CertifiedIssuer::self_signed(of_authority(name), KeyPair::generate().unwrap()).unwrap())
    }

    pub fn intermediate(&self, name: &str) -> Authority {
        Authority(
            CertifiedIssuer::signed_by(of_authority(name), KeyPair::generate().unwrap(), &self.0).unwrap(),
        )
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    pub fn issue(&self, name: &str) -> Issued {
        self.issue_with(name, |_| {})
    }

    pub fn issue_with(&self, name: &str, edit: impl FnOnce(&mut CertificateParams)) -> Issued {
        let mut params = CertificateParams::new([name.to_owned()]).unwrap();
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        edit(&mut params);
        let key = KeyPair::generate().unwrap();
        Issued { certificate: params.signed_by(&key, &self.0).unwrap().pem(), key: key.serialize_pem() }
    }

    /// The transport that trusts this authority, and has a new certificate for this name.
    pub fn tls(&self, name: &str) -> Tls {
        let Issued { certificate, key } = self.issue(name);
        Tls::new(&Pem::new("ca", self.pem()), &Pem::new("certificate", certificate), &Pem::new("key", key))
            .unwrap()
    }
}

/// The name of the member whose data directory this is.
pub fn name_of(path: &Path) -> String {
    tls::name(directory::founding_record(path).unwrap().cluster, directory::member(path).unwrap().member)
}

fn of_authority(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    params
}
