//! The handle with which a host calls a store.

use std::any::{TypeId, type_name};
use std::fmt;
use std::io;
use std::marker::PhantomData;
use std::time::Duration;

use elara_base::primitives::ids::NodeId;
use elara_base::trace::excerpt::TraceText;
use elara_base::words::join_list;

use crate::HostContext;
use crate::call::{Call, Outcome, Work};
use crate::process::Process;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);

/// Writes the result of a call for explanations.
pub(crate) type WriteResult<R> = fn(&R, &mut dyn fmt::Write) -> fmt::Result;

/// The name of a store, and the Rust type of its value.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoreType {
    pub name: &'static str,
    pub id: TypeId,
    pub type_name: &'static str,
}

/// A handle of a [store](crate::Cluster::store) whose value has the type `T`.
/// [`HostContext::remote`] returns it.
///
/// With the feature `object_store`, it is an `ObjectStore` if `T` is one. For a trait of your own,
/// let each method make one [`call`](Self::call):
///
/// ```
/// # use std::{cell::RefCell, io};
/// # use elara_tokio::Remote;
/// type Queue = RefCell<Vec<u64>>;
///
/// async fn push(queue: &Remote<Queue>, job: u64) -> io::Result<()> {
///     queue.call(format!("push jobs {job}"), async move |jobs| jobs.borrow_mut().push(job)).await
/// }
///
/// elara_tokio::service(async |_| Ok(()))
///     .store("queue", Queue::default)
///     .script("producer", async |sim| Ok(push(&sim.host().remote("queue"), 7).await?))
///     .expect_ok(1..=3);
/// ```
///
/// # Errors of S3
///
/// The S3 client of `object_store` retries by itself, and returns only the last response. The fault
/// `put-error` imitates it, in the way that its key `how` names:
///
/// - `server-error` hits any put that succeeds. The response is a 500, so the client sends the put
///   again after 100 ms. If the put is conditional, your code sees `AlreadyExists` or
///   `Precondition`.
/// - `timeout` hits an unconditional put. The request hangs, so the client sends it again, and the
///   first one takes effect after that. Your code sees `Ok`, but a later value can be overwritten.
/// - `conflict` hits a put-if-absent. The response is a 409, and nothing is written. Your code sees
///   `AlreadyExists`, although the object may be absent.
///
/// By default, most seeds inject the first two. S3 returns a 409 only during another write of the
/// object, so `conflict` happens only if you schedule it. No other call is ever resent, not even a
/// multipart upload.
pub struct Remote<T> {
    store: NodeId,
    name: &'static str,
    pub(crate) timeout: Duration,
    value_type: PhantomData<fn() -> T>,
}

impl HostContext {
    /// A handle of the [store](crate::Cluster::store) with this name, whose value has the type `T`.
    /// If there is no such store, the test ends with an error that lists the stores.
    #[must_use]
    pub fn remote<T: 'static>(&self, name: &str) -> Remote<T> {
        let is_wanted = |store: &&StoreType| store.name == name && store.id == TypeId::of::<T>();
        let Some(store) = self.stores.iter().find(is_wanted) else {
            Process::reject(self.missing_store(name, type_name::<T>()));
        };

        let index = self.config.node_names().iter().position(|host| host == name);
        Remote {
            store: NodeId(index.expect("each store has a host") as u32),
            name: store.name,
            timeout: DEFAULT_TIMEOUT,
            value_type: PhantomData,
        }
    }

    /// The error for a store that does not exist, or has another type.
    fn missing_store(&self, name: &str, wanted: &str) -> String {
        let problem = format!("{} asks for the store `{name}` of the type `{wanted}`", self.name());
        if self.stores.is_empty() {
            return format!("{problem}, but there are no stores; add `.store(\"{name}\", ..)`");
        }

        let describe =
            |store: &StoreType| format!("`{}` of the type `{}`", store.name, store.type_name);
        let stores = join_list(self.stores.iter().map(describe).collect());
        format!("{problem}, but the cluster has only {stores}; use that name and type")
    }
}

impl<T: 'static> Remote<T> {
    /// Sets the time after which a call fails without its reply; one second by default. Calls that
    /// wait in the store, such as long polls, need more.
    #[must_use]
    pub const fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Runs `work` as a task on the store, and returns its result. The request and the reply each
    /// cross the simulated network.
    ///
    /// `work` runs at most once. From the first poll on, the call does not depend on its caller:
    /// it may take effect after this future is dropped, and after this node has crashed.
    ///
    /// Explanations show `label`, and the `Debug` text of the result. Begin the label with the
    /// method and the object, as in `put log/7 if absent`: an explanation shows the other calls on
    /// the same object, and faults can be aimed at the method.
    ///
    /// # Errors
    /// [`TimedOut`](io::ErrorKind::TimedOut), if no reply has come within the
    /// [timeout](Self::with_timeout). The call may have taken effect, may do so later, or never.
    ///
    /// # Panics
    /// If no simulated host is running, as in an invariant.
    pub async fn call<R: fmt::Debug + Send + 'static>(
        &self,
        label: impl Into<String>,
        work: impl AsyncFnOnce(&T) -> R + Send + 'static,
    ) -> io::Result<R> {
        let write_result: WriteResult<R> = |result, text| write!(text, "{result:?}");
        self.call_shown_by(label.into(), work, write_result, |_| false).await
    }

    /// Like [`call`](Self::call), with another text for the result. `is_refused` says whether a
    /// result means that the call has changed nothing.
    pub(crate) async fn call_shown_by<R: Send + 'static>(
        &self,
        label: String,
        work: impl AsyncFnOnce(&T) -> R + Send + 'static,
        write_result: WriteResult<R>,
        is_refused: fn(&R) -> bool,
    ) -> io::Result<R> {
        let work: Work = Box::new(move |slot, needs_text| {
            Box::pin(async move {
                let value = slot.wait().await.downcast_ref().expect("`remote` checks the type");
                let result = work(value).await;

                let mut text = TraceText::default();
                if needs_text {
                    // The write fails when the excerpt is full.
                    _ = write_result(&result, &mut text);
                }
                Outcome {
                    is_refused: is_refused(&result),
                    value: Box::new(result),
                    text: text.into(),
                }
            })
        });

        let process = Process::current()
            .expect("only hosts call a store; an invariant reads it with `nodes.of::<T>()`");
        let Some(result) = Call::make(process, self.store, label, self.timeout, work).await else {
            let problem = format!("a call to {} has timed out", self.name);
            return Err(io::Error::new(io::ErrorKind::TimedOut, problem));
        };
        Ok(*result.downcast().expect("the work has returned an `R`"))
    }
}

impl<T> Clone for Remote<T> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

impl<T> fmt::Debug for Remote<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Remote({})", self.name)
    }
}

/// The name of the store.
impl<T> fmt::Display for Remote<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
