//! An operator follows `docs/how-to/multi-raft-operations.md` on four processes with their groups in redb, while clients write and read.
//!
//! A comment that begins with a number is the step with that number in the runbook.
//!
//! Each disk is a tmpfs of limited size, so the test needs the right to mount in a namespace. It covers full disks, a
//! forced bootstrap of the root group, and forced bootstraps and restores of groups. It leaves out the restore of the
//! root group and the missing directory of the groups.
//!
//! `RAFT_TESTS=full cargo test -p raft-net-groups --test all long_the_runbook -- --nocapture`

mod disk;
mod run;

use std::assert_matches;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, mem, thread};

use raft_core::{ClusterId, NodeId};
use raft_net::ClientError;
use raft_net::Plain;
use raft_net::directory::{self, MemberRecord};
use raft_net_support::form::short_or_full;
use raft_net_support::nodes::Cluster;
use raft_net_support::waiting::until;

use self::run::{AT_ONCE, READS, REFUSED_FOR_SPACE, Run, Shard, WRITES};
use crate::adversity::in_parallel;
use crate::adversity::ledger::Ledger;
use crate::process::{Failure, election_timeout};
use crate::site::{self, Tokens};
use crate::store_node::{Order, ROW_BYTES, serve_if_child};

const NODES: [NodeId; 4] = [NodeId(1), NodeId(2), NodeId(3), NodeId(4)];
const OLD: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const NEWCOMER: NodeId = NodeId(4);

#[derive(Clone, Copy)]
struct Sizes {
    groups: usize,
    /// The rows of padding in each store.
    rows: u64,
    /// Each store has had this many checkpoints before its disk fills. The first ones add about 1 MiB each to a store of redb, which the
    /// small reserve of the short form could not absorb.
    checkpoints: usize,
    reserve_bytes: u64,
    /// The free space of a nearly full disk. It is below the reserve.
    free_bytes: u64,
    /// Each move takes space on the leader's disk before it frees any.
    moves_at_once: usize,
    /// This many groups lose their majority, and as many others are restored.
    recovered: usize,
    /// This many clients write, and as many read.
    clients: usize,
}

const SHORT: Sizes = Sizes {
    groups: 12,
    rows: 100,
    checkpoints: 3,
    reserve_bytes: 10 << 20,
    free_bytes: 9 << 20,
    moves_at_once: 3,
    recovered: 2,
    clients: 3,
};
const FULL: Sizes = Sizes {
    groups: 1_000,
    rows: 16,
    checkpoints: 1,
    reserve_bytes: 128 << 20,
    free_bytes: 96 << 20,
    moves_at_once: AT_ONCE,
    recovered: 10,
    clients: 12,
};

#[test]
#[ignore = "slow; CI runs it"]
fn long_the_runbook_recovers_from_full_disks_a_lost_root_and_lost_groups() {
    serve_if_child();
    let Some(folder) = disk::enter_namespace() else { return };
    let began = Instant::now();
    let run = &Run::begin(folder, short_or_full(SHORT, FULL));
    println!("{} groups have three voters after {:.1?}.", run.sizes.groups, began.elapsed());

    thread::scope(|scope| {
        // The load goes on until the last phase has ended, also by a panic.
        let goes_on = Arc::new(());
        let clients = [Run::write_somewhere as fn(&Run), Run::read_somewhere].repeat(run.sizes.clients);
        for work in clients.into_iter().chain([Run::measure as fn(&Run)]) {
            let goes_on = Arc::downgrade(&goes_on);
            scope.spawn(move || {
                while goes_on.strong_count() > 0 {
                    work(run);
                }
            });
        }
        let both = &[WRITES, READS];
        run.phase("Each group takes a write", both, || write_to_all(run));
        run.phase("All disks are nearly full", &[READS], || fill_all_disks(run));
        run.phase("A node is added", both, || add_node(run));
        run.phase("One disk has no free byte", both, || exhaust_one_disk(run));
        run.phase("The root is lost", both, || lose_root(run));
        run.phase("Each group takes a write again", both, || write_to_all(run));
        run.phase("Groups lose their majority", both, || lose_majorities(run));
        run.phase("Shards are restored", both, || restore_shards(run));
    });
    run.check();
    println!("The test took {:.1?}.", began.elapsed());
}

