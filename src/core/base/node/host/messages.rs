//! The messages in flight, and the functions that describe them to the event loop.

use std::fmt::{self, Debug};
use std::hash::Hasher;
use std::mem::{Discriminant, discriminant};

use slab::Slab;

use crate::node::Message;
use crate::node::host::{MessageHandle, MessageKey};
use crate::node::variant::variant_of;
use crate::primitives::digest::SizedDigest;
use crate::primitives::ids::NodeId;
use crate::primitives::names::interned;

/// The functions of [`Message`] as values, because a user cannot implement our trait for the type
/// of another crate.
pub struct MessageTraits<M> {
    /// The digest of the content.
    pub digest: fn(&M) -> SizedDigest,
    /// The source of its kind.
    pub naming: Naming<M>,
    /// See [`Message::size`].
    pub size: fn(&M) -> usize,
    refusal: fn(&M) -> Option<M>,
    frames: fn(&M, [NodeId; 2]) -> Vec<Vec<u8>>,
}

/// Where the kind of a message comes from.
pub enum Naming<M> {
    /// The first word of its `Debug` text.
    Variant,
    /// The `Debug` text of this part of it.
    Part(fn(&M) -> &dyn Debug),
    /// The first word of this text, which also replaces its `Debug` text.
    Text(fn(&M) -> String),
    /// This function. Such messages are not counted.
    Stated(fn(&M) -> &'static str),
}

impl<M> Clone for MessageTraits<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M> Copy for MessageTraits<M> {}

impl<M> Clone for Naming<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M> Copy for Naming<M> {}

impl<M> MessageTraits<M> {
    /// For messages that are named by their variants, and have the default size.
    #[must_use]
    pub fn with_digest(digest: fn(&M) -> SizedDigest) -> Self {
        Self {
            digest,
            naming: Naming::Variant,
            size: |_| crate::node::MESSAGE_BYTES,
            refusal: |_| None,
            frames: |_, _| Vec::new(),
        }
    }

    /// For a type that implements `Message`: takes the functions from that trait and from `Hash`.
    pub(super) fn of_trait() -> Self
    where
        M: Message,
    {
        Self {
            digest: SizedDigest::of,
            naming: Naming::Stated(M::kind),
            size: M::size,
            refusal: M::refusal,
            frames: M::frames,
        }
    }
}

/// How many messages of one kind and one variant were sent.
struct SentCount<M> {
    variant: Discriminant<M>,
    kind: &'static str,
    count: u64,
}

/// A message on its way.
#[derive(Clone)]
pub(super) struct StoredMessage<M> {
    content: M,
    /// Its kind, if that was computed when it was sent.
    kind: Option<&'static str>,
    /// Its estimated size in memory.
    bytes: u32,
}

/// The messages that have been sent, and have neither arrived nor been lost.
pub struct MessageStore<M> {
    pub(super) by_key: Slab<StoredMessage<M>>,
    /// Their estimated size in memory.
    pub(super) bytes: u64,
    traits: MessageTraits<M>,
    sent: Vec<SentCount<M>>,
    /// Whether the variant alone decides the kind. Only two different variants prove that `M` is
    /// an enum, and not a wrapper such as `Box`.
    is_named_by_variant: bool,
}

impl<M: Debug> MessageStore<M> {
    pub(super) fn new(traits: MessageTraits<M>) -> Self {
        Self {
            by_key: Slab::default(),
            bytes: 0,
            traits,
            sent: Vec::new(),
            is_named_by_variant: false,
        }
    }

    /// Stores a new message, and returns the event loop's handle for it. It also counts the message
    /// for the run's statistics, unless a function states its kind (`Naming::Stated`).
    #[inline]
    pub(super) fn send(&mut self, message: M) -> MessageHandle {
        let kind = match self.traits.naming {
            Naming::Variant | Naming::Part(_) | Naming::Text(_) => Some(self.count(&message)),
            Naming::Stated(_) => None,
        };

        let digest = (self.traits.digest)(&message);
        let bytes = digest.bytes.min(u32::MAX as usize) as u32;
        MessageHandle {
            digest: digest.finish(),
            size: (self.traits.size)(&message).clamp(1, u32::MAX as usize) as u32,
            message: self.insert(StoredMessage { content: message, kind, bytes }),
        }
    }

