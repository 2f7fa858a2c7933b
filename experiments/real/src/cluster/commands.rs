//! Faults that run a command of the user's on a node. The run goes on meanwhile.

use super::Cluster;
use crate::child::ChildRole;
use crate::process::{Process, ProcessEnvironment};
use crate::process_tree::kill_trees;
use anyhow::Context as _;
use std::path::PathBuf;
use std::time::Duration;
use tidemark_core::id::NodeId;
use tidemark_harness::run_dir::logs::last_line;
use tidemark_plan::machine::{CommandFault, FaultKind};
use tidemark_plan::{Fault, Plan};
use tidemark_store::system::installed;
use tidemark_support::exit::{ErrorClass, WithErrorClass as _};

/// One of the two commands of a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum CommandStep {
    Run,
    Undo,
}

pub(super) struct RunningCommand {
    process: Process,
    node: NodeId,
    /// The place of its fault in the plan.
    place: usize,
    fault: String,
    step: CommandStep,
}

impl Cluster {
    /// Starts a command of the fault at this place. The end of a fault first kills its command, if that still runs.
    pub(super) fn run_command(
        &mut self,
        node: NodeId,
        place: usize,
        fault: &str,
        step: CommandStep,
    ) -> anyhow::Result<()> {
        self.check_commands();
        let is_own = |it: &mut RunningCommand| {
            (it.node, it.place, it.step) == (node, place, CommandStep::Run)
        };
        let commands = command_at(&self.plan, place)
            .context("the fault has no command")?
            .clone();
        for command in Vec::from_iter(self.commands.extract_if(.., is_own)) {
            kill_trees(&[command.process.id()]);
            if !commands.long_running {
                let remedy = "give the fault more time, or set long_running = true if the command is meant to last".to_owned();
                self.faults.fail(
                    fault,
                    format!("its command still ran on {node} when it ended"),
                    remedy,
                );
            }
        }
        match step {
            CommandStep::Run => self.commands_to_undo.push((node, place, fault.to_owned())),
            CommandStep::Undo => self
                .commands_to_undo
                .retain(|it| (it.0, it.1) != (node, place)),
        }
        let words = match step {
            CommandStep::Run => &commands.run,
            CommandStep::Undo => &commands.undo,
        };
        let Some((name, arguments)) = words.split_first() else {
            return Ok(());
        };
        let orders = ChildRole::Program {
            program: find(name)?,
            arguments: self.filled(node, arguments)?,
            log: self.command_log(node),
            speaks: false,
        };
        let surroundings = ProcessEnvironment {
            namespace: self.namespace(node),
            variables: Vec::new(),
        };
        let mut process = Process::start_in(&surroundings, &format!("the command of “{fault}”"))?;
        process.leave_namespace();
        process.address()?;
        process.order(&orders)?;
        let fault = fault.to_owned();
        self.commands.push(RunningCommand {
            process,
            node,
            place,
            fault,
            step,
        });
        Ok(())
    }

    /// Notes the commands that have failed, and forgets all that have ended.
    pub(super) fn check_commands(&mut self) {
        for mut command in std::mem::take(&mut self.commands) {
            match command.process.ended() {
                None => self.commands.push(command),
                Some(status) if status.success() => {}
                Some(status) => self.note_failure(&command, &format!("failed ({status})")),
            }
        }
    }

    /// Undoes the faults that are still in force, and waits for a moment for all commands to end.
    pub(super) fn end_commands(&mut self) {
        for (node, place, fault) in self.commands_to_undo.clone() {
            if let Err(error) = self.run_command(node, place, &fault, CommandStep::Undo) {
                self.faults.fail(
                    &fault,
                    format!("it could not be undone on {node}: {error:#}"),
                    "undo it by hand".to_owned(),
                );
            }
        }
        for command in &mut self.commands {
            command.process.ended_within(ENDED_WITHIN);
        }
        self.check_commands();
        for command in std::mem::take(&mut self.commands) {
            kill_trees(&[command.process.id()]);
            self.note_failure(&command, "still ran at the end");
        }
    }

    pub(super) fn command_log(&self, node: NodeId) -> PathBuf {
        self.data.of(node).with_extension("command.log")
    }

    fn note_failure(&mut self, command: &RunningCommand, what: &str) {
        let (node, key) = (
            command.node,
            if command.step == CommandStep::Run {
                "run"
            } else {
                "undo"
            },
        );
        let said = last_line(&self.command_log(node)).map(|line| format!(": {line}"));
        let cause = format!(
            "its command `{key}` on {node} {what}{}",
            said.unwrap_or_default()
        );
        self.faults.fail(
            &command.fault,
            cause,
            format!("mend the command; its output is in {node}.command.log"),
        );
    }
}

/// Fails if a fault's program is not installed.
pub(super) fn check_programs(plan: &Plan) -> anyhow::Result<()> {
    let faults = (0..plan.fault.len()).filter_map(|place| command_at(plan, place));
    let mut names = faults
        .flat_map(|it| [it.run.first(), it.undo.first()])
        .flatten();
    names.try_for_each(|name| find(name).map(drop))
}

fn command_at(plan: &Plan, place: usize) -> Option<&CommandFault> {
    let Fault::Machine(fault) = plan.fault.get(place)?.or_stand_in() else {
        return None;
    };
    let FaultKind::Command(command) = &fault.kind else {
        return None;
    };
    Some(command)
}

fn find(name: &str) -> anyhow::Result<PathBuf> {
    let missing = || {
        format!(
            "there is no program {name:?}, which a fault is to run; give each argument as a word of its own"
        )
    };
    installed(&[name], vec!["/usr/sbin".into()])
        .with_context(missing)
        .class(ErrorClass::Process)
}

const ENDED_WITHIN: Duration = Duration::from_secs(5);
