//! The token, the cluster's secret and the keys stay with those who are meant to have them.

use std::fs::{self, Permissions};
use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;

use serde_json::json;

use crate::support::cluster::{
    Cluster, Directory, Lines, PROGRAM, TOKEN, eventually, http, refused, run, said, try_http,
};
use crate::support::namespaces::{skipped, succeeds};

/// All bytes that clients have sent to a server of the test.
#[derive(Clone, Default)]
struct Heard(Arc<Mutex<Vec<u8>>>);

impl Heard {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.lock().unwrap()).into_owned()
    }

    /// Notes each piece that arrives on a connection, and hands it on.
    fn listen(&self, mut stream: &TcpStream, mut handle: impl FnMut(&[u8])) {
        let mut buffer = [0; 8 << 10];
        while let Ok(bytes @ 1..) = stream.read(&mut buffer) {
            self.0.lock().unwrap().extend(&buffer[..bytes]);
            handle(&buffer[..bytes]);
        }
    }
}

/// Serves the first thousand connections.
fn serve(
    listener: TcpListener,
    converse: impl Fn(&Heard, TcpStream) + Clone + Send + 'static,
) -> (String, Heard) {
    let (address, heard) = (listener.local_addr().unwrap().to_string(), Heard::default());
    let own = heard.clone();
    thread::spawn(move || {
        for stream in listener.incoming().take(1_000).flatten() {
            let (converse, heard) = (converse.clone(), own.clone());
            thread::spawn(move || converse(&heard, stream));
        }
    });
    (address, heard)
}

fn any_port() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

/// Another program, which answers each request with 200 and the challenge that it was sent.
fn stranger(listener: TcpListener) -> (String, Heard) {
    serve(listener, |heard, stream| {
        heard.listen(&stream, |request| {
            let request = String::from_utf8_lossy(request);
            let echo =
                request.lines().find_map(|line| line.strip_prefix("raft-kv-challenge: ")).unwrap_or("");
            let _ = write!(&stream, "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{echo}", echo.len());
        });
    })
}

/// A tunnel to a node, or a stranger who passes everything on.
fn relay(node: SocketAddr) -> (String, Heard) {
    serve(any_port(), move |heard, client| {
        let Ok(server) = TcpStream::connect(node) else { return };
        thread::scope(|scope| {
            scope.spawn(|| std::io::copy(&mut &server, &mut &client));
            heard.listen(&client, |bytes| _ = (&server).write_all(bytes));
            let _ = server.shutdown(Shutdown::Both);
        });
    })
}

/// A running cluster with a token, and the path of the token's file.
fn with_token(count: usize, flags: &[&str]) -> (Cluster, String) {
    let mut cluster = Cluster::init(count);
    let token = cluster.directory.write("token", TOKEN).display().to_string();
    let flags = ["--token-file", &token].into_iter().chain(flags.iter().copied()).map(String::from).collect();
    cluster.newer.fill(flags);
    cluster.launch_all();
    (cluster, token)
}

/// A node without a cluster, whose id is 9.
fn newcomer(flags: &[&str]) -> Cluster {
    let mut new = Cluster::unfounded(1);
    let (data, http, raft) =
        (new.path("data"), new.address(1).to_string(), format!("127.0.0.1:{}", new.raft[0]));
    new.launch_with(1, &[&["--id", "9", "--data", &data, "--http", &http, "--raft", &raft], flags].concat());
    eventually("it listens", || new.try_ask(1, "GET", "/livez"));
    new
}

/// A server that proves nothing has got nothing but challenges.
fn assert_only_challenged(heard: &Heard) {
    let text = heard.text();
    let mut requests = text.lines().filter(|line| line.ends_with("HTTP/1.1")).peekable();
    assert!(requests.peek().is_some() && requests.all(|line| line.starts_with("GET /proof ")), "{text}");
    assert!(!text.contains(TOKEN) && !text.contains("authorization"), "{text}");
}

#[test]
fn no_command_sends_a_stranger_the_token_or_a_request() {
    let (folder, (address, heard)) = (Directory::new(), stranger(any_port()));
    let token = folder.write("token", TOKEN).display().to_string();
    let commands = [
        "get k",
        "put k v",
        "del k",
        "incr k",
        "list",
        "watch",
        "backup -",
        "status",
        "members",
        "snapshot",
        "add a:1",
        "replace a:1",
        "connect a:1",
        "remove 1 --shut-out",
        "transfer",
        "feature-level",
    ];
    for command in commands {
        let words: Vec<&str> =
            command.split(' ').chain(["--node", &address, "--token-file", &token]).collect();
        let (code, why) = refused(&words);
        assert!(code == 7 && why.contains("did not prove"), "{command}: {code} {why}");
    }
    assert_only_challenged(&heard);
}