#[test]
fn a_batch_frees_more_of_the_reserve_if_the_freed_space_is_taken() {
    let Some(folder) = disk::enter_namespace() else { return };
    let (disk, cluster) = (disk::Disk::mount(&folder.join("disk")), Cluster::initialised(1));
    let mut config = site::config(&cluster, 1);
    (config.options.segment_bytes, config.options.batch_bytes_max) = (128 << 10, 16 << 10);
    (config.directory, config.disk.reserve_bytes) = (folder.join("disk/groups"), 0);
    // The reserve also holds two of the longest messages. With these limits, it is complete with ten files.
    let raft = &mut config.options.replica.raft;
    (raft.command_bytes_max, raft.append_bytes_max, raft.chunk_bytes_max) = (16 << 10, 16 << 10, 16 << 10);
    let path = config.directory.clone();
    let files = |prefix: &str| {
        let names = fs::read_dir(&path).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
        BTreeSet::from_iter(names.filter(|name| name.starts_with(prefix)))
    };
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let (node, _root) = site::launch(&cluster, config, site::empty).await.unwrap();
        let client = site::at(&node, node.found(0).await.unwrap().id()).connect();
        client.propose(0).await.unwrap();
        until("the reserve is complete", async || files("reserve-").len() >= 10).await;
        // The next segment has the length of the four oldest files, and two of those will free nothing.
        files("reserve-").iter().take(2).for_each(|name| fs::write(path.join(name), "").unwrap());
        disk.fill(0);
        let segments = files("log-");
        for token in 1..1_000 {
            if files("log-") != segments {
                return assert_eq!(node.figures().await.unwrap().replicas.running, 1);
            }
            let result = client.propose(token).await;
            assert!(result.is_ok() || files("log-") != segments, "{result:?}");
            assert!(!matches!(result, Err(ClientError::UnknownOutcome)), "{result:?}");
        }
        panic!("the log has begun no segment");
    });
}

fn write_to_all(run: &Run) {
    in_parallel(run.sizes.groups, AT_ONCE, |number| run.write_surely(&run.shard(number)));
}

/// Each group needs a low disk for its majority, so writes are refused while reads go on.
fn fill_all_disks(run: &Run) {
    OLD.iter().for_each(|node| run.machine(*node).disk.fill(run.sizes.free_bytes));
    OLD.iter().for_each(|node| run.wait_for_metric(*node, "disk_low", 1));
    let refusal = run.ask(OLD[0], &Order::Found { tag: u64::MAX });
    assert_matches!(&refusal, Err(Failure::NoEffect(why)) if why.contains("DiskReserve"));
    // Only the leader names the reason. The followers answer `Busy(OfLeader)`.
    run.wait_until("the leader refuses a write", || {
        let outcomes = in_parallel(OLD.len(), OLD.len(), |place| run.write(&run.shard(0), OLD[place]));
        assert!(!outcomes.contains(&WRITES), "{outcomes:?}");
        outcomes.contains(&REFUSED_FOR_SPACE)
    });
}

