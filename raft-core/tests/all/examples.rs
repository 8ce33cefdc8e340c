//! The example of membership runs as a test: it checks its own result.

#[path = "../../examples/membership.rs"]
mod membership;

#[test]
fn a_cluster_grows_replaces_a_member_loses_its_leader_and_is_founded_anew() {
    membership::main().expect("the example reaches its end");
}
