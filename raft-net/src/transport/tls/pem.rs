//! Certificates and keys as text, in the forms in which editors and shells save them.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use raft_text::NotText;
use tokio_rustls::rustls::pki_types::pem::{Error, PemObject};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use zeroize::Zeroizing;

use super::TlsError;

/// The longest file. A system's whole list of authorities has a quarter of this.
const FILE_BYTES_MAX: usize = 1 << 20;

/// Certificates or a key in PEM format, together with a name that identifies them in error messages.
///
/// Line endings, byte order marks, indentation and text between the sections are ignored. UTF-16 text must begin with a
/// byte order mark.
#[derive(Clone)]
pub struct Pem {
    origin: String,
    text: Result<Zeroizing<String>, NotText>,
}

impl Pem {
    /// Wraps PEM text that is already in memory. Error messages begin with `origin`, so it should say where the text
    /// came from.
    #[must_use]
    pub fn new(origin: &str, text: impl AsRef<[u8]>) -> Pem {
        let text =
            raft_text::decode(text.as_ref()).map(|text| trim_lines(&Zeroizing::new(text.into_owned())));
        Pem { origin: origin.to_owned(), text }
    }

    /// Reads a file. This blocks.
    ///
    /// # Errors
    /// The file can't be read, or has more than 1 MiB.
    pub fn read(path: impl AsRef<Path>) -> Result<Pem, TlsError> {
        let origin = path.as_ref().display().to_string();
        let fail = |what, cure| TlsError { origin: origin.clone(), what, cure };
        let mut bytes = Zeroizing::new(Vec::with_capacity(16 << 10));
        File::open(path)
            .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
            .map_err(|error| fail(format!("can't be read: {error}"), "check the path and its permissions"))?;
        if bytes.len() > FILE_BYTES_MAX {
            return Err(fail(
                String::from("has more than 1 MiB"),
                "give a PEM file with certificates or a key",
            ));
        }
        Ok(Pem::new(&origin, &*bytes))
    }

    pub(super) fn origin(&self) -> &str {
        &self.origin
    }

    pub(super) fn error(&self, what: impl Into<String>, cure: &'static str) -> TlsError {
        TlsError { origin: self.origin.clone(), what: what.into(), cure }
    }

    fn text(&self) -> Result<&str, TlsError> {
        let cure = "give a PEM file in UTF-8; `openssl x509 -inform der` and `openssl pkey -inform der` convert a binary one";
        match &self.text {
            Ok(text) => Ok(text),
            Err(NotText { line }) => Err(self.error(format!("line {line} {}", NotText::PROBLEM), cure)),
        }
    }

    /// All certificates: at least one.
    pub(super) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, TlsError> {
        let certificates = self.sections()?;
        if certificates.is_empty() {
            let cure = "give a file with a line \"-----BEGIN CERTIFICATE-----\"";
            return Err(self.error("has no certificate", cure));
        }
        Ok(certificates)
    }

    /// The only private key.
    pub(super) fn key(&self) -> Result<PrivateKeyDer<'static>, TlsError> {
        let text = self.text()?;
        if text.contains("BEGIN ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
            return Err(self.error("the key is encrypted", "decrypt it with `openssl pkey`"));
        }
        let mut keys = self.sections()?;
        if keys.len() > 1 {
            return Err(self.error("has several private keys", "keep only that of this member"));
        }
        let cure = "give a file with a line \"-----BEGIN PRIVATE KEY-----\"";
        keys.pop().ok_or_else(|| self.error("has no private key", cure))
    }

    /// The sections of one kind. Each is parsed alone, so that an error has a line, and a section without an end does not run
    /// into the next one.
    fn sections<T: PemObject>(&self) -> Result<Vec<T>, TlsError> {
        let text = self.text()?;
        let starts: Vec<usize> = text.match_indices("-----BEGIN").map(|(start, _)| start).collect();
        let ends = starts.iter().copied().skip(1).chain([text.len()]);
        let mut found = Vec::new();
        for (start, end) in starts.iter().copied().zip(ends) {
            // The texts of these errors may quote a key.
            let damage = match T::from_pem_slice(&text.as_bytes()[start..end]) {
                Ok(section) => {
                    found.push(section);
                    continue;
                }
                Err(Error::NoItemsFound) => continue,
                Err(Error::MissingSectionEnd { .. }) => "has no matching END line",
                Err(Error::IllegalSectionStart { .. }) => "has a damaged BEGIN line",
                Err(_) => "is not valid base64",
            };
            let line = text[..start].matches('\n').count() + 1;
            let what = format!("the section that begins in line {line} {damage}");
            return Err(self.error(what, "copy the whole file again, with its line breaks"));
        }
        Ok(found)
    }
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pem").field("origin", &self.origin).finish_non_exhaustive()
    }
}

/// Trims each line, and keeps its number.
fn trim_lines(text: &str) -> Zeroizing<String> {
    let mut clean = Zeroizing::new(String::with_capacity(text.len() + 1));
    for line in text.lines() {
        clean.push_str(line.trim());
        clean.push('\n');
    }
    clean
}