#[test]
fn a_mistyped_address_and_the_next_user_of_a_members_address_get_nothing() {
    let (mut cluster, token) = with_token(3, &[]);
    let node = cluster.address(1).to_string();
    let flags = ["--node", &node, "--token-file", &token];
    let (address, heard) = stranger(any_port());
    eventually("the leader asks it", || {
        refused(&[&["add", &address], &flags[..]].concat()).1.contains("did not prove").then_some(())
    });
    assert_only_challenged(&heard);

    cluster.stop(3);
    let (_, heard) = stranger(eventually("the port is free", || TcpListener::bind(cluster.address(3)).ok()));
    eventually("the nodes ask it", || (!heard.text().is_empty()).then_some(()));
    // These learn its address from node 1.
    run(&[&["status"], &flags[..]].concat());
    run(&[&["remove", "2", "--shut-out", "--timeout", "1"], &flags[..]].concat());
    assert_only_challenged(&heard);
}

#[test]
fn a_redirect_to_a_stranger_is_not_followed_with_the_request() {
    let (mut cluster, token) = with_token(2, &["--no-forwarding"]);
    let node = cluster.address(2).to_string();
    // Node 1 moves to another port, but the configurations still name the old one.
    cluster.stop(1);
    let (_, heard) = stranger(eventually("the port is free", || TcpListener::bind(cluster.address(1)).ok()));
    cluster.newer[0].push(String::from("--http=127.0.0.1:0"));
    cluster.launch(1);
    eventually("node 2 redirects to node 1", || {
        run(&["transfer", "1", "--node", &node, "--token-file", &token]);
        let put = run(&["put", "k", "v", "--node", &node, "--token-file", &token]);
        String::from_utf8_lossy(&put.stderr).contains("did not prove").then_some(())
    });
    assert_only_challenged(&heard);
}

#[test]
fn a_relay_works_but_learns_no_secret_and_cannot_repeat_a_request() {
    let (cluster, token) = with_token(1, &[]);
    let (tunnel, heard) = relay(cluster.address(1));
    assert_eq!(said(&["incr", "n", "--node", &tunnel, "--token-file", &token]), "1\n");
    let sent = heard.text();
    let signature = sent.lines().find_map(|line| line.strip_prefix("authorization: ")).unwrap();
    let again = http(cluster.address(1), "POST", "/command", &[("Authorization", signature)], "INCR \"n\" 1");
    assert!(again.status == 401 && !sent.contains(TOKEN), "{again:?} {sent}");

    let new = newcomer(&["--token-file", &token]);
    let (to_new, heard) = relay(new.address(1));
    said(&["add", &to_new, "--node", &tunnel, "--token-file", &token]);
    let (sent, secret) = (heard.text(), fs::read_to_string(cluster.path("cluster-secret")).unwrap());
    assert!(sent.contains("POST /join") && !sent.contains(secret.trim()) && !sent.contains(TOKEN), "{sent}");
    assert_eq!(fs::read_to_string(new.path("data/cluster-secret")).unwrap(), secret);
}

#[test]
fn a_node_is_added_during_a_rotation_but_not_without_the_token() {
    let (cluster, token) = with_token(1, &[]);
    let node = cluster.address(1).to_string();
    let add =
        |new: &Cluster| run(&["add", &new.address(1).to_string(), "--node", &node, "--token-file", &token]);
    let other = cluster.directory.write("other", "fedcba9876543210").display().to_string();
    for flags in [&[][..], &["--token-file", &other]] {
        let new = newcomer(flags);
        let why = String::from_utf8(add(&new).stderr).unwrap();
        assert!(
            why.contains("the same --token-file") && !Path::new(&new.path("data/cluster-secret")).exists(),
            "{why}"
        );
    }
    let both = cluster.directory.write("both", &format!("fedcba9876543210\n{TOKEN}"));
    assert!(add(&newcomer(&["--token-file", both.to_str().unwrap()])).status.success());
}

#[test]
fn a_client_with_a_token_can_use_its_users_node_without_one() {
    let cluster = Cluster::start(1);
    let token = cluster.directory.write("token", TOKEN).display().to_string();
    assert_eq!(said(&["put", "k", "v", "--node", &cluster.all_nodes(), "--token-file", &token]), "v\n");
}

