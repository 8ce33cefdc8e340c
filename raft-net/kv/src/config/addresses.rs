//! The addresses of a node, and their forms: in a file, on the command line, and in the configuration that the cluster keeps.

use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use hyper::http::uri::{Authority, Scheme, Uri};
use serde::{Deserialize, Serialize};

/// The addresses of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Form")]
pub(crate) struct NodeAddresses {
    /// Its number.
    pub(crate) id: u64,
    /// `HOST:PORT` for its peers (UDP).
    pub(crate) raft: String,
    /// `HOST:PORT` for clients and browsers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) http: Option<String>,
    /// `HOST:PORT` for the line protocol.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) line: Option<String>,
}

impl NodeAddresses {
    /// Whether its peers reach it by a host name, which may get another address.
    pub(crate) fn has_name(&self) -> bool {
        self.raft.parse::<SocketAddr>().is_err()
    }

    /// What an address does not say, as the other members learn it: the addresses for clients, and the host name for peers. See
    /// [`Contact::note`](raft_net::Contact::note).
    pub(crate) fn note(&self) -> String {
        let clients = [&self.http, &self.line].map(|address| address.clone().unwrap_or_default()).join(",");
        if self.has_name() { format!("{clients},{}", self.raft) } else { clients }
    }

    /// The note that this node sends to its peers. Its fourth field is the node's limit on the store.
    pub(crate) fn note_with(&self, store_max_mib: u64) -> String {
        format!("{}{},{store_max_mib}", self.note(), if self.has_name() { "" } else { "," })
    }

    /// The reverse of [`note`](NodeAddresses::note).
    pub(crate) fn of_note(id: u64, address: SocketAddr, note: &str) -> NodeAddresses {
        let mut given = note.split(',').map(|text| Some(text.to_owned()).filter(|text| !text.is_empty()));
        let mut next = || given.next().flatten();
        let (http, line, name) = (next(), next(), next());
        NodeAddresses { id, raft: name.unwrap_or_else(|| address.to_string()), http, line }
    }
}

/// The limit in a note of [`NodeAddresses::note_with`].
pub(crate) fn store_max_mib_of_note(note: &str) -> Option<u64> {
    note.split(',').nth(3)?.parse().ok()
}

impl FromStr for NodeAddresses {
    type Err = String;

    /// `ID=RAFT[,HTTP[,LINE]]`, as on the command line.
    fn from_str(text: &str) -> Result<NodeAddresses, String> {
        let wrong = || {
            format!("{text:?} is not of the form ID=RAFT[,HTTP[,LINE]], as 1=127.0.0.1:7001,127.0.0.1:8001")
        };
        let (id, addresses) = text.split_once('=').ok_or_else(wrong)?;
        let id = node_id(id).map_err(|_| wrong())?;
        let mut addresses = addresses.split(',').map(String::from);
        let raft = addresses.next().filter(|raft| !raft.is_empty()).ok_or_else(wrong)?;
        let (http, line) = (addresses.next(), addresses.next());
        if addresses.next().is_some() {
            return Err(wrong());
        }
        Ok(NodeAddresses { id, raft, http, line })
    }
}

/// An entry of `nodes` in a file. `host`, `port` and `app_port` are ORaft's names.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Form {
    id: u64,
    raft: Option<String>,
    http: Option<String>,
    line: Option<String>,
    host: Option<String>,
    port: Option<u16>,
    app_port: Option<u16>,
}

impl TryFrom<Form> for NodeAddresses {
    type Error = String;

    fn try_from(form: Form) -> Result<NodeAddresses, String> {
        let Form { id, raft, http, line, host, port, app_port } = form;
        let at = |port: Option<u16>| Some(format!("{}:{}", host.as_ref()?, port?));
        let raft = raft
            .or_else(|| at(port))
            .ok_or_else(|| format!("node {id} has no address: write raft = \"HOST:PORT\""))?;
        Ok(NodeAddresses { id, raft, http: http.or_else(|| at(app_port)), line })
    }
}

/// Whether a host in an address or a `Host` header is this machine.
pub(crate) fn is_loopback_host(host: &str) -> bool {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Parses `HOST` or `HOST:PORT`. Unlike a URL, an address has no user name.
fn authority(address: &str) -> Option<Authority> {
    address.parse().ok().filter(|_| !address.contains('@'))
}

/// The host of `HOST:PORT`. Any other text is returned as it is.
pub(crate) fn without_port(address: &str) -> &str {
    authority(address).map_or(address, |authority| &address[..authority.host().len()])
}

/// The port of `HOST:PORT`. None if a text is not of this form.
pub(crate) fn port_of(address: &str) -> Option<u16> {
    authority(address).filter(|authority| !authority.host().is_empty())?.port_u16()
}

/// `HOST:PORT` of an address that may be written as a URL. Nobody here speaks TLS, so one with `https` stays wrong.
pub(crate) fn host_of(address: &str) -> String {
    let address = address.trim();
    let url = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
    let is_plain = |scheme: &Scheme| ["http", "udp", "tcp"].iter().any(|plain| scheme == *plain);
    let url = url.parse::<Uri>().ok().filter(|url| url.scheme().is_some_and(is_plain));
    url.as_ref().and_then(Uri::authority).map_or(address, Authority::as_str).to_owned()
}

/// Whether two texts name one `HOST:PORT`. All names of loopback are the same.
pub(crate) fn is_same_host(one: &str, other: &str) -> bool {
    let is_loopback = |address: &str| is_loopback_host(without_port(address));
    one == other || (port_of(one) == port_of(other) && is_loopback(one) && is_loopback(other))
}

/// Of the addresses of one name, a node and its peers all take this one.
pub(crate) fn preferred(found: impl Iterator<Item = SocketAddr>) -> Option<SocketAddr> {
    found.min_by_key(SocketAddr::is_ipv6)
}

/// The address of a name.
pub(crate) async fn look_up(address: &str) -> Option<SocketAddr> {
    preferred(tokio::net::lookup_host(address).await.ok()?)
}

/// An address that others can send to.
pub(crate) async fn resolve(address: &str) -> Option<SocketAddr> {
    look_up(address).await.filter(|address| !address.ip().is_unspecified())
}

/// The number of a node, which may come after a word: `1`, or `node1` as in hraftd.
pub(crate) fn node_id(text: &str) -> Result<u64, String> {
    let text = text.trim();
    let after_word = text.trim_start_matches(|letter: char| letter.is_ascii_alphabetic());
    let digits = after_word.strip_prefix(['-', '_']).filter(|_| after_word != text).unwrap_or(after_word);
    digits.parse().map_err(|_| format!("{text:?} is no id of a node; write a number, as 1 or node1"))
}
