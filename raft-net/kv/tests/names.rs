//! Members with host names that get other addresses while the nodes run. Each node has an `/etc/hosts` of its own, in a mount namespace.

use std::path::PathBuf;
use std::process::Command;

use crate::support::cluster::{Cluster, PROGRAM, try_http};
use crate::support::namespaces::{skipped, unshare};

/// Three nodes whose settings have names. Node 3 is not on 127.0.0.1 like the others.
struct Named {
    cluster: Cluster,
    unshare: Vec<String>,
}

impl Named {
    /// None without the right to make mount namespaces.
    fn new() -> Option<Named> {
        let unshare = unshare(&["--mount"])?;
        let cluster = Cluster::init(3);
        for id in 1..=3 {
            let mut text = std::fs::read_to_string(cluster.config(id)).unwrap();
            for (other, port) in (1..).zip(&cluster.raft) {
                let (address, name) = (format!("127.0.0.1:{port}"), format!("node{other}.test:{port}"));
                assert!(text.contains(&address), "{text}");
                text = text.replace(&address, &name);
            }
            std::fs::write(cluster.config(id), text).unwrap();
        }
        Some(Named { cluster, unshare })
    }

    fn hosts(&self, id: usize) -> PathBuf {
        self.cluster.directory.path().join(format!("hosts-{id}"))
    }

    /// From now on, these are the names that a node knows.
    fn set_hosts(&self, id: usize, known: &[(&str, &str)]) {
        let lines = known.iter().map(|(name, address)| format!("{address} {name}.test\n"));
        // The file must stay the same one: it is mounted.
        std::fs::write(self.hosts(id), lines.collect::<String>()).unwrap();
    }

    fn launch(&mut self, id: usize) {
        let mut command = Command::new(&self.unshare[0]);
        // Unknown names are asked of nobody.
        let script =
            "mount --bind \"$0\" /etc/hosts && mount --bind /dev/null /etc/resolv.conf && exec \"$@\"";
        command.args(&self.unshare[1..]).args(["sh", "-c", script]).arg(self.hosts(id));
        command.args([PROGRAM, "serve", "--config"]).arg(self.cluster.config(id));
        command.args(self.cluster.election_timeout_ms.map(|ms| format!("--election-timeout-ms={ms}")));
        self.cluster.launch_command(id, command);
    }
}

#[test]
fn a_member_is_found_again_when_its_name_has_another_address() {
    let Some(mut named) = Named::new() else {
        skipped("names with other addresses: this user may make no mount namespaces");
        return;
    };
    let here = [("node1", "127.0.0.1"), ("node2", "127.0.0.1")];
    // Node 3 looks for the others where nobody is, so they have to find it.
    let nowhere = [("node1", "127.0.0.9"), ("node2", "127.0.0.9")];
    let set_address_of_3 = |named: &Named, address: &str| {
        (1..=2).for_each(|id| named.set_hosts(id, &[&here[..], &[("node3", address)]].concat()));
    };
    (1..=2).for_each(|id| named.set_hosts(id, &here));
    named.set_hosts(3, &[&nowhere[..], &[("node3", "127.0.0.3")]].concat());
    (1..=3).for_each(|id| named.launch(id));
    // They start although the name of node 3 has no address yet.
    (1..=2).for_each(|id| named.cluster.wait_ready(id));
    let is_ready = |cluster: &Cluster| {
        try_http(cluster.address(3), "GET", "/readyz", &[], "").is_ok_and(|answer| answer.status == 200)
    };
    assert!(!is_ready(&named.cluster), "nobody knows where node 3 is");
    set_address_of_3(&named, "127.0.0.3");
    named.cluster.wait_ready(3);

    named.cluster.kill(3);
    named.cluster.settled();
    assert_eq!(named.cluster.command(1, "SET k moved").status, 200);
    named.set_hosts(3, &[&nowhere[..], &[("node3", "127.0.0.4")]].concat());
    named.launch(3);
    set_address_of_3(&named, "127.0.0.4");
    named.cluster.wait_ready(3);
    assert_eq!(named.cluster.command(3, "GET k").json()["value"], "moved");
    let log = named.cluster.log(1) + &named.cluster.log(2);
    assert!(log.contains("a silent node's name has another address"), "{log}");
}
