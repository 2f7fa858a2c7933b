//! What `why` says about reads and writes of several keys.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

use crate::script::Script;
use std::convert::Infallible;
use tidemark_metrics::cause::ClusterLayout;
use tidemark_metrics::judge::ConflictModel;
use tidemark_report::explain::{StorySubject, story_with_causes};

/// If this fails, a fractured read is blamed on the wrong thing.
#[test]
fn a_fractured_read_is_told_with_its_cause() {
    let sent = "sent 11 c1.2 n1 n2 Store 1";
    let cases = [
        (
            "20",
            format!("{sent}\nfate 11 n1 n2 Store 1 lossy"),
            "the network lost the write",
        ),
        (
            "90",
            format!("{sent}\nfate 11 n1 n2 Store 1 - 70"),
            "the write was still on its way",
        ),
        ("20", "crashed 5 n2".to_owned(), "the replica was down"),
        ("20!", String::new(), "the write had failed"),
        (
            "90",
            String::new(),
            "the key was read while the write was still under way",
        ),
        (
            "20",
            String::new(),
            "of something that the history does not show",
        ),
    ];
    for (end, events, cause) in cases {
        let history = format!(
            "c1.1 put x 10..{} of c1.1-2
             c1.2 put y 10..{end} of c1.1-2
             {events}
             c2.1 get x 30..40 of c2.1-2 -> c1.1 on n1
             c2.2 get y 30..40 of c2.1-2 on n2",
            end.trim_end_matches('!')
        );
        for name in ["c2.1", "c2.2", "c2.1-2"] {
            assert_says(
                &why(&history, name),
                &[
                    "It is fractured.",
                    "c2.2 returns nothing  ← older",
                    &format!("n2 answered without c1.2 because {cause}"),
                ],
            );
        }
        assert_says(
            &why(&history, "c2.1-2"),
            &["c2.2  get of y at", "c1.2  put of y begins"],
        );
    }
}

/// If this fails, one of two concurrent writes is called older, although the history does not say so.
#[test]
fn concurrent_writes_are_told_as_a_contradiction() {
    let history = "c1.1 put x 10..20 of c1.1-2
        c1.2 put y 10..20 of c1.1-2
        c2.1 put x 15..25 of c2.1-2
        c2.2 put y 15..25 of c2.1-2
        c3.1 get x 30..35 of c3.1-2 -> c1.1
        c3.2 get y 30..35 of c3.1-2 -> c2.2";
    let story = why(history, "c3.1-2");
    assert_says(
        &story,
        &[
            "y has c2.2 in place of c1.2, so c2.1-2 must come after c1.1-2",
            "x has c1.1 in place of c2.1, so c1.1-2 must come after c2.1-2",
        ],
    );
    assert!(!story.contains("older"), "{story}");
}

/// If this fails, a reader cannot check why one key of a read depends on another.
#[test]
fn a_read_that_is_no_snapshot_is_told_with_its_chain() {
    let history = "c1.1 put x 1..5
        c1.2 put y 6..9
        c3.1 get y 10..15 -> c1.2
        c3.2 put z 20..25
        c2.1 get x 50..55 of c2.1-2
        c2.2 get z 50..55 of c2.1-2 -> c3.2";
    let chain = "
  1. c1 wrote the cause, c1.1, to x
  2. c1 then wrote c1.2 to y
  3. c3 read c1.2 of y (c3.1)
  4. c3 then wrote c3.2 to z
  5. c2 read c3.2 of z (c2.2)
  6. c2 also read x and missed c1.1 (c2.1)
";
    assert_says(
        &why(history, "c2.2"),
        &[
            "It is not fractured.",
            "It is not a causal snapshot.",
            chain,
        ],
    );
}

/// If this fails, the story of a write hides the key that failed, or passes a fragment off as the whole.
#[test]
fn partial_and_incomplete_writes_say_so() {
    let first = "c1.1 put x 10..20 of c1.1-2";
    assert_says(&why(first, "c1.1-2"), &["The history lacks some parts"]);
    let both = format!("{first}\nc1.2 put y 10..20! of c1.1-2");
    assert_says(
        &why(&both, "c1.1-2"),
        &["succeeded for only 1 key", "c1.2  put of y at"],
    );
}

fn why(history: &str, name: &str) -> String {
    let script = Script::parse(history);
    let subject = match name.parse() {
        Ok(part) => StorySubject::Operation(part),
        Err(_) => StorySubject::MultiKey(name.parse().unwrap()),
    };
    let events = || Ok::<_, Infallible>(script.events.iter().cloned().map(Ok));
    let layout = ClusterLayout::default();
    let (story, _) =
        story_with_causes(subject, ConflictModel::OneValue, 1.0, &layout, |_| events())
            .unwrap()
            .unwrap();
    story
}

#[track_caller]
fn assert_says(story: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(story.contains(phrase), "{phrase}:\n{story}");
    }
}
