//! A service that comes back late after a restart, or not for every client, cannot hide that.

use elara::prelude::*;
use elara::run::{RunOptions, RunReport, RunVerdict, run_on};
use elara_base::system::Description;
use elara_scenario::ScenarioFile;
use support::clusters::Described;

fn register() -> Description {
    Description {
        standard_functions: &["read", "write"],
        promises: Some(vec!["progress"]),
        ..Description::new("register")
    }
}

/// The response of a node to a request.
enum Response {
    Serves,
    Ignores,
    Refuses,
    Fails,
}

/// Decides the response of a restarted node, given the time since its start.
type Defect = fn(&Request, Duration) -> Response;

/// Acknowledges every request, until a restart turns its defect on.
struct Register {
    defect: Defect,
    has_restarted: bool,
}

impl Node for Register {
    type Message = ();
    type Timer = ();

    fn on_start(&mut self, ctx: &mut Context<'_, Self>) {
        self.has_restarted = !ctx.is_first_start();
    }

    fn on_request(&mut self, request: Request, ctx: &mut Context<'_, Self>) {
        let age = ctx.now().since(LocalTime::default());
        let response =
            if self.has_restarted { (self.defect)(&request, age) } else { Response::Serves };

        let reply = match response {
            Response::Serves => Reply::ok(request.operation.value),
            Response::Ignores => return,
            Response::Refuses => Reply::Refused("not now"),
            Response::Fails => Reply::Fail("read-only session"),
        };
        ctx.reply(request.token, reply);
    }
}

/// The node restarts 100 ms before the end of the load.
fn run(defect: Defect, set: &[&str]) -> RunReport {
    let system = Described::new(register(), move |_, _| Register { defect, has_restarted: false });
    let text = br#"{ "elara": 1, "name": "late", "system": { "kind": "register" },
        "cluster": { "nodes": 1 }, "network": { "delay": "1ms" },
        "workload": { "clients": [{ "count": 3 }], "rate": 50 },
        "faults": [{ "at": "2.9s", "crash": "n1", "restart": "10ms" }],
        "duration": "3s", "recovery": "20s" }"#;

    let set: Vec<_> = set.iter().map(ToString::to_string).collect();
    let scenario = ScenarioFile::parse(&[register().into()], "late", text, &set).unwrap().scenario;
    run_on(&system, &scenario, &RunOptions::default()).unwrap()
}

impl Response {
    fn only_if(self, condition: bool) -> Self {
        if condition { self } else { Self::Serves }
    }
}

const NO_DEFECT: Defect = |_, _| Response::Serves;
const ALL_LATE: Defect = |_, age| Response::Refuses.only_if(age.as_secs() < 10);
const UPDATES_LATE: Defect =
    |request, age| Response::Refuses.only_if(age.as_secs() < 10 && !request.operation.is_read());

#[test]
fn an_outage_at_the_end_of_the_load_is_measured_until_it_ends() {
    for (defect, seconds) in [(NO_DEFECT, 0..1), (ALL_LATE, 10..13), (UPDATES_LATE, 10..13)] {
        let run = run(defect, &[]);
        assert_eq!(run.verdict, RunVerdict::Ok, "{run}");

        let outage = run.metrics.service.longest_write_outage.unwrap();
        assert!(seconds.contains(&outage.length().as_secs()), "{outage:?}");
    }
}

#[test]
fn an_outage_at_the_end_of_the_load_passes_a_service_level_only_if_it_ends_in_time() {
    let limited = |defect, limit| {
        let level =
            format!(r#"service-level={{"within": "1s", "share": 0.8, "outage": "{limit}"}}"#);
        run(defect, &[&level]).verdict
    };

    assert_eq!(limited(NO_DEFECT, "2s"), RunVerdict::Ok);
    assert_eq!(limited(ALL_LATE, "2s"), RunVerdict::Violation);
    assert_ne!(limited(UPDATES_LATE, "2s"), RunVerdict::Ok);
    assert_eq!(limited(ALL_LATE, "15s"), RunVerdict::Ok);
}

/// The defects that hit only the client with this endpoint.
const fn of_one_client<const ENDPOINT: u32>() -> [Defect; 3] {
    [
        |request, _| Response::Ignores.only_if(request.token.client == ENDPOINT),
        |request, _| {
            Response::Fails
                .only_if(request.token.client == ENDPOINT && !request.operation.is_read())
        },
        |request, _| {
            Response::Refuses
                .only_if(request.token.client == ENDPOINT && request.operation.is_read())
        },
    ]
}

#[test]
fn one_client_that_is_stuck_for_ever_is_found() {
    // The node has the endpoint 0.
    for defect in [of_one_client::<1>(), of_one_client::<2>(), of_one_client::<3>()].concat() {
        let run = run(defect, &["workload.keys=1"]);
        assert!(run.conclusive_violations().any(|found| found.checker == "progress"), "{run}");
    }
}
