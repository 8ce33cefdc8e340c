//! `snapshot`: makes nodes take a snapshot now.

use hyper::Method;
use serde_json::Value;

use crate::args::ClientArguments;
use crate::client::Question;
use crate::commands::send;
use crate::exit::Fatal;
use crate::print::show;

/// Each node has a snapshot of its own, so all given nodes are asked. They take turns, because a snapshot slows a node's disk.
pub(crate) async fn run(client: ClientArguments) -> Result<(), Fatal> {
    let question = Question::new(Method::POST, "/snapshot", String::new()).for_long_work();
    let mut result = Ok(());
    for node in &client.nodes {
        let alone = ClientArguments { nodes: vec![node.clone()], ..client.clone() };
        match send(&alone, &question).await.and_then(|answer| answer.json::<Value>()) {
            Ok(done) => {
                show(&done, format!("node {} has a snapshot through entry {}\n", done["id"], done["index"]))
            }
            Err(Fatal { exit, what }) => {
                let earlier = result.err().map_or(String::new(), |earlier: Fatal| earlier.what + "\n");
                result = Err(Fatal::new(exit, format!("{earlier}{node} has taken no snapshot yet: {what}")));
            }
        }
    }
    result
}
