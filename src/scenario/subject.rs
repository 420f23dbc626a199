//! The keys that say what runs, and for how long: `system` and `cluster`, or real servers.

use elara_base::system::HostProfile;
use elara_simulation::world::options::DiskOptions;
use elara_workloads::commands::COMMANDS;

use crate::codec::{POSITIVE_DURATION, object};
use crate::error::{Decoded, Problem};
use crate::json::Json;
use crate::keys::{Context, Keys};
use crate::roles::NAMED_ROLES;
use crate::systems::SYSTEM;
use crate::{Scenario, calm_default, workload};

impl Scenario {
    /// The kind of host that runs its nodes.
    #[must_use]
    #[doc(hidden)]
    pub const fn host(&self) -> HostProfile {
        self.system.description.host
    }

    /// Lists the keys that say what runs, and for how long. A scenario has either `servers` and
    /// `clients`, or `system` and `cluster`.
    pub(super) fn system_keys(&mut self, keys: &mut Keys<'_>) {
        self.server_keys(keys);
        // The schema describes the keys of both forms.
        let has_servers = self.system.deployment.is_some() && !matches!(keys, Keys::Describe(_));

        let cluster =
            keys.key("cluster", "the nodes and their regions; for servers, only `regions`");
        if has_servers {
            cluster.amended(|keys| self.region_keys(keys));
        } else {
            cluster.required(&mut self.cluster, object());
        }

        let duration = keys
            .key("duration", "the time of the faults and the load; for servers, 10s by default")
            .synonyms(&["time", "time-limit", "length"]);
        if has_servers {
            duration.defaulted(&mut self.duration, POSITIVE_DURATION);
        } else {
            duration.required(&mut self.duration, POSITIVE_DURATION);
        }
        keys.publish(|context| {
            context.with_regions.set(self.cluster.clone()).expect("a scenario has one cluster");
            context.duration.set(self.duration);
            self.calm = calm_default(self.duration);
        });

        if !has_servers {
            keys.key("system", "the system under test").required(&mut self.system, SYSTEM);
            keys.check(|json, context| self.set_system_defaults(json, context));
        }

        keys.key(
            "recovery",
            "the limit for each wait after the faults; default 120s, and 60s for programs",
        )
        .synonyms(&["quiet", "settle", "grace"])
        .defaulted(&mut self.recovery, POSITIVE_DURATION);

        keys.key("roles", "names for the nodes that have a role at a time, for faults and scripts")
            .synonyms(&["bind", "bindings"])
            .omit_default(&mut self.cluster.roles, NAMED_ROLES);
        keys.publish(|context| {
            context.with_roles.set(self.cluster.clone()).expect("a scenario has one cluster");
        });
    }

    /// Sets the defaults that depend on the system, in a scenario without real servers.
    fn set_system_defaults(&mut self, json: &Json, context: &Context<'_>) -> Decoded<()> {
        if context.workload == Some(COMMANDS) {
            let problem = "the workload `commands` needs a scenario with `servers` and `clients`";
            let hint = "name another one; `elara list workloads` shows all";
            return Err(Problem::at_key(json, "workload", problem).hint(hint));
        }

        let description = self.system.description;
        self.recovery = description.host.default_recovery();
        self.disk = DiskOptions::of(description.file_system);

        if context.workload.is_some() || description.host.is_defined_by_workload {
            self.workload = workload::defaults_of_kind(json, context)?;
        } else if json.get("workload").is_some() {
            self.workload.operations = workload::default_operations(description);
        }
        Ok(())
    }
}
