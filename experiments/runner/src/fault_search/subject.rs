//! The plan that a search gives random faults, and the file that it makes of each schedule.

use super::schedule::{FAMILIES, FaultFamily, ScheduleSource};
use anyhow::anyhow;
use tidemark_metrics::figure::DURING;
use tidemark_metrics::judge::ConflictModel;
use tidemark_plan::backends::{REAL, is_real};
use tidemark_plan::{Fault, Plan, UnresolvedPlan, to_toml};
use tidemark_real::machine::check_host;
use tidemark_store::system::{ForeignNodes, build};
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// A plan for the servers of another store.
pub struct SearchedPlan {
    pub(super) name: String,
    pub(super) plan: Plan,
    pub(super) backend: String,
    /// Its goals, each as an inline table.
    goals: Vec<String>,
    /// What the user must know of how the plan was taken.
    pub(super) notes: Vec<String>,
}

impl SearchedPlan {
    /// Reads a plan. Returns `None` unless it runs servers of another store on this back-end, or else on its own.
    pub fn read(
        plan: &str,
        backend: Option<&str>,
        sets: &[String],
    ) -> anyhow::Result<Option<Self>> {
        let draft = UnresolvedPlan::read(plan, sets)?;
        let mut named = draft.carriers()?.into_iter().map(|it| it.name);
        let backend = backend
            .or_else(|| named.find(|it| is_real(it)))
            .unwrap_or(REAL.0);
        let (plan, aside) = (draft.plan(backend)?, draft.aside());
        if !build(&plan.system)?.is_some_and(|it| matches!(it.nodes, ForeignNodes::Servers(_))) {
            return Ok(None);
        }
        let all = aside
            .get("goal")
            .and_then(|it| it.as_array())
            .cloned()
            .unwrap_or_default();
        // Cells and phases are gone with the plan's own faults.
        let general = all.iter().filter(|goal| {
            let metric = goal
                .get("metric")
                .and_then(|it| it.as_str())
                .unwrap_or_default();
            goal.get("cell").is_none() && !metric.contains(DURING) && !metric.contains(" during ")
        });
        let mut goals = Vec::from_iter(general.map(ToString::to_string));
        let notes = [
            (
                aside.contains_key("vary"),
                "The plan's [vary] is left out; choose its values with --set.",
            ),
            (
                goals.len() < all.len(),
                "Goals for a cell or a phase are left out.",
            ),
            (
                goals.is_empty(),
                "The plan has no goal for a whole run, so the goal is that no acknowledged write is lost.",
            ),
            (
                goals.is_empty() && plan.view() == ConflictModel::OneValue,
                "A later write to the same key hides a loss. To see all, add --set workload.kind=set.",
            ),
        ];
        if goals.is_empty() {
            goals.push("{ metric = \"lost_writes\", at_most = 0 }".to_owned());
        }
        Ok(Some(Self {
            name: draft.name,
            backend: backend.to_owned(),
            notes: notes
                .iter()
                .filter(|it| it.0)
                .map(|it| it.1.to_owned())
                .collect(),
            plan,
            goals,
        }))
    }

    pub(super) fn source(&self) -> ScheduleSource<'_> {
        // Whether a client program has `leads` shows only when it runs. A plan that names a role relies on it.
        let is_known =
            self.plan.system.kind != "command" || self.plan.role_faults().next().is_some();
        ScheduleSource {
            plan: &self.plan,
            backend: &self.backend,
            has_roles: is_known,
        }
    }

    /// The families with these names. Without names: the usual ones that can be applied here; the notes then name the others.
    pub(super) fn families(
        &mut self,
        names: &[String],
    ) -> anyhow::Result<Vec<&'static FaultFamily>> {
        let is_wanted = |it: &&FaultFamily| {
            names.iter().any(|name| name == it.name) || names.is_empty() && it.is_usual
        };
        let mut families = Vec::new();
        for family in FAMILIES.iter().filter(is_wanted) {
            let (name, faults) = (family.name, self.source().draw(1, &[family]).0);
            let checked = match faults.is_empty() {
                true if name == "command" => Err(anyhow!(
                    "the plan has no such fault whose command could be used"
                ))
                .class(ErrorClass::Plan),
                true => Err(anyhow!("this plan cannot have that fault")).class(ErrorClass::Plan),
                false => check_host(&self.with(1, faults)),
            };
            match checked {
                Ok(()) => families.push(family),
                Err(error) if names.is_empty() => self
                    .notes
                    .push(format!("The search leaves out {name}: {error:#}.")),
                Err(error) => return Err(error.context(format!("--faults has {name}"))),
            }
        }
        Ok(families)
    }

    /// The plan with a seed and its faults, as a file that `tidemark run` takes.
    pub(super) fn text(&self, seed: u64, faults: &[Fault]) -> anyhow::Result<String> {
        let plan = to_toml(&self.with(seed, faults.to_vec()))?;
        Ok(format!(
            "backend = {:?}\ngoal = [{}]\n{plan}",
            self.backend,
            self.goals.join(", ")
        ))
    }

    fn with(&self, seed: u64, fault: Vec<Fault>) -> Plan {
        Plan {
            seed,
            fault,
            ..self.plan.clone()
        }
    }
}
