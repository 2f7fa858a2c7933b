//! What plugins say and send, in words. It is collected only while the simulator repeats a run to explain it.

use bytes::Bytes;
use serde::Serialize;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use tidemark_core::custom_message::MessageType;
use tidemark_core::message::Message;

/// Collects from the plugins on this thread until it is dropped.
pub struct PluginTrace(());

impl PluginTrace {
    #[must_use]
    pub fn begin() -> Self {
        IS_ON.set(true);
        Self(())
    }

    /// The notes since the last call.
    pub fn take_notes(&self) -> Vec<String> {
        NOTES.take()
    }

    /// What a plugin's message holds.
    #[must_use]
    pub fn content(&self, message: &Message) -> Option<String> {
        let Message::Custom(kind, custom) = message else {
            return None;
        };
        CONTENTS.with_borrow(|all| all.get(&(kind.index(), custom.payload.clone())).cloned())
    }
}

impl Drop for PluginTrace {
    fn drop(&mut self) {
        IS_ON.set(false);
        drop((NOTES.take(), CONTENTS.take()));
    }
}

pub(super) fn note(text: impl FnOnce() -> String) {
    if IS_ON.get() {
        let text = text();
        NOTES.with_borrow_mut(|notes| notes.push(text));
    }
}

pub(super) fn on_send(kind: MessageType, payload: &Bytes, message: &impl Serialize) {
    if IS_ON.get() {
        let text = describe(message);
        let text = format!(
            "{}{}",
            kind.name(),
            text.strip_prefix(kind.name()).unwrap_or(&text)
        );
        CONTENTS.with_borrow_mut(|all| all.insert((kind.index(), payload.clone()), text));
    }
}

/// A value as `Debug` would print it, without quotes.
pub(super) fn describe(value: &impl Serialize) -> String {
    let was = IS_DESCRIBING.replace(true);
    let text = serde_fmt::to_debug(value).to_string();
    IS_DESCRIBING.set(was);
    text.chars().filter(|it| *it != '"').take(LONGEST).collect()
}

pub(super) fn is_describing() -> bool {
    IS_DESCRIBING.get()
}

const LONGEST: usize = 1_000;

thread_local! {
    static IS_ON: Cell<bool> = const { Cell::new(false) };
    static IS_DESCRIBING: Cell<bool> = const { Cell::new(false) };
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    /// By the type and the encoding of a message.
    static CONTENTS: RefCell<BTreeMap<(usize, Bytes), String>> = const { RefCell::new(BTreeMap::new()) };
}
