//! Certificates and keys as people save them, and what they are told about wrong ones.

use std::fs;

use raft_net::transport::tls::{Pem, Tls};
use raft_net::{Node, NodeId};
use raft_net_support::certificates::{Authority, ExtendedKeyUsagePurpose, Issued, date_time_ymd, name_of};
use raft_net_support::nodes::{Cluster, List};

const NAME: &str = "node.raft.internal";

fn refusal(authority: &str, certificate: &str, key: &str) -> String {
    let pems = [("ca.pem", authority), ("node.pem", certificate), ("node.key", key)];
    let [authority, certificate, key] = pems.map(|(origin, text)| Pem::new(origin, text));
    Tls::new(&authority, &certificate, &key).unwrap_err().to_string()
}

#[test]
fn files_as_editors_and_shells_save_them_read_like_clean_ones() {
    let (other, root) = (Authority::new("other"), Authority::new("root"));
    let intermediate = root.intermediate("intermediate");
    let Issued { certificate, key } = intermediate.issue(NAME);
    type Save = fn(&str) -> Vec<u8>;
    let forms: [(&str, Save); 8] = [
        ("clean", |text| text.into()),
        ("CRLF", |text| text.replace('\n', "\r\n").into()),
        ("CR", |text| text.replace('\n', "\r").into()),
        ("BOM and CRLF", |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into()),
        ("no last line break", |text| text.trim_end().into()),
        ("indented, with a comment", |text| format!("# ours\n\n  {}", text.replace('\n', " \n  ")).into()),
        ("UTF-16LE", |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ("UTF-16BE", |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_be_bytes).collect()),
    ];
    let folder = tempfile::TempDir::new().unwrap();
    for (form, save) in forms {
        // Each part is saved alone, and then joined to the others. The second part of each file is needed.
        let read = |parts: [&str; 2]| {
            let path = folder.path().join("file");
            fs::write(&path, parts.map(save).concat()).unwrap();
            Pem::read(path).unwrap()
        };
        let chain = read([&certificate, &intermediate.pem()]);
        let tls = Tls::new(&read([&other.pem(), &root.pem()]), &chain, &read([&certificate, &key]));
        assert!(tls.is_ok(), "{form}: {tls:?}");
    }
}

#[test]
fn an_error_says_which_file_is_wrong_and_why_and_what_to_do_and_quotes_no_key() {
    let authority = Authority::new("ours");
    let (ca, Issued { certificate, key }) = (authority.pem(), authority.issue(NAME));
    let of = |issued: Issued| refusal(&ca, &issued.certificate, &issued.key);
    let expired = authority.issue_with(NAME, |params| params.not_after = date_time_ymd(2001, 1, 1));
    let of_server = authority
        .issue_with(NAME, |params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let cut = format!("# ours\n{}{ca}", ca.replace("-----END CERTIFICATE-----", ""));
    let hollow = |kind: &str| format!("-----BEGIN {kind}-----\nAAAA\n-----END {kind}-----\n");
    let invalid = "node.pem: the first certificate is not valid under ca.pem";
    let with_key = |key: &str| refusal(&ca, &certificate, key);
    let cases = [
        (refusal("", &certificate, &key), "ca.pem: has no certificate", "BEGIN CERTIFICATE"),
        (refusal(&ca, &key, &certificate), "node.pem: has no certificate", "BEGIN CERTIFICATE"),
        (
            refusal(&cut, &certificate, &key),
            "ca.pem: the section that begins in line 2 has no matching END",
            "copy",
        ),
        (refusal(&hollow("CERTIFICATE"), &certificate, &key), "ca.pem: certificate 1 can't be read", "copy"),
        (with_key(&certificate), "node.key: has no private key", "BEGIN PRIVATE KEY"),
        (with_key(&key.repeat(2)), "node.key: has several private keys", "keep only"),
        (with_key(&key.replace('\n', " ")), "node.key: the section that begins in line 1", "line breaks"),
        (
            with_key(&key.replacen('\n', "\n?", 1)),
            "node.key: the section that begins in line 1 is not valid",
            "copy",
        ),
        (with_key(&hollow("ENCRYPTED PRIVATE KEY")), "node.key: the key is encrypted", "openssl pkey"),
        (with_key(&hollow("PRIVATE KEY")), "node.key: the key is damaged", "openssl genpkey"),
        (with_key(&authority.issue(NAME).key), "node.key: the key does not belong", "give the key"),
        (of(Authority::new("another").issue(NAME)), invalid, "give the authority that issued it"),
        (of(expired), invalid, "clock"),
        (of(of_server), invalid, "both serverAuth and clientAuth"),
        (refusal(&ca, &format!("{ca}{certificate}"), &key), invalid, "own certificate first"),
    ];
    let secret = key.lines().nth(2).unwrap();
    for (error, beginning, cure) in cases {
        assert!(error.starts_with(beginning) && error.contains(cure) && !error.contains(secret), "{error}");
    }
    let binary = Pem::new("ca.der", [0x30, 0x82, 0x01, 0xff]);
    let error =
        Tls::new(&binary, &Pem::new("node.pem", &certificate), &Pem::new("node.key", &key)).unwrap_err();
    assert!(error.to_string().starts_with("ca.der: line 1 is not valid UTF-8"), "{error}");
    assert!(!format!("{:?}", Pem::new("node.key", &key)).contains(secret));
}

#[test]
fn a_file_that_is_missing_or_too_long_is_named() {
    let folder = tempfile::TempDir::new().unwrap();
    let path = folder.path().join("ca.pem");
    let error = Pem::read(&path).unwrap_err().to_string();
    assert!(error.starts_with(&format!("{}: can't be read", path.display())), "{error}");
    fs::write(&path, vec![b'\n'; (1 << 20) + 1]).unwrap();
    let error = Pem::read(&path).unwrap_err().to_string();
    assert!(error.starts_with(&format!("{}: has more than 1 MiB", path.display())), "{error}");
}

#[tokio::test]
async fn a_node_with_the_certificate_of_another_does_not_start_and_says_the_name_that_it_needs() {
    let cluster = Cluster::initialised(2);
    let [own, other] = [1, 2].map(|id| name_of(&cluster.directory(NodeId(id))));
    let tls = Authority::new("ours").tls(&other);
    let error = Node::start_on(cluster.config(NodeId(1)), List::default(), tls).await.unwrap_err();
    assert!(
        error.to_string().starts_with(&format!("certificate: the certificate is not valid for {own}")),
        "{error}"
    );
}
