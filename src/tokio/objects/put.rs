//! A put as the S3 client of `object_store` makes it, with the errors of the fault `put-error`.
//!
//! That client retries by itself, and its caller sees only the last response. So the caller cannot
//! tell a write of another client from its own first attempt.

use std::fmt;
use std::time::Duration;

use elara_base::node::intervention::PutError;
use object_store::path::Path;
use object_store::{Error, ObjectStore, PutMode, PutOptions, PutPayload, PutResult, Result};
use tokio::time::sleep;

use crate::Remote;
use crate::objects::text::put_label;
use crate::objects::timeout_error;
use crate::process::Process;

/// The client's wait before its first retry, by default.
const BACKOFF: Duration = Duration::from_millis(100);

impl<T: ObjectStore> Remote<T> {
    /// Makes one call, or two if a fault lets the client resend the put.
    pub(super) async fn put_as_s3(
        &self,
        path: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let hits = |error| Process::current().is_some_and(|process| process.put_errors.hits(error));
        let label = put_label(path, &payload, &options.mode);
        let attempt = |label: String, delay: Duration| {
            let (path, payload, options) = (path.clone(), payload.clone(), options.clone());
            self.forward(label, async move |store| {
                if !delay.is_zero() {
                    sleep(delay).await;
                }
                store.put_opts(&path, payload, options).await
            })
        };

        if options.mode == PutMode::Create && hits(PutError::Conflict) {
            let write = |(): &(), text: &mut dyn fmt::Write| text.write_str("409 Conflict");
            self.call_shown_by(label, async |_| (), write, |()| true)
                .await
                .map_err(timeout_error)?;
            let source = "a conflicting operation is in progress".into();
            return Err(Error::AlreadyExists { path: path.to_string(), source });
        }

        // After a timeout, the client resends only a put that it takes to be idempotent.
        if options.mode == PutMode::Overwrite && hits(PutError::Timeout) {
            // The caller has time for further puts before the first request takes effect.
            let delay = self.timeout.saturating_add(self.timeout / 2).saturating_add(BACKOFF);
            _ = attempt(label.clone(), delay).await;
        } else {
            let result = attempt(label.clone(), Duration::ZERO).await;
            if result.is_err() || !hits(PutError::ServerError) {
                return result;
            }
        }

        sleep(BACKOFF).await;
        attempt(format!("{label} (resent)"), Duration::ZERO).await
    }
}