/// "A full disk", for disks that can't be enlarged. The newcomer takes a quarter of the replicas of each old node.
fn add_node(run: &Run) {
    let moves: Vec<_> =
        (0..run.sizes.groups).filter_map(|number| Some((number, *OLD.get(number % 4)?))).collect();
    let free = OLD.map(|node| run.machine(node).disk.free_bytes());
    let used = OLD.map(|node| run.machine(node).disk.used_bytes() >> 20);
    let copied = moves.len() as u64 * run.sizes.rows * ROW_BYTES;
    let stores: u64 = moves.iter().map(|(number, from)| store_bytes(run, &run.shard(*number), *from)).sum();
    println!("The old disks hold {used:?} MiB, and have {:?} KiB free.", free.map(|bytes| bytes >> 10));
    println!("{} stores of {} MiB will move, with {} MiB of rows.", moves.len(), stores >> 20, copied >> 20);
    assert!(
        free.iter().all(|free| *free < copied && 3 * free < stores),
        "the copies do not fit on a disk together"
    );

    let newcomer = prepare(run, NEWCOMER, OLD[0]);
    run.start(NEWCOMER);
    run.insist(OLD[0], &Order::AddMember(newcomer.to_string()));

    let mut least = [u64::MAX; 3];
    thread::scope(|scope| {
        let movers = scope.spawn(|| {
            in_parallel(moves.len(), run.sizes.moves_at_once, |place| {
                // 2. Enter each group at another node in place of this one, and then remove it here.
                let (shard, from) = (run.shard(moves[place].0), moves[place].1);
                run.enter(&shard, NEWCOMER, Some(from));
                if run.ask(from, &Order::Remove(shard.id)).is_err() {
                    // If this node can no longer learn that it has left, check the members at the leader, and use `force_remove`.
                    run.wait_until("the leader has dropped the member", || run.has_left(&shard, from));
                    run.insist(from, &Order::ForceRemove(shard.id));
                    run.count("moves that ended with a forced removal", 1);
                }
                run.count("moves", 1);
            })
        });
        while !movers.is_finished() {
            for (node, least) in OLD.into_iter().zip(&mut least) {
                *least = (run.machine(node).disk.free_bytes() >> 10).min(*least);
                restart_stopped(run, node);
            }
            thread::sleep(election_timeout() / 2);
        }
    });
    OLD.iter().for_each(|node| run.wait_for_metric(*node, "disk_low", 0));
    OLD.iter().for_each(|node| restart_stopped(run, *node));
    NODES.iter().for_each(|node| run.wait_for_metric(*node, "running", moves.len() as u64));
    assert_eq!(run.insist(NEWCOMER, &Order::CountFillsApplied), [0], "each store has come as a copy");
    let put_off = OLD.map(|node| run.insist(node, &Order::CountSnapshotsPutOff)[0]);
    let free = OLD.map(|node| run.machine(node).disk.free_bytes() >> 10);
    println!("The free space fell to {least:?} KiB, and is {free:?} KiB. Snapshots put off: {put_off:?}.");
    OLD.iter().for_each(|node| run.machine(*node).disk.enlarge());
}

/// The space that the store of a replica takes on its disk.
fn store_bytes(run: &Run, shard: &Shard, node: NodeId) -> u64 {
    let prefix = format!("{:x}-", shard.id.0);
    let mut files = fs::read_dir(run.machine(node).setup.stores()).unwrap().map(Result::unwrap);
    let store = files.find(|file| file.file_name().to_string_lossy().starts_with(&prefix)).unwrap();
    store.metadata().unwrap().blocks() * 512
}

/// 3. If a replica has stopped because its store could not grow, restart it once there is space.
fn restart_stopped(run: &Run, node: NodeId) {
    if run.insist(node, &Order::Metric("disk_low".into())) == [0] {
        for id in run.insist(node, &Order::ListStopped) {
            run.insist(node, &Order::Restart(ClusterId(id)));
            run.count("restarted replicas", 1);
        }
    }
}

/// "A full disk", for a disk on which a store can't grow.
fn exhaust_one_disk(run: &Run) {
    let (shard, node) = (run.shard(3), OLD[0]);
    let disk = &run.machine(node).disk;
    disk.fill(0);
    run.wait_for_metric(node, "disk_low", 1);
    // The other voters have space, so the group goes on, and its store at this node has to grow.
    let mut rows = run.sizes.rows;
    run.wait_until("the replica stops", || {
        disk.add_ballast(0);
        rows = (rows + 16).min(run.sizes.rows + 1_000);
        run.insist(OLD[1], &Order::Fill(shard.id, rows));
        run.insist(node, &Order::ListStopped).contains(&shard.id.0)
    });
    run.write_surely(&shard);

    // 1. Delete other files. The node notices that by itself.
    disk.delete_ballast();
    disk.enlarge();
    run.wait_for_metric(node, "disk_low", 0);
    restart_stopped(run, node);
    assert_eq!(run.insist(node, &Order::CountIntactRows(shard.id)), [rows]);
}

