//! Nodes in Rust that are stuck never pass.

use elara::prelude::*;
use elara::run::{RunOptions, run_on};
use elara_scenario::Scenario;

use crate::stuck::{Store, assert_none_passes};

impl Node for Store {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, _: &mut Context<'_, Self>) {}

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        if let Some(reply) = self.execute(&request.operation, ctx.now().since(LocalTime::default()))
        {
            ctx.reply(request.token, reply);
        }
    }
}

#[test]
fn no_stuck_node_passes() {
    let text = br#"{ "elara": 1, "name": "stuck", "system": { "kind": "own" },
        "cluster": { "nodes": 1 }, "network": { "delay": "1ms" } }"#;
    assert_none_passes(effort::sample_size(200, 1_000), |case| {
        let defect = case.defect;
        let system = OwnSystem::new(move |_| Store::new(defect));
        let set = [&case.set[..], &[Store::CHECKS.to_owned()]].concat();
        let scenario = Scenario::parse_with(&[system.description()], "stuck", text, &set).unwrap();
        run_on(&system, &scenario, &RunOptions::default()).unwrap()
    });
}
