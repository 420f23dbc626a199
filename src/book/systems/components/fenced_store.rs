//! A store that many nodes share, such as a disk array or an object store. It keeps the objects of
//! partitions, and checks the [fencing token](elara_patterns::fencing_token) of each request: only
//! the newest owner of a partition can change it.
//!
//! A new owner opens the partition first. From then on, the store refuses the previous owner, whose
//! last write may still be in flight. So the objects that the new owner has read change only by its
//! own writes. An owner may retry a request with the same number; each new request has a higher
//! one.

use std::rc::Rc;

use elara_base::claim::Claim;
use elara_base::history::Value;
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::note::{Note, NoteKind};
use elara_base::primitives::sorted::SortedMap;
use elara_kit::journal::Journal;
use elara_patterns::emergent_leader::Member;
use elara_patterns::fencing_token::Fence;

use crate::components::codec::{Reader, Writer};
use crate::components::encodable::{Encodable, impl_encodable};

/// The coverage points of the store.
pub const COVERAGE_POINTS: &[&str] = &["store.fenced-off", "store.repeat-recognised"];

const JOURNAL_FILE: &str = "store";

/// The objects of a partition, by key.
pub type Objects = SortedMap<Value, Value>;

/// The action that an owner requests.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StoreAction {
    /// Fences off the previous owner, and returns all objects.
    Open,
    /// Writes an object; nil removes it.
    Put(Value, Value),
}

/// A request of the owner of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StoreRequest {
    /// The owner.
    pub owner: Member,
    /// The partition.
    pub partition: u64,
    /// The fencing token under which it owns the partition.
    pub token: u64,
    /// The sequence number of the request. A retry has the same number.
    pub number: u64,
    /// The request itself.
    pub action: StoreAction,
}

/// The outcome of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StoreOutcome {
    /// The partition is open, with these objects.
    Opened(Rc<Objects>),
    /// The object is written, durably.
    Written,
    /// The partition has a newer owner. If the request is a retry, an earlier copy may have been
    /// executed.
    Refused,
}

/// Whether the store executes a request with this token. The correct rule is [`Fence::admit`].
pub type TokenRule = fn(&mut Fence, token: u64, action: &StoreAction) -> bool;

#[derive(Debug, Default)]
struct Partition {
    fence: Fence,
    /// The sender and the number of the last executed request.
    last_request: Option<(Member, u64)>,
    objects: Objects,
}

impl Partition {
    fn is_duplicate(&self, request: &StoreRequest) -> bool {
        self.last_request
            .is_some_and(|(owner, number)| owner == request.owner && request.number <= number)
    }

    fn execute(&mut self, request: &StoreRequest) {
        self.last_request = Some((request.owner, request.number));
        match &request.action {
            StoreAction::Open => {}
            StoreAction::Put(key, Value::Nil) => drop(self.objects.remove(key)),
            StoreAction::Put(key, value) => drop(self.objects.insert(key.clone(), value.clone())),
        }
    }
}

/// The store.
#[derive(Debug)]
pub struct FencedStore {
    journal: Journal,
    partitions: SortedMap<u64, Partition>,
    accepts_token: TokenRule,
}

impl FencedStore {
    /// Opens the store on this node's disk, or creates it.
    ///
    /// # Errors
    /// Disk errors: the node should stop.
    pub fn open(accepts_token: TokenRule, machine: &mut Machine<'_>) -> Result<Self, DiskError> {
        let (journal, records) = Journal::open(&mut machine.disk(), JOURNAL_FILE)?;
        let mut store = Self { journal, partitions: SortedMap::new(), accepts_token };

        // The journal has only requests that were accepted, so the replay need not check their
        // tokens.
        for record in records {
            let request =
                StoreRequest::from_bytes(&record).expect("only this store writes the journal");
            let partition = store.partitions.entry(request.partition).or_default();
            partition.fence.admit(request.token);
            partition.execute(&request);
        }
        Ok(store)
    }

