//! The objects that a node has: in memory, and in a journal on its disk.

use std::time::Duration;

use elara_base::claim::Claim;
use elara_base::node::context::Machine;
use elara_base::node::disk::DiskError;
use elara_base::node::note::{Note, NoteKind};
use elara_base::node::state::{SHOWN_KEYS_MAX, ShownState, StoredKey};
use elara_base::primitives::digest::Digest;
use elara_base::primitives::sorted::SortedMap;
use elara_base::words::{count_of, format_duration};
use elara_kit::journal::Journal;
use elara_patterns::lamport_clock::Timestamp;

use crate::components::codec::{Reader, Writer};
use crate::quorum_kv::object::{Key, Object, contents, decode, encode, items};

/// A note for the explanation of a lost update, if one of two versions of a shopping cart has an
/// item that the merged one lacks. Reports print its second text after "though".
fn note_on_lost_item(merged: &Object, versions: [&Object; 2]) -> Option<Note> {
    let merged = contents(Some(merged));
    let mut all = versions.into_iter().flat_map(|version| items(&contents(Some(version))).to_vec());
    let lost = all.find(|item| !items(&merged).contains(item))?;

    let text = format!("replaces the cart with {lost} by the newer cart {merged}");
    let contradicted_by = format!("nobody has taken {lost} out");
    Some(Note::from(text).contradicted_by(contradicted_by).kind(NoteKind::Replicated))
}

/// Whether a replica keeps a tombstone of this age.
pub type TombstoneRule = fn(Duration) -> bool;

/// The objects of one node.
pub struct Replica {
    objects: SortedMap<Key, Object>,
    journal: Journal,
    keeps_tombstone: TombstoneRule,
}

impl Replica {
    /// Reads the objects from the disk.
    ///
    /// # Errors
    /// Disk errors. Also `Lost` if the disk was replaced by an empty one: this node would reuse
    /// version numbers, and others would ignore its new items.
    pub fn open(
        keeps_tombstone: TombstoneRule,
        machine: &mut Machine<'_>,
    ) -> Result<Self, DiskError> {
        if !machine.is_first_start() && machine.disk().list("")?.is_empty() {
            return Err(DiskError::Lost);
        }

        let (journal, records) = Journal::open(&mut machine.disk(), "objects")?;
        let changes = records.iter().map(|record| {
            decode(&mut Reader::new(record)).expect("its checksum is valid, and `merge` wrote it")
        });
        // Each record has the whole object, so the last record of a key wins.
        let objects: SortedMap<Key, Object> = changes.collect();

        for (key, object) in &objects {
            machine.claim(Claim::Holds { object: key.claim_id(), digest: Digest::of(object) });
        }
        let replica = Self { objects, journal, keeps_tombstone };
        machine.note(|| replica.contents_note());
        Ok(replica)
    }

    /// The note from which animations draw this replica's first few objects.
    fn contents_note(&self) -> Note {
        let keys = self.objects.iter().take(SHOWN_KEYS_MAX).map(|(key, object)| {
            let (Key::Register(key) | Key::Cart(key)) = key;
            StoredKey { key: key.clone(), versions: object.shown_versions() }
        });
        Note::from(format!("stores {}", count_of(self.objects.len() as u64, "key")))
            .showing(ShownState::Stores { share: String::new(), keys: keys.collect() })
    }

    /// The object with this key.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&Object> {
        self.objects.get(key)
    }

    /// All objects.
    pub fn objects(&self) -> impl Iterator<Item = (&Key, &Object)> {
        self.objects.iter()
    }

    /// All timestamps of the objects.
    pub fn timestamps(&self) -> impl Iterator<Item = Timestamp> + '_ {
        self.objects.values().map(Object::timestamp)
    }

    /// Merges another replica's state into an object. The result is durable when this returns.
    ///
    /// # Errors
    /// Disk errors.
    pub fn merge(
        &mut self,
        key: &Key,
        remote: &Object,
        machine: &mut Machine<'_>,
    ) -> Result<(), DiskError> {
        let mut object = remote.clone();
        if let Some(local) = self.objects.get(key) {
            object.clone_from(local);
            object.merge(remote);
            if let Key::Cart(_) = key {
                machine.note_if(|| note_on_lost_item(&object, [local, remote]));
            }
            if object == *local {
                return Ok(());
            }
        } else if self.age_if_expired(remote, machine).is_some() {
            // Do not take an expired tombstone, or two replicas would give it back to each other
            // for ever.
            return Ok(());
        }

        let mut writer = Writer::default();
        encode(key, &object, &mut writer);
        self.journal.append(&mut machine.disk(), &writer.finish())?;
        self.journal.sync(&mut machine.disk())?;

        machine.claim(Claim::Holds { object: key.claim_id(), digest: Digest::of(&object) });
        self.objects.insert(key.clone(), object);
        machine.note(|| self.contents_note());
        Ok(())
    }

    /// The age of an object, if it is a tombstone that this replica does not keep.
    fn age_if_expired(&self, object: &Object, machine: &mut Machine<'_>) -> Option<Duration> {
        let Object::Tombstone(_, deleted_at) = object else { return None };
        let age = machine.wall_clock().time.as_nanos().saturating_sub(deleted_at.as_nanos());
        let age = Duration::from_nanos(age.max(0).unsigned_abs());
        if (self.keeps_tombstone)(age) { None } else { Some(age) }
    }

    /// Drops the tombstones that have expired, which happens only in an ablation. The journal still
    /// has them, so they are dropped again after a restart.
    pub fn drop_tombstones(&mut self, machine: &mut Machine<'_>) {
        let mut expired = Vec::new();
        for (key, object) in &self.objects {
            if let Some(age) = self.age_if_expired(object, machine) {
                expired.push((key.clone(), age));
            }
        }

        for (key, age) in expired {
            self.objects.remove(&key);
            let (Key::Register(name) | Key::Cart(name)) = key;
            machine.note(|| {
                let age = format_duration(age);
                Note::from(format!("drops the tombstone of key {name} after {age}"))
                    .contradicted_by("another replica may have an older value of it")
                    .about(name)
            });
            machine.note(|| self.contents_note());
        }
    }

    /// The digest of each object.
    #[must_use]
    pub fn digests(&self) -> Vec<(Key, u64)> {
        self.objects.iter().map(|(key, object)| (key.clone(), Digest::of(object))).collect()
    }

    /// The objects that differ from those of a replica with these digests.
    pub fn differing_from(&self, remote: &[(Key, u64)]) -> impl Iterator<Item = (&Key, &Object)> {
        let remote: SortedMap<&Key, u64> =
            remote.iter().map(|(key, digest)| (key, *digest)).collect();
        self.objects.iter().filter(move |(key, local)| remote.get(key) != Some(&Digest::of(*local)))
    }
}
