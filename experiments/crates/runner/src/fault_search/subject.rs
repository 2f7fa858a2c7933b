//! The plan to which a search on another store adds random faults, and the plan file that is written for each schedule of faults.

use super::schedule::{FAMILIES, FaultFamily, ScheduleSource};
use anyhow::anyhow;
use tidemark_console::exit::{ErrorClass, WithErrorClass as _};
use tidemark_metrics::definition::FigureName;
use tidemark_metrics::judge::ConflictModel;
use tidemark_plan_language::backends::{REAL, is_real};
use tidemark_plan_language::source::files::{rebased, working_folder};
use tidemark_plan_language::{Fault, Plan, UnresolvedPlan, to_toml};
use tidemark_real::platform::machine::check_host;
use tidemark_store_interface::system::{ForeignNodes, build};

/// The plan for which a search looks for harmful faults. It runs the real servers of a store that is not Tidemark's own.
pub struct SearchedPlan {
    pub(super) name: String,
    pub(super) plan: Plan,
    pub(super) backend: String,
    /// The plan's goals, each as an inline TOML table.
    goals: Vec<String>,
    /// Sentences for the user about the parts of the plan that the search leaves out or replaces.
    pub(super) notes: Vec<String>,
}

impl SearchedPlan {
    /// Reads the plan in which to search for harmful faults. Without a `backend`, it uses the real back-end that the plan names. Returns
    /// `None` unless the plan runs the servers of a store other than Tidemark's.
    pub fn read(
        plan: &str,
        backend: Option<&str>,
        sets: &[String],
    ) -> anyhow::Result<Option<Self>> {
        let draft = UnresolvedPlan::read(plan, sets)?;
        let mut named = draft.backends()?.into_iter().map(|carrier| carrier.name);
        let backend = backend
            .or_else(|| named.find(|name| is_real(name)))
            .unwrap_or(REAL.0);
        let plan = draft.plan(backend)?;
        let aside = draft.aside();
        if !build(&plan.system)?
            .is_some_and(|system| matches!(system.nodes, ForeignNodes::Servers(_)))
        {
            return Ok(None);
        }
        let all_goals = aside
            .get("goal")
            .and_then(|value| value.as_array())
            .cloned()
            .unwrap_or_default();
        // The search replaces the plan's faults and variations, so its phases and cells no longer exist.
        let general = all_goals.iter().filter(|goal| {
            let metric = goal
                .get("metric")
                .and_then(|value| value.as_str())
                .unwrap_or_default();
            goal.get("cell").is_none() && FigureName::parse(metric).phase.is_none()
        });
        let mut goals = Vec::from_iter(general.map(ToString::to_string));
        let notes = [
            (
                aside.contains_key("vary"),
                "The plan's [vary] is left out; choose its values with --set.",
            ),
            (
                goals.len() < all_goals.len(),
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
                .filter(|(applies, _)| *applies)
                .map(|(_, note)| (*note).to_owned())
                .collect(),
            plan,
            goals,
        }))
    }

    pub(super) fn source(&self) -> ScheduleSource<'_> {
        // Whether a client program can tell which node leads is known only when it runs. Assume so if the plan names a role.
        let can_name_leader =
            self.plan.system.kind != "command" || self.plan.role_faults().next().is_some();
        ScheduleSource {
            plan: &self.plan,
            backend: &self.backend,
            has_roles: can_name_leader,
        }
    }

    /// The families of faults called `names`. Without names, returns the usual families that can be applied to this plan on this host,
    /// and adds a note for each of the others.
    pub(super) fn families(
        &mut self,
        names: &[String],
    ) -> anyhow::Result<Vec<&'static FaultFamily>> {
        let is_wanted = |family: &&FaultFamily| {
            names.iter().any(|name| name == family.name) || names.is_empty() && family.is_usual
        };
        let mut families = Vec::new();
        for family in FAMILIES.iter().filter(is_wanted) {
            let name = family.name;
            // A sample schedule shows whether the plan and this host can have such faults.
            let (faults, _) = self.source().draw(1, &[family]);
            let checked = if !faults.is_empty() {
                check_host(&self.with_schedule(1, faults))
            } else if name == "command" {
                Err(anyhow!(
                    "the plan has no such fault whose command could be used"
                ))
                .class(ErrorClass::Plan)
            } else {
                Err(anyhow!("this plan cannot have that fault")).class(ErrorClass::Plan)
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

    /// Returns the text of a plan file with this seed and these faults. Its paths are relative to the working folder, so `tidemark run`
    /// needs the file to be saved there.
    pub(super) fn text(&self, seed: u64, faults: &[Fault]) -> anyhow::Result<String> {
        let plan = to_toml(&self.with_schedule(seed, faults.to_vec()).with_names())?;
        let plan = rebased(&plan, &self.plan.files.plan_folder(), &working_folder());
        Ok(format!(
            "backend = {:?}\ngoal = [{}]\n{plan}",
            self.backend,
            self.goals.join(", ")
        ))
    }

    fn with_schedule(&self, seed: u64, fault: Vec<Fault>) -> Plan {
        Plan {
            seed,
            fault,
            ..self.plan.clone()
        }
    }
}
