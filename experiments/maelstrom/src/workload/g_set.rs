//! A set that only grows.

use super::Entry;
use super::set::{Set, Words};
use serde_json::json;

pub(super) const ENTRY: Entry = Entry {
    name: "g-set",
    about: "in the end, every node has every element that was acknowledged or read",
    build: |settings| {
        let words = Words {
            add: |element| json!({ "element": element, "type": "add" }),
            element: "element",
            elements: "value",
        };
        Box::new(Set::new(settings, words, None))
    },
};
