use raft_sim::{Check, Draw};
use tickets::{Command, Hall, SEATS};

fn command(draw: &mut Draw<'_>) -> Command {
    let guest = format!("guest-{}", draw.below(4));
    match draw.below(3) {
        0 | 1 => Command::Book { guest, seats: draw.between(1, 4) as u32 },
        _ => Command::Cancel { guest },
    }
}

/// The hall has only one query, so there is nothing to draw.
fn query(_: &mut Draw<'_>) {}

#[test]
fn the_hall_survives_faults() {
    Check::plain(Hall::default(), command, query)
        .invariant("no seat is sold twice", |halls| halls.iter().all(|hall| hall.sold() <= SEATS))
        .seeds(0..8)
        .run();
}
#[test]
fn the_halls_survive_faults_in_groups() {
    Check::plain(Hall::default(), command, query)
        .invariant("no seat is sold twice", |halls| halls.iter().all(|hall| hall.sold() <= SEATS))
        .seeds(0..4)
        .in_groups()
        .run();
}
