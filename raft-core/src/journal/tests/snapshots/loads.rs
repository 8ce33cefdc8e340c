//! Reads the log back, while it runs and at a start.

use super::*;
use crate::load::{LoadRequest, Loaded, Wanted};

/// Reads every range of a log that was overwritten and compacted, and compares with what was written.
#[test]
fn every_range_of_the_log_is_read_back() {
    let mut node = Node::start(Disk::initialised());
    for index in 1..=60 {
        node.append(1 + (index - 1) / 17, 300);
        if index % 3 == 0 {
            node.settle();
        }
        if index % 17 == 0 {
            let from = Index(index - 4);
            let append = (from.0..=index).map(|at| entry(1 + index / 17, at, 100)).collect();
            node.submit(Write { truncate_from: Some(from), append, ..Write::default() });
        }
    }
    node.settle();
    let (ops, written) = node.write_snapshot(node.state.log[9].id(), b"x");
    node.disk.perform_all(&ops);
    node.journal.handle_snapshot_written(&written);
    let discard = Discard { snapshot: written.meta().clone(), through: node.state.log[7].id() };
    node.submit(Write { discard_through: Some(Box::new(discard)), ..Write::default() });
    node.settle();
    node.state.content = b"x".to_vec();
    check_loads(&node);
    let restarted = Node::start(node.disk.clone());
    assert_eq!(restarted.state, node.state);
    check_loads(&restarted);
}

fn check_loads(node: &Node) {
    let log = &node.state.log;
    let mut term_starts: Vec<LogId> = Vec::new();
    for entry in log {
        if term_starts.last().is_none_or(|start| start.term < entry.term) {
            term_starts.push(entry.id());
        }
    }
    let mut reads = 0_u64;
    for from in 0..log.len() {
        for (through, bytes_max) in [(from, u64::MAX), (log.len() - 1, 1_000), (log.len() - 1, u64::MAX)] {
            let wanted = Wanted::Entries {
                from: log[from].index,
                through: log[through].index,
                term_starts: term_starts.clone(),
                bytes_max,
            };
            let plan = node.journal.plan_load(&LoadRequest { number: 1, wanted });
            let loaded = plan.run(&mut |file, offset, bytes| {
                reads += 1;
                assert!(bytes <= 64 << 10, "pieces are small");
                node.disk.cache.read(file, offset, bytes)
            });
            let Loaded::Entries(entries) = loaded else { panic!("{loaded:?} from {}", log[from].index) };
            assert!(log[from..=through].starts_with(&entries), "from {}", log[from].index);
            let size = crate::entry::entries_size(&entries);
            assert!(size <= bytes_max || entries.len() == 1);
            assert!(entries.len() == through - from + 1 || bytes_max == 1_000);
        }
    }
    assert!(reads > 0);
}

/// A load reads what it gives, and a few pieces more: the way from the sample before it, and a batch that was cut.
#[test]
fn a_load_reads_each_byte_about_once() {
    let mut node = Node::start(Disk::initialised());
    for _ in 0..600 {
        node.append(1, 700);
        node.settle();
    }
    let log = &node.state.log;
    let wanted = Wanted::Entries {
        from: log[0].index,
        through: log[599].index,
        term_starts: vec![log[0].id()],
        bytes_max: u64::MAX,
    };
    let mut bytes_read = 0;
    let plan = node.journal.plan_load(&LoadRequest { number: 1, wanted });
    let loaded = plan.run(&mut |file, offset, bytes| {
        let read = node.disk.cache.read(file, offset, bytes)?;
        bytes_read += read.len() as u64;
        Ok(read)
    });
    let Loaded::Entries(entries) = loaded else { panic!("{loaded:?}") };
    assert_eq!(entries.len(), 600);
    let on_disk: u64 = node
        .disk
        .cache
        .iter()
        .filter(|(name, _)| name.starts_with("segment-"))
        .map(|(_, file)| file.len() as u64)
        .sum();
    assert!(bytes_read <= on_disk + on_disk / 16, "{bytes_read} bytes read of {on_disk} on the disk");
}

/// Memory is bounded whatever the log's length: a segment at a time, and the newest entries only.
#[test]
fn recovery_keeps_no_more_than_its_budget() {
    struct Watched<'a>(&'a Files, core::cell::Cell<u64>);
    impl Directory for Watched<'_> {
        fn names(&self) -> Result<Vec<std::string::String>, crate::journal::ReadFailed> {
            self.0.names()
        }

        fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, crate::journal::ReadFailed> {
            let read = self.0.read(file, offset, bytes)?;
            self.1.set(self.1.get().max(read.len() as u64));
            Ok(read)
        }
    }
    let mut node = Node::start(Disk::initialised());
    for index in 1..=1_000 {
        node.append(1 + index / 400, 400);
        if index % 5 == 0 {
            node.settle();
        }
    }
    node.settle();
    let budget = JournalConfig { recovered_bytes_max: 4_000, ..config() };
    let watched = Watched(&node.disk.cache, core::cell::Cell::new(0));
    let recovery = Recovery::start(budget, &watched, OnDamage::Refuse).expect("whole");
    let (_, restored) = recovery.finish();
    let kept = crate::entry::entries_size(&restored.entries);
    assert!(kept <= 4_000 && kept > 3_000, "{kept} bytes of entries are kept");
    assert_eq!((restored.last, restored.term_starts.len()), (id(3, 1_000), 3));
    assert!(watched.1.get() <= 32 << 10, "{} bytes were read at once", watched.1.get());
    let log_bytes: usize = node.disk.cache.values().map(Vec::len).sum();
    assert!(log_bytes > 100 * 4_000, "{log_bytes}");
}
