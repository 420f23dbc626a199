//! A custom checker from one closure.

use elara_base::claim::Claim;
use elara_base::primitives::ids::NodeId;
use elara_base::primitives::sorted::SortedMap;
use elara_base::primitives::time::Instant;
use elara_base::trace::{Event, Interest};

use elara_checkers::{Checker, Property, Verdict, Violation, When};

/// Checks all [custom claims](Claim::Custom) with one name. The closure gets the node and the two
/// numbers of each claim (the second is 0 if absent), and returns an error that describes the
/// violation. The evidence includes the previous claim with the same first number, preferably by
/// the same node.
///
/// Without such claims the verdict is *vacuous*.
#[derive(Clone, Debug)]
pub struct Rule<F> {
    name: &'static str,
    claim: &'static str,
    check: F,
    /// The last claim of each node for each first number.
    last_claims: SortedMap<(u64, NodeId), Event>,
}

impl<F: FnMut(NodeId, u64, u64) -> Result<(), String>> Rule<F> {
    /// A checker called `name` for the claims called `claim`.
    #[must_use]
    pub const fn new(name: &'static str, claim: &'static str, check: F) -> Self {
        Self { name, claim, check, last_claims: SortedMap::new() }
    }
}

impl<F: FnMut(NodeId, u64, u64) -> Result<(), String>> Checker for Rule<F> {
    fn property(&self) -> Property {
        Property::new(self.name, When::Always)
    }

    fn interest(&self) -> Interest {
        Interest::CUSTOM_CLAIMS
    }

    fn observe(&mut self, event: &Event) -> Result<(), Violation> {
        let Some((node, &Claim::Custom { name, a, b })) = event.claim() else { return Ok(()) };
        if name != self.claim {
            return Ok(());
        }

        let previous_of_node = self.last_claims.insert((a, node), event.clone());
        let Err(message) = (self.check)(node, a, b.unwrap_or(0)) else { return Ok(()) };

        let same_number = self.last_claims.range((a, NodeId(0))..=(a, NodeId(u32::MAX)));
        let others = same_number.map(|(_, claim)| claim).filter(|claim| *claim != event);
        let previous =
            previous_of_node.as_ref().or_else(|| others.max_by_key(|claim| claim.number));
        let evidence = previous.into_iter().chain([event]);
        Err(evidence.fold(Violation::new(event.at, message), Violation::because))
    }

    fn can_continue(&self) -> bool {
        true
    }

    fn finish(&mut self, _: Instant) -> Verdict {
        Verdict::ok_if(!self.last_claims.is_empty(), &format!("nobody claimed `{}`", self.claim))
    }
}