/// "The root is lost". Two of its four voters lose all their files but those of the groups.
fn lose_root(run: &Run) {
    let (survivors, lost) = ([NODES[0], NODES[3]], [NODES[1], NODES[2]]);
    let root_of = |node| run.machine(node).setup.config().root;
    run.insist(survivors[0], &Order::AddAtRoot(7));
    let root_state = run.insist(survivors[0], &Order::ReadRoot);
    for node in lost {
        run.kill(node);
        let files = fs::read_dir(root_of(node).directory).unwrap().map(|file| file.unwrap().path());
        files.filter(|path| !path.ends_with("groups")).for_each(|path| fs::remove_file(path).unwrap());
    }
    run.wait_until("the root has no leader", || {
        survivors.iter().all(|node| run.insist(*node, &Order::LeadsRoot) == [0])
    });

    // 1. Stop all machines.
    let began = Instant::now();
    survivors.iter().for_each(|node| run.stop(*node));
    println!("The survivors have shut down after {:.1?}.", began.elapsed());

    // 2. Force a bootstrap of the root as `docs/how-to/operations.md` says: keep copies, plan it, and perform it at the survivor with the highest entry.
    let plans = survivors.map(|node| {
        let copy = run.folder.join(format!("copy-{}", node.0));
        assert!(
            Command::new("cp").arg("-a").args([root_of(node).directory, copy]).status().unwrap().success()
        );
        (node, directory::plan_forced_bootstrap(&root_of(node), Plain(Tokens::default())).unwrap())
    });
    let (first, plan) = plans.into_iter().max_by_key(|(_, plan)| plan.report().last).unwrap();
    plan.perform(Duration::from_secs(3_600)).unwrap();
    // Start the node, and wait until it leads.
    run.start(first);
    run.wait_until("the survivor leads the root", || run.insist(first, &Order::LeadsRoot) == [1]);

    for node in NODES.into_iter().filter(|node| *node != first) {
        // 3. Rename the root's directory.
        let path = root_of(node).directory;
        let renamed = path.with_extension("old");
        fs::rename(&path, &renamed).unwrap();
        // 4. Call `directory::prepare` with the old path and the old node id.
        let member = prepare(run, node, first);
        // 5. Move `groups` from the renamed directory into the new one.
        fs::rename(renamed.join("groups"), path.join("groups")).unwrap();
        // 6. Start the node, and add it at the root.
        run.start(node);
        run.insist(first, &Order::AddMember(member.to_string()));
        println!("The root has {node} again after {:.1?}.", began.elapsed());
    }
    for node in NODES {
        assert_eq!(run.insist(node, &Order::ReadRoot), root_state, "the state of the root at {node}");
        run.wait_for_metric(node, "present_nodes", NODES.len() as u64 - 1);
    }
}

/// Makes the root's directory of a node that is to join the cluster of `member`.
fn prepare(run: &Run, node: NodeId, member: NodeId) -> MemberRecord {
    let (file, setup) = (run.folder.join("record"), &run.machine(node).setup);
    run.insist(member, &Order::WriteRecord(file.clone()));
    let (record, root) = (fs::read_to_string(file).unwrap().parse().unwrap(), setup.config().root);
    directory::prepare(&root.directory, node, root.listen, &record, &setup.secret()).unwrap()
}