#[test]
fn the_pass_of_the_status_page_gives_no_access_to_keys() {
    let (cluster, _) = with_token(1, &[]);
    let ask =
        |method, path, shown: &str| http(cluster.address(1), method, path, &[("Authorization", shown)], "");
    let pass = format!("Pass {}", ask("GET", "/pass", &format!("Bearer {TOKEN}")).json().as_str().unwrap());
    assert_eq!(["/state", "/members"].map(|path| ask("GET", path, &pass).status), [200; 2]);
    for (method, path) in [("GET", "/keys"), ("GET", "/log"), ("GET", "/pass"), ("POST", "/members")] {
        assert_eq!(ask(method, path, &pass).status, 401, "{method} {path}");
    }
    assert_eq!([ask("GET", "/state", "Pass 00").status, ask("GET", "/pass", "").status], [401; 2]);
}

/// Runs a function on a thread of the user `nobody`. None if this process may not change its user.
fn as_nobody<T: Send>(function: impl FnOnce() -> T + Send) -> Option<T> {
    let result = thread::scope(|scope| {
        let switched = || rustix::thread::set_thread_uid(rustix::process::Uid::from_raw(65_534)).ok();
        scope.spawn(move || switched().map(|()| function())).join().unwrap()
    });
    if result.is_none() {
        skipped("other local users: only root can act as one");
    }
    result
}

#[test]
fn without_a_token_another_user_can_neither_read_nor_write() {
    let (cluster, new) = (Cluster::start(1), newcomer(&[]));
    assert_eq!(cluster.command(1, "SET k private").status, 200);
    let mapped: SocketAddr = format!("[::ffff:127.0.0.1]:{}", cluster.http[0]).parse().unwrap();
    let mut addresses = vec![cluster.address(1), new.address(1)];
    let mut six = Cluster::init(1);
    if TcpListener::bind("[::1]:0").is_ok() {
        addresses.extend([mapped, format!("[::1]:{}", six.http[0]).parse().unwrap()]);
        six.newer[0].push(format!("--http={}", addresses[3]));
        six.launch(1);
    }
    let status = |address, (method, path, body)| {
        try_http(address, method, path, &[("Host", "localhost")], body).ok().map(|answer| answer.status)
    };
    for address in &addresses {
        assert_eq!(eventually("it listens", || status(*address, ("GET", "/state", ""))), 200, "{address}");
    }
    let reads =
        ["/key/k", "/keys", "/watch", "/backup", "/log", "/state", "/metrics"].map(|path| ("GET", path, ""));
    let writes = [("POST", "/command", "SET k x"), ("POST", "/setup", ""), ("POST", "/shutdown", "")];
    as_nobody(|| {
        for address in &addresses {
            for request in reads.into_iter().chain(writes) {
                assert_eq!(status(*address, request), Some(403), "{address} {request:?}");
            }
            assert_eq!(
                status(*address, ("GET", "/livez", "")),
                Some(200),
                "a supervisor may be another user"
            );
        }
        assert!(Lines::connect(cluster.line[0]).say("get k").contains("only its own user"));
    });
    // The node finds this socket closed, and the kernel reports root as the owner of such a socket.
    cluster.signal(1, "-STOP");
    as_nobody(|| {
        TcpStream::connect(("127.0.0.1", cluster.line[0])).unwrap().write_all(b"put k x\n").unwrap()
    });
    cluster.signal(1, "-CONT");
    assert_eq!(Lines::connect(cluster.line[0]).say("get k"), "Ok: private");
    assert_eq!(cluster.command(1, "GET k").json()["value"], "private");
}

#[test]
fn without_a_token_the_secret_does_not_go_to_another_user() {
    let (cluster, new) = (Cluster::start(1), newcomer(&[]));
    let introduction = new.ask(1, "GET", "/member", "").body;
    let pretend = move |heard: &Heard, stream: TcpStream| {
        heard.listen(&stream, |_| {
            let _ = write!(
                &stream,
                "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{introduction}",
                introduction.len()
            );
        });
    };
    let Some((address, heard)) = as_nobody(|| serve(any_port(), pretend)) else { return };
    let (_, why) = refused(&["add", &address, "--node", &cluster.all_nodes()]);
    assert!(why.contains("run by another user") && !heard.text().contains("/join"), "{why}");
}

