#[test]
fn the_halls_survive_faults_in_groups() {
    Check::plain(Hall::default(), command, query)
        .invariant("no seat is sold twice", |halls| halls.iter().all(|hall| hall.sold() <= SEATS))
        .seeds(0..4)
        .in_groups()
        .run();
}