/// "A group has lost its majority". Each of the groups gets a fourth voter and then loses two replicas. Any majority of four includes one of
/// the two survivors, so the better survivor has each acknowledged write, and the history must go on without a loss.
fn lose_majorities(run: &Run) {
    let shards: Vec<_> = (0..run.sizes.recovered).map(|number| run.shard(2 * number)).collect();
    in_parallel(shards.len(), AT_ONCE, |place| {
        let shard = &shards[place];
        run.enter(shard, NODES.into_iter().find(|node| !shard.nodes().contains(node)).unwrap(), None);
        run.write_surely(shard);
        for _ in 0..2 {
            let node = shard.nodes.lock().unwrap().remove(place % 3);
            run.insist(node, &Order::ForceRemove(shard.id));
        }
    });

    // 1. Choose the survivor whose last entry has the highest term, and then the highest index.
    let best = |shard: &Arc<Shard>| {
        let last = |node: &NodeId| run.insist(*node, &Order::Status(shard.id))[..2].to_vec();
        shard.nodes().into_iter().max_by_key(last).unwrap()
    };
    let chosen: Vec<_> = shards.iter().map(best).collect();
    // 2. Call `force_bootstrap` at that node.
    in_parallel(NODES.len(), NODES.len(), |place| {
        let here = shards.iter().zip(&chosen).filter(|(_, node)| **node == NODES[place]);
        run.ask(NODES[place], &Order::ForceBootstrap(here.map(|(shard, _)| shard.id).collect())).unwrap();
    });
    in_parallel(shards.len(), AT_ONCE, |place| {
        let (shard, survivor) = (&shards[place], chosen[place]);
        // 3. Check the recovered group, and then remove each other old replica by force.
        run.read_surely(shard, survivor);
        let old = mem::replace(&mut *shard.nodes.lock().unwrap(), vec![survivor]);
        for node in old.into_iter().filter(|node| *node != survivor) {
            run.insist(node, &Order::ForceRemove(shard.id));
        }
        // 4. Enter the group at further nodes.
        enter_two_more(run, shard);
        run.write_surely(shard);
        run.count("forced bootstraps", 1);
    });
}

fn enter_two_more(run: &Run, shard: &Shard) {
    let (mut nodes, first) = (NODES, shard.nodes()[0]);
    nodes.rotate_left(first.0 as usize - 1);
    nodes[1..3].iter().for_each(|node| run.enter(shard, *node, None));
}

/// "Restore a backup". A shard keeps each write that was acknowledged before its backup began, and loses those that began after its end.
fn restore_shards(run: &Run) {
    let file = |tag: u64| run.folder.join(format!("shard-{tag}"));
    let backed_up = in_parallel(run.sizes.recovered, AT_ONCE, |number| {
        let old = run.shard(2 * number + 1);
        let node = old.nodes()[number % 3];
        let before = run.read_surely(&old, node);
        run.insist(node, &Order::BackUp(old.id, file(old.tag)));
        let after = run.read_surely(&old, node);
        run.write_surely(&old);
        (old.tag, before, after)
    });

    // 1. Call `restore` at any node, with a tag and a file for each group.
    let backups = backed_up.iter().map(|(tag, ..)| (*tag, file(*tag))).collect();
    let ids = run.ask(NEWCOMER, &Order::Restore(backups)).unwrap();
    in_parallel(ids.len(), AT_ONCE, |place| {
        let (id, (tag, before, after)) = (ClusterId(ids[place]), &backed_up[place]);
        let kept = run.insist(NEWCOMER, &Order::Read(id));
        assert!(kept.starts_with(before) && after.starts_with(&kept), "{before:?}, {kept:?}, {after:?}");
        let nodes = Mutex::new(vec![NEWCOMER]);
        let new = Arc::new(Shard { id, tag: *tag, nodes, ledger: Ledger::restored(&kept) });
        // 2. Enter each new group at further nodes.
        enter_two_more(run, &new);
        // 3. Put the new ids into the map of the shards.
        let old = mem::replace(&mut *run.shards[*tag as usize].lock().unwrap(), Arc::clone(&new));
        run.wait_until("no client uses the old group", || Arc::strong_count(&old) == 1);
        let lost = run.check_shard(&old) - kept.len();
        assert!(lost > 0, "the write after the backup is not in the backup");
        // 4. Remove the replicas of the old groups by force.
        for node in old.nodes() {
            run.insist(node, &Order::ForceRemove(old.id));
            assert_matches!(run.ask(node, &Order::Add(old.id, 0)), Err(Failure::NoEffect(_)));
        }
        run.write_surely(&new);
        run.count("restores", 1);
        run.count("writes that the restores had to lose", lost as u64);
    });
}
