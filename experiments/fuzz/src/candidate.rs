//! A plan's table while it can still change: after it was drawn, and while it is made smaller.

use super::allowed_words::AllowedWords;
use super::random::RandomChoices;
use serde_json::Value;
use std::cmp::Reverse;
use tidemark_plan::Plan;
use tidemark_support::diagnostic::error::PlanError;
use tidemark_support::diagnostic::path::{Path, PathSegment};

/// The table of a plan, as a file has it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct CandidatePlan(pub(super) Value);

impl CandidatePlan {
    pub(super) fn plan(&self) -> Result<Plan, Vec<PlanError>> {
        Plan::simulated(self.0.clone())
    }

    /// Removes what the plan's checks refuse, or replaces it by one of the choices that they list. Returns why if nothing helps.
    pub(super) fn accepted(mut self, dice: &mut RandomChoices) -> Result<(Self, Plan), String> {
        let mut last = String::new();
        for _ in 0..MOST_REFUSALS {
            let errors = match self.plan() {
                Ok(plan) => return Ok((self, plan)),
                Err(errors) => errors,
            };
            let mut elements = Vec::new();
            for error in errors {
                last = error.to_string();
                if let Some(words) = AllowedWords::of_plan_error(&error)
                    && self.replace_word(dice, &error.path, &words)
                {
                    continue;
                }
                match error.path.steps() {
                    [] | [_] => return Err(last),
                    // If part of a fault or rule is refused, all of it goes.
                    [_, PathSegment::Index(index), ..] => {
                        let element = (Reverse(*index), error.path.first(2));
                        if !elements.contains(&element) {
                            elements.push(element);
                        }
                    }
                    _ => self.take_out(&error.path),
                }
            }
            // Last first, so that the indexes of the others stay valid.
            elements.sort_by_key(|(index, _)| *index);
            for (_, path) in elements {
                self.take_out(&path);
            }
        }
        Err(last)
    }

    /// Replaces the word at a path by a random one of the allowed words. Returns false if the value at the path is not a string.
    pub(super) fn replace_word(
        &mut self,
        dice: &mut RandomChoices,
        path: &Path,
        allowed: &AllowedWords,
    ) -> bool {
        let Some(Value::String(word)) = self.at(path.steps()) else {
            return false;
        };
        *word = allowed.draw(dice);
        true
    }

    /// Removes a key, or an element of a list.
    pub(super) fn take_out(&mut self, path: &Path) {
        let Some((last, above)) = path.steps().split_last() else {
            return;
        };
        match (self.at(above), last) {
            (Some(Value::Object(table)), PathSegment::Key(key)) => drop(table.shift_remove(key)),
            (Some(Value::Array(list)), PathSegment::Index(index)) if *index < list.len() => {
                list.remove(*index);
            }
            _ => {}
        }
    }

    /// The value at a path.
    pub(super) fn at(&mut self, steps: &[PathSegment]) -> Option<&mut Value> {
        let mut place = &mut self.0;
        for step in steps {
            place = match step {
                PathSegment::Key(key) => place.get_mut(key)?,
                PathSegment::Index(index) => place.get_mut(*index)?,
            };
        }
        Some(place)
    }

    /// The plan as a file. `tidemark run` simulates it, and checks its promises.
    pub(super) fn text(&self) -> String {
        let table = toml::to_string(&self.0).expect("a plan is a table without nulls");
        format!("backend = \"sim\"\ncheck_promises = true\n{table}")
    }
}

const MOST_REFUSALS: usize = 30;

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// If this fails, options whose choices no schema lists are never drawn.
    #[test]
    fn a_refused_word_is_replaced_by_one_of_the_choices() {
        let mut candidate = CandidatePlan(json!({ "fault": [{ "loss": 1, "methods": ["?"] }] }));
        let path: Path = "fault[0].methods[0]".parse().unwrap();
        let refusal = "there is no method \"?\"; choose one of: Get, Put";
        let allowed =
            |refusal: &str| AllowedWords::of_plan_error(&PlanError::new(path.clone(), refusal));
        let words = allowed(refusal).unwrap();
        assert!(candidate.replace_word(&mut RandomChoices::new(1), &path, &words));
        let word = candidate.at(path.steps()).unwrap();
        assert!(*word == "Get" || *word == "Put", "{word}");
        for refusal in ["it matches no link", "it has no effect: n1 is alone"] {
            assert_eq!(allowed(refusal), None);
        }
    }
}
