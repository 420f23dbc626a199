//! A copy of a part of a node's state. It is all that invariants can see of another process.

use std::any::Any;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::host::StateSlot;

type Projection = Arc<dyn Fn(&dyn Any) -> Box<dyn Any> + Send + Sync>;

/// The function of [`Cluster::view`](crate::Cluster::view), without its types.
#[derive(Clone)]
#[allow(dead_code, reason = "only the feature `traced` needs JSON")]
pub(crate) struct View {
    project: Projection,
    pub encode: fn(&dyn Any) -> serde_json::Result<String>,
    pub decode: fn(&str) -> serde_json::Result<Box<dyn Any>>,
}

impl View {
    /// Wraps a function that copies the part `V` that invariants see out of a service's state `S`.
    /// It erases both types, and adds the JSON conversions that carry `V` between processes.
    pub fn new<S: 'static, V: Serialize + DeserializeOwned + 'static>(
        view: impl Fn(&S) -> V + Send + Sync + 'static,
    ) -> Self {
        Self {
            project: Arc::new(move |state| {
                Box::new(view(state.downcast_ref().expect("only the service has a view")))
            }),
            encode: |view| serde_json::to_string(view.downcast_ref::<V>().expect("it is a view")),
            decode: |json| Ok(Box::new(serde_json::from_str::<V>(json)?)),
        }
    }

    /// Copies the part that invariants see out of a node's state. `None` until the service's start
    /// function has returned that state.
    pub fn of(&self, state: &StateSlot) -> Option<Box<dyn Any>> {
        Some((self.project)(&**state.get()?))
    }
}