    /// Executes a request durably, unless it comes from a previous owner or is a duplicate.
    ///
    /// # Errors
    /// Disk errors: the node should stop.
    pub fn handle(
        &mut self,
        request: &StoreRequest,
        machine: &mut Machine<'_>,
    ) -> Result<StoreOutcome, DiskError> {
        let StoreRequest { owner, partition: resource, token, action, .. } = request;
        let partition = self.partitions.entry(*resource).or_default();

        if !(self.accepts_token)(&mut partition.fence, *token, action) {
            machine.cover("store.fenced-off");
            machine.note(|| {
                let request = describe(request);
                Note::from(format!(
                    "refuses {request}, because it has seen token {}",
                    partition.fence.0
                ))
            });
            return Ok(StoreOutcome::Refused);
        }

        if partition.is_duplicate(request) {
            machine.cover("store.repeat-recognised");
        } else {
            self.journal.append(&mut machine.disk(), &request.to_bytes())?;
            self.journal.sync(&mut machine.disk())?;
            partition.execute(request);

            let holder = u64::from(owner.node.0);
            machine.claim(Claim::TokenAccepted { resource: *resource, token: *token, holder });
            machine.note(|| {
                let note =
                    Note::from(format!("accepts {}", describe(request))).kind(NoteKind::Restates);
                match action {
                    StoreAction::Open => note,
                    StoreAction::Put(key, _) => note.about(key.clone()),
                }
            });
        }

        Ok(match action {
            StoreAction::Open => StoreOutcome::Opened(Rc::new(partition.objects.clone())),
            StoreAction::Put(..) => StoreOutcome::Written,
        })
    }
}

fn describe(StoreRequest { owner, token, action, .. }: &StoreRequest) -> String {
    let action = match action {
        StoreAction::Open => "a request".to_owned(),
        StoreAction::Put(key, value) => format!("the write of {value} to key {key}"),
    };
    format!("{action} by {} with token {token}", owner.node)
}

impl_encodable!(struct StoreRequest { owner, partition, token, number, action });

impl Encodable for StoreAction {
    fn write(&self, writer: &mut Writer) {
        match self {
            Self::Open => writer.tag(0),
            Self::Put(key, value) => {
                writer.tag(1);
                writer.value(key);
                writer.value(value);
            }
        }
    }

    fn read(reader: &mut Reader<'_>) -> Option<Self> {
        match reader.tag()? {
            0 => Some(Self::Open),
            1 => Some(Self::Put(reader.value()?, reader.value()?)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use elara_base::primitives::ids::NodeId;

    use super::*;
    use crate::components::engine_bench::on_machine;
    use crate::components::storage::test_disk::TestDisk;

    /// A request of `node` to write `value`, with a fencing token and a request number.
    fn put(node: u32, (token, number): (u64, u64), value: i64) -> StoreRequest {
        let owner = Member { node: NodeId(node), generation: 9 };
        let action = StoreAction::Put(Value::Int(1), Value::Int(value));
        StoreRequest { owner, partition: 3, token, number, action }
    }

    /// The outcomes of these requests, after a restart.
    fn restart_and_handle(disk: &mut TestDisk, requests: &[StoreRequest]) -> Vec<StoreOutcome> {
        on_machine(disk, |machine| {
            let mut store = FencedStore::open(|fence, token, _| fence.admit(token), machine)
                .expect("the disk works");
            let outcomes = requests.iter().map(|request| store.handle(request, machine));
            outcomes.collect::<Result<_, _>>().expect("the disk works")
        })
    }

    #[test]
    fn a_new_owner_fences_off_the_previous_one_even_after_a_restart() {
        let disk = &mut TestDisk::default();
        assert_eq!(restart_and_handle(disk, &[put(1, (1, 1), 10)]), [StoreOutcome::Written]);

        let open = StoreRequest { action: StoreAction::Open, ..put(2, (2, 1), 0) };
        let objects: Objects = [(Value::Int(1), Value::Int(10))].into();
        assert_eq!(
            restart_and_handle(disk, std::slice::from_ref(&open)),
            [StoreOutcome::Opened(Rc::new(objects.clone()))]
        );

        let late = restart_and_handle(disk, &[put(1, (1, 2), 11), open]);
        assert_eq!(late, [StoreOutcome::Refused, StoreOutcome::Opened(Rc::new(objects))]);
    }

    #[test]
    fn a_repeated_write_does_not_undo_a_later_one() {
        let disk = &mut TestDisk::default();
        let first = put(1, (1, 1), 10);
        let second = put(1, (1, 2), 11);
        restart_and_handle(disk, &[first.clone(), second]);

        let open = StoreRequest { action: StoreAction::Open, ..put(1, (1, 3), 0) };
        let objects: Objects = [(Value::Int(1), Value::Int(11))].into();
        let outcomes = restart_and_handle(disk, &[first, open]);
        assert_eq!(outcomes, [StoreOutcome::Written, StoreOutcome::Opened(Rc::new(objects))]);
    }
}