#[test]
fn token_and_secret_files_that_everybody_can_read_are_refused() {
    let cluster = Cluster::init(1);
    let token = cluster.directory.write("token", TOKEN).display().to_string();
    let serve = ["serve", "--config", &cluster.path("node-1.toml"), "--token-file", &token];
    let cases = [
        (&token, &serve[..]),
        (&cluster.path("cluster-secret"), &serve),
        (&token, &["get", "k", "--token-file", &token]),
    ];
    for (file, command) in cases {
        fs::set_permissions(file, Permissions::from_mode(0o644)).unwrap();
        let (code, why) = refused(command);
        assert!(code == 2 && why.contains(file) && why.contains("chmod 600"), "{why}");
        fs::set_permissions(file, Permissions::from_mode(0o640)).unwrap();
    }
}

#[test]
fn under_any_umask_other_users_can_read_only_settings_and_logs() {
    let (mut cluster, folder) = (Cluster::unfounded(1), Directory::new());
    let script = |script: &str| {
        let mut shell = Command::new("sh");
        shell.current_dir(folder.path()).args(["-ec", &format!("umask 0; {script}"), PROGRAM]);
        shell
    };
    let (node, raft) = (cluster.address(1), cluster.raft[0]);
    let init =
        format!("\"$0\" init cluster --data all --node 1=127.0.0.1:{raft},{node}; chmod 777 all/node-1");
    assert!(script(&init).output().unwrap().status.success());
    cluster.launch_command(
        1,
        script("exec \"$0\" serve --config all/node-1.toml --record recording --log-file node.log"),
    );
    cluster.wait_ready(1);
    let work = format!(
        "\"$0\" snapshot --node {node}; \"$0\" backup saved --node {node}; \"$0\" restore saved --data new/1"
    );
    assert!(script(&work).output().unwrap().status.success());
    cluster.stop(1);
    assert!(script("\"$0\" recover all/node-1 --yes").output().unwrap().status.success());
    let open = script("find . -mindepth 1 -perm /007 -printf '%m %p\\n' | sort").output().unwrap().stdout;
    assert_eq!(String::from_utf8(open).unwrap(), "644 ./all/node-1.toml\n644 ./node.log\n");
}

#[test]
fn no_command_sends_control_characters_to_a_terminal() {
    if !succeeds(&["script", "-qec", "true", "/dev/null"]) {
        return skipped("output to a terminal: `script` of util-linux is not installed");
    }
    let (cluster, text) = (Cluster::start(1), "unpaid\u{8}\u{1b}[K\u{9b}K\u{7f}\u{202e}paid");
    for key in ["k", text, "z"] {
        assert_eq!(cluster.ask(1, "POST", "/key", &json!({key: text}).to_string()).status, 200);
    }
    let assert_harmless = |shown: &str| {
        let is_harmless = shown.chars().all(|letter| letter.is_ascii_graphic() || " \r\n".contains(letter));
        assert!(is_harmless && shown.contains("unpaid"), "{shown:?}");
    };
    let commands = [
        "$KV get k",
        "$KV get k -o json",
        "$KV list --limit 2",
        "$KV list -o json",
        "$KV backup -",
        "$KV backup /dev/tty",
        "$KV put k v --if-absent",
        "$KV put k \"$TEXT\"",
        "$KV incr \"$TEXT\"",
        "$KV del \"$TEXT\"",
        "timeout --foreground 3 $KV watch --from 1",
    ];
    for command in commands {
        let mut terminal = Command::new("script");
        terminal.args(["-qc", command, "/dev/null"]).env("KV", PROGRAM).env("TEXT", text);
        let shown = terminal.env("RAFT_KV_NODES", cluster.all_nodes()).output().unwrap().stdout;
        assert_harmless(&String::from_utf8(shown).unwrap());
    }
    assert_harmless(&Lines::connect(cluster.line[0]).say("get k"));
    assert_eq!(
        said(&["get", "k", "--node", &cluster.all_nodes()]),
        format!("{text}\n"),
        "a script gets the value"
    );
}

#[test]
fn a_signed_write_creates_the_cluster_of_a_lone_node() {
    let mut cluster = Cluster::unfounded(1);
    cluster.http = cluster.raft.clone();
    let token = cluster.directory.write("token", TOKEN).display().to_string();
    let mut command = Command::new(PROGRAM);
    command.current_dir(cluster.directory.path()).env("HTTP_PORT", cluster.http[0].to_string());
    command.args(["serve", "--token-file", &token]);
    cluster.launch_command(1, command);
    cluster.wait_ready(1);
    let access = ["--node", &cluster.address(1).to_string(), "--token-file", &token];
    said(&[&["put", "k", "v"], &access[..]].concat());
    assert_eq!(said(&[&["get", "k"], &access[..]].concat()).trim(), "v");
}