    /// Stores a copy of a message, and returns the key of the copy.
    pub(super) fn duplicate(&mut self, key: MessageKey) -> MessageKey
    where
        M: Clone,
    {
        self.insert(self.by_key[key as usize].clone())
    }

    #[inline]
    fn insert(&mut self, message: StoredMessage<M>) -> MessageKey {
        self.bytes += u64::from(message.bytes);
        let key = self.by_key.insert(message);
        MessageKey::try_from(key).expect("fewer than 2^32 messages at a time")
    }

    #[inline]
    pub(super) fn remove(&mut self, key: MessageKey) -> M {
        let message = self.by_key.remove(key as usize);
        self.bytes -= u64::from(message.bytes);
        message.content
    }

    pub(super) fn get(&self, key: MessageKey) -> &M {
        &self.by_key[key as usize].content
    }

    /// The name of a message's type, such as `append-entries`.
    pub(super) fn kind(&self, key: MessageKey) -> &'static str {
        let StoredMessage { content, kind, .. } = &self.by_key[key as usize];
        kind.unwrap_or_else(|| self.compute_kind(content))
    }

    /// The kind of a message, from the source that `Naming` gives.
    fn compute_kind(&self, message: &M) -> &'static str {
        match self.traits.naming {
            Naming::Variant => variant_of(message).unwrap_or("message"),
            Naming::Part(part_of) => {
                let part = part_of(message);
                // A part that is no variant, such as a string, is named by its text without quotes.
                variant_of(&part).unwrap_or_else(|| interned(format!("{part:?}").trim_matches('"')))
            }
            Naming::Text(text_of) => {
                // `variant_of` expects a capital letter.
                let mut text = text_of(message);
                text.get_mut(..1).map(str::make_ascii_uppercase);
                variant_of(&format_args!("{text}")).unwrap_or("message")
            }
            Naming::Stated(kind_of) => kind_of(message),
        }
    }

    /// Writes a message for the trace.
    pub(super) fn describe(&self, key: MessageKey, text: &mut dyn fmt::Write) -> fmt::Result {
        match self.traits.naming {
            Naming::Text(text_of) => text.write_str(&text_of(self.get(key))),
            _ => write!(text, "{:?}", self.get(key)),
        }
    }

    pub(super) fn refusal(&self, key: MessageKey) -> Option<M> {
        (self.traits.refusal)(self.get(key))
    }

    pub(super) fn frames(&self, key: MessageKey, ends: [NodeId; 2]) -> Vec<Vec<u8>> {
        (self.traits.frames)(self.get(key), ends)
    }

    /// The number of messages that were sent, by kind. A kind may occur several times.
    pub(super) fn counts(&self) -> Vec<(&'static str, u64)> {
        self.sent.iter().map(|sent| (sent.kind, sent.count)).collect()
    }

    /// Counts a message by its kind, and returns that. Computing the kind costs a fifth of a
    /// delivery, so this is skipped if the enum variant identifies the kind.
    fn count(&mut self, message: &M) -> &'static str {
        let variant = discriminant(message);
        if self.is_named_by_variant
            && let Some(sent) = self.sent.iter_mut().find(|sent| sent.variant == variant)
        {
            sent.count += 1;
            return sent.kind;
        }

        let kind = self.compute_kind(message);
        match self.sent.iter_mut().find(|sent| sent.variant == variant && sent.kind == kind) {
            Some(sent) => sent.count += 1,
            None => self.sent.push(SentCount { variant, kind, count: 1 }),
        }
        // A wrapper such as `Box` has one discriminant for all kinds. So the fast path above is
        // safe only once two different discriminants were seen.
        self.is_named_by_variant = matches!(self.traits.naming, Naming::Variant)
            && self.sent.iter().any(|sent| sent.variant != variant);
        kind
    }
}
