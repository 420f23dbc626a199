//! The results of the check of a run's statics. These types exist on all platforms.

/// A static that has not kept its first value. Any thread of the program may be the cause.
#[derive(Clone, Copy, Debug)]
pub struct Suspect {
    /// It tells apart statics with the same name.
    pub id: usize,
    /// Its path, such as `store::CACHE`.
    pub name: &'static str,
    /// Otherwise it has changed before the run.
    pub has_changed_in_run: bool,
}

/// The result of comparing the user's statics during one run.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// The statics that have differed from their first values.
    pub suspects: Vec<Suspect>,
    /// The length of the run, in starts and ends of turns.
    pub switches: u64,
}

impl Changes {
    /// Adds those of a repetition, which takes the place of the run.
    pub fn add(&mut self, mut later: Self) {
        self.suspects.retain(|suspect| suspect.has_changed_in_run);
        later.suspects.retain(|suspect| self.suspects.iter().all(|known| known.id != suspect.id));
        self.suspects.append(&mut later.suspects);
        self.switches = later.switches;
    }
}

/// The statics in which the nodes keep state.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// They change these, or would if no other code had initialised them first.
    pub changed: Vec<&'static str>,
    /// Other code has filled these with pointers to the heap, which the nodes follow.
    pub followed: Vec<&'static str>,
}
