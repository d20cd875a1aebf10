//! Harm that no failed or slow client request shows.

use sim_core::harm::Harm;

use super::run;

#[test]
fn each_reproducer_reports_its_harm() {
    for (name, harm, subject) in [
        ("slow-consumer", Harm::Backlog, "mails"),
        ("poison-record", Harm::RepeatedOperations, "charges"),
        ("poll-interval", Harm::Backlog, "changes"),
        ("visibility", Harm::Redelivery, "jobs"),
        ("blocked-drain", Harm::BlockedDrain, "db"),
    ] {
        let incidents = run(name, &[]).troubles;
        eprintln!(
            "{name}: {:?}",
            incidents.iter().map(|i| (&i.kind, i.from_s, i.to_s, i.size(), i.ended)).collect::<Vec<_>>()
        );
        assert!(incidents.iter().any(|one| one.harm() == harm && one.subject == subject), "{name}: {incidents:?}");
    }
}
