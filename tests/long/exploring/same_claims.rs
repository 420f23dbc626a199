//! An explanation depends on the claims of the nodes, and not on who has written them.

use elara::explore::{ShrinkOptions, shrink};
use elara::scenario::Scenario;
use elara_base::system::{Description, ExplainedBy};
use elara_systems::{SYSTEMS, ShippedSystem};

#[test]
fn a_users_nodes_with_the_claims_of_raft_get_its_short_explanation() {
    let raft = &SYSTEMS[0];
    let description = Description {
        ships_with_elara: false,
        has_closed_names: false,
        explained_by: ExplainedBy::Messages,
        ..Description::clone(&raft.description)
    };
    let own = ShippedSystem { description: description.into(), host: raft.host };

    let [of_book, of_user] = [raft, &own].map(|system| {
        let scenario = elara::testing::load_for(system, "docs/examples/raft.json");
        let failing = Scenario { seed: 2, without: vec!["read-index".into()], ..scenario };
        shrink(system, failing, &ShrinkOptions::default()).unwrap().explanation()
    });
    assert_eq!(of_user, of_book);
}
