//! Runs on real processes with `--live`, or with nodes on other hosts.

use super::{Request, run_one};
use crate::backend::real::Real;
use crate::backend::{Run, Steering};
use crate::cluster::Controls;
use crate::command::exit::{Class, Classed as _};
use crate::deploy::Hosts;
use crate::plan::Plan;
use crate::record::{ClusterClaim, Folder, RunRecord};
use crate::serve::show;
use anyhow::anyhow;
use tidemark_proto::event::Milestone;

/// `create` makes the run's folder, once nothing stands in the way.
pub(super) fn run(
    request: &Request,
    plan: &Plan,
    create: impl FnOnce() -> anyhow::Result<(Folder, RunRecord)>,
) -> anyhow::Result<Milestone> {
    if request.live && plan.check_promises {
        let error = anyhow!(
            "check_promises is true, but the checks do not know the faults that you add; add --set check_promises=false"
        );
        return Err(error).class(Class::Plan);
    }
    let claim = request
        .live
        .then(|| ClusterClaim::take(&request.out))
        .transpose()?;
    let hosts = request
        .hosts
        .as_ref()
        .map(|file| Hosts::start(file, plan))
        .transpose()?;
    let (folder, record) = create()?;
    let mut controls = claim
        .map(|claim| Controls::open(claim, &folder, &record))
        .transpose()?;
    let mut carry_out = |run: &Run, folder: &Folder| {
        let steering: &mut dyn Steering = match &mut controls {
            Some(controls) => show(&request.out, folder).map(|()| controls)?,
            None => &mut (),
        };
        Real::carry_out(run, folder, hosts.as_ref(), steering)
    };
    let ended = run_one(&mut carry_out, (folder, record), &request.out, request.say);
    if let Some(controls) = controls {
        controls.close();
    }
    ended
}
